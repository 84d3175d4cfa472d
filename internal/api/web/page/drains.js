// The changes that the page can make to real servers. Each says what happens to connections.
import { request } from "./agent.js";
import { timeLeft } from "./draw.js";
import { agentNow, isLimited, mayChange, view } from "./view.js";
import { consequences } from "./warnings.js";

/** @import {Answers, Change, Drain, DrainedServer} from "./types.js" */

const deadlineEffect = "At a deadline, TCP connections break and UDP flows move to other servers.";

/**
 * @param {string} service
 * @param {string} address with its port
 * @returns {Drain & {service: string}}
 */
function serverIn(service, address) {
  const [, host, port] = address.match(/^\[?(.*?)\]?:(\d+)$/) ?? [];
  return { address: host, port: Number(port), service };
}

/**
 * @param {DrainedServer[]} all
 * @param {Drain & {service: string}} server
 * @returns {DrainedServer[]} those that cover it
 */
const covering = (all, { address, port, service }) => all.filter(({ drain: d, deleted, services }) =>
  !deleted && d.address === address && (!d.port || d.port === port) &&
  (d.only ? services.includes(service) : !d.service || d.service === service));

/**
 * @param {DrainedServer[]} all
 * @param {Drain} drain
 * @returns {Drain[]} the drains of the other addresses of its machine
 */
function siblings(all, { name, address, port, service, only }) {
  const drains = name ? all.filter((d) => d.services.length > 0).map((d) => d.drain) : [];
  return drains.filter((d) => d.name === name && d.service === service && d.only === only && (d.address !== address || d.port !== port));
}

/**
 * Says what the caller may do with the drains of a server in one of its services. A drain may reach into those of others.
 * @param {string} service
 * @param {string} address with its port
 * @returns {{limit: boolean, end: boolean}}
 */
export function drainRights(service, address) {
  if (!isLimited()) return { limit: true, end: true };
  if (!view.drains) return { limit: false, end: false };

  const { caller, only: areas = [] } = view.caller;
  const drains = covering(view.drains, serverIn(service, address));
  const isWithin = (/** @type {DrainedServer} */ { drain: { only }, services }) =>
    (only ? only === areas.join(",") || areas.includes(only) : services.every(mayChange));
  // The drain of a wider scope ends in the caller's services alone.
  const canEnd = (/** @type {DrainedServer} */ d) => Boolean(d.drain.only) || d.drain.by === caller || isWithin(d);
  return { limit: drains.every(isWithin), end: drains.every(canEnd) };
}

/**
 * @param {{pending?: string, warnings?: {message: string}[], deadline?: string, ended?: boolean}} result
 * @returns {string} sentences, each after a space
 */
function drainEffect({ pending, warnings, deadline, ended }) {
  const left = deadline ? ` Its remaining connections end in ${timeLeft(Date.parse(deadline) - agentNow())}.` : "";
  return (ended ? " Its connections are ended." : left) + consequences({ warnings }) +
    (pending ? ` It may still get new connections: ${pending}` : "");
}

/**
 * @param {string} service
 * @param {string} address
 * @param {boolean} drained the state that the question is about
 * @returns {{active?: number, persistent_clients?: number, obsolete: string | false}} the server as it is now
 */
function present(service, address, drained) {
  const server = view.open.get(service)?.state?.destinations?.find((d) => d.address === address);
  if (!server) return { obsolete: `${service} no longer has ${address}` };

  const isDrained = server.state === "drained";
  return { ...server, obsolete: isDrained !== drained && `${address} is ${isDrained ? "drained by now" : "not drained any more"}` };
}

/** @type {Change} */
export function drainServer({ service, address }) {
  const server = serverIn(service, address);
  const { active, persistent_clients: clients, obsolete } = present(service, address, false);
  const staying = `, except from its persistent clients (${clients}), which stay until they stop returning or a deadline passes`;
  // Without the scope, the agent would refuse a server that other teams use too.
  const everywhere = { address: server.address, ...(isLimited() && { only: view.caller.only?.join(",") }) };
  const drain = (/** @type {Answers} */ { all, deadline }) => ({ ...(all ? everywhere : server), ...(deadline && { deadline }) });
  return {
    title: `Drain ${address}?`,
    text: `The server gets no new connections of ${service}${clients ? staying : ""}. ` +
      `Its open connections (${active}) continue until they end. ${deadlineEffect}`,
    obsolete,
    verb: "Drain",
    message: true,
    all: `Drain ${server.address} in all ${isLimited() ? "your " : ""}services, on all ports`,
    deadline: "",
    proposal: (answers) => ({ drain: drain(answers) }),
    async run(send, answers) {
      const result = await send("POST", "drains", { body: { ...drain(answers), reason: answers.message } });
      return `${answers.all ? server.address : address} is drained.` + drainEffect(result);
    },
  };
}

/** @type {Change} */
export function limitDrain({ service, address }) {
  const server = serverIn(service, address);
  // The server's drain is repeated, because a second one would outlast the undrain of the first.
  const repeat = (/** @type {Drain} */ drain, /** @type {string} */ deadline) => ({ ...drain, by: undefined, deadline });
  return {
    title: `Set a deadline for ${address}?`,
    text: `The deadline holds in all services that this drain covers. ${deadlineEffect} An earlier deadline stays.`,
    obsolete: present(service, address, true).obsolete,
    verb: "Set deadline",
    deadline: "5m",
    proposal: async ({ deadline }) => ({ drain: repeat(covering(await request("GET", "drains"), server)[0]?.drain ?? server, deadline) }),
    async run(send, { deadline }) {
      /** @type {DrainedServer[]} */
      const all = await send("GET", "drains");
      const drain = covering(all, server)[0]?.drain;
      // A deleted server has no drain of its own. Any other has just been undrained, and a deadline would drain it again.
      const isDeleted = all.some(({ drain: d, deleted }) => deleted && d.service === service && d.address === server.address);
      if (!drain && !isDeleted) throw new Error(`${address} is not drained any more`);

      const result = await send("POST", "drains", { body: repeat(drain ?? server, deadline) });
      for (const other of siblings(all, drain ?? server)) await send("POST", "drains", { body: repeat(other, deadline) });
      return `${address} has a deadline.` + drainEffect(result);
    },
  };
}

/** @type {Change} */
export const undrainServer = ({ service, address }) => ({
  title: `Undrain ${address}?`,
  text: "The server gets new connections again, according to its weight. " +
    "If it was drained in other services too, or by its name, that ends as well.",
  obsolete: present(service, address, true).obsolete,
  verb: "Undrain",
  async run(send) {
    for (const { drain: d } of covering(await send("GET", "drains"), serverIn(service, address))) {
      const target = new URLSearchParams({ address: d.address });
      if (d.port) target.set("port", String(d.port));
      if (d.service) target.set("service", d.service);
      if (d.only) target.set("only", d.only);
      await send("DELETE", "drains?" + target);
    }
    return `${address} is not drained any more.`;
  },
});
