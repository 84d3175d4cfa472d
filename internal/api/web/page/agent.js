// Requests to the agent, and the token that they carry.

const tokenKey = "ipvs-ha token";
const silenceLimit = 20000; // milliseconds; the agent says something at least every 15 s
const answerLimit = 5000; // milliseconds

/** @type {Set<Promise<Response>>} */
const unanswered = new Set();

/** The agent's refusal, in its own words. */
export class Refusal extends Error {
  /**
   * @param {string} message
   * @param {number} status of HTTP
   */
  constructor(message, status) {
    super(message);
    this.status = status;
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
  return new Refusal(detail, 401);
}

/** @typedef {{body?: object, headers?: Record<string, string>, token?: string, signal?: AbortSignal}} Options token: instead of the stored one */

/**
 * @param {string} method
 * @param {string} path
 * @param {Options} options
 * @returns {Promise<Response>} a successful one
 */
async function send(method, path, { body, headers, token, signal }) {
  const bearer = token ?? storedToken();
  // The agent would refuse it and close the connection. A reload that has just chosen that connection ends on an error page.
  if (!bearer && location.protocol === "https:") throw tokenRefused("this browser no longer has the token");
  const sent = fetch("v1/" + path, {
    method, signal, body: body && JSON.stringify(body),
    headers: { ...(body && { "Content-Type": "application/json" }), ...(bearer && { Authorization: "Bearer " + bearer }), ...headers },
  });
  unanswered.add(sent);
  const answer = await sent.finally(() => unanswered.delete(sent));
  if (answer.ok) return answer;
  const text = await answer.text();
  const detail = /json/.test(answer.headers.get("Content-Type") ?? "") ? JSON.parse(text).detail : text;
  throw answer.status === 401 && token === undefined ? tokenRefused(detail) : new Refusal(detail, answer.status);
}

/**
 * Sends a request and returns its answer.
 * @param {string} method
 * @param {string} path after /v1/
 * @param {Options} [options]
 * @returns {Promise<any>}
 */
export async function request(method, path, options = {}) {
  const answer = await send(method, path, options);
  const text = await answer.text();
  return /json/.test(answer.headers.get("Content-Type") ?? "") ? JSON.parse(text) : null;
}

/**
 * Reads server-sent events until the stream ends or falls silent. EventSource can neither send a token nor notice silence.
 * @param {string} path after /v1/
 * @param {(kind: string, data: any, id: string) => void} take
 * @returns {Promise<void>}
 */
export async function follow(path, take) {
  const end = new AbortController(), watch = () => setTimeout(() => end.abort(new Error("the agent is silent")), silenceLimit);
  let silence = watch(), rest = "";
  try {
    const { body } = await send("GET", path, { signal: end.signal });
    for (const reader = body?.pipeThrough(new TextDecoderStream()).getReader(); reader;) {
      const { value, done } = await reader.read();
      if (done) return;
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
