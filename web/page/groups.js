// Groups of VIPs: who serves each, and what its clients get. The API keeps the group default apart; here it is one of them.
import { hostOf } from "./scope.js";
import { view } from "./view.js";

/** @import {Fault, Group, Member, Status} from "./types.js" */

const doubts = new Set(["vip-no-listener", "vip-ports-closed", "vip-contested", "vip-waits", "group-partial", "no-healthy-server"]); // some clients may get nothing
const named = 3; // items in a sentence
const some = (/** @type {string[]} */ list, separator = ", ") => [...list.slice(0, named), ...(list.length > named ? [`and ${list.length - named} more`] : [])].join(separator);

export const defaultGroup = "default";
export const groupsText = (/** @type {Group[]} */ list) => `group${list.length === 1 ? "" : "s"} ${some(list.map((g) => g.name))}`;

/**
 * @param {Status} status
 * @param {boolean} [evenEmpty] include default although other groups have all VIPs
 * @returns {Group[]}
 */
export function groupsOf({ groups = [], nodes, serving: owner, vip_count }, evenEmpty) {
  if (groups.length > 0 && vip_count === 0 && !evenEmpty) return groups;
  const names = (/** @type {(n: Member) => unknown} */ test) => nodes.filter((n) => n.role === "director" && test(n)).map((n) => n.name);
  const vips = [...new Set(nodes.flatMap((n) => n.vips ?? []))].filter((a) => groupAt(groups, a) === defaultGroup);
  return [{
    name: defaultGroup, one_owner: true, owner, vips, vip_count, reserve: [], withdrawn: [], serving: names((n) => n.serving),
    standby: names((n) => n.state === "standby" && n.eligible), unknown: names((n) => n.state === "unreachable"),
  }, ...groups];
}

const groupAt = (/** @type {Group[] | undefined} */ groups, address = "") => groups?.find((g) => g.vips.includes(address))?.name ?? defaultGroup;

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

export const onlyReserves = (/** @type {Group} */ g) => g.serving.length === 0 && g.reserve.length > 0;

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

/**
 * Says where a check fails if f is an outage only for that reason, and one of its kind fails on each director. It may be broken then.
 * @param {Status} status
 * @param {Fault} f
 * @returns {string} empty: that is not so
 */
export function failsEverywhere({ nodes, groups, serving }, f) {
  const group = f.group ?? defaultGroup, owner = f.group ? groups?.find((g) => g.name === group)?.owner : serving;
  const directors = nodes.filter((n) => n.role === "director"), heard = directors.filter((n) => n.state !== "unreachable");
  const kind = heard.flatMap((n) => n.track ?? []).find((t) => t.cause === f.message)?.kind;
  const fails = (/** @type {Member} */ n) => n.track?.some((t) => t.kind === kind && t.state === "failing" && !t.optional && !t.primary && (t.groups?.includes(group) ?? true));
  const lastProgramIsDead = heard.length === 1 && (kind === "process" || kind === "unit");
  return f.code === "tracked" && owner && !lastProgramIsDead && heard.every(fails) ? `every ${heard.length < directors.length ? "reachable " : ""}director` : "";
}

/**
 * Says what the clients of a group get. The agent gives each group an outage of its own; one that names none is that of default.
 * @param {Group} g
 * @param {Status} status
 * @returns {{look: string, state: string, why?: string}}
 */
export function conditionOf(g, status) {
  const { faults, groups, judgement } = status;
  const own = faults.filter((f) => (f.group ?? groupAt(groups, f.address ?? hostOf(f.service ?? ""))) === g.name);
  const outage = own.find((f) => f.severity === "outage");
  const onOwner = (/** @type {Fault} */ f) => f.nodes?.some((n) => g.serving.includes(n));
  const unnamed = faults.filter((f) => ["vip-no-listener", "vip-ports-closed"].includes(f.code) && f.more && onOwner(f)); // it names one VIP of its director
  const doubt = [...own, ...unnamed].find((f) => doubts.has(f.code) && (f.code !== "vip-ports-closed" || onOwner(f)));
  const starting = faults.find((f) => ["hook-waits", "program-starting"].includes(f.code) && onOwner(f) && (f.groups?.includes(g.name) ?? true));
  const dead = view.worst?.services.filter((s) => s.up === 0 && groupAt(groups, hostOf(s.service)) === g.name) ?? [];
  if (outage && failsEverywhere(status, outage)) return { look: "bad", state: "check fails", why: outage.message };
  if (outage || judgement?.service === "none") return { look: "bad", state: "outage", why: outage?.message };
  if (dead.length > 0) return { look: "bad", state: "no real server", why: `in ${some(dead.map((s) => s.name || s.service))}` };
  if (g.vip_count === 0) return { look: "soft", state: "no VIP" };
  if (g.owner?.vips_wait) return { look: "warn", state: "waiting", why: "another program has the VIPs" };
  if (g.waiting) return { look: "warn", state: "waiting", why: `changing groups: ${some(g.waiting)}` };
  if (starting) return { look: "warn", state: "waiting", why: starting.message };
  if (onlyReserves(g)) return { look: "warn", state: "only reserves" };
  if (g.serving.length === 0) return g.owner || g.unknown.length > 0 ? { look: "warn", state: "unknown" } : { look: "bad", state: "not served" };
  return doubt ? { look: "warn", state: "in doubt", why: doubt.message } : { look: "good", state: "served" };
}

export const groupsIn = (/** @type {Status} */ status, /** @type {string} */ state) => groupsOf(status).filter((g) => conditionOf(g, status).state === state);
