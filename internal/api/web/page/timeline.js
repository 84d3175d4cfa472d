// Who served when: a lane for each group, and the newest periods with their causes.
import { clock, el, fill, span } from "./draw.js";
import { defaultGroup, groupsOf } from "./groups.js";
import { $, folded, mark, prose, withFoot } from "./parts.js";
import { agentNow, view } from "./view.js";

/** @import {Period, Status} from "./types.js" */

const hour = 3600 * 1000;
/** @type {[string, number][]} */
const ranges = [["1 h", hour], ["24 h", 24 * hour], ["7 days", 7 * 24 * hour], ["All", Infinity]];
const narrowest = 3, letter = 8, stripe = 24; // pixels; an outage of milliseconds stays visible
const colours = 5; // for owners, in page.css
const skew = 1000; // a shorter overlap of two periods is taken for a difference between clocks
const listed = 4, listedOutages = 10;

const groupOf = (/** @type {Period} */ p) => p.group ?? defaultGroup;
const isOutage = (/** @type {Period} */ p) => p.state === "nobody";
const nameOf = (/** @type {Period} */ p) => (isOutage(p) ? "outage" : p.node ?? p.state);
const endOf = (/** @type {Period} */ p, /** @type {number} */ now) => (p.end ? Date.parse(p.end) : now);
const lookOf = (/** @type {Period} */ p, /** @type {string[]} */ directors) => (isOutage(p) ? "bad" : p.node ? `director d${directors.indexOf(p.node) % colours}` : "soft");

/**
 * Returns the length of a period. That of an outage is never rounded down.
 * @param {Period} p
 * @param {number} now
 * @returns {string}
 */
function length(p, now) {
  const ms = Math.max(0, endOf(p, now) - Date.parse(p.start)), s = Math.ceil(ms / 1000);
  const exact = [[Math.floor(s / 3600), "h"], [Math.floor(s / 60) % 60, "min"], [s % 60, "s"]].filter(([n]) => n).flat().join(" ");
  const text = ms < 1000 ? `${ms} ms` : !isOutage(p) ? span(ms) : p.end && s < 60 ? `${Math.ceil(ms / 100) / 10} s` : exact;
  if (!p.end) return `${text} so far`;
  if (p.at_least) return `at least ${text}`;
  return (p.start_estimated ? "at most " : p.end_estimated ? "about " : "") + text + (p.estimate ? " (estimate)" : "");
}

/**
 * Draws the periods of a group. If directors served it at the same time, each gets a stripe.
 * @param {Period[]} periods newest first
 * @param {string[]} directors
 * @param {number} from the time at the left edge
 * @param {number} now
 * @returns {Element}
 */
function lane(periods, directors, from, now) {
  const served = periods.filter((p) => p.node), overlap = served.some((p, i) => i > 0 && endOf(p, now) > Date.parse(served[i - 1].start) + skew);
  const stripes = overlap ? directors.filter((name) => served.some((p) => p.node === name)) : [], pixel = 100 / ($("#lanes svg")?.clientWidth || innerWidth);
  const place = (/** @type {number} */ time) => Math.max(0, 100 * (time - from) / (now - from));
  const bars = [...periods.filter((p) => !isOutage(p)), ...periods.filter(isOutage)].map((p) => { // no bar covers an outage
    const left = Math.min(place(Date.parse(p.start)), 100 - narrowest * pixel), width = Math.max(narrowest * pixel, place(endOf(p, now)) - left);
    const x = `${left.toFixed(2)}%`, y = stripe * Math.max(0, stripes.indexOf(p.node ?? "")), label = isOutage(p) ? length(p, now) : nameOf(p);
    return el("g", { class: lookOf(p, directors) }, el("title", {}, `${nameOf(p)}, ${new Date(p.start).toLocaleString([], { timeZoneName: "short" })}, ${length(p, now)}: ${p.cause}`),
      el("rect", { x, width: `${width.toFixed(2)}%`, ...(isOutage(p) ? { height: "100%" } : { y: y + 3, height: stripe - 6 }) }),
      width > (label.length + 0.5) * letter * pixel && el("text", { x, dx: 5, y: y + stripe / 2 }, label));
  });
  return el("svg", { role: "img", "aria-label": `periods of group ${groupOf(periods[0])}`, height: stripe * (stripes.length || 1) }, bars);
}

/** @param {Status} status */
export function drawTimeline(status) {
  const t = view.timeline, now = agentNow(), current = groupsOf(status).map((g) => g.name);
  const all = [...(current.includes(defaultGroup) ? t?.periods ?? [] : []), ...(t?.groups ?? [])].filter((p) => p.state !== "moving")
    .sort((a, b) => Date.parse(b.start) - Date.parse(a.start));
  $("#timeline").hidden = $("nav [href='#timeline']").hidden = all.length === 0;
  if (!t || all.length === 0) return;
  const from = view.range < Infinity ? now - view.range : Math.min(now - 1000, Date.parse(all[all.length - 1].start));
  const periods = all.filter((p) => endOf(p, now) > from), outages = periods.filter(isOutage).slice(0, listedOutages), named = Boolean(status.groups ?? t.groups);
  const directors = [...new Set([...status.nodes.filter((n) => n.role === "director").map((n) => n.name), ...all.flatMap((p) => p.node ?? [])])];
  const lanes = [...new Set([...current, ...periods.map(groupOf)])].map((name) => periods.filter((p) => groupOf(p) === name)).filter((own) => own.length > 0);
  const [shownLanes, moreLanes] = folded(lanes, "lanes", 12), [newest, more] = folded(periods, "periods", listed);
  const who = (/** @type {Period} */ p) => mark(lookOf(p, directors), nameOf(p));
  const legend = [...new Map(periods.map((p) => [nameOf(p), p]))].sort().map(([, p]) => who(p));
  fill($("#ranges"), ranges.map(([text, range]) => el("button", { "data-range": range, "aria-pressed": String(range === view.range) }, text)));
  fill($("#lanes"), [...shownLanes.flatMap((own) => [el("span", {}, named ? groupOf(own[0]) : "VIPs"), lane(own, directors, from, now)]),
    el("span", {}, moreLanes), el("p", { class: "soft" }, clock(new Date(from).toISOString()), el("span", { class: "legend" }, legend), el("span", {}, "now"))]);
  const missing = t.silent.length > 0 && ` The newest record of ${t.silent.map((n) => n.node).join(", ")} may be missing.`;
  fill($("#timeline tbody"), withFoot([...new Set([...newest, ...outages])].map((p) => el("tr", { "data-key": `${groupOf(p)} ${nameOf(p)} ${p.start}` },
    el("td", { class: "nowrap" }, clock(p.start)), named && el("td", { class: "nowrap wide" }, groupOf(p)), el("td", { class: "nowrap wide" }, who(p)), el("td", { class: "nowrap wide" }, length(p, now)),
    el("td", { class: "rest" }, el("div", { class: "narrow" }, named && `${groupOf(p)}: `, who(p), `, ${length(p, now)}`),
      prose(p.group && !p.one_owner && p.end_cause ? `ended: ${p.end_cause}` : p.cause)))), (more || missing) && el("span", {}, more, missing), 5));
}
