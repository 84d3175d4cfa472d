// The question before a change. Its text follows the state, and once the user has agreed, it stays until there is a result.
import { readTimeout, request } from "./agent.js";
import { attempt, changeLimit } from "./attempt.js";
import { confirm, drainDirector, rollback, transfer, undrainDirector } from "./changes.js";
import { drainServer, limitDrain, undrainServer } from "./drains.js";
import { say } from "./draw.js";
import { lineItems } from "./history.js";
import { $, input, prose } from "./parts.js";
import { isCurrent, takesChanges, view } from "./view.js";
import { consequences } from "./warnings.js";

/** @import {Outcome} from "./attempt.js" */
/** @import {Answers, Change, Question, Send, Status} from "./types.js" */

/** @type {Record<string, Change>} */
const changes = {
  "drain-director": drainDirector, "undrain-director": undrainDirector, transfer, confirm, rollback,
  "drain-server": drainServer, "limit-drain": limitDrain, "undrain-server": undrainServer,
};

const readingTime = 1000; // milliseconds; a click that comes sooner after a new text was meant for the former one

const dialog = /** @type {HTMLDialogElement} */ ($("#question"));
const form = /** @type {HTMLFormElement} */ ($("#question form"));
const deadlines = /** @type {HTMLSelectElement} */ ($("#q-deadline select"));

/**
 * @typedef {object} Asking
 * @property {(status: Status) => Question} word returns the question for a status
 * @property {(result: string) => void} resolve
 * @property {string} meaning what the text that is shown promises
 * @property {number} [reworded] when that last changed
 * @property {string} [basis] what the newest plan depends on
 * @property {AbortController} [planning] of the newest plan
 * @property {boolean} [blind] the difference is not shown yet
 * @property {number} [sent] when the running attempt began
 * @property {Outcome} [outcome] of the last attempt, or of an earlier one that may have changed something
 */

/** @type {Asking | null} */
let asking = null;

const shownStatus = () => /** @type {Status} */ (view.status); // no button exists without one

/** @returns {Answers} */
const answers = () => ({ message: input("#q-message input").value.trim(), all: input("#q-all input").checked, deadline: deadlines.value });

/** The numbers of connections change all the time, and promise nothing. */
const meaningOf = (/** @type {Question} */ q) => q.obsolete || q.text.replace(/\(\d+\)/g, "");

/**
 * Shows what a change would do. If it has a difference, the user cannot agree before that is shown.
 * @param {Asking} a
 * @param {Question} question
 */
async function foresee(a, { proposal, undone }) {
  if (!proposal) return;
  a.planning?.abort();
  a.planning = new AbortController();
  const { signal } = a.planning;

  const plan = await Promise.resolve(proposal(answers()))
    .then((body) => request("POST", "plan", { body, signal: AbortSignal.any([signal, readTimeout()]), priority: "high" }))
    .catch((error) => ({ error }));
  if (signal.aborted) return;

  const effect = consequences(plan.changes ? { warnings: plan.warnings } : plan);
  $("#q-plan").replaceChildren(...prose(plan.error ? `The effect on traffic is not known: ${plan.error.message}` : effect.trim()));
  if (undone) {
    const lines = plan.changes?.lines.length === 0 ? { lines: ["nothing: the tables are the same"] } : plan.changes ?? undone;
    $("#q-difference ul").replaceChildren(...lineItems(lines));
    $("#q-difference").hidden = false;
  }
  a.blind = false;
  drawQuestion();
}

/**
 * @param {Question} question
 * @returns {string} why the user cannot agree now; empty if nothing prevents it
 */
function hindrance({ obsolete }) {
  if (!isCurrent()) return "The state is unknown, because the agent does not answer.";
  if (obsolete) return `This question is outdated: ${obsolete}.`;
  return takesChanges() ? "" : "The cluster takes no changes now.";
}

/**
 * @param {Asking} a
 * @param {Question} question
 */
function followState(a, question) {
  if (meaningOf(question) !== a.meaning) {
    a.meaning = meaningOf(question);
    a.reworded = performance.now();
  }
  say($("#q-text"), question.obsolete ? "" : question.text);
  say($("#q-state"), hindrance(question) || (a.reworded ? "The state has changed, and with it the text above." : ""));
  $("#q-plan").hidden = Boolean(question.obsolete);

  const servers = [...view.open.values()].map((open) => open.state?.destinations?.map((d) => [d.state, d.serving > 0]));
  const { all, deadline } = answers();
  const { revision, nodes } = shownStatus();
  const basis = JSON.stringify([all, deadline, revision, nodes.map((n) => n.state), servers]);
  if (basis !== a.basis && !question.obsolete) {
    a.basis = basis;
    foresee(a, question);
  }
}

/** Brings the open question up to date. */
export function drawQuestion() {
  if (!asking) return;
  const question = asking.word(shownStatus());
  const { sent, blind, outcome } = asking;
  const running = sent !== undefined;
  // A running change alters the state itself, which does not make its question outdated.
  if (!running) followState(asking, question);

  $("#q-progress").hidden = !running;
  if (running) say($("#q-waited"), `${Math.floor((performance.now() - sent) / 1000)} s of at most ${changeLimit / 1000} s`);
  dialog.setAttribute("closedby", running ? "none" : "closerequest");
  for (const field of form.elements) field.toggleAttribute("disabled", running);
  input("#q-do").disabled = running || Boolean(blind || hindrance(question));
  say($("#q-cancel"), mayHaveChanged(outcome) ? "Close" : "Cancel");
}

const mayHaveChanged = (/** @type {Outcome | undefined} */ outcome) => outcome !== undefined && outcome.state !== "refused";

/**
 * Makes the change, unless it would do something else than the user has read.
 * @param {Asking} a
 * @param {Send} send
 * @returns {Promise<string>}
 */
async function runAsRead(a, send) {
  const justReworded = a.reworded !== undefined && performance.now() - a.reworded < readingTime;
  const question = a.word(await send("GET", "status")); // the stream may be a second behind
  if (justReworded || meaningOf(question) !== a.meaning) throw new Error("the state has just changed; read the question again");
  return question.run(send, answers());
}

/** @param {SubmitEvent} submit */
async function agree(submit) {
  submit.preventDefault();
  const a = asking;
  if (!a || a.sent !== undefined) return;

  a.sent = performance.now();
  say($("#q-error"), "");
  drawQuestion();
  $("#q-progress").focus(); // the buttons are disabled, and would drop the focus
  const outcome = await attempt(a.word(shownStatus()).title, (send) => runAsRead(a, send));
  a.sent = undefined;

  // A refusal says nothing about an earlier attempt whose outcome is unknown.
  const earlier = outcome.state === "refused" && mayHaveChanged(a.outcome) ? a.outcome : undefined;
  a.outcome = earlier ?? outcome;
  if (outcome.state === "done") {
    dismiss();
    return;
  }
  say($("#q-error"), earlier ? `${earlier.text} At this attempt: ${outcome.text}` : outcome.text);
  drawQuestion();
  $("#q-cancel").focus();
}

/** Closes the question, unless its change is running. */
export function dismiss() {
  if (!asking || asking.sent !== undefined) return;
  const { planning, resolve, outcome } = asking;
  asking = null;
  planning?.abort();
  dialog.close();
  resolve(outcome?.text ?? "");
}

/**
 * Asks before a change, and makes it. After an error the question stays, so that the user can try again.
 * @param {string} action
 * @param {Record<string, string>} data of its button
 * @returns {Promise<string>} a sentence about the result; empty if the user has not agreed
 */
export function ask(action, data) {
  if (asking) return Promise.resolve("");
  const id = crypto.randomUUID();
  const word = (/** @type {Status} */ status) => changes[action]({ ...data, id }, status);
  const question = word(shownStatus());

  form.reset();
  $("#q-title").replaceChildren(...prose(question.title));
  say($("#q-do"), question.verb);
  say($("#q-error"), "");
  say($("#q-plan"), question.proposal ? "Checking the effect on traffic..." : "");
  $("#q-difference").hidden = true;
  $("#q-message").hidden = !question.message;
  $("#q-all").hidden = !question.all;
  say($("#q-all span"), question.all ?? "");
  $("#q-deadline").hidden = question.deadline === undefined;
  deadlines.value = question.deadline ?? "";
  deadlines.options[0].disabled = Boolean(question.deadline); // a question that suggests a deadline needs one

  return new Promise((resolve) => {
    asking = { word, resolve, meaning: meaningOf(question), blind: Boolean(question.undone) };
    drawQuestion();
    dialog.showModal();
  });
}

form.addEventListener("submit", agree);
form.addEventListener("change", drawQuestion);
$("#q-cancel").addEventListener("click", dismiss);
dialog.addEventListener("close", () => {
  if (dialog.open) return; // the event comes late, and is that of the previous question
  if (asking?.sent === undefined) dismiss();
  else dialog.showModal(); // a browser without closedby lets Escape close any dialog
});
