// The banner: the worst state of the cluster, and its totals.
import { amount, el, fill, say, span } from "./draw.js";
import { cause } from "./faults.js";
import { groupsHeadline, outageHeadline } from "./groups.js";
import { $, count, prose } from "./parts.js";
import { agentIsLate, servicesAreFresh, view } from "./view.js";

/** @import {Status} from "./types.js" */
/** @typedef {{state: "outage" | "failing" | "weak" | "unknown" | "good", headline: string, reason: string}} Verdict */

/**
 * Says who serves, and since when: as a headline with its reason, and in one sentence for below another headline.
 * @param {Status} s
 * @returns {{who: string, why: string, sentence: string}}
 */
function whoServes(s) {
  const groups = groupsHeadline(s).text;
  if (groups && s.vip_count === 0) return { who: groups, why: "", sentence: groups };
  if (!s.serving) return { who: "Nobody serves", why: "", sentence: "Nobody serves" };
  const { node, alone } = s.serving, since = alone ? "" : `for ${span(Date.now() - view.begun)}`;
  const why = [[since, s.serving.cause].filter(Boolean).join(": "), groups].filter(Boolean).join(". ");
  if (alone) return { who: `${node} serves alone`, why, sentence: `${node} serves alone: ${why}` };
  return { who: `${node} serves`, why, sentence: `${node} has been serving ${why}` };
}

/**
 * Says which services have no healthy server; empty if there are none. The status knows those whose backups serve, and
 * the report those whose servers are drained.
 * @param {Status} s
 * @returns {string}
 */
function deadServices(s) {
  const report = view.worst, dead = report?.services.filter((one) => one.up === 0) ?? [];
  if (dead.length === 1) return `${dead[0].name || dead[0].service} has no healthy server`;
  if (report && dead.length > 1) return `${dead.length === report.services.length && report.trouble > dead.length ? "At least " : ""}${dead.length} services have no healthy server`;
  const fault = s.faults.find((f) => f.code === "no-healthy-server");
  return fault ? `No healthy server in ${fault.object}` : "";
}

/**
 * Returns the worst state. Only what is known to be well is good.
 * @param {Status | null} s
 * @returns {Verdict}
 */
function judge(s) {
  if (!s) return { state: "unknown", headline: view.lost ? "No connection to the agent" : "Waiting for the agent", reason: view.lost };
  const outage = s.faults.find((f) => f.severity === "outage"), { who, why, sentence: reason } = whoServes(s), dead = deadServices(s);
  if (view.lost) return { state: "unknown", headline: "State unknown: no connection to the agent", reason: `${view.lost}. Last known, ${span(Date.now() - view.heard)} ago: ${outage ? outageHeadline(s, outage) : dead || who}` };
  if (outage) return { state: "outage", headline: outageHeadline(s, outage), reason: [cause(outage), outage.remedy].filter(Boolean).join("; ") };
  if (!s.serving && (s.vip_count > 0 || !s.groups)) return { state: "outage", headline: who, reason: "" };
  const urgent = s.faults.filter((f) => f.severity !== "note").length;
  if (dead) return { state: "failing", headline: dead, reason };
  if (agentIsLate()) return { state: "unknown", headline: "State unknown: the agent is slow to answer", reason: `Last known, ${span(Date.now() - view.heard)} ago: ${who}` };
  if (s.serving?.alone || groupsHeadline(s).weak) return { state: "weak", headline: who, reason: why };
  if (urgent > 0) return { state: "weak", headline: `${count(urgent, "fault")} ${urgent === 1 ? "needs" : "need"} attention`, reason };
  if (s.services + s.vip_count === 0 && !s.groups) return { state: "unknown", headline: "Nothing to serve", reason: `The table is empty. ${s.serving?.node} is ready.` };
  if (s.services > 0 && !servicesAreFresh()) return { state: "unknown", headline: "The state of the services is unknown", reason: [view.problem, reason].filter(Boolean).join(". ") };
  const trouble = s.services > 0 ? view.worst?.trouble : 0, first = view.worst?.services[0];
  if (trouble && first) return { state: "weak", headline: trouble === 1 ? `${first.name || first.service}: ${first.fault}` : `${trouble} services have faults`, reason };
  return { state: "good", headline: who, reason: why };
}

/**
 * Returns the totals, as value and label. Sums need all services, so a very large table has none.
 * @param {Status} s
 * @returns {[string, string][]}
 */
function totals(s) {
  const report = servicesAreFresh() ? view.worst : null, list = report?.services ?? [];
  const sum = (/** @type {"up" | "servers" | "open" | "connections_per_second"} */ field) => list.reduce((total, one) => total + one[field], 0);
  const vips = (s.groups ?? []).reduce((total, g) => total + g.vip_count, s.vip_count);
  /** @type {[string, string][]} */
  const all = [[`${s.nodes.filter((n) => n.state !== "unreachable").length}/${s.nodes.length}`, "nodes up"], [vips.toLocaleString(), vips === 1 ? "VIP" : "VIPs"]];
  if (s.services > 0) all.push([`${report ? (report.total - report.trouble).toLocaleString() : "?"}/${s.services.toLocaleString()}`, "services OK"]);
  if (s.services > 0 && list.length === report?.total) all.push([`${sum("up")}/${sum("servers")}`, "servers in use"], [amount(sum("open")), "open"], [amount(sum("connections_per_second")), "new/s"]);
  return all;
}

export function drawBanner() {
  const s = view.status, { state, headline, reason } = judge(s);
  $("#serving").className = state;
  fill($("#headline"), [el("span", {}, prose(headline))]);
  fill($("#reason"), [el("span", {}, prose(reason))]);
  fill($("#totals"), (s && !view.lost ? totals(s) : []).map(([value, label]) => el("li", {}, el("b", {}, value), " ", label)));
  say($("#connection"), view.lost ? "trying to reconnect" : s ? "live" : "connecting");
  $("#connection").className = s && !view.lost ? "live" : "";
  document.body.classList.toggle("lost", Boolean(view.lost));
  if (!s) return;
  say($("#cluster"), s.cluster);
  document.title = `${state === "outage" ? "NOBODY SERVES" : headline} – ${s.cluster}`;
}
