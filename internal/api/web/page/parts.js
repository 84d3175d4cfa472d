// Small pieces that all sections of the page use.
import { el, span } from "./draw.js";
import { isCurrent, may, takesChanges, view } from "./view.js";

/** @typedef {Element | string | false | null | undefined} Child */

/**
 * Returns an element of index.html.
 * @param {string} selector
 * @returns {HTMLElement}
 */
export const $ = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/**
 * Returns a field of index.html.
 * @param {string} selector
 * @returns {HTMLInputElement}
 */
export const input = (selector) => /** @type {HTMLInputElement} */ ($(selector));

/**
 * @param {number} n
 * @param {string} noun in the singular
 * @returns {string}
 */
export const count = (n, noun) => `${n.toLocaleString()} ${noun}${n === 1 ? "" : "s"}`;

/**
 * Says since when a director serves, and why. A cause that the director itself reports is history, and may quote a fault that
 * has long ended. It is marked as a record, as by api.Status.LastMove.
 * @param {import("./types.js").Serving} owner
 * @returns {string}
 */
export function tenure({ node, alone, seconds, cause, cause_seconds = 0, first }) {
  const age = (/** @type {number} */ reported) => span(Date.now() - view.received + 1000 * reported);
  const since = alone ? "alone" : `for ${age(seconds)}`;
  if (!cause || first) return since;

  const past = !alone && view.status?.nodes.some((n) => n.name === node && n.state !== "unreachable");
  return past ? `${since}; last move, as logged ${age(Math.max(cause_seconds, seconds))} ago: ${cause}` : `${since}: ${cause}`;
}

/**
 * Returns a button for a change, or nothing if the caller lacks the right, the state is unknown or the cluster would refuse it.
 * The agent decides; the page only hides buttons.
 * @param {string} right as the agent names it
 * @param {string} text
 * @param {string} about the rest of its name, for assistive software
 * @param {Record<string, string | number>} data do names the change, unless right does
 * @returns {Child}
 */
export const button = (right, text, about, data) => may(right) && isCurrent() && takesChanges() &&
  el("button", { "aria-label": `${text} ${about}`, ...Object.fromEntries(Object.entries({ do: right, ...data }).map(([key, value]) => ["data-" + key, value])) }, text);

/**
 * @param {string} service its key
 * @returns {string} the fragment of the URL that shows it
 */
export const serviceURL = (service) => "#service=" + encodeURIComponent(service).replace(/%3A/g, ":").replace(/%2F/g, "/").replace(/%2C/g, ",");

const addresses = /((?:[a-z+]+:\/\/)?(?:\d+\.\d+\.\d+\.\d+|\[[\da-f:.]+\]|\b[\da-f]{1,4}:(?:[\da-f]{0,4}:){1,6}[\da-f]{1,4}\b)(?::\d+(?:[,-]\d+(?!\.?\d|:[\da-f:]))*|\/\d+)?|\bfwmark6?:\/\/\d+)/;

/**
 * @param {string} text
 * @returns {string} the class of an address; only a port list may have line breaks, because it can be very long
 */
export const addressClass = (text) => (text.includes(",") ? "address list" : "address");

/**
 * @param {string} text
 * @returns {(Element | string)[]} in which a long word, such as a URL, does not widen its column
 */
const breakable = (text) => text.split(/(\S{25,})/).map((part, i) => (i % 2 === 0 ? part : el("span", { class: "long" }, part)));

/**
 * Returns a text in which no line breaks inside an address, and services are links.
 * @param {string | undefined} text
 * @returns {(Element | string)[]}
 */
export const prose = (text) => (text ?? "").split(addresses).flatMap((part, i) => {
  if (i % 2 === 0) return breakable(part);
  return /^(tcp|udp|tcp\+udp|sctp|fwmark6?):/.test(part) ? el("a", { class: addressClass(part), href: serviceURL(part) }, part) : el("span", { class: "address" }, part);
});

/**
 * Puts each service's name before its address. That would spoil a command, so it is not for remedies.
 * @param {string | undefined} text
 * @returns {string}
 */
export const withNames = (text) => (text ?? "").split(addresses).map((part, i, parts) => {
  const name = view.worst?.services.find((s) => s.service === part)?.name;
  const namedByAgent = parts[i - 1]?.endsWith(`${name} (`);
  return name && !namedByAgent ? `${name} at ${part}` : part;
}).join("");

/**
 * @param {string} text
 * @returns {Element}
 */
export const address = (text) => el("code", { class: addressClass(text) }, text);

/**
 * Returns a state with its mark, whose shape differs too.
 * @param {string} look good, warn, bad or soft
 * @param {string} text
 * @returns {Element}
 */
export const mark = (look, text) => el("span", { class: `mark ${look}` }, text);

/**
 * Returns a list of the facts that have a value.
 * @param {[string, Child | Child[]][]} list
 * @returns {Element}
 */
export const facts = (list) => el("dl", {}, list.filter(([, value]) => [value].flat().some(Boolean)).map(([name, value]) => el("div", {}, el("dt", {}, name), el("dd", {}, value))));

/**
 * Returns the first items of a long list, and a button for the rest.
 * @template T
 * @param {T[]} list
 * @param {string} name of the list, in view.unfolded
 * @param {number} limit
 * @returns {[T[], Element | false]}
 */
export function folded(list, name, limit) {
  const all = view.unfolded.has(name);
  return [all ? list : list.slice(0, limit), list.length > limit && el("button", { class: "text", "data-unfold": name }, all ? "Show fewer" : `Show all ${list.length}`)];
}

/**
 * Returns the rows of a table, with a last row for a note or a button if there is one.
 * @param {Element[]} rows
 * @param {Child} foot
 * @param {number} columns
 * @returns {Element[]}
 */
export const withFoot = (rows, foot, columns) => (foot ? [...rows, el("tr", { class: "foot", "data-key": " foot" }, el("td", { colspan: columns }, foot))] : rows);
