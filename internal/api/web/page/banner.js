// The banner: the agent's judgement of the cluster, and its totals.
import { amount, el, fill, say, span } from "./draw.js";
import { aloneInBanner } from "./faults.js";
import { groupsHeadline, groupsIn, groupsText } from "./groups.js";
import { $, prose, tenure, withNames } from "./parts.js";
import { agentIsLate, servicesAreFresh, view } from "./view.js";

/** @import {Judgement, Report, Status} from "./types.js" */
/** @typedef {{state: "outage" | "failing" | "weak" | "unknown" | "good", headline: string, reason: string}} Verdict */

/**
 * Says who serves, and since when: as a headline with its reason, and in one sentence for below another headline.
 * @param {Status} s
 * @returns {{who: string, why: string, sentence: string}}
 */
function whoServes(s) {
  const who = groupsHeadline(s) || "Nobody serves", owner = s.serving;
  if (owner?.alone) return { who, why: owner.cause, sentence: `${who}: ${owner.cause}` };
  if (s.groups || !owner || owner.vips_wait) return { who, why: "", sentence: who }; // each group's row says since when
  return { who, why: tenure(owner), sentence: `${owner.node} has been serving ${tenure(owner)}` };
}

/** A practice agent serves nobody on purpose, so that is no alarm. */
const isPractice = (/** @type {Status} */ s) => s.nodes.length === 1 && Boolean(s.nodes[0].practice);

/** @type {Record<string, Verdict["state"]>} by what clients get, unless the agent sees an outage */
const looks = { full: "good", idle: "unknown", degraded: "weak", partial: "failing", none: "failing" };

/**
 * @param {Status} s
 * @returns {string} the headline, if the first outage is a check that fails everywhere
 */
function failingCheck(s) {
  const where = s.faults[0]?.everywhere;
  return where ? `A check fails on ${where}, so clients may get nothing` : "";
}

/**
 * Puts the agent's judgement into words and a colour.
 * @param {Status} s
 * @param {Judgement} j
 * @returns {Verdict}
 */
function present(s, j) {
  const { who, why, sentence } = whoServes(s), title = j.title && withNames(j.title[0].toUpperCase() + j.title.slice(1));
  // The title may tell of only one of several groups.
  const down = groupsIn(s, "not served"), several = down.length > 1 && `${j.service === "none" ? "Nobody serves" : "Outage in"} ${groupsText(down)}`;
  const all = failingCheck(s) || several || title;
  if (j.state === "outage" && isPractice(s)) return { state: "unknown", headline: title ?? who, reason: j.cause ?? "" };
  if (j.state === "outage") return { state: "outage", headline: all ?? who, reason: [withNames(j.cause), s.faults[0]?.remedy].filter(Boolean).join("; ") };
  const unwell = j.state !== "ok" || title || groupsIn(s, "not served", "partly served", "unknown").length > 0;
  const look = looks[j.service] ?? "unknown", state = unwell && look !== "failing" ? "weak" : look;
  if (title) return { state, headline: title, reason: sentence };
  if (j.service === "idle") return { state, headline: "Nothing to serve", reason: `The table is empty. ${s.serving?.node} is ready.` };
  const alone = aloneInBanner(s);
  if (alone) return { state, headline: who, reason: `${why ? `${why}; ${s.serving?.changes}` : alone.message} – ${alone.remedy}` };
  return { state, headline: who, reason: why };
}

/**
 * Returns what the banner shows. Good news must be fresh.
 * @param {Status | null} s
 * @returns {Verdict}
 */
function banner(s) {
  if (!s) return { state: "unknown", headline: view.lost ? "No connection to the agent" : "Waiting for the agent", reason: view.lost };
  const shown = present(s, s.judgement);
  const last = `Last known, ${span(Date.now() - view.heard)} ago: ${shown.state === "outage" || shown.state === "failing" ? shown.headline : whoServes(s).who}`;
  if (view.lost) return { state: "unknown", headline: "State unknown: no connection to the agent", reason: `${view.lost}. ${last}` };
  if (agentIsLate() && shown.state !== "outage" && shown.state !== "failing") return { state: "unknown", headline: "State unknown: the agent is slow to answer", reason: last };
  if (shown.state === "good" && s.services > 0 && !servicesAreFresh()) return { state: "unknown", headline: "The state of the services is unknown", reason: [view.problem, whoServes(s).sentence].filter(Boolean).join(". ") };
  return shown;
}

const onlyServersDown = /^\d+ servers? (is|are) down$/; // as servers.Trouble words it

/**
 * Counts the services that work. One with a dead server does, if others take its clients.
 * @param {Status} s
 * @param {Report} report the worst first
 * @returns {string}
 */
function working(s, { total, trouble, services }) {
  if (s.judgement.service === "none") return "0";

  // The agent's judgement says whether clients suffer. If they do, any other fault may be the reason.
  const allServed = s.judgement.service === "full" || s.judgement.service === "degraded";
  const failing = services.filter((one) => one.fault && (one.up === 0 || !allServed && !onlyServersDown.test(one.fault)));
  const unlisted = trouble - services.filter((one) => one.fault).length;
  const mayFailUnlisted = unlisted > 0 && (!allServed || services.at(-1)?.up === 0);
  return mayFailUnlisted ? "?" : (total - failing.length).toLocaleString();
}

/**
 * Returns the totals, as value and label. Sums need all services, so a very large table has none.
 * @param {Status} s
 * @returns {[string, string][]}
 */
function totals(s) {
  const report = servicesAreFresh() ? view.worst : null, list = report?.services ?? [];
  const sum = (/** @type {"up" | "servers" | "open" | "connections_per_second"} */ field) => list.reduce((total, one) => total + one[field], 0);
  const vips = (s.groups ?? []).reduce((total, g) => total + g.vip_count, s.vip_count);
  /** @type {[string, string][]} */
  const all = [[`${s.nodes.filter((n) => n.state !== "unreachable").length}/${s.nodes.length}`, "nodes up"], [vips.toLocaleString(), vips === 1 ? "VIP" : "VIPs"]];
  if (s.services > 0) all.push([`${report ? working(s, report) : "?"}/${s.services.toLocaleString()}`, "services OK"]);
  if (s.services > 0 && list.length === report?.total) all.push([`${sum("up")}/${sum("servers")}`, "servers in use"], [amount(sum("open")), "open"], [amount(sum("connections_per_second")), "new/s"]);
  return all;
}

export function drawBanner() {
  const s = view.status, { state, headline, reason } = banner(s);
  $("#serving").className = state;
  fill($("#headline"), [el("span", {}, prose(headline))]);
  fill($("#reason"), [el("span", {}, prose(reason))]);
  fill($("#totals"), (s && !view.lost ? totals(s) : []).map(([value, label]) => el("li", {}, el("b", {}, value), " ", label)));
  say($("#connection"), view.lost ? "trying to reconnect" : s ? "live" : "connecting");
  $("#connection").className = s && !view.lost ? "live" : "";
  document.body.classList.toggle("lost", Boolean(view.lost));
  if (!s) return;
  document.body.classList.toggle("practice", isPractice(s));
  say($("#cluster"), s.cluster);
  document.title = `${state === "outage" && !s.groups && !failingCheck(s) ? (s.faults[0]?.impact ?? "NOBODY SERVES") : headline} – ${s.cluster}`;
}
