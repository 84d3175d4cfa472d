// The virtual addresses, in one row for each group, and what the directors track.
import { amount, el, fill } from "./draw.js";
import { conditionOf, defaultGroup, groupsOf } from "./groups.js";
import { $, address, button, count, folded, mark, prose, tenure, withFoot } from "./parts.js";

/** @import {Group, Member, Status, Tracked, VIP} from "./types.js" */

/**
 * Lists the VIPs of a group, first those that its owner lacks. The status has details only of the first ones in the table.
 * @param {Group} g
 * @param {Status} status
 * @returns {Element}
 */
function addresses(g, { vips = [] }) {
  const detailed = vips.filter((v) => (v.group ?? defaultGroup) === g.name), astray = (/** @type {VIP} */ v) => String(v.holders) !== String(g.serving);
  /** @type {VIP[]} */
  const list = [...detailed, ...g.vips.filter((a) => !detailed.some((v) => v.address.startsWith(a + "/"))).map((a) => ({ address: a, holders: g.serving }))];
  const [shown, more] = folded(list.sort((a, b) => Number(astray(b)) - Number(astray(a))), "vips " + g.name, 3);
  return el("td", { class: "addresses" }, shown.map((v) => el("div", {}, address(v.address.replace(v.address.includes(":") ? /\/128$/ : /\/32$/, "")), " ",
    astray(v) && mark(v.unknown ? "warn" : "bad", v.holders.join(", ") || (v.unknown ? "unknown" : "nobody")), " ",
    el("span", { class: "soft" }, [v.services && count(v.services, "service"), v.network && `network ${v.network}`, v.label].filter(Boolean).join(", ")))), more,
  g.vip_count === 0 && el("div", { class: "soft" }, "to add one: ipvs-ha vip add"),
  g.vip_count > list.length && shown.length === list.length && el("div", { class: "soft" }, `${g.vip_count - list.length} more: ipvs-ha vip list`));
}

/**
 * Rounds a rate down. The status is sent again only when its first digit changes.
 * @param {number} packets per second
 * @returns {string}
 */
function rateText(packets) {
  const step = 10 ** (String(packets).length - 1);
  return `${step > 1 ? "at least " : ""}${amount(packets - packets % step)} packets/s`;
}

/**
 * Says what each director does for an anycast group.
 * @param {Group} g
 * @param {Status} status
 * @returns {Element[]}
 */
const anycastLines = (g, { nodes }) => [g.serving, g.reserve, g.withdrawn, g.unknown].flat().map((name) => {
  const own = nodes.find((n) => n.name === name)?.groups?.find((o) => o.name === g.name), serves = own?.state === "serving";
  const details = [serves ? "serves" : own?.state ?? "unknown", own?.traffic && rateText(own.traffic.packets_per_second), own?.reason];
  return el("div", { class: serves ? "soft" : "warn" }, prose(`${name}: ${details.filter(Boolean).join("; ")}`));
});

/** @param {Status} status */
export function drawVIPs(status) {
  // Even without VIPs, the owner of default checks the real servers and serves the groups with serve_one.
  const groups = groupsOf(status, status.services > 0 || status.groups?.some((g) => g.serve_one)).map((g) => ({ g, ...conditionOf(g) }));
  const [shown, more] = folded(groups.sort((a, b) => Number(b.look === "bad") - Number(a.look === "bad")), "groups", 8);
  $("#vips th").hidden = !status.groups;
  fill($("#vips tbody"), withFoot(shown.map(({ g, look, state, why }) => {
    const heirs = /^\.\.?$/.test(g.name) ? [] : g.standby ?? []; // a browser drops these names from a path, and would move another group
    return el("tr", { "data-key": g.name }, status.groups && el("th", { scope: "row" }, g.name), addresses(g, status),
      el("td", { class: "owner" }, g.one_owner ? g.serving.join(", ") || g.owner?.node || (g.unknown.length > 0 ? "unknown" : "nobody") : "anycast"),
      el("td", { class: "rest" }, mark(look, state), el("span", { class: "soft" }, prose(why ? ` – ${why}` : look === "good" && status.groups && g.owner ? ` – ${g.owner.alone ? "" : "owner "}${tenure(g.owner)}` : "")),
        !g.one_owner && anycastLines(g, status)),
      el("td", { class: "action" }, heirs.flatMap((node) => [button("transfer", `Move to ${node}`, `(group ${g.name})`, { node, group: g.name }), " "])));
  }), more, 5));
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
    if (t.state === "passing" && t.primary && n.faults?.some((f) => f.code === "stale-primary" && (f.groups?.some((g) => t.groups?.includes(g) ?? true) ?? true))) {
      return line("bad", "may be a stale primary");
    }
    if (t.state === "passing") return line("good", t.primary ? "is the primary" : "passes");
    if (t.unready) return line("bad", "not ready");
    if (t.second_copy) return line("warn", "second copy");
    if (t.state === "idle") return line("soft", "idle (owner only)");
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
