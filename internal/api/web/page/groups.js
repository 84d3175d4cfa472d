// Groups of VIPs: who serves each, and what its clients get. The API keeps the group default apart; here it is one of them.

/** @import {Group, Status} from "./types.js" */

const named = 3; // items in a sentence
const some = (/** @type {string[]} */ list, separator = ", ") => [...list.slice(0, named), ...(list.length > named ? [`and ${list.length - named} more`] : [])].join(separator);

export const defaultGroup = "default";
export const groupsText = (/** @type {Group[]} */ list) => `group${list.length === 1 ? "" : "s"} ${some(list.map((g) => g.name))}`;

/**
 * @param {Status} status
 * @param {boolean} [evenEmpty] include default although other groups have all VIPs
 * @returns {Group[]}
 */
export function groupsOf({ groups = [], default_group, vip_count }, evenEmpty) {
  if (groups.length > 0 && vip_count === 0 && !evenEmpty) return groups;
  return [default_group, ...groups];
}

export const servedBy = (/** @type {Status} */ status, /** @type {string} */ node) => groupsOf(status).filter((g) => g.serving.includes(node));

/**
 * Says something of each group, and names those together of which it says the same.
 * @param {Group[]} groups
 * @param {(g: Group, names: string) => string} say empty: nothing
 * @returns {string}
 */
export function sayOfEach(groups, say) {
  const texts = groups.map((g) => say(g, "")), sets = [...new Set(texts)].filter(Boolean).map((text) => groups.filter((_, i) => texts[i] === text));
  return some(sets.map((alike) => say(alike[0], groupsText(alike))), "; ");
}

const onlyReserves = (/** @type {Group} */ g) => g.serving.length === 0 && g.reserve.length > 0;

/**
 * Says who serves the groups. It leaves out those that nobody serves: they are outages.
 * @param {Status} status
 * @returns {string}
 */
export const groupsHeadline = (status) => sayOfEach([...groupsOf(status)].sort((a, b) => Number(onlyReserves(b)) - Number(onlyReserves(a))), (g, names) => {
  const node = g.owner?.node ?? g.serving[0], what = status.groups ? ` ${names}` : "";
  if (!node) return onlyReserves(g) ? `Only reserves carry ${names}` : "";
  if (!g.one_owner && g.serving.length > 1) return `${g.serving.length} of ${[g.serving, g.reserve, g.withdrawn, g.unknown].flat().length} directors serve ${names}`;
  if (g.owner?.vips_wait) return `${node} is ready to take over${what}`;
  return `${node} ${!g.owner?.alone ? "serves" : what ? "alone serves" : "serves alone"}${what}`;
});

/** @type {Record<string, string>} */
const looks = { served: "good", "not served": "bad" };

/**
 * Shows what the clients of a group get. The agent decides that.
 * @param {Group} g
 * @returns {{look: string, state: string, why?: string}}
 */
export const conditionOf = ({ clients, why, vip_count }) => (clients || vip_count > 0 ? { look: looks[clients ?? ""] ?? "warn", state: clients ?? "unknown", why } : { look: "soft", state: "no VIP" });

export const groupsIn = (/** @type {Status} */ status, /** @type {string[]} */ ...states) => groupsOf(status).filter((g) => states.includes(conditionOf(g).state));
