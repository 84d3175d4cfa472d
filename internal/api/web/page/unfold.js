// Which services show their real servers without a click on each.
import { view } from "./view.js";

/** @import {OpenService, Report} from "./types.js" */

// Each open service costs a request every 2 s.
const mostFaulty = 5, mostAtOnce = 20;

/** @type {Map<string, OpenService>} the faulty services that have been opened once, so that the user can fold them */
const offered = new Map();

/**
 * Opens the worst services, and folds them when they are well again. What the user has opened or folded stays so.
 * @param {Report} worst
 */
export function unfoldFaulty(worst) {
  const faulty = worst.services.filter((s) => s.fault).map((s) => s.service);
  for (const [key, open] of offered) {
    if (faulty.includes(key)) continue;
    offered.delete(key);
    if (view.open.get(key) === open && view.linked !== key) view.open.delete(key);
  }
  for (const key of faulty.filter((one) => !offered.has(one)).slice(0, mostFaulty - offered.size)) {
    const open = {};
    offered.set(key, open);
    if (!view.open.has(key)) view.open.set(key, open);
  }
}

/**
 * Keeps an open service open when it is well again, because a question follows the state of its servers.
 * @param {string} key
 */
export function keepOpen(key) {
  view.open.set(key, { ...view.open.get(key) }); // a copy is the user's
}

const listed = () => (view.selected ?? view.worst)?.services.map((s) => s.service) ?? [];
const allAreOpen = () => listed().slice(0, mostAtOnce).every((key) => view.open.has(key));

/** @returns {string} what toggleAll would do; empty: too little for a button */
export function toggleAllText() {
  if (listed().length < 2) return "";
  if (allAreOpen()) return "Hide servers";
  return listed().length > mostAtOnce ? `Show servers of the first ${mostAtOnce}` : "Show all servers";
}

/** Opens the listed services, or folds all if those are open. */
export function toggleAll() {
  if (allAreOpen()) view.open.clear();
  else view.open = new Map(listed().slice(0, mostAtOnce).map((key) => [key, { ...view.open.get(key) }])); // a copy is the user's
}
