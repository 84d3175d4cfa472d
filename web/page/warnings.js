// What the agent says about a change that may stop traffic.

/** @typedef {{vips?: {added?: string[], removed?: string[]}, warnings?: {message: string}[]}} Plan */

/**
 * Names the VIPs that a change removes and adds.
 * @param {Plan} plan
 * @returns {string[]}
 */
export function vipChanges({ vips }) {
  return Object.entries(vips ?? {}).map(([verb, list]) => `VIP ${list.slice(0, 8).join(", ")}${list.length > 8 ? ` and ${list.length - 8} more` : ""} ${verb}`);
}

/**
 * Returns sentences about a plan or a result, each after a space.
 * @param {Plan} plan
 * @returns {string}
 */
export function consequences(plan) {
  return [...vipChanges(plan), ...(plan.warnings ?? []).map((w) => `Warning: ${w.message}`)].map((text) => ` ${text}.`).join("");
}
