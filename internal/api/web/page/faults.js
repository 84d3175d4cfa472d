// The faults of the cluster, with remedies that lead to their place on the page.
import { el, fill } from "./draw.js";
import { $, folded, mark, prose, serviceURL } from "./parts.js";
import { view } from "./view.js";

/** @import {Fault, Status} from "./types.js" */

const linked = 3; // services in a remedy
const ofServers = new Set(["no-healthy-server", "few-healthy-servers", "servers-down"]);

/**
 * @param {Fault} f
 * @returns {string}
 */
const cause = (f) => [f.nodes?.join(", "), f.object, f.message].filter(Boolean).join(": ");

/**
 * Returns the fault of a pair whose half serves alone, if that is the news in the banner.
 * @param {Status} status
 * @returns {Fault | undefined}
 */
export const aloneInBanner = ({ faults, judgement, serving }) =>
  (serving?.alone && judgement.service === "degraded" && !judgement.title ? faults.find((f) => f.code === "serves-alone") : undefined);

/**
 * Returns the fault of the other half then. It stands in that node's row, because the banner has the remedy.
 * @param {Status} status
 * @returns {Fault | undefined}
 */
export const lostPeer = (status) => aloneInBanner(status) && status.faults.find((f) => f.code === "unreachable" && f.severity === "attention");

/**
 * Returns the services of the note on dead servers, which leaves out the services that have a fault of their own.
 * @returns {import("./types.js").ServiceState[]} none if the status does not name all of those
 */
function withDeadServers() {
  const own = view.status?.faults.filter((f) => ofServers.has(f.code) && f.code !== "servers-down") ?? [];
  if (own.some((f) => f.more || !f.service)) return [];
  return view.worst?.services.filter((s) => s.states?.down && !own.some((f) => f.service === s.service)) ?? [];
}

/**
 * Returns the remedy of a fault. The agent's words name commands; where the page shows the same, it links there.
 * @param {Fault} f
 * @returns {import("./parts.js").Child[]}
 */
function remedy(f) {
  const link = (/** @type {string} */ href, /** @type {string} */ text) => el("a", { href }, text);
  if (f.code === "unconfirmed") return [link("#changes", "confirm or undo it")];
  if (!ofServers.has(f.code)) return prose(f.remedy);
  const faulty = f.code === "servers-down" ? withDeadServers() : view.worst?.services.filter((s) => s.fault) ?? [], first = f.service;
  const named = first ? [faulty.find((s) => s.service === first) ?? { service: first, name: "" }] : faulty.slice(0, linked);
  const links = named.map((s) => link(serviceURL(s.service), s.name || s.service));
  if (links.length === 0 || (first ? f.more : faulty.length > linked)) links.push(link("#faulty", "all services with faults"));
  return ["see ", ...links.flatMap((a, i) => [i > 0 && ", ", a])];
}

/** @param {Status} status */
export function drawFaults(status) {
  const elsewhere = [aloneInBanner(status), lostPeer(status)], [first] = status.faults;
  const inBanner = (/** @type {Fault} */ f) => f.severity === "outage" && f.message === first.message && f.remedy === first.remedy; // each group has a copy
  const faults = status.faults.filter((f) => !elsewhere.includes(f) && !inBanner(f));
  const [shown, more] = folded(faults, "faults", 4);
  $("#faults").hidden = faults.length === 0;
  const items = shown.map((f) => {
    const advice = remedy(f), note = f.severity === "note", outage = f.severity === "outage";
    return el("li", { class: f.severity }, mark(note ? "soft" : outage || f.code === "no-healthy-server" ? "bad" : "warn", note ? "Note" : outage ? "Outage" : "Attention"),
      el("p", {}, prose(cause(f)), advice.some(Boolean) && el("span", { class: "soft" }, " – ", advice)));
  });
  fill($("#faults ul"), more ? [...items, el("li", { class: "foot" }, more)] : items);
}
