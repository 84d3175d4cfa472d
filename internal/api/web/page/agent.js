// Requests to the agent, and the token that they carry.

const tokenKey = "ipvs-ha token";
export const silenceLimit = 20000; // milliseconds; the agent says something at least every 15 s
const answerLimit = 5000; // milliseconds
const readLimit = 15000; // milliseconds; the agent gives up after 10 s

/** @type {Set<Promise<Response>>} */
const unanswered = new Set();

/** The agent's refusal, in its own words. */
export class Refusal extends Error {
  /**
   * @param {string} message
   * @param {number} status of HTTP
   * @param {string} kind of the API's problem; empty if the answer is not the agent's
   */
  constructor(message, status, kind) {
    super(message);
    this.status = status;
    this.kind = kind;
  }
}

/** It gets the event "refused", with the reason as its detail, when the agent does not accept the stored token. */
export const tokenEvents = new EventTarget();

/** @returns {string} empty if there is none, as under ipvs-ha ui */
export const storedToken = () => sessionStorage.getItem(tokenKey) ?? localStorage.getItem(tokenKey) ?? "";

/**
 * Stores a token for this origin: unlike a cookie, it reaches no other port of the host.
 * @param {string} token
 * @param {boolean} keep also for other tabs, and after the browser is closed
 */
export function storeToken(token, keep) {
  forgetToken();
  (keep ? localStorage : sessionStorage).setItem(tokenKey, token);
}

export function forgetToken() {
  sessionStorage.removeItem(tokenKey);
  localStorage.removeItem(tokenKey);
}

/**
 * Waits for the answers to the requests that are under way, but not for long.
 * @returns {Promise<unknown>}
 */
export const answered = () => Promise.race([Promise.allSettled(unanswered), new Promise((resolve) => setTimeout(resolve, answerLimit))]);

/**
 * @param {string} detail
 * @returns {Refusal}
 */
function tokenRefused(detail) {
  tokenEvents.dispatchEvent(new CustomEvent("refused", { detail }));
  return new Refusal(detail, 401, "unauthenticated");
}

/**
 * @typedef {object} Options
 * @property {object} [body]
 * @property {Record<string, string>} [headers]
 * @property {string} [token] instead of the stored one
 * @property {AbortSignal} [signal]
 * @property {RequestPriority} [priority] "high" gets the next free connection, before the reads of all tabs
 */

/**
 * Throws an error again. It replaces the browser's own words, such as "Failed to fetch".
 * @param {Error} error
 * @returns {never}
 */
function explain(error) {
  if (error.name === "TimeoutError") throw new Error("the agent has not answered in time");
  if (!(error instanceof TypeError)) throw error;
  if (location.protocol !== "https:") throw new Error("ipvs-ha ui does not answer; check that it still runs, and any tunnel to it");
  throw new Error(`${location.host} does not answer; check its agent and the network, or open another node`);
}

/**
 * @param {string} method
 * @param {string} path
 * @param {Options} options
 * @returns {Promise<Response>} a successful one
 */
async function send(method, path, { body, headers, token, signal, priority }) {
  const bearer = token ?? storedToken();
  // The agent would refuse it and close the connection. A reload that has just chosen that connection ends on an error page.
  if (!bearer && location.protocol === "https:") throw tokenRefused("this browser no longer has the token");
  const sent = fetch("v1/" + path, {
    method, signal, priority, body: body && JSON.stringify(body),
    headers: { ...(body && { "Content-Type": "application/json" }), ...(bearer && { Authorization: "Bearer " + bearer }), ...headers },
  });
  unanswered.add(sent);
  const answer = await sent.finally(() => unanswered.delete(sent));
  if (answer.ok) return answer;
  const text = await answer.text();
  const { detail, type = "" } = /json/.test(answer.headers.get("Content-Type") ?? "") ? JSON.parse(text) : { detail: text.trim() };
  throw answer.status === 401 && token === undefined ? tokenRefused(detail) : new Refusal(detail, answer.status, type);
}

/** @returns {AbortSignal} ends a read, so that a hung agent does not keep the browser's few connections */
export const readTimeout = () => AbortSignal.timeout(readLimit);

/**
 * Sends a request and returns its answer. Without a signal, it has the time limit of a read.
 * @param {string} method
 * @param {string} path after /v1/
 * @param {Options} [options]
 * @returns {Promise<any>}
 */
export async function request(method, path, options = {}) {
  const answer = await send(method, path, { ...options, signal: options.signal ?? readTimeout() }).catch(explain);
  const text = await answer.text().catch(explain);
  return /json/.test(answer.headers.get("Content-Type") ?? "") ? JSON.parse(text) : null;
}

/**
 * Reads server-sent events until the stream ends or falls silent. EventSource can neither send a token nor notice silence.
 * @param {string} path after /v1/
 * @param {AbortSignal} signal
 * @param {(kind: string, data: any, id: string) => void} take
 * @returns {Promise<void>}
 */
export async function follow(path, signal, take) {
  const end = new AbortController(), watch = () => setTimeout(() => end.abort(new Error("the agent is silent")), silenceLimit);
  let silence = watch(), rest = "";
  try {
    const { body } = await send("GET", path, { signal: AbortSignal.any([end.signal, signal]), priority: "high" }).catch(explain);
    for (const reader = body?.pipeThrough(new TextDecoderStream()).getReader(); reader;) {
      const { value, done } = await reader.read().catch(() => ({ value: "", done: true })); // the connection has broken
      end.signal.throwIfAborted();
      if (done || signal.aborted) return;
      clearTimeout(silence);
      silence = watch();
      const messages = (rest + value).split("\n\n");
      rest = messages.pop() ?? "";
      for (const message of messages) {
        const field = (/** @type {string} */ name) => message.split("\n").find((line) => line.startsWith(name + ": "))?.slice(name.length + 2) ?? "";
        if (field("event")) take(field("event"), JSON.parse(field("data")), field("id"));
      }
    }
  } finally {
    clearTimeout(silence);
    end.abort();
  }
}
