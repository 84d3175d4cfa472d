// The virtual addresses, and what the directors track.
import { el, fill } from "./draw.js";
import { outageOf } from "./faults.js";
import { hasOneOwner } from "./groups.js";
import { $, address, count, folded, mark, prose, withFoot } from "./parts.js";

/** @import {Member, Status, Tracked, VIP} from "./types.js" */

/**
 * An older agent lists only the addresses that directors have.
 * @param {Status} status
 * @returns {VIP[]}
 */
function listOf({ vips, nodes }) {
  if (vips) return vips;
  const held = new Set(nodes.flatMap((n) => n.vips ?? []));
  return [...held].map((one) => ({ address: one, holders: nodes.filter((n) => n.vips?.includes(one)).map((n) => n.name) }));
}

/**
 * @param {VIP} v
 * @param {Status} status
 * @returns {Element}
 */
function holders({ holders, reserve, unknown, group }, status) {
  const dead = holders.every((name) => outageOf(status, name)) && status.judgement?.service === "none";
  if (holders.length > 0) return mark(!dead && (group && !hasOneOwner(status, group) || holders.length === 1) ? "good" : "bad", holders.join(", "));
  if (reserve?.length) return mark("warn", `only reserves: ${reserve.join(", ")}`);
  return unknown?.length ? mark("warn", `unknown: ${unknown.join(", ")} may have it`) : mark("bad", "nobody");
}

/** @param {Status} status */
export function drawVIPs(status) {
  const list = listOf(status), total = (status.groups ?? []).reduce((sum, g) => sum + g.vip_count, status.vip_count), [shown, more] = folded(list, "vips", 8);
  const rows = shown.map((v) => el("tr", { "data-key": v.address },
    el("th", { scope: "row" }, address(v.address.replace(v.address.includes(":") ? /\/128$/ : /\/32$/, ""))), el("td", {}, holders(v, status)),
    el("td", { class: "soft" }, [v.services && count(v.services, "service"), v.group && `group ${v.group}`, v.network && `network ${v.network}`, v.label].filter(Boolean).join(", "))));
  const note = total === 0 ? "No VIP yet. To add one: ipvs-ha vip add, or ipvs-ha service add" : total > list.length && shown.length === list.length && ` ${total - list.length} more: ipvs-ha vip list`;
  fill($("#vips tbody"), withFoot(rows, (more || note) && el("span", {}, more, note), 3));
}

/**
 * @param {Tracked} t
 * @returns {string}
 */
const nameOf = (t) => `${t.kind} ${t.name}${t.groups ? ` (for ${t.groups.join(", ")})` : ""}`;

/**
 * @param {Member} n
 * @param {string} name of a tracked object
 * @returns {Element[]}
 */
function results(n, name) {
  const line = (/** @type {string} */ look, /** @type {string} */ text) => el("div", {}, mark(look, n.name), " ", el("span", { class: look === "bad" ? look : "soft" }, prose(text)));
  const own = n.track?.filter((t) => nameOf(t) === name);
  if (!own) return [line("warn", "unknown")];
  if (own.length === 0) return [line("warn", "does not track it")];
  return own.map((t) => {
    if (t.state === "passing") return line("good", t.primary ? "is the primary" : "passes");
    if (t.state !== "failing") return line("warn", ["unknown", t.cause].filter(Boolean).join(": "));
    if (t.optional) return line("soft", "not met (optional)");
    return t.primary ? line("soft", "is a replica") : line("bad", t.cause || "fails");
  });
}

/** @param {Status} status */
export function drawTracked({ nodes }) {
  const directors = nodes.filter((n) => n.role === "director"), names = [...new Set(directors.flatMap((n) => n.track ?? []).map(nameOf))];
  $("#tracked").hidden = names.length === 0;
  fill($("#tracked tbody"), names.map((name) => el("tr", { "data-key": name },
    el("th", { scope: "row" }, prose(name)), el("td", {}, directors.flatMap((n) => results(n, name))))));
}
