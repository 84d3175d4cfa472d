// The newest events of all nodes.
import { clock, el, fill } from "./draw.js";
import { $, folded, prose, withFoot } from "./parts.js";
import { view } from "./view.js";

/** @type {Record<string, string>} */
const looks = {
  active: "good", serving: "good", reserve: "warn", withdrawn: "bad", "servers-up": "good", "servers-down": "bad", "services-up": "good", "services-down": "bad",
  outage: "bad", "outage-ended": "good", fault: "warn", "fault-ended": "good", holding: "bad", alone: "bad", "foreign-announcement": "bad", "rolled-back": "warn", repaired: "warn",
};

/** @param {import("./types.js").ClusterEvent} e */
const lookOf = (e) => (e.one_owner && e.kind === "withdrawn" ? "" : looks[e.kind] ?? ""); // that is a group's standby

export function drawEvents() {
  const [shown, more] = folded(view.events, "events", 8);
  fill($("#events tbody"), withFoot(shown.map((e) => el("tr", { "data-key": e.id },
    el("td", { class: "nowrap" }, clock(e.time), el("div", { class: "soft narrow" }, e.node)), el("td", { class: "wide nowrap" }, e.node),
    el("td", { class: `wide nowrap ${lookOf(e)}` }, e.kind),
    el("td", { class: "rest" }, el("div", { class: `narrow ${lookOf(e)}` }, e.kind), prose(e.cause),
      e.steps && el("div", { class: "soft" }, `${e.total_ms ?? 0} ms: `, e.steps.map((s) => `${s.name} ${s.ms} ms`).join(", "))))), more, 4));
}
