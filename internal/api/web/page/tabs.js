// One stream for all tabs. A browser has only six connections of HTTP/1.1 to a server, and a stream holds one for ever.
// So the tab that was shown last reads the stream, and passes it on. A new reader begins a new stream, which starts with
// the whole state, so that no tab has to remember anything for the others.
import { follow, silenceLimit, storedToken } from "./agent.js";

/** @typedef {(kind: string, data: any) => void} Take gets the stream's messages, and "lost" with the reason when it ends */

const retry = 2000; // milliseconds
const readerLimit = silenceLimit + 5000; // a reader that runs reports a silent agent before this

export const pause = () => new Promise((resolve) => setTimeout(resolve, retry));

/** @returns {Promise<string>} a name that only the tabs with the same page and the same token have */
async function sharedName() {
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(storedToken()));
  return `${new URL(".", location.href).pathname} ${new Uint8Array(digest).join(".")}`;
}

/**
 * Reads the stream, and opens it again whenever it ends.
 * @param {Record<string, string>} query
 * @param {Take} take
 * @param {AbortSignal} signal
 */
async function read(query, take, signal) {
  for (let since = ""; !signal.aborted; await pause()) {
    const path = "stream?" + new URLSearchParams({ ...query, ...(since && { since }) });
    const reason = await follow(path, signal, (kind, data, id) => {
      since = id || since;
      take(kind, data);
    }).then(() => "the agent has closed the connection", (error) => error.message);
    if (signal.aborted) return;
    take("lost", reason);
  }
}

/**
 * Follows the agent for as long as the page is open.
 * @param {Record<string, string>} query of the stream; the same in all tabs
 * @param {Take} take
 */
export async function followTogether(query, take) {
  const name = await sharedName();
  const others = new BroadcastChannel(name);
  let turn = new AbortController(); // ends when this tab asks for the lock again
  /** @type {AbortController | null} */
  let reading = null;
  let silence = 0;

  /** @type {Take} */
  function hear(kind, data) {
    watchReader();
    take(kind, data);
  }

  // A tab that is frozen, or stopped in a debugger, keeps its lock.
  function watchReader() {
    clearTimeout(silence);
    silence = setTimeout(() => queue(true), readerLimit);
  }

  function beginStream() {
    reading?.abort();
    reading = new AbortController();
    read(query, (kind, data) => {
      others.postMessage({ kind, data });
      hear(kind, data);
    }, reading.signal);
  }

  /** @param {boolean} steal whether to read at once, instead of after the present reader has been closed */
  async function queue(steal) {
    turn.abort();
    const own = new AbortController();
    const ended = new Promise((resolve) => own.signal.addEventListener("abort", resolve));
    turn = own;
    watchReader();

    await navigator.locks.request(name, steal ? { steal } : { signal: own.signal }, () => {
      if (!own.signal.aborted) beginStream();
      return ended;
    }).catch(() => {}); // the lock was stolen, or is no longer wanted
    if (turn !== own) return;

    reading?.abort();
    reading = null;
    queue(false);
  }

  others.onmessage = ({ data: { kind, data } }) => {
    // The last words of a former reader may have replaced newer ones in other tabs.
    if (reading) beginStream();
    else hear(kind, data);
  };
  // A browser slows hidden tabs down, and this one may have missed something.
  document.addEventListener("visibilitychange", () => document.hidden || queue(true));
  queue(true);
}
