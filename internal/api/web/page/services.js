// The list of virtual services.
import { amount, el, fill, say, trend } from "./draw.js";
import { $, address, addressClass, count, mark, prose, serviceURL, withFoot } from "./parts.js";
import { serviceDetails } from "./service.js";
import { toggleAllText } from "./unfold.js";
import { servicesAreFresh, trendSpan, view } from "./view.js";

/** @import {ServiceState, Status} from "./types.js" */

const columns = 8;
const states = { up: "up", unchecked: "unchecked", new: "not checked yet", ignored: "failing, ignored", drained: "drained", idle: "idle", down: "down" };

/**
 * Counts each server once.
 * @param {ServiceState} s
 * @returns {string}
 */
function serversText({ states: counts = {} }) {
  return Object.entries(states).filter(([state]) => counts[state]).map(([state, text]) => `${counts[state]}\u00a0${text}`).join(", ") || "none";
}

/**
 * @param {ServiceState} s
 * @returns {Element[]}
 */
function rows(s) {
  const open = view.open.get(s.service), level = !s.fault ? "good" : s.up === 0 ? "bad" : "warn";
  const row = el("tr", { "data-key": s.service },
    el("th", { scope: "row" }, el("a", { class: s.name ? "fold" : `fold ${addressClass(s.service)}`, href: serviceURL(s.service), "data-open": s.service, "aria-expanded": String(Boolean(open)) }, s.name || s.service), " ",
      s.name && el("span", { class: "soft" }, address(s.service)), s.fault && el("div", { class: `fault ${level}` }, prose(s.fault))),
    el("td", { class: "servers" }, mark(servicesAreFresh() && (s.fault || s.states?.up) ? level : "soft", serversText(s))), el("td", { class: "wide soft" }, s.scheduler),
    el("td", { class: "number wide" }, amount(s.open)), el("td", { class: "number" }, amount(s.connections_per_second)),
    el("td", { class: "number wide" }, amount(s.incoming_bytes_per_second, "B/s")), el("td", { class: "number wide" }, amount(s.outgoing_bytes_per_second, "B/s")),
    el("td", { class: "wide" }, trend(view.trends.get(s.service) ?? [], trendSpan())));
  return open ? [row, el("tr", { "data-key": s.service + " servers", class: "more" }, el("td", { colspan: columns }, serviceDetails(s.service, open)))] : [row];
}

/** @param {Status} status */
export function drawServices(status) {
  const report = view.selected ?? view.worst, list = report?.services ?? [], linked = view.open.get(view.linked);
  $("#all-services").hidden = $("nav [href='#all-services']").hidden = status.services === 0 && !linked;
  $("#services").classList.toggle("stale", !servicesAreFresh());
  say($("#count"), !report ? "" : (list.length === report.total ? "" : `${list.length} of `) + `${count(report.total, "service")}, ${report.trouble || "none"} faulty` +
    (report.unknown ? `; the traffic of ${report.unknown.join(", ")} is unknown and not included` : ""));
  say($("#all-servers"), toggleAllText());
  $("#all-servers").hidden = !toggleAllText();
  const all = list.flatMap(rows);
  if (linked && !list.some((s) => s.service === view.linked)) { // filtered out, or beyond the limit
    all.unshift(...(linked.state ? rows(linked.state) : withFoot([], linked.problem && el("span", { class: "bad", "data-open": view.linked }, linked.problem), columns)));
  }
  fill($("#services tbody"), all.length > 0 ? all : withFoot([], view.problem || (report ? "No service matches." : "Waiting for the active director."), columns));
}
