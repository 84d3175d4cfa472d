// Signing in with a token, and out.
import { answered, forgetToken, request, storedToken, storeToken, tokenEvents } from "./agent.js";
import { $, input } from "./parts.js";

const reasonKey = "ipvs-ha signed out";
const session = new AbortController(); // ends when the page begins to reload

/**
 * Starts the page again, so that nothing of the cluster stays in it.
 * @param {boolean} refused the agent may refuse requests that are under way
 */
async function reload(refused) {
  session.abort();
  if (refused) await answered(); // each refusal closes its connection, which the reload must not be on
  location.reload();
}

/**
 * Forgets the token and reloads.
 * @param {string} refusal for the form to show; empty if the user has asked for it
 */
function signOut(refusal) {
  forgetToken();
  sessionStorage.setItem(reasonKey, refusal);
  reload(Boolean(refusal));
}

/**
 * Shows the form until the agent accepts a token.
 * @returns {Promise<void>}
 */
function askForToken() {
  $("#sign-in").hidden = false;
  $("#sign-in [role=alert]").textContent = sessionStorage.getItem(reasonKey);
  sessionStorage.removeItem(reasonKey);
  input("#token").focus();
  return new Promise((resolve) => {
    $("#sign-in").onsubmit = async (submit) => {
      submit.preventDefault();
      const token = input("#token").value.trim();
      try {
        if (!/^[!-~]+$/.test(token)) throw new Error("this is not a token: paste the one word that ipvs-ha token create printed");
        await request("GET", "whoami", { token });
        storeToken(token, input("#keep").checked);
      } catch (error) {
        $("#sign-in [role=alert]").textContent = `Not signed in: ${/** @type {Error} */ (error).message}.`;
        return;
      }
      input("#token").value = "";
      $("#sign-in").hidden = true;
      resolve();
    };
  });
}

/**
 * Returns when the page may ask the agent. ipvs-ha ui serves it over plain HTTP, and needs no token.
 * @returns {Promise<void>}
 */
export async function admit() {
  if (location.protocol !== "https:") return;
  if (!storedToken()) await askForToken();
  const token = storedToken();
  tokenEvents.addEventListener("refused", (e) => signOut(`Signed out: ${/** @type {CustomEvent} */ (e).detail}.`), { once: true, signal: session.signal });
  addEventListener("storage", () => storedToken() !== token && reload(true)); // another tab has signed out
  addEventListener("pageshow", (e) => e.persisted && reload(false)); // the back button must not bring a former session back
  $("#sign-out").hidden = false;
  $("#sign-out").onclick = () => signOut("");
}
