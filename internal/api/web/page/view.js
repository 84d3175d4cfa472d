// What the page knows. load.js and the user's actions write it, and the sections draw it.
import { covers } from "./scope.js";

/** @import {Caller, ClusterEvent, DrainedServer, OpenService, Report, Revision, Status, Timeline} from "./types.js" */

export const trendMemory = 5 * 60 * 1000; // milliseconds, like all times here
const servicesLife = 7000; // a report comes every 2 s, even without services
const opened = Date.now();

export const view = {
  lost: "", // why there is no stream
  heard: 0, // when the stream last brought something
  /** @type {Caller} */
  caller: { caller: "", role: "", may: [] },
  /** @type {Status | null} */
  status: null,
  received: 0, // when status came

  /** @type {Report | null} the services, worst first, whatever the user has selected */
  worst: null,
  reported: 0, // when worst came
  problem: "", // why no newer one came
  query: "", // the user's filter and order; empty: those of worst
  /** @type {Report | null} the answer to query */
  selected: null,
  /** @type {Map<string, OpenService>} */
  open: new Map(),
  /** @type {DrainedServer[] | null} only while a limited caller sees a drained server */
  drains: null,
  linked: "", // the service in the URL
  /** @type {Map<string, [number, number][]>} time and new connections per second, by service */
  trends: new Map(),

  /** @type {Revision[]} oldest first */
  history: [],
  historyProblem: "",
  /** @type {ClusterEvent[]} newest first */
  events: [],
  /** @type {Timeline | null} */
  timeline: null,
  clockAhead: 0, // the agent's, of the browser's
  range: Infinity, // of the timeline
  /** @type {Set<string>} lists and details that the user has opened */
  unfolded: new Set(),
};

/** @returns {boolean} whether the cluster has the majority that every change needs */
export const takesChanges = () => Boolean(view.status?.leader) && (!view.status?.serving?.alone || view.status.nodes.some((n) => n.pair?.changes_alone));

/**
 * @param {string} action as the agent names it
 * @returns {boolean}
 */
export const may = (action) => view.caller.may.includes(action);

/** @returns {boolean} whether the caller may change only some services */
export const isLimited = () => Boolean(view.caller.only?.length);

/**
 * @param {string} service its key
 * @returns {boolean} whether it is within the caller's scope
 */
export const mayChange = (service) => !view.caller.only?.length || view.caller.only.some((area) => covers(area, service));

/** @returns {boolean} */
export const agentIsLate = () => Date.now() - view.heard >= servicesLife;

/** @returns {boolean} whether the page knows the present state, without which it offers no change */
export const isCurrent = () => !view.lost && !agentIsLate();

/** @returns {number} the time by the agent's clock, with which all times in its answers must be compared */
export const agentNow = () => Date.now() + view.clockAhead;

/** @returns {boolean} */
export const servicesAreFresh = () => !view.lost && !view.problem && Date.now() - view.reported < servicesLife;

/** @returns {number} the time that the trends cover */
export const trendSpan = () => Math.min(trendMemory, Date.now() - opened);
