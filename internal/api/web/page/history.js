// The changes to the table.
import { clock, el, fill, timeLeft } from "./draw.js";
import { $, button, folded, prose, withFoot } from "./parts.js";
import { agentNow, view } from "./view.js";

/** @import {ChangeLines, Revision} from "./types.js" */

/**
 * @param {Revision} r
 * @returns {ChangeLines} what it changed; no lines if the previous revision was not kept
 */
export const linesOf = (r) => r.changes ?? { lines: [] };

/**
 * @param {ChangeLines} changes
 * @returns {Element[]} items of a list
 */
export const lineItems = ({ lines, more }) => [...lines.map((line) => el("li", {}, prose(line))), ...(more ? [el("li", { class: "soft" }, `and ${more} more`)] : [])];

/**
 * @param {string | number} duration of the API, such as 5m or 1h30m
 * @returns {number} seconds
 */
const seconds = (duration) => [...String(duration).matchAll(/(\d+)([hms]?)/g)].reduce((sum, [, n, unit]) => sum + Number(n) * ({ h: 3600, m: 60 }[unit] ?? 1), 0);

/**
 * @param {Revision} r
 * @param {number} i its place, from the newest
 * @param {Revision[]} all newest first
 * @returns {import("./parts.js").Child[]}
 */
function actions(r, i, all) {
  const about = `revision ${r.revision}`;
  const { revision: newest, foreign, confirm } = all[0];
  // While the change of another team waits for its confirmation, the agent refuses every rollback.
  if (i > 0) return [!(foreign && confirm) && button("rollback", "Restore", about, { revision: r.revision, newest })];
  if (foreign) return [];

  return [Boolean(confirm) && button("confirm", "Confirm", about, { revision: newest }), " ",
    all.length > 1 && button("rollback", "Undo", about, { revision: all[1].revision, newest, undo: "yes" })];
}

/**
 * @param {Revision} r
 * @param {number} i its place, from the newest
 * @param {Revision[]} all newest first
 * @returns {Element}
 */
function row(r, i, all) {
  const until = r.confirm && r.time && Date.parse(r.time) + seconds(r.confirm) * 1000, about = `revision ${r.revision}`;
  const [items, more] = folded(lineItems(linesOf(r)), about, 3);
  return el("tr", { "data-key": r.revision },
    el("th", { scope: "row", class: "nowrap" }, String(r.revision), i === 0 && el("span", { class: "soft" }, " now")),
    el("td", { class: "nowrap wide" }, r.time && clock(r.time)), el("td", { class: "wide by" }, r.by),
    el("td", { class: "rest" }, el("div", { class: "soft narrow" }, r.time && clock(r.time), r.by && `, ${r.by}`), r.message && el("b", {}, prose(r.message)),
      el("ul", { class: "lines" }, items), more, !r.message && items.length === 0 && el("span", { class: "soft" }, "the oldest table that is kept"),
      until && el("div", { class: "warn" }, `taken back in ${timeLeft(until - agentNow())}, unless it is confirmed`)),
    el("td", { class: "action" }, actions(r, i, all)));
}

export function drawHistory() {
  const all = [...view.history].reverse(), [shown, more] = folded(all, "history", 6);
  fill($("#history tbody"), withFoot(shown.map((r, i) => row(r, i, all)), view.historyProblem ? `Not up to date: ${view.historyProblem}` : more, 5));
}
