// What the agent says about a change that may stop traffic.

/** @typedef {{vips?: {added?: string[], removed?: string[], grouped?: string[], ungrouped?: string[], groups?: {name: string, change: string}[]}, warnings?: {message: string}[]}} Plan */

/**
 * Names the groups that a change affects, and the VIPs that it removes and adds.
 * @param {Plan} plan
 * @returns {string[]}
 */
function vipChanges({ vips }) {
  const { groups = [], ...addresses } = vips ?? {};
  const some = (/** @type {string[]} */ list) => `${list.slice(0, 8).join(", ")}${list.length > 8 ? ` and ${list.length - 8} more` : ""}`;
  return [some(groups.map((g) => `group ${g.name} ${g.change}`)), ...Object.entries(addresses).map(([verb, list]) => `VIP ${some(list)} ${verb}`)].filter(Boolean);
}

/**
 * Returns sentences about a plan or a result, each after a space.
 * @param {Plan} plan
 * @returns {string}
 */
export function consequences(plan) {
  return [...vipChanges(plan), ...(plan.warnings ?? []).map((w) => `Warning: ${w.message}`)].map((text) => ` ${text}.`).join("");
}
