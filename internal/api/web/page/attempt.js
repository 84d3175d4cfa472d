// One attempt at a change. It has a time limit, and always ends in a sentence that says what has happened.
import { Refusal, request } from "./agent.js";

/** @import {Send} from "./types.js" */

// The agent gives up after 30 s at most, and its own answer says more than the page's.
export const changeLimit = 40000; // milliseconds
const runningKey = "ipvs-ha running change";

// After these problems, or without an answer of the agent, a change may have been made.
const unsure = new Set(["unknown-outcome", "internal", ""]);

/** @typedef {{state: "done" | "refused" | "partial" | "unknown", text: string}} Outcome */

/**
 * @param {string} title of the question
 * @param {string} cause
 * @returns {string}
 */
const unknownText = (title, cause) => `Outcome unknown for “${title.replace(/\?$/, "")}”: ${cause}. ` +
  "The change may have been made, or may still follow. Look at the state before you try again.";

/**
 * @param {string} title of the question
 * @param {(send: Send) => Promise<string>} run makes all its requests with send, and returns a sentence
 * @returns {Promise<Outcome>}
 */
export async function attempt(title, run) {
  // The limit also takes a request out of the browser's queue, so that it is not sent after the user was told.
  const signal = AbortSignal.timeout(changeLimit);
  let written = false;
  let writing = false;

  /** @type {Send} */
  async function send(method, path, options) {
    signal.throwIfAborted();
    writing = method !== "GET";
    const answer = await request(method, path, { ...options, signal, priority: "high" });
    written ||= writing;
    writing = false;
    return answer;
  }

  sessionStorage.setItem(runningKey, title);
  try {
    return { state: "done", text: await run(send) };
  } catch (error) {
    const cause = signal.aborted ? `the agent has not answered within ${changeLimit / 1000} s` : /** @type {Error} */ (error).message;
    const refused = error instanceof Refusal && !unsure.has(error.kind);
    if (writing && !refused) return { state: "unknown", text: unknownText(title, cause) };
    if (written) return { state: "partial", text: `Only a part of “${title.replace(/\?$/, "")}” was done: ${cause}.` };
    return { state: "refused", text: `Nothing was changed: ${cause}.` };
  } finally {
    if (!leaving) sessionStorage.removeItem(runningKey);
  }
}

// A reload breaks the request off, and nobody would see that failure.
let leaving = false;
addEventListener("beforeunload", () => { leaving = true; });

/** @returns {string} the result of a change that was running when this tab was reloaded; empty if there was none */
export function interrupted() {
  const title = sessionStorage.getItem(runningKey);
  sessionStorage.removeItem(runningKey);
  return title ? unknownText(title, "the page was reloaded before the answer came") : "";
}
