// The nodes: one line each, and details on request.
import { el, fill } from "./draw.js";
import { lostPeer } from "./faults.js";
import { conditionOf, defaultGroup, groupsOf, sayOfEach, servedBy } from "./groups.js";
import { $, address, button, facts, mark, prose } from "./parts.js";
import { syncFacts, syncSummary } from "./sync.js";
import { view } from "./view.js";

/** @import {Group, Member, Status} from "./types.js" */
/** @import {Child} from "./parts.js" */

const hostOf = (/** @type {Member} */ n) => (n.address ?? "").replace(/^\[?(.*?)\]?:\d+$/, "$1");

/**
 * Says what a director does for a group, or could do.
 * @param {Member} n
 * @param {Group} g
 * @param {Status} status
 * @param {string} [names] what to call the group
 * @returns {{text: string, bad?: boolean}}
 */
function partIn(n, g, status, names) {
  const what = status.groups ? ` ${names}` : "", share = g.name === defaultGroup ? n : n.groups?.find((o) => o.name === g.name)?.share;
  const obstacles = share ? share.obstacles ?? [] : ["does not know the group yet"];
  if (g.serving.includes(n.name)) {
    const { state, why } = conditionOf(g), vips = what || (g.vip_count === 1 ? " the VIP" : ` ${g.vip_count} VIPs`);
    if (state === "not served") return { text: [`${state}${what && ` in${what}`}`, why].filter(Boolean).join(": "), bad: true };
    return { text: g.vip_count === 0 ? "" : `${g.owner?.vips_wait ? "waits for" : "serves"}${vips}` };
  }
  if (g.standby?.includes(n.name)) {
    const unready = n.faults?.find((f) => f.unready && (f.groups?.includes(g.name) ?? true));
    return unready ? { text: `not ready${what && ` for${what}`}: ${unready.message}`, bad: true } : { text: `can take over${what}` };
  }
  if (!g.one_owner || obstacles.length === 0) return { text: "" };
  if (share?.primary === "no" && obstacles.length === 1) return { text: `a replica; takes over${what} when it is the primary` };
  if (n.drained && obstacles.length === 1) return { text: "serves only if no other director can" };
  return { text: `cannot take over${what}: ${obstacles.join("; ")}`, bad: true };
}

/**
 * Says in a few words what a node does, or why it cannot.
 * @param {Member} n
 * @param {Status} status
 * @returns {Child}
 */
function summary(n, status) {
  const bad = (/** @type {string} */ text) => el("span", { class: "bad" }, prose(text));
  const lost = lostPeer(status);
  if (lost?.nodes?.includes(n.name)) return bad(lost.message);
  if (n.state === "unreachable") return bad(n.errors[0]?.message ?? "no answer");
  if (n.role === "witness") return "votes; takes no traffic";
  const say = (/** @type {Group[]} */ groups) => sayOfEach(groups, (g, names) => partIn(n, g, status, names).text);
  const all = groupsOf(status), failing = all.filter((g) => partIn(n, g, status).bad), fine = all.filter((g) => !failing.includes(g));
  const parts = [say(fine.filter((g) => g.serving.includes(n.name))), say(fine.filter((g) => !g.serving.includes(n.name))), failing.length > 0 && bad(say(failing)),
    n.applied_revision < status.revision && el("span", { class: "warn" }, `has revision ${n.applied_revision}, not yet ${status.revision}`)];
  return el("span", {}, parts.filter(Boolean).flatMap((part, i) => [i > 0 && "; ", part]));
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
    ...(director ? syncFacts(n, status) : []),
    ["Peer", n.pair?.peer], ["Heartbeats", (n.pair?.paths ?? []).map((p) => el("div", {}, mark(p.problem ? "bad" : "good", p.name + (p.problem ? `: ${p.problem}` : ""))))],
  ]);
}

/** @param {Status} status */
export function drawNodes(status) {
  const balances = status.services > 0;
  $("#sync").hidden = !balances;
  fill($("#nodes tbody"), status.nodes.flatMap((n) => {
    const served = servedBy(status, n.name), key = "node " + n.name, open = view.unfolded.has(key);
    const role = served.some((g) => g.one_owner) ? "owner" : served.length > 0 ? "serves" : "standby";
    const state = n.state !== "active" && n.state !== "standby" ? n.state : status.groups ? role : n.state === "active" && !n.serving ? "not serving" : n.state;
    const bad = (/** @type {Group} */ g) => n.role === "director" && partIn(n, g, status).bad;
    const look = state === "unreachable" || state === "not serving" || served.some(bad) ? "bad" : n.drained || groupsOf(status).some(bad) ? "warn" : served.length > 0 ? "good" : "soft";
    const drain = n.role === "director" && button("drain-director", n.drained ? "Undrain" : "Drain", n.name, { do: n.drained ? "undrain-director" : "drain-director", node: n.name });
    const row = el("tr", { "data-key": n.name, class: state.replace(" ", "-") },
      el("th", { scope: "row" }, el("button", { class: "text fold", "data-unfold": key, "aria-expanded": String(open) }, n.name)),
      el("td", { class: "state" }, mark(look, state + (n.drained ? ", drained" : ""))),
      balances && el("td", { class: "sync" }, syncSummary(n, status)),
      el("td", { class: "wide" }, address(hostOf(n))),
      el("td", { class: "version soft wide", title: n.version }, n.version ?? "unknown"),
      el("td", { class: "wide rest" }, summary(n, status)), el("td", { class: "action" }, drain));
    return !open ? [row] : [row, el("tr", { "data-key": n.name + " details", class: "more" }, el("td", { colspan: balances ? 7 : 6 },
      el("p", { class: "narrow" }, summary(n, status)), details(n, status)))];
  }));
}
