// The details of one service: its settings, and its real servers.
import { drainRights } from "./drains.js";
import { amount, el, span, timeLeft } from "./draw.js";
import { address, button, facts, folded, mark, prose, withFoot } from "./parts.js";
import { agentNow, mayChange } from "./view.js";

/** @import {Destination, DestinationState, OpenService, Service} from "./types.js" */

/** @type {Record<string, string>} */
const looks = { up: "good", down: "bad", drained: "warn", starting: "warn" };
/** @type {Record<string, string>} */
const methods = { droute: "direct routing (droute)", masq: "NAT (masq)", tunnel: "tunnel" };

/**
 * @param {object | undefined} values
 * @returns {string} as in a table file
 */
const settingsText = (values) => Object.entries(values ?? {}).map(([key, value]) => `${key} ${value}`).join(", ");

/**
 * @param {Service} s
 * @returns {Element}
 */
function settings(s) {
  const servers = s.destinations ?? [], own = servers.some((d) => d.checks);
  return facts([
    ["Scheduler", (s.scheduler ?? "") + (s.flags?.length ? ` (${s.flags.join(", ")})` : "")],
    ["Forwarding", [...new Set(servers.map((d) => methods[d.forward] ?? d.forward))].join(", ")],
    ["Source NAT", s.snat && (s.snat === "auto" ? "servers see the service's address" : prose(`servers see ${s.snat.join(", ")}`))],
    ["Checks", [s.checks?.join(", "), own && "some servers have their own"].filter(Boolean).join("; ") || el("span", { class: "warn" }, "none")],
    ["Persistence", settingsText(s.persistence)], ["Health", settingsText(s.health)], ["Delete delay", s.delete_delay], ["Comment", prose(s.comment)],
  ]);
}

/** A server with weight 0, or a backup, may pass its checks and still get nothing. */
const isIdle = (/** @type {DestinationState} */ d) => (d.state === "up" || d.state === "unchecked") && d.serving === 0;

/**
 * @param {DestinationState} d
 * @returns {string}
 */
function stateText(d) {
  if (isIdle(d)) return `${d.state}, ${d.weight === 0 ? "weight 0" : "idle"}`;
  if (d.state === "new") return "not checked yet";
  if (d.state === "down" && d.serving > 0) return "failing, ignored";
  return d.state === "drained" && d.failing ? "drained, failing" : d.state;
}

/**
 * @param {DestinationState} d a drained server
 * @returns {string} when its connections end; empty if they do not
 */
function endText(d) {
  if (d.phase === "out") return "Its connections have ended.";
  if (!d.deadline) return "";
  const left = Date.parse(d.deadline) - agentNow();
  return left > 0 ? `Its connections end in ${timeLeft(left)}.` : "Its connections are due to end.";
}

/**
 * @param {string} service
 * @param {DestinationState} d
 * @returns {import("./parts.js").Child[]}
 */
function actions(service, d) {
  const about = { service, address: d.address };
  if (d.state !== "drained") return [button("drain-server", "Drain", d.address, about)];

  const { limit, end } = drainRights(service, d.address);
  return [limit && d.phase === "leaving" && button("drain-server", "Deadline", `for ${d.address}`, { ...about, do: "limit-drain" }), " ",
    end && !d.deleted && button("drain-server", "Undrain", d.address, { ...about, do: "undrain-server" })];
}

/**
 * @param {DestinationState} d
 * @param {number} received when d came
 * @param {boolean} unchecked whether the table gives d no checks, which the state of a drained server does not say
 * @returns {import("./parts.js").Child[]}
 */
function lastCheck({ last_check: c, state, reason }, received, unchecked) {
  if (!c) return [el("span", { class: "soft" }, unchecked || state === "unchecked" ? "none" : "unknown")];
  const took = `${c.at_most ? "within" : "in"} ${c.took_ms < 10 && !c.at_most ? c.took_ms.toFixed(1) : Math.ceil(c.took_ms)}\u00a0ms`;
  const saidByState = state === "down" && reason;
  return [el("span", { class: !c.passed && "bad" }, `${c.check} ${c.passed ? "passed" : "failed"} ${took}`),
    el("span", { class: "soft" }, ", ", el("span", { class: "nowrap" }, `${span(c.age_ms + Date.now() - received)} ago`), c.reason && !saidByState && prose(`: ${c.reason}`))];
}

/**
 * @param {DestinationState} d
 * @returns {string[] | undefined} connections, bytes in and bytes out
 */
const totalsOf = ({ totals: t }) => t && [amount(t.connections), amount(t.incoming_bytes, "B"), amount(t.outgoing_bytes, "B")];

/**
 * @param {string} service
 * @param {DestinationState} d
 * @param {Destination | undefined} set as the table has it
 * @param {{received: number, mixed: boolean, checks?: string[]}} all when the servers came, whether their forwarding methods differ, and the service's checks
 * @returns {Element}
 */
function serverRow(service, d, set, { received, mixed, checks = [] }) {
  const totals = totalsOf(d);
  const unchecked = set !== undefined && (set.checks ?? checks).length === 0;
  const end = d.state === "drained" && endText(d);
  const keepsClients = d.phase === "leaving" && d.persistent_clients;
  const staying = keepsClients ? `Persistent clients that may return: ${d.persistent_clients}.` + (d.deadline ? "" : " A deadline moves them.") : "";
  const number = (/** @type {string} */ text) => el("td", { class: "number wide" }, text);
  const weight = d.serving === d.weight ? String(d.weight) : `${d.serving} of ${d.weight}`;
  const load = `Weight ${weight}; ${amount(d.active)} active, ${amount(d.inactive)} inactive, ${amount(d.connections_per_second)} new/s`;
  const notes = [d.backup && "backup", mixed && set?.forward, set?.checks && `checks: ${set.checks.join(", ") || "none"}`, set?.upper && `at most ${set.upper} connections`, set?.comment].filter(Boolean).join("; ");
  return el("tr", { "data-key": d.address },
    el("th", { scope: "row" }, d.name && prose(d.name + " "), address(d.address), notes && el("div", { class: "soft" }, prose(notes))),
    el("td", {}, mark(isIdle(d) ? "soft" : looks[d.state] ?? "soft", stateText(d)),
      d.reason && el("span", { class: "soft" }, prose(`: ${d.reason}`)),
      d.since && el("span", { class: "soft" }, ", ", el("span", { class: "nowrap" }, `for ${span(agentNow() - Date.parse(d.since))}`)), end && el("div", { class: "soft" }, end),
      staying && el("div", { class: "soft" }, staying)),
    el("td", { class: "check" }, lastCheck(d, received, unchecked)),
    number(weight),
    number(amount(d.active)), number(amount(d.inactive)), number(amount(d.connections_per_second)), number(amount(d.incoming_bytes_per_second, "B/s")),
    (totals ?? ["–", "–", "–"]).map(number),
    el("td", { class: "totals narrow soft" }, el("div", {}, load),
      totals && `Connections: ${totals[0]} in total, ${totals[1]} in, ${totals[2]} out`),
    el("td", { class: "action" }, mayChange(service) && actions(service, d)));
}

/**
 * @param {string} service its key
 * @param {OpenService} open
 * @returns {import("./parts.js").Child[]}
 */
export function serviceDetails(service, { state, table, problem, received = 0 }) {
  const set = new Map(table?.destinations?.map((d) => [d.address, d])), [servers, more] = folded(state?.destinations ?? [], "servers " + service, 50);
  const mixed = new Set(table?.destinations?.map((d) => d.forward)).size > 1;
  const head = (/** @type {string} */ text, look = "") => el("th", { scope: "col", class: look }, text);
  return [problem && el("p", { class: "bad" }, `Not up to date: ${problem}`), table && settings(table), servers.length > 0 && el("table", { "aria-label": `Real servers of ${state?.name || service}` },
    el("thead", {}, el("tr", {}, head("Real server"), head("State"), head("Last check"),
      ["Weight", "Active", "Inactive", "New/s", "In", "Total conns", "Total in", "Total out"].map((text) => head(text, "number wide")), el("td", {}))),
    el("tbody", {}, withFoot(servers.map((d) => serverRow(service, d, set.get(d.address), { received, mixed, checks: table?.checks })), more, 12)))];
}
