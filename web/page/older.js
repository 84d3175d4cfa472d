// The banner for an older agent, whose status has no judgement.
import { cause } from "./faults.js";
import { groupsIn, groupsText, onlyReserves } from "./groups.js";
import { count } from "./parts.js";
import { view } from "./view.js";

/** @import {Status} from "./types.js" */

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
 * Returns the worst state.
 * @param {Status} s
 * @param {{who: string, why: string, sentence: string}} serves
 * @returns {import("./banner.js").Verdict}
 */
export function judgeOlder(s, { who, why, sentence: reason }) {
  const outage = s.faults.find((f) => f.severity === "outage"), dead = deadServices(s);
  const down = groupsIn(s, "outage"), unsure = outage?.code === "cut-off" || down.some((g) => !g.one_owner && g.unknown.length > 0);
  const headline = `Nobody serves${s.groups && down.length > 0 ? ` ${groupsText(down)}` : ""}${unsure ? ", as far as this node can see" : ""}`;
  if (outage) return { state: "outage", headline, reason: [cause(outage), outage.remedy].filter(Boolean).join("; ") };
  if (!s.serving && (s.vip_count > 0 || !s.groups)) return { state: "outage", headline: who, reason: "" };
  const urgent = s.faults.filter((f) => f.severity !== "note").length;
  if (dead) return { state: "failing", headline: dead, reason };
  if (s.serving?.alone || s.groups?.some(onlyReserves)) return { state: "weak", headline: who, reason: why };
  if (urgent > 0) return { state: "weak", headline: `${count(urgent, "fault")} ${urgent === 1 ? "needs" : "need"} attention`, reason };
  if (s.services + s.vip_count === 0 && !s.groups) return { state: "unknown", headline: "Nothing to serve", reason: `The table is empty. ${s.serving?.node} is ready.` };
  const trouble = s.services > 0 ? view.worst?.trouble : 0, first = view.worst?.services[0];
  if (trouble && first) return { state: "weak", headline: trouble === 1 ? `${first.name || first.service}: ${first.fault}` : `${trouble} services have faults`, reason };
  return { state: "good", headline: who, reason: why };
}
