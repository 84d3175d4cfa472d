// The page of a cluster: it connects the view, its sections, and what the user does.
import { ask, dismiss, drawQuestion } from "./ask.js";
import { interrupted } from "./attempt.js";
import { drawBanner } from "./banner.js";
import { clock, el, say } from "./draw.js";
import { drawEvents } from "./events.js";
import { drawFaults } from "./faults.js";
import { placeOf } from "./focus.js";
import { drawHistory } from "./history.js";
import { keepLoading, loadHistory, loadOpen, loadSelected, shownServices } from "./load.js";
import { drawNodes } from "./nodes.js";
import { $, input, serviceURL } from "./parts.js";
import { drawServices } from "./services.js";
import { admit } from "./signin.js";
import { drawTimeline } from "./timeline.js";
import { keepOpen, toggleAll } from "./unfold.js";
import { agentNow, view } from "./view.js";
import { drawTracked, drawVIPs } from "./vips.js";

const sortable = /** @type {HTMLElement[]} */ ([...document.querySelectorAll("th[data-sort]")]);
let order = "trouble", drawing = false;
let arriving = false; // the page scrolls to what the URL names, as soon as that is drawn

function draw() {
  const { status, caller } = view, focused = document.activeElement;
  const refocus = placeOf(focused);
  drawing = false;
  drawBanner();
  say($("#caller"), !caller.caller ? "" : `${caller.caller}, ${caller.may.length ? caller.role : "read only"}${caller.only?.length ? ` for ${caller.only.join(", ")}` : ""}`);
  if (!status) return;
  $("#sections").hidden = $("nav").hidden = false;
  for (const section of [drawFaults, drawNodes, drawServices, drawVIPs, drawTracked, drawTimeline, drawHistory, drawEvents]) section(status);
  if (focused !== document.activeElement) refocus(); // its row has moved, or its button is gone
  drawQuestion();
  const open = view.open.get(view.linked);
  if (arriving && (view.worst || view.problem) && (!open || open.state || open.problem)) {
    arriving = false;
    const target = open ? $(`[data-open="${CSS.escape(view.linked)}"]`) : document.getElementById(location.hash === "#faulty" ? "all-services" : location.hash.slice(1));
    target?.scrollIntoView();
  }
}

/** Draws once for a burst of changes. Unlike an animation frame, a timer also keeps the title of a hidden tab current. */
function redraw() {
  if (!drawing) setTimeout(draw, 20);
  drawing = true;
}

/** Asks for the services that the filter and the order select. */
function select() {
  const match = input("#filter [name=match]").value.trim(), trouble = input("#filter [name=trouble]").checked;
  const query = new URLSearchParams({ sort: order, limit: String(shownServices), match, match_servers: "true", trouble: String(trouble) });
  view.query = match || trouble || order !== "trouble" ? String(query) : "";
  for (const th of sortable) th.ariaSort = th.dataset.sort !== order ? null : order === "table" ? "ascending" : "descending";
  loadSelected();
}

/** Shows what the URL names. */
function arrive() {
  view.linked = new URLSearchParams(location.hash.slice(1)).get("service") ?? "";
  if (view.linked && !view.open.has(view.linked)) view.open.set(view.linked, {});
  if (location.hash === "#faulty") [input("#filter [name=match]").value, input("#filter [name=trouble]").checked] = ["", true];
  arriving = Boolean(location.hash);
  select();
  loadOpen();
}

/** @param {string} service its key */
function toggle(service) {
  if (!view.open.delete(service)) view.open.set(service, {});
  view.linked = view.open.has(service) ? service : "";
  history.replaceState(null, "", view.linked ? serviceURL(service) : location.pathname);
  loadOpen();
}

/**
 * Shows the result of a change. It stays until it is closed, so without its time it would pass for the present state.
 * @param {string} result
 */
function report(result) {
  $("#result").replaceChildren(clock(new Date(agentNow()).toISOString()), `: ${result}`);
}

/** @param {MouseEvent} click */
async function act(click) {
  const target = /** @type {Element} */ (click.target).closest("a, button");
  if (!(target instanceof HTMLElement) || click.ctrlKey || click.metaKey || click.shiftKey) return;
  const { do: action, open, unfold, range, ...data } = target.dataset;
  if (target instanceof HTMLAnchorElement && target.closest("dialog")) dismiss();
  if (open) {
    click.preventDefault();
    toggle(open);
  } else if (target instanceof HTMLAnchorElement && target.hash === location.hash) arrive(); // no hashchange follows
  else if (unfold && !view.unfolded.delete(unfold)) view.unfolded.add(unfold);
  else if (range) view.range = Number(range);
  else if (target.id === "dismiss") say($("#result"), "");
  else if (action) {
    const refocus = placeOf(target);
    if (data.service) keepOpen(data.service);
    const result = await ask(action, /** @type {Record<string, string>} */ (data));
    if (result) report(result);
    refocus();
    loadOpen();
    loadHistory();
  }
  redraw();
}

await admit();
$("main").hidden = false;
for (const th of sortable) {
  const head = el("button", { class: "text" }, th.textContent);
  head.addEventListener("click", () => { order = th.dataset.sort ?? order; select(); });
  th.replaceChildren(head);
}
$("#filter").addEventListener("input", select);
$("#filter").addEventListener("submit", (submit) => submit.preventDefault());
$("#all-servers").addEventListener("click", () => { toggleAll(); loadOpen(); });
document.addEventListener("click", act);
addEventListener("hashchange", arrive);
addEventListener("resize", redraw);
setInterval(redraw, 1000); // ages grow, and what is old becomes unknown
say($("#result"), interrupted());
arrive();
keepLoading(redraw);
