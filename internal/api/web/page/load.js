// Keeps the view up to date. A stream brings the status, the services and the events; the rest is fetched when these change.
import { Refusal, request } from "./agent.js";
import { followTogether, pause } from "./tabs.js";
import { unfoldFaulty } from "./unfold.js";
import { isLimited, trendMemory, view } from "./view.js";

/** @import {ClusterEvent, Report, Status} from "./types.js" */

export const shownServices = 200; // the agent filters and sorts, so a large table costs the browser nothing
const keptEvents = 200;
const roleEvents = new Set(["active", "standby", "serving", "reserve", "withdrawn", "started", "outage", "outage-ended"]);

let changed = () => {};
const message = (/** @type {unknown} */ error) => /** @type {Error} */ (error).message;

/**
 * Returns a function that asks for a run of load. Runs do not overlap, and one that fails is repeated.
 * @param {() => Promise<void>} load
 * @param {(error: unknown) => void} [failed]
 * @returns {() => Promise<void>}
 */
function loader(load, failed) {
  let running = false, wanted = false;
  return async () => {
    wanted = true;
    if (running) return;
    for (running = true; wanted;) {
      wanted = false;
      try {
        await load();
        changed();
      } catch (error) {
        failed?.(error);
        changed();
        wanted = true;
        await pause();
      }
    }
    running = false;
  };
}

const loadCaller = loader(async () => {
  view.caller = await request("GET", "whoami");
});

export const loadHistory = loader(async () => {
  view.history = await request("GET", "history");
  view.historyProblem = "";
}, (error) => { view.historyProblem = message(error); });

const loadTimeline = loader(async () => {
  const timeline = await request("GET", "timeline");
  [view.timeline, view.clockAhead] = [timeline, Date.parse(timeline.now) - Date.now()];
}, () => { view.timeline = null; });

export const loadSelected = loader(async () => {
  const query = view.query, report = query ? await request("GET", "services?" + query) : null;
  if (query !== view.query) return;
  view.selected = report;
  if (report) recordTrends(report);
}, (error) => { view.problem = message(error); });

export const loadOpen = loader(async () => {
  await Promise.all([...view.open].map(async ([key, open]) => {
    try {
      /** @type {Report} */
      const report = await request("GET", "services?" + new URLSearchParams({ service: key }));
      [open.state] = report.services;
      open.received = Date.now();
      if (open.state.service !== key && view.open.delete(key)) { // the URL has its name
        view.open.set(open.state.service, open);
        if (view.linked === key) view.linked = open.state.service;
      }
      if (open.revision !== report.revision) open.table = await request("GET", "service?" + new URLSearchParams({ key: open.state.service }));
      [open.revision, open.problem] = [report.revision, ""];
    } catch (error) {
      open.problem = message(error);
      if (error instanceof Refusal && error.status === 404) open.state = undefined; // deleted
    }
  }));

  const showsDrain = [...view.open.values()].some((open) => open.state?.states?.drained);
  view.drains = isLimited() && showsDrain ? await request("GET", "drains") : null;
});

/** @param {Report} report */
function recordTrends(report) {
  const now = Date.now();
  for (const s of report.services) {
    const points = (view.trends.get(s.service) ?? []).filter(([time]) => now - time < trendMemory && now - time > 500);
    view.trends.set(s.service, [...points, [now, s.connections_per_second]]);
  }
  for (const [key, points] of view.trends) if (now - points[points.length - 1][0] > trendMemory) view.trends.delete(key);
}

/** @param {Status} status */
function takeStatus(status) {
  const before = view.lost ? null : view.status;
  const differs = (/** @type {(s: Status) => unknown} */ part) => !before || JSON.stringify(part(before)) !== JSON.stringify(part(status));
  [view.status, view.received, view.lost] = [status, Date.now(), ""];
  if (!before) loadCaller();
  if (differs((s) => [s.revision, s.faults.some((f) => f.code === "unconfirmed")])) loadHistory();
  if (differs((s) => [s.serving?.node, s.judgement.state, s.nodes.map((n) => n.state), s.groups?.map((g) => g.owner?.node)])) loadTimeline();
}

/** @param {ClusterEvent} event */
function takeEvent(event) {
  if (view.events.some((e) => e.id === event.id)) return; // each new stream repeats the recent ones
  view.events = [event, ...view.events].sort((x, y) => Date.parse(y.time) - Date.parse(x.time)).slice(0, keptEvents);
  if (roleEvents.has(event.kind)) loadTimeline();
}

/** @param {Report} report */
function takeServices(report) {
  [view.worst, view.reported, view.problem] = [report, Date.now(), ""];
  recordTrends(report);
  unfoldFaulty(report);
  if (document.hidden) return; // the tabs that somebody looks at need the connections
  loadSelected();
  loadOpen();
}

/**
 * Follows the agent for as long as the page is open.
 * @param {() => void} onChange
 */
export function keepLoading(onChange) {
  changed = onChange;
  followTogether({ sort: "trouble", limit: String(shownServices) }, (kind, data) => {
    if (kind === "lost") view.lost = data;
    else view.heard = Date.now();

    if (kind === "status") takeStatus(data);
    else if (kind === "event") takeEvent(data);
    else if (kind === "services") takeServices(data);
    else if (kind === "problem") view.problem = data.detail;
    changed();
  });
}
