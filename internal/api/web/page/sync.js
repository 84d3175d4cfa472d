// Connection sync: the daemons of each director, and the agents' findings in words.
import { el } from "./draw.js";
import { groupsOf, servedBy } from "./groups.js";
import { mark, prose } from "./parts.js";

/** @import {Member, Status, SyncPath} from "./types.js" */
/** @import {Child} from "./parts.js" */

/**
 * Returns the other directors that serve a group, and so have connections to send.
 * @param {Status} status
 * @param {string} name
 * @returns {Member[]}
 */
const sendersTo = (status, name) => status.nodes.filter((from) => from.name !== name && servedBy(status, from.name).length > 0);

/**
 * Returns the worst way in which new connections reach a director. If no other director serves a group, all count,
 * because any may serve next.
 * @param {Status} status
 * @param {string} name
 * @returns {SyncPath | undefined}
 */
function pathTo(status, name) {
  const senders = sendersTo(status, name);
  // Routers may turn to the reserve of an anycast group at any time.
  const reserves = status.nodes.filter((from) => groupsOf(status).some((g) => g.reserve.includes(from.name)));
  const sources = senders.length > 0 ? [...senders, ...reserves] : status.nodes.filter((from) => status.groups || from.state === "active");
  const badness = (/** @type {SyncPath} */ p) => (p.broken ? Number.MAX_SAFE_INTEGER : p.delay_ms || Number.MAX_SAFE_INTEGER - 1);
  return sources.flatMap((from) => from.sync_paths ?? []).filter((p) => p.node === name).sort((a, b) => badness(b) - badness(a))[0];
}

/**
 * Says how new connections reach a standby. The status is sent again only when a delay moves to another step of 0.2 s.
 * @param {SyncPath | undefined} path
 * @returns {Child}
 */
function pathText(path) {
  if (!path) return "";
  const way = path.transport === "cluster" ? "over the cluster port" : "by multicast";
  const problem = [path.problem, path.remedy].filter(Boolean).join("; ");
  if (path.broken) return el("span", { class: "bad" }, prose(`do not arrive ${way}: ${problem}`));
  if (!path.delay_ms) return `${way}, delay unknown${problem && ": " + problem}`;
  return `${way}, within ${Math.ceil(path.delay_ms / 200) / 5} s`;
}

/**
 * Words the worst that the agents report of a director's connections. It has no counts, because a change of those
 * brings no new status.
 * @param {Member} n
 * @param {Status} status
 * @returns {{look: string, text: string, why?: string}}
 */
function finding(n, status) {
  const c = n.connections, path = pathTo(status, n.name);
  const runs = (/** @type {string} */ state) => n.sync_daemons.some((d) => d.state === state);
  // With groups, the active director needs the others' connections too.
  if (n.state === "active" && !status.groups) return { look: "soft", text: runs("master") ? "sends connections" : "sends no connections" };
  if (!c) return { look: "soft", text: "connections unknown", why: "its agent does not report them" };
  if (path?.broken || c.deaf) return { look: "bad", text: "gets no new connections", why: "see: ipvs-ha status sync" };
  if (!c.known) return { look: "warn", text: "may lack connections", why: [c.problem, c.remedy].filter(Boolean).join("; ") };
  if (!runs("backup")) return { look: "soft", text: "receives no connections" };
  if (c.guessed || c.unlike) return { look: "warn", text: "some copies are inexact", why: "see: ipvs-ha status sync" };
  const senders = sendersTo(status, n.name);
  // The translations of source NAT travel beside the connections, and can be lost at either end.
  const untranslated = status.faults.find((f) => f.code === "snat-sync" && [n, ...senders].some(({ name }) => f.nodes?.includes(name)));
  if (untranslated) return { look: "warn", text: "may lack connections", why: untranslated.message };
  // Comparisons still succeed while a group's owner sends nothing, and path may be that of another owner.
  const silent = senders.find((from) => !from.sync_paths?.some((p) => p.node === n.name));
  if (silent) return { look: "soft", text: "delay unknown", why: `${silent.name} does not report that it sends new connections here` };
  if (!path?.delay_ms) return { look: "soft", text: "delay unknown", why: "it had the connections at the last comparison" };
  return { look: "good", text: "has the connections" };
}

/**
 * Says which sync daemons a node runs, and whether it has the connections.
 * @param {Member} n
 * @param {Status} status
 * @returns {Child[]}
 */
export function syncSummary(n, status) {
  if (n.role !== "director") return [];
  if (n.state === "unreachable") return [mark("soft", "unknown")];
  const { look, text } = finding(n, status), daemons = n.sync_daemons.map((d) => d.state).sort().reverse();
  return [el("b", {}, daemons.join(", ") || "no daemon"), " ", mark(look, text)];
}

/**
 * @param {Member} n a director that has answered
 * @param {Status} status
 * @returns {[string, Child | Child[]][]} the facts behind syncSummary
 */
export function syncFacts(n, status) {
  const { text, why } = finding(n, status);
  return [
    ["Sync daemons", n.sync_daemons.map((d) => `${d.state} on ${d.interface}, id ${d.id}`).join("; ") || "none"],
    ["Connection sync", status.services === 0 ? "not needed without services" : why && prose(`${text} – ${why}`)],
    ["New connections", pathText(pathTo(status, n.name))],
  ];
}
