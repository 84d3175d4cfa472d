// The questions before a change. Each says what happens to connections.

import { span } from "./draw.js";
import { groupsOf, groupsText, servedBy } from "./groups.js";
import { lineItems, linesOf } from "./history.js";
import { $, count, prose } from "./parts.js";
import { consequences } from "./warnings.js";

// What a planned move does to connections.
const moveEffect = ({ services }) => (services > 0 ? "Open connections to services continue. " : "") + "Connections to a program on the director, such as haproxy, end. New ones may wait for a moment.";

const deadlineEffect = "At a deadline, TCP connections break and UDP flows move to other servers.";

/** @typedef {{address: string, port?: number, service?: string, only?: string, name?: string, reason?: string}} Drain */

/**
 * @param {string} service
 * @param {string} address with its port
 * @returns {Drain}
 */
function serverIn(service, address) {
  const [, host, port] = address.match(/^\[?(.*?)\]?:(\d+)$/);
  return { address: host, port: Number(port), service };
}

/**
 * @param {Drain} server
 * @param {Function} request
 * @returns {Promise<Drain[]>} the drains that cover it
 */
async function drainsOf({ address, port, service }, request) {
  const drains = (await request("GET", "drains")).filter((d) => !d.deleted && (!d.drain.only || d.services.includes(service))).map((d) => d.drain);
  return drains.filter((d) => d.address === address && (!d.port || d.port === port) && (!d.service || d.service === service));
}

/**
 * @param {Drain} drain
 * @param {Function} request
 * @returns {Promise<Drain[]>} the drains of the other addresses of its machine
 */
async function siblingsOf({ name, address, port, service, only }, request) {
  const drains = name ? (await request("GET", "drains")).filter((d) => d.services.length > 0).map((d) => d.drain) : [];
  return drains.filter((d) => d.name === name && d.service === service && d.only === only && (d.address !== address || d.port !== port));
}

/**
 * @param {{pending?: string, warnings?: object[], deadline?: string, ended?: boolean}} result
 * @returns {string} sentences, each after a space
 */
function drainEffect({ pending, warnings, deadline, ended }) {
  const end = ended ? " Its connections are ended." : deadline ? ` Its remaining connections end in ${span(Date.parse(deadline) - Date.now())}.` : "";
  return end + consequences({ warnings }) + (pending ? ` It may still get new connections: ${pending}` : "");
}

// The changes that the page can make. Each returns its question and the function that makes the change, which returns a sentence.
const changes = {
  "drain-director": ({ node }, { status }, request) => {
    const served = servedBy(status, node), owned = served.filter((g) => g.one_owner), anycast = served.filter((g) => !g.one_owner);
    return {
      title: `Drain ${node}?`,
      text: (served.length > 0 ? "" : "Connections are not affected. ") +
        (owned.length > 0 ? `Another director takes over${status.groups ? ` ${groupsText(owned)}` : ""} now. ${moveEffect(status)} ` : "") +
        (anycast.length > 0 ? `${node} stops serving ${groupsText(anycast)}, and routers move the connections to the other directors. ` : "") +
        `Until you undrain ${node}, it serves only if no other director can.`,
      verb: "Drain",
      async run() {
        const { still_active: reason, unserved, warning } = await request("PATCH", "members/" + encodeURIComponent(node), { body: { drained: true } });
        return (reason ? `${node} is drained, but still active: ${reason}` : `${node} is drained.`) + (unserved ? ` Others have not taken over ${unserved}` : "") +
          (warning ? ` Warning: ${warning}.` : "");
      },
    };
  },
  "undrain-director": ({ node }, { status }, request) => ({
    title: `Undrain ${node}?`, verb: "Undrain",
    text: `${node} can take over again. VIPs return to it only with failback.` +
      (status.groups?.some((g) => !g.one_owner) ? ` Routers may move connections of the anycast groups to ${node}.` : ""),
    async run() {
      await request("PATCH", "members/" + encodeURIComponent(node), { body: { drained: false } });
      return `${node} is not drained any more.`;
    },
  }),
  transfer: ({ node, group }, { status }, request) => {
    const what = status.groups ? `group ${group}` : "the VIPs", owner = groupsOf(status, true).find((g) => g.name === group)?.owner;
    return {
      title: `Move ${what} to ${node}?`, verb: "Move",
      text: `${node} takes over${owner ? ` from ${owner.node}` : ""} now. ${moveEffect(status)} If failback is set, it may undo the move.`,
      async run() {
        await request("POST", `groups/${encodeURIComponent(group)}/transfer?` + new URLSearchParams({ to: node }));
        return `${node} took over ${what}.`;
      },
    };
  },
  "drain-server": ({ service, address, active, clients }, _, request) => {
    const server = serverIn(service, address), host = server.address;
    const drain = ({ all, deadline }) => ({ ...(all ? { address: host } : server), ...(deadline && { deadline }) });
    const except = Number(clients) > 0 ? `, except from its persistent clients (${clients}), which stay until they stop returning or a deadline passes` : "";
    return {
      title: `Drain ${address}?`, verb: "Drain", message: true, all: `Drain ${host} in all services, on all ports`, deadline: "",
      text: `The server gets no new connections of ${service}${except}. Its open connections (${active}) continue until they end. ${deadlineEffect}`,
      proposal: (answers) => ({ drain: drain(answers) }),
      async run(answers) {
        const result = await request("POST", "drains", { body: { ...drain(answers), reason: answers.message } });
        return `${answers.all ? host : address} is drained.` + drainEffect(result);
      },
    };
  },
  "limit-drain": ({ service, address }, _, request) => {
    const server = serverIn(service, address);
    // The server's drain is repeated, because a second one would outlast the undrain of the first.
    const drain = async ({ deadline }) => ({ ...((await drainsOf(server, request))[0] ?? server), by: undefined, deadline });
    return {
      title: `Set a deadline for ${address}?`, verb: "Set deadline", deadline: "5m",
      text: `The deadline holds in all services that this drain covers. ${deadlineEffect} An earlier deadline stays.`,
      proposal: async (answers) => ({ drain: await drain(answers) }),
      async run(answers) {
        const body = await drain(answers), result = await request("POST", "drains", { body });
        for (const d of await siblingsOf(body, request)) await request("POST", "drains", { body: { ...d, by: undefined, deadline: body.deadline } });
        return `${address} has a deadline.` + drainEffect(result);
      },
    };
  },
  "undrain-server": ({ service, address }, _, request) => ({
    title: `Undrain ${address}?`, text: "The server gets new connections again, according to its weight. If it was drained in other services too, or by its name, that ends as well.", verb: "Undrain",
    async run() {
      for (const d of await drainsOf(serverIn(service, address), request)) {
        const target = new URLSearchParams({ address: d.address });
        if (d.port) target.set("port", d.port);
        if (d.service) target.set("service", d.service);
        if (d.only) target.set("only", d.only);
        await request("DELETE", "drains?" + target);
      }
      return `${address} is not drained any more.`;
    },
  }),
  confirm: ({ revision }, _, request) => ({
    title: `Confirm revision ${revision}?`, text: "The change stays. Connections are not affected.", verb: "Confirm",
    async run() {
      await request("POST", `history/${revision}/confirm`);
      return `Revision ${revision} is confirmed.`;
    },
  }),
  // newest is the revision that the page showed as the current one. The agent refuses the change if there is a newer one.
  rollback: ({ revision, newest, undo }, { history }, request) => {
    const headers = { "Idempotency-Key": crypto.randomUUID(), "If-Match": `"${newest}"` }; // a second attempt changes nothing more
    const later = history.filter((r) => r.revision > Number(revision));
    return {
      title: undo ? `Undo revision ${newest}?` : `Restore revision ${revision}?`, verb: undo ? "Undo" : "Restore", message: true,
      text: `All directors get the table of revision ${revision} again${undo ? "" : `, which undoes ${count(later.length, "later change")}`}. ` +
        "Connections to services and real servers that this table lacks end, after any delete delay; all others continue.",
      proposal: () => ({ rollback: Number(revision) }),
      undone: { lines: later.toReversed().flatMap((r) => linesOf(r).lines.map((line) => `undoes revision ${r.revision}: ${line}`)) },
      async run({ message }) {
        const result = await request("POST", `history/${revision}/rollback?` + new URLSearchParams({ message }), { body: {}, headers });
        const late = result.pending.map((p) => ` ${p.node} does not have it yet: ${p.reason}.`).join("");
        return (result.changed ? `Revision ${result.revision} has the table of revision ${revision}.` : "The table was the same, so nothing has changed.") + consequences(result) + late;
      },
    };
  },
};

let newest; // only the answer to this request for a plan is shown

// foresee shows what a change would do. proposal is undefined for a change that has no plan. If the change has a difference,
// the user cannot agree before it is shown. undone stands in for the difference if the plan fails.
async function foresee(proposal, undone, request) {
  $("#q-plan").textContent = proposal ? "Checking the effect on traffic..." : "";
  $("#q-difference").hidden = true;
  $("#q-do").disabled = Boolean(undone);
  const asked = newest = proposal && Promise.resolve(proposal).then((body) => request("POST", "plan", { body })).catch((error) => ({ error }));
  const plan = await asked;
  if (asked !== newest || !plan) return;
  const text = plan.error ? `The effect on traffic is not known: ${plan.error.message}` : consequences(plan.changes ? { warnings: plan.warnings } : plan);
  $("#q-plan").replaceChildren(...prose(text.trim()));
  if (!undone) return;
  const changes = plan.changes ?? undone;
  $("#q-difference ul").replaceChildren(...lineItems(plan.changes?.lines.length === 0 ? { lines: ["nothing: the tables are the same"] } : changes));
  $("#q-difference").hidden = false;
  $("#q-do").disabled = false;
}

// ask asks before a change and makes it. It returns a sentence about the result, or nothing if the user cancels. After an error the
// question stays, so that the user can try again.
export function ask(action, data, view, request) {
  const { title, text, verb, message, all, deadline, proposal, undone, run } = changes[action](data, view, request);
  const dialog = $("#question"), form = dialog.querySelector("form");
  form.reset();
  $("#q-title").replaceChildren(...prose(title));
  $("#q-text").textContent = text;
  $("#q-do").textContent = verb;
  $("#q-error").textContent = "";
  $("#q-message").hidden = !message;
  $("#q-all").hidden = !all;
  $("#q-all span").textContent = all ?? "";
  $("#q-deadline").hidden = deadline === undefined;
  form.deadline.value = deadline ?? "";
  // A question that suggests a deadline needs one.
  form.deadline.options[0].disabled = Boolean(deadline);
  const answers = () => ({ message: form.message.value.trim(), all: form.all.checked, deadline: form.deadline.value });
  form.all.onchange = form.deadline.onchange = () => foresee(proposal?.(answers()), undone, request);
  form.all.onchange();
  dialog.showModal();
  return new Promise((resolve) => {
    let result;
    $("#q-cancel").onclick = () => dialog.close();
    dialog.onclose = () => dialog.open || resolve(result); // the event comes late, and may be that of the previous question
    form.onsubmit = async (submit) => {
      submit.preventDefault();
      $("#q-do").disabled = true;
      try {
        result = await run(answers());
        dialog.close();
      } catch (error) {
        $("#q-error").textContent = error.status === 412 ? "The table has changed since this difference was shown, so nothing was done. Cancel, and look at the new change." : error.message;
        $("#q-do").disabled = error.status === 412;
      }
    };
  });
}
