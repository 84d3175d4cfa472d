// The changes that the page can make to directors and to the table. Each says what happens to connections.
import { groupsOf, groupsText, servedBy } from "./groups.js";
import { linesOf } from "./history.js";
import { count } from "./parts.js";
import { isLimited, view } from "./view.js";
import { consequences } from "./warnings.js";

/** @import {Change, Group, Status} from "./types.js" */

// A move waits until the heir has the connections. The commands allow it the same time.
const moveTimeout = "30s";

/**
 * @param {Status} status
 * @returns {string} what a planned move does to connections
 */
const moveEffect = ({ services }) => (services > 0 ? "Open connections to services continue. " : "") +
  "Connections to a program on the director, such as haproxy, end. New ones may wait for a moment.";

/**
 * @param {Status} status
 * @param {Group[]} groups
 * @returns {string}
 */
const vipsText = (status, groups) => (status.groups ? groupsText(groups) : "the VIPs");

/**
 * @param {Status} status
 * @param {string} node
 * @returns {boolean | undefined} undefined if it is no member
 */
const isDrained = (status, node) => status.nodes.find((n) => n.name === node)?.drained;

/**
 * @param {Status} status
 * @param {string} node
 * @returns {string[]} sentences about the groups that it serves
 */
function effectsOfDrain(status, node) {
  const served = servedBy(status, node);
  if (served.length === 0) return ["Connections are not affected."];

  const hasHeir = (/** @type {Group} */ g) => (g.one_owner ? g.standby ?? [] : g.serving).some((name) => name !== node);
  const moved = served.filter((g) => g.one_owner && hasHeir(g));
  const rerouted = served.filter((g) => !g.one_owner && hasHeir(g));
  const kept = served.filter((g) => !hasHeir(g));
  return [
    moved.length > 0 ? `Another director takes over ${vipsText(status, moved)} now.` : "",
    kept.length > 0 ? `No other director can take over ${vipsText(status, kept)}, so ${node} keeps serving until one can.` : "",
    served.some((g) => g.one_owner) ? `At a move: ${moveEffect(status)}` : "",
    rerouted.length > 0 ? `${node} stops serving ${groupsText(rerouted)}, and routers move the connections to the other directors.` : "",
  ].filter(Boolean);
}

/** @type {Change} */
export const drainDirector = ({ node }, status) => ({
  title: `Drain ${node}?`,
  text: [...effectsOfDrain(status, node), `Until you undrain ${node}, it serves only if no other director can.`].join(" "),
  obsolete: isDrained(status, node) && `${node} is drained by now`,
  verb: "Drain",
  async run(send) {
    const path = `members/${encodeURIComponent(node)}?timeout=${moveTimeout}`;
    const { still_active: reason, unserved, warning } = await send("PATCH", path, { body: { drained: true } });
    return (reason ? `${node} is drained, but still active: ${reason}` : `${node} is drained.`) +
      (unserved ? ` Others have not taken over ${unserved}` : "") + (warning ? ` Warning: ${warning}.` : "");
  },
});

/** @type {Change} */
export function undrainDirector({ node }, status) {
  const waiting = groupsOf(status).filter((g) => g.one_owner && g.serving.some((name) => name !== node && isDrained(status, name)));
  const effect = waiting.length === 0 ? `${node} can take over again. VIPs return to it only with failback.`
    : `A drained director serves ${vipsText(status, waiting)}, so ${node} takes over as soon as it can. ${moveEffect(status)}`;
  const anycast = status.groups?.some((g) => !g.one_owner);
  return {
    title: `Undrain ${node}?`,
    text: effect + (anycast ? ` Routers may move connections of the anycast groups to ${node}.` : ""),
    obsolete: !isDrained(status, node) && `${node} is not drained any more`,
    verb: "Undrain",
    async run(send) {
      await send("PATCH", "members/" + encodeURIComponent(node), { body: { drained: false } });
      return `${node} is not drained any more.`;
    },
  };
}

/** @type {Change} */
export function transfer({ node, group }, status) {
  const what = status.groups ? `group ${group}` : "the VIPs";
  const { owner, standby } = groupsOf(status, true).find((g) => g.name === group) ?? {};
  const hindrance = owner?.node === node ? `${node} serves ${what} by now` : `${node} cannot take over ${what} now`;
  return {
    title: `Move ${what} to ${node}?`,
    text: `${node} takes over${owner ? ` from ${owner.node}` : ""} now. ${moveEffect(status)} If failback is set, it may undo the move.`,
    obsolete: !standby?.includes(node) && hindrance,
    verb: "Move",
    async run(send) {
      await send("POST", `groups/${encodeURIComponent(group)}/transfer?` + new URLSearchParams({ to: node, timeout: moveTimeout }));
      return `${node} took over ${what}.`;
    },
  };
}

/** @type {Change} */
export const confirm = ({ revision }) => ({
  title: `Confirm revision ${revision}?`,
  text: "The change stays. Connections are not affected.",
  obsolete: !view.history.some((r) => r.revision === Number(revision) && r.confirm) && `revision ${revision} waits for no confirmation now`,
  verb: "Confirm",
  async run(send) {
    await send("POST", `history/${revision}/confirm`);
    return `Revision ${revision} is confirmed.`;
  },
});

/**
 * newest is the revision that the page showed as the current one. The agent refuses the change if there is a newer one.
 * @type {Change}
 */
export function rollback({ id, revision, newest, undo }) {
  const later = view.history.filter((r) => r.revision > Number(revision));
  const effect = isLimited() ? `Your services become as they were in revision ${revision}. Other services stay as they are.`
    : `All directors get the table of revision ${revision} again${undo ? "" : `, which undoes ${count(later.length, "later change")}`}.`;
  return {
    title: undo ? `Undo revision ${newest}?` : `Restore revision ${revision}?`,
    text: `${effect} Connections to services and real servers that this table lacks end, after any delete delay; all others continue.`,
    obsolete: later.some((r) => r.revision > Number(newest)) && "the table has changed",
    verb: undo ? "Undo" : "Restore",
    message: true,
    proposal: () => ({ rollback: Number(revision) }),
    undone: { lines: [...later].reverse().flatMap((r) => linesOf(r).lines.map((line) => `undoes revision ${r.revision}: ${line}`)) },
    async run(send, { message }) {
      const headers = { "Idempotency-Key": id, "If-Match": `"${newest}"` }; // a second attempt changes nothing more
      const result = await send("POST", `history/${revision}/rollback?` + new URLSearchParams({ message }), { body: {}, headers });
      if (!result.changed) return "The table was the same, so nothing has changed.";

      const late = result.pending.map((/** @type {{node: string, reason: string}} */ p) => ` ${p.node} does not have it yet: ${p.reason}.`);
      const restored = isLimited() ? "your services as they were in" : "the table of";
      return `Revision ${result.revision} has ${restored} revision ${revision}.` + consequences(result) + late.join("");
    },
  };
}
