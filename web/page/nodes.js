// The nodes: one line each, and details on request.
import { el, fill } from "./draw.js";
import { lostPeer, outageOf } from "./faults.js";
import { pathTo, servedGroups } from "./groups.js";
import { $, address, button, facts, mark, prose } from "./parts.js";
import { view } from "./view.js";

/** @import {Member, Status, SyncPath} from "./types.js" */
/** @import {Child} from "./parts.js" */

const hostOf = (/** @type {Member} */ n) => (n.address ?? view.addresses.get(n.name) ?? "").replace(/^\[?(.*?)\]?:\d+$/, "$1");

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
 * Says in a few words what a node does, or why it cannot.
 * @param {Member} n
 * @param {Status} status
 * @returns {Child}
 */
function summary(n, status) {
  const owned = servedGroups(n, true), rest = ability(n, status);
  return owned ? el("span", {}, `owns ${owned}`, rest && "; ", rest) : rest;
}

/**
 * Says the same without the groups that have one owner.
 * @param {Member} n
 * @param {Status} status
 * @returns {Child}
 */
function ability(n, status) {
  const groups = servedGroups(n, false), bad = (/** @type {string} */ text) => el("span", { class: "bad" }, prose(text));
  const lost = lostPeer(status);
  if (lost?.nodes?.includes(n.name)) return bad(lost.message);
  if (n.state === "unreachable") return bad(n.errors[0]?.message ?? "no answer");
  if (n.role === "witness") return "votes; takes no traffic";
  const outage = n.serving && outageOf(status, n.name);
  if (outage) return bad(outage.message);
  if (n.primary === "no" && n.obstacles.length === 1) return "a replica; takes over when it is the primary";
  if (n.state !== "active" && n.drained && n.obstacles.length === 1) return "serves only if no other director can";
  if (n.state !== "active" && !n.eligible) return bad("cannot take over: " + n.obstacles.join("; "));
  if (n.applied_revision < status.revision) return el("span", { class: "warn" }, `has revision ${n.applied_revision}, not yet ${status.revision}`);
  const vips = (n.groups ?? []).reduce((rest, g) => rest - (g.share?.vip_count ?? 0), n.vip_count);
  const holds = n.state === "active" && n.serving && vips > 0 && `holds ${vips === 1 ? "the VIP" : `${vips} VIPs`}`;
  return [holds, groups && `serves ${groups}`, n.state !== "active" && (status.vip_count > 0 || !status.groups) && "can take over", n.pair && `paired with ${n.pair.peer}`].filter(Boolean).join("; ");
}

/**
 * @param {Member} n
 * @param {Status} status
 * @returns {Element}
 */
function details(n, status) {
  const director = n.role === "director" && n.state !== "unreachable";
  return facts([
    ["Address", hostOf(n) && address(hostOf(n))], ["Version", n.version], ["Raft", n.raft], ["API", n.api && address(n.api)], ["Preference", director && String(n.preference)], ["Primary", n.primary],
    ["Table", n.state !== "unreachable" && `revision ${n.applied_revision}`], ["Fence", n.fence && n.fence + (n.fence_kind ? ` (${n.fence_kind})` : "")],
    ["Connection sync", director && (n.sync_daemons.map((d) => d.state).join(" and ") || "off")], ["New connections", pathText(pathTo(status, n.name))],
    ["Beacons", (n.pair?.paths ?? []).map((p) => el("div", {}, mark(p.problem ? "bad" : "good", p.name + (p.problem ? `: ${p.problem}` : ""))))],
  ]);
}

/** @param {Status} status */
export function drawNodes(status) {
  fill($("#nodes tbody"), status.nodes.flatMap((n) => {
    const serves = n.state === "active" ? n.serving : servedGroups(n), key = "node " + n.name, open = view.unfolded.has(key);
    const state = n.state === "active" && !serves ? "not serving" : n.state === "standby" && serves ? "serving" : n.state;
    const unfit = n.state === "standby" && !n.eligible && n.primary !== "no";
    const look = n.state === "unreachable" || state === "not serving" || serves && outageOf(status, n.name) ? "bad" : n.drained || unfit ? "warn" : serves ? "good" : "soft";
    const buttons = n.role === "director" && [
      n.state === "standby" && n.eligible && button("transfer", "Make active", n.name, { node: n.name }), " ",
      button("drain-director", n.drained ? "Undrain" : "Drain", n.name, { do: n.drained ? "undrain-director" : "drain-director", node: n.name })];
    const row = el("tr", { "data-key": n.name, class: state.replace(" ", "-") },
      el("th", { scope: "row" }, el("button", { class: "text fold", "data-unfold": key, "aria-expanded": String(open) }, n.name)),
      el("td", { class: "nowrap" }, mark(look, state + (n.drained ? ", drained" : ""))),
      el("td", { class: "wide" }, address(hostOf(n))),
      el("td", { class: "version soft wide", title: n.version }, n.version ?? "unknown"),
      el("td", { class: "wide rest" }, summary(n, status)), el("td", { class: "action" }, buttons));
    return !open ? [row] : [row, el("tr", { "data-key": n.name + " details", class: "more" }, el("td", { colspan: 6 },
      el("p", { class: "narrow" }, summary(n, status)), details(n, status)))];
  }));
}
