// Who served when: a lane for each director and for each group with one owner, and the newest periods with their causes.
import { clock, el, fill, span } from "./draw.js";
import { outageOf } from "./faults.js";
import { hasOneOwner } from "./groups.js";
import { $, folded, mark, prose, withFoot } from "./parts.js";
import { view } from "./view.js";

/** @import {Period, Status} from "./types.js" */

const hour = 3600 * 1000;
/** @type {[string, number][]} */
const ranges = [["1 h", hour], ["24 h", 24 * hour], ["7 days", 7 * 24 * hour], ["All", Infinity]];
const narrowest = 0.25; // percent of a lane: a gap of milliseconds stays visible
const labelled = 8; // percent of a group's lane from which a bar names the owner

const nameOf = (/** @type {Period} */ p) => (p.group ? `${p.group}: ` : "") + (p.node ?? p.state);
const laneOf = (/** @type {Period} */ p) => (p.one_owner ? `group ${p.group}` : nameOf(p));
const gapsLast = (/** @type {Period} */ a, /** @type {Period} */ b) => Number(!a.node) - Number(!b.node); // so that no bar covers them
const lookOf = (/** @type {Period} */ p) => (p.state === "nobody" || outageIn(p) ? "bad" : p.state === "serving" ? "good" : "soft");

/**
 * Returns the outage of a period that goes on. The events tell only who has the role, not since when clients get nothing.
 * @param {Period} p
 * @returns {string}
 */
function outageIn(p) {
  const s = view.status;
  if (!s || p.end || !p.node) return "";
  const concerns = (/** @type {string | undefined} */ group) => (hasOneOwner(s, group) ? group === p.group : !p.one_owner || s.judgement?.service === "none");
  const outage = outageOf({ ...s, faults: s.faults.filter((f) => concerns(f.group)) }, p.node);
  return outage ? `now an outage: ${outage.message}` : "";
}

/**
 * @param {Period} p
 * @param {number} now
 * @returns {string}
 */
function length(p, now) {
  const ms = (p.end ? Date.parse(p.end) : now) - Date.parse(p.start);
  return (p.end_estimated ? "at most " : "") + (p.end && ms < 1000 ? `${ms} ms` : span(ms)) + (p.end ? "" : " so far");
}

/**
 * @param {Period} p
 * @param {number} from the time at the left edge
 * @param {number} now
 * @returns {Element[]}
 */
function bar(p, from, now) {
  const place = (/** @type {number} */ time) => Math.max(0, 100 * (time - from) / (now - from));
  const left = Math.min(place(Date.parse(p.start)), 100 - narrowest), width = Math.max(narrowest, place(p.end ? Date.parse(p.end) : now) - left);
  const owner = p.one_owner && p.node, other = owner && (view.status?.nodes.findIndex((n) => n.name === owner) ?? 0) % 2 !== 0;
  const rect = el("rect", { class: lookOf(p) + (other ? " other" : ""), x: `${left.toFixed(2)}%`, width: `${width.toFixed(2)}%`, height: "100%" },
    el("title", {}, `${owner ? `${owner}, ` : ""}${new Date(p.start).toLocaleString()}, ${length(p, now)}: ${p.cause}`));
  return owner && width >= labelled ? [rect, el("text", { x: `${left.toFixed(2)}%`, dx: 4, y: "50%" }, owner)] : [rect];
}

/** @param {Status} status */
export function drawTimeline(status) {
  const t = view.timeline, now = Date.now() + view.clockAhead, onlyGroups = status.groups && status.vip_count === 0;
  const all = [...(onlyGroups ? [] : t?.periods ?? []), ...(t?.groups ?? [])].filter((p) => p.state !== "moving")
    .sort((a, b) => Date.parse(b.start) - Date.parse(a.start));
  $("#timeline").hidden = $("nav [href='#timeline']").hidden = all.length === 0;
  if (!t || all.length === 0) return;
  const from = view.range < Infinity ? now - view.range : Math.min(now - 1000, Date.parse(all[all.length - 1].start));
  const periods = all.filter((p) => !p.end || Date.parse(p.end) > from);
  const lanes = (/** @type {boolean} */ serving) => [...new Set(periods.filter((p) => (p.state === "serving" || Boolean(p.one_owner)) === serving).map(laneOf))].sort();
  const [shownLanes, moreLanes] = folded([...lanes(true), ...lanes(false)], "lanes", 12), [shown, more] = folded(periods, "periods", 4);
  fill($("#ranges"), ranges.map(([text, range]) => el("button", { "data-range": range, "aria-pressed": String(range === view.range) }, text)));
  fill($("#lanes"), [...shownLanes.flatMap((lane) => [el("span", {}, lane),
    el("svg", { role: "img", "aria-label": `periods of ${lane}` }, periods.filter((p) => laneOf(p) === lane).sort(gapsLast).flatMap((p) => bar(p, from, now)))]),
  el("span", {}, moreLanes), el("p", { class: "soft" }, clock(new Date(from).toISOString()), el("span", {}, "now"))]);
  const missing = t.silent.length > 0 && ` Events of ${t.silent.map((n) => n.node).join(", ")} may be missing.`;
  fill($("#timeline tbody"), withFoot(shown.map((p) => el("tr", { "data-key": `${nameOf(p)} ${p.start}` },
    el("td", { class: "nowrap" }, clock(p.start)), el("td", { class: "nowrap" }, mark(lookOf(p), nameOf(p))), el("td", { class: "nowrap wide" }, length(p, now)),
    el("td", { class: "rest" }, el("div", { class: "soft narrow" }, length(p, now)), prose(outageIn(p) || (p.group && !p.one_owner && p.end_cause ? `ended: ${p.end_cause}` : p.cause))))), (more || missing) && el("span", {}, more, missing), 4));
}
