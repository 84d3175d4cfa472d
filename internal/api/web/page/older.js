// The banner for an older agent, whose status has no judgement.
import { cause } from "./faults.js";
import { groupsIn, groupsText, onlyReserves } from "./groups.js";
import { count } from "./parts.js";
import { view } from "./view.js";

/** @import {Status} from "./types.js" */

/**
 * Returns the worst state.
 * @param {Status} s
 * @param {{who: string, why: string, sentence: string}} serves
 * @returns {import("./banner.js").Verdict}
 */
export function judgeOlder(s, { who, why, sentence: reason }) {
  const outage = s.faults.find((f) => f.severity === "outage"), lack = groupsIn(s, "not served", "partly served")[0]?.why;
  const down = groupsIn(s, "not served", "unknown"), unsure = down.some((g) => g.clients === "unknown");
  const headline = `Nobody serves${s.groups && down.length > 0 ? ` ${groupsText(down)}` : ""}${unsure ? ", as far as this node can see" : ""}`;
  if (outage) return { state: "outage", headline, reason: [cause(outage), outage.remedy].filter(Boolean).join("; ") };
  if (!s.serving && (s.vip_count > 0 || !s.groups)) return { state: "outage", headline: who, reason: "" };
  const urgent = s.faults.filter((f) => f.severity !== "note").length;
  if (lack) return { state: "failing", headline: lack[0].toUpperCase() + lack.slice(1), reason };
  if (s.serving?.alone || s.groups?.some(onlyReserves)) return { state: "weak", headline: who, reason: why };
  if (urgent > 0) return { state: "weak", headline: `${count(urgent, "fault")} ${urgent === 1 ? "needs" : "need"} attention`, reason };
  if (s.services + s.vip_count === 0 && !s.groups) return { state: "unknown", headline: "Nothing to serve", reason: `The table is empty. ${s.serving?.node} is ready.` };
  const trouble = s.services > 0 ? view.worst?.trouble : 0, first = view.worst?.services[0];
  if (trouble && first) return { state: "weak", headline: trouble === 1 ? `${first.name || first.service}: ${first.fault}` : `${trouble} services have faults`, reason };
  return { state: "good", headline: who, reason: why };
}
