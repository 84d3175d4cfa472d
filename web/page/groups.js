// Groups of VIPs: those with one owner, and anycast groups, which several directors serve at once.
import { el, amount } from "./draw.js";
import { mark, prose } from "./parts.js";

/** @import {Group, Member, Status, SyncPath} from "./types.js" */

const named = 3; // groups in a sentence, and addresses in a row

/**
 * Joins the first items of a list, and counts the others.
 * @param {string[]} list
 * @param {string} separator
 * @param {number} count of all items
 * @returns {string}
 */
const some = (list, separator, count = list.length) => [...list.slice(0, named), ...(count > named ? [`and ${count - named} more`] : [])].join(separator);

/**
 * Says which directors carry the groups. It leaves out those that nobody announces: they are outages.
 * @param {Status} status
 * @returns {{text: string, weak: boolean}} weak: only reserves carry one of them
 */
export function groupsHeadline({ groups = [] }) {
  const weak = groups.filter((g) => g.serving.length === 0 && g.reserve.length > 0).map((g) => `Only reserves carry group ${g.name}`);
  const served = groups.filter((g) => g.serving.length > 0).map(({ name, serving, reserve, withdrawn, unknown, owner }) =>
    (serving.length === 1 ? `${serving[0]} ${owner?.vips_wait ? "is ready to take over" : "serves"} group ${name}`
      : `${serving.length} of ${[serving, reserve, withdrawn, unknown].flat().length} directors serve group ${name}`));
  return { text: some([...weak, ...served], "; "), weak: weak.length > 0 };
}

/**
 * Says what nobody serves in an outage.
 * @param {Status} status
 * @param {{code: string, group?: string}} outage
 * @returns {string}
 */
export function outageHeadline({ groups = [] }, { code, group: name }) {
  const group = groups.find((g) => code === "group-withdrawn" && g.name === name);
  const what = group ? ` group ${group.name}` : groups.length > 0 ? " the VIPs outside groups" : "";
  return `Nobody serves${what}${code === "cut-off" || group?.unknown.length ? ", as far as this node can see" : ""}`;
}

/**
 * Names the groups that a director serves; empty if there are none.
 * @param {Member | undefined} node
 * @param {boolean} [oneOwner] only those with one owner, or only anycast groups
 * @returns {string}
 */
export const servedGroups = (node, oneOwner) => some((node?.groups ?? [])
  .filter((g) => g.state === "serving" && (oneOwner === undefined || oneOwner === Boolean(g.one_owner))).map((g) => g.name), ", ");

/**
 * @param {Status} status
 * @param {string | undefined} name of a group
 * @returns {boolean}
 */
export const hasOneOwner = ({ groups = [] }, name) => groups.some((g) => g.name === name && g.one_owner);

/**
 * Returns the way in which new connections reach a director. With groups all directors send, and it returns the worst.
 * @param {Status} status
 * @param {string} name
 * @returns {SyncPath | undefined}
 */
export function pathTo({ nodes, groups }, name) {
  const badness = (/** @type {SyncPath} */ p) => (p.broken ? Number.MAX_SAFE_INTEGER : p.delay_ms || Number.MAX_SAFE_INTEGER - 1);
  return nodes.filter((from) => groups || from.state === "active").flatMap((from) => from.sync_paths ?? [])
    .filter((p) => p.node === name).sort((a, b) => badness(b) - badness(a))[0];
}

/**
 * Rounds a rate down. The status is sent again only when its first digit changes.
 * @param {number} packets per second
 * @returns {string}
 */
function rateText(packets) {
  const step = 10 ** (String(packets).length - 1);
  return `${step > 1 ? "at least " : ""}${amount(packets - packets % step)} packets/s`;
}

/** @param {Group} g */
const addresses = (g) => el("div", {}, el("code", { class: "soft" }, prose(some(g.vips, ", ", g.vip_count))));

/**
 * Returns a row for each group with one owner: that director, and whether the others can take over.
 * @param {Status} status
 * @returns {Element[]}
 */
export function ownerRows({ nodes, groups = [] }) {
  return groups.filter((g) => g.one_owner).map((g) => {
    const standby = (/** @type {string} */ name) => {
      const own = nodes.find((n) => n.name === name)?.groups?.find((o) => o.name === g.name), obstacles = own?.share?.obstacles ?? [];
      const replica = own?.share?.primary === "no" && obstacles.length === 1;
      const text = !own ? "unknown" : own.eligible ? "can take over" : replica ? "a replica; takes over when it is the primary" : `cannot take over: ${obstacles.join("; ")}`;
      return el("div", {}, name, el("span", { class: own?.eligible || replica ? "soft" : "warn" }, prose(`: ${text}`)));
    };
    const owner = g.serving.length > 0 ? mark(g.serving.length === 1 ? "good" : "bad", g.serving.join(", ")) : g.unknown.length > 0 ? mark("warn", "unknown") : mark("bad", "nobody");
    return el("tr", { "data-key": g.name }, el("th", { scope: "row" }, g.name, addresses(g)),
      el("td", {}, owner, g.owner?.cause && el("div", { class: "soft" }, prose(g.owner.cause)),
        g.waiting && el("div", { class: "warn" }, prose(`changing groups: ${some(g.waiting, ", ")}`))),
      el("td", {}, [...g.withdrawn, ...g.unknown].map(standby)));
  });
}

/**
 * Returns a row for each state that directors have in each anycast group.
 * @param {Status} status
 * @returns {Element[]}
 */
export function groupRows({ nodes, groups = [] }) {
  const look = { serving: "good", reserve: "warn", withdrawn: "bad", unknown: "bad" };
  return groups.filter((g) => !g.one_owner).flatMap((g) => {
    const states = /** @type {(keyof typeof look)[]} */ (Object.keys(look)).filter((state) => g[state].length > 0);
    const director = (/** @type {string} */ name) => {
      const own = nodes.find((n) => n.name === name)?.groups?.find((o) => o.name === g.name);
      const rate = own?.traffic?.packets_per_second;
      const details = [rate !== undefined && rateText(rate), own?.reason].filter(Boolean).join("; ");
      return el("div", {}, name, details && el("span", { class: "soft" }, prose(`: ${details}`)));
    };
    return states.map((state, i) => el("tr", { "data-key": `${g.name} ${state}` },
      i === 0 && el("th", { scope: "row", rowspan: states.length }, g.name, addresses(g)),
      el("td", { class: look[state] }, state), el("td", {}, g[state].map(director))));
  });
}
