// Keeps the view up to date. A stream brings the status, the services and the events; the rest is fetched when these change.
import { follow, Refusal, request } from "./agent.js";
import { unfoldFaulty } from "./unfold.js";
import { trendMemory, view } from "./view.js";

/** @import {ClusterEvent, Report, Status} from "./types.js" */

export const shownServices = 200; // the agent filters and sorts, so a large table costs the browser nothing
const keptEvents = 200;
const retry = 2000; // milliseconds
const roleEvents = new Set(["active", "standby", "serving", "reserve", "withdrawn", "started", "outage", "outage-ended"]);

let changed = () => {};
const pause = () => new Promise((resolve) => setTimeout(resolve, retry));
const message = (/** @type {unknown} */ error) => (error instanceof TypeError ? "the network or the agent is down" : /** @type {Error} */ (error).message);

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

/**
 * @param {Status} status
 * @param {Status | null} before null on a new stream
 */
function takeStatus(status, before) {
  const differs = (/** @type {(s: Status) => unknown} */ part) => !before || JSON.stringify(part(before)) !== JSON.stringify(part(status));
  [view.status, view.received, view.lost] = [status, Date.now(), ""];
  if (!before) loadCaller();
  if (differs((s) => [s.revision, s.faults.some((f) => f.code === "unconfirmed")])) loadHistory();
  if (differs((s) => [s.serving?.node, s.judgement.state, s.nodes.map((n) => n.state), s.groups?.map((g) => g.owner?.node)])) loadTimeline();
}

/** @param {ClusterEvent} event */
function takeEvent(event) {
  view.events = [event, ...view.events.filter((e) => e.id !== event.id)].sort((x, y) => Date.parse(y.time) - Date.parse(x.time)).slice(0, keptEvents);
  if (roleEvents.has(event.kind)) loadTimeline();
}

/**
 * Follows the agent for as long as the page is open.
 * @param {() => void} onChange
 * @returns {Promise<never>}
 */
export async function keepLoading(onChange) {
  changed = onChange;
  for (let since = ""; ; await pause()) {
    /** @type {Status | null} */
    let before = null;
    const query = new URLSearchParams({ sort: "trouble", limit: String(shownServices), ...(since && { since }) });
    view.lost = await follow("stream?" + query, (kind, data, id) => {
      view.heard = Date.now();
      if (kind === "status") {
        takeStatus(data, before);
        before = data;
      } else if (kind === "event") {
        since = id;
        takeEvent(data);
      } else if (kind === "services") {
        [view.worst, view.reported, view.problem] = [data, Date.now(), ""];
        recordTrends(data);
        unfoldFaulty(data);
        loadSelected();
        loadOpen();
      } else if (kind === "problem") view.problem = data.detail;
      changed();
    }).then(() => "the agent has closed the connection", message);
    changed();
  }
}
