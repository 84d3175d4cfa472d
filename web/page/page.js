// The page of a cluster. A stream brings its state; draw shows the newest one.
import { el, fill, say, span, clock, amount, trend } from "./draw.js";
import { vipChanges } from "./warnings.js";
import { groupRows, groupsHeadline, outageHeadline, pathTo, servedGroups } from "./groups.js";
import { ask } from "./ask.js";

const $ = (selector) => document.querySelector(selector);
const shown = 200; // services; the agent filters and sorts, so a large table costs the browser nothing
const memory = 5 * 60 * 1000; // of the trends, in milliseconds
const opened = Date.now();

const view = {
  status: null, begun: 0, // when the active director began to serve
  services: null, problem: "", // why there are no services
  open: new Map(), // key of a service -> its newest state with its servers
  trends: new Map(), // key of a service -> [time, new connections per second]
  events: [], history: [], all: { events: false, history: false },
  caller: { may: [] }, // null: an agent that does not say who may do what
  sort: "trouble",
};

// may reports whether the caller is allowed to do something. The agent decides, the page only hides buttons.
const may = (action) => !view.caller || view.caller.may.includes(action);
const button = (action, text, about, data = {}) => el("button", { "data-do": action, "aria-label": about && `${text} ${about}`, ...data }, text);

// request sends a request to the agent and returns its answer. Errors have the agent's own words.
async function request(method, path, { body, headers } = {}) {
  const answer = await fetch("v1/" + path, { method, headers: { ...(body && { "Content-Type": "application/json" }), ...headers }, body: body && JSON.stringify(body) });
  const text = await answer.text();
  const json = /json/.test(answer.headers.get("Content-Type")) ? JSON.parse(text) : null;
  if (!answer.ok) throw Object.assign(new Error(json?.detail ?? text), { status: answer.status });
  return json;
}

/* What the page shows */

function drawServing() {
  const s = view.status, outage = s.faults.find((f) => f.severity === "outage"), empty = s.services + s.vip_count === 0;
  const groups = groupsHeadline(s), onlyGroups = groups.text && s.vip_count === 0;
  let headline = "Nobody serves", reason = "", state = "outage";
  if (outage) {
    headline = outageHeadline(s, outage);
    reason = [cause(outage), outage.remedy].filter(Boolean).join("; ");
  } else if (onlyGroups) {
    [headline, state] = [groups.text, ""];
  } else if (s.serving && empty) {
    [headline, reason, state] = ["Nothing to serve", `The table is empty. ${s.serving.node} is ready.`, "unknown"];
  } else if (s.serving?.alone) {
    [headline, reason, state] = [`${s.serving.node} serves alone`, s.serving.cause, ""];
  } else if (s.serving) {
    [headline, reason, state] = [`${s.serving.node} serves`, [`for ${span(Date.now() - view.begun)}`, s.serving.cause].filter(Boolean).join(": "), ""];
  }
  if (groups.text && !outage && !onlyGroups) reason += `. ${groups.text}`;
  if (groups.weak && !state) state = "weak";
  say($("#headline"), headline);
  say($("#reason"), reason);
  $("#serving").className = state;
  $("#cluster").textContent = s.cluster;
  document.title = `${state === "outage" ? "NOBODY SERVES" : onlyGroups ? headline : s.serving.node} – ${s.cluster}`;
}

const cause = (f) => [f.nodes?.join(", "), f.object, f.message].filter(Boolean).join(": ");

function drawFaults() {
  const faults = view.status.faults.filter((f, i) => i > 0 || f.severity !== "outage"); // the headline has the first outage
  $("#faults").hidden = faults.length === 0;
  fill($("#faults ul"), faults.map((f) => el("li", { class: f.severity },
    el("b", { class: { note: "soft", outage: "bad" }[f.severity] ?? "warn" }, { note: "Note", outage: "Outage" }[f.severity] ?? "Attention"), cause(f),
    f.remedy && el("div", { class: "soft" }, "Remedy: ", f.remedy))));
}

/**
 * Says how new connections reach a standby. The status is sent again only when a delay moves to another step of 0.2 s.
 * @param {{transport: string, delay_ms?: number, broken: boolean, problem?: string, remedy?: string}} path
 * @returns {string | HTMLElement}
 */
function pathText(path) {
  const way = path.transport === "cluster" ? "over the cluster port" : "by multicast";
  const problem = [path.problem, path.remedy].filter(Boolean).join("; ");
  if (path.broken) return el("span", { class: "bad" }, `do not arrive ${way}: ${problem}`);
  if (!path.delay_ms) return `${way}, delay unknown${problem && ": " + problem}`;
  return `${way}, within ${Math.ceil(path.delay_ms / 200) / 5} s`;
}

function drawGroups() {
  $("#groups").hidden = !view.status.groups;
  fill($("#groups tbody"), groupRows(view.status));
}

function drawNodes() {
  const { nodes, revision } = view.status;
  fill($("#nodes"), nodes.map((n) => {
    const groups = servedGroups(n), serves = n.state === "active" ? n.serving : groups, lines = [];
    if (n.state === "unreachable") lines.push(["answer", n.errors[0]?.message ?? "none"]);
    else if (n.role === "witness") lines.push(["task", "votes; takes no traffic"]);
    else {
      if (n.groups) lines.push(["serves groups", groups || "none"]);
      if (n.primary) lines.push(["primary", n.primary]);
      if (n.primary === "no" && n.obstacles.length === 1) lines.push(["can take over", "when it is the primary"]);
      else if (n.state !== "active") lines.push(["can take over", n.eligible ? el("span", { class: "good" }, "yes") : el("span", { class: "bad" }, "no: " + n.obstacles.join("; "))]);
      lines.push(["table", n.applied_revision >= revision ? `revision ${n.applied_revision}` : el("span", { class: "warn" }, `revision ${n.applied_revision}, not yet ${revision}`)]);
      lines.push(["addresses", String(n.vip_count)], ["connection sync", n.sync_daemons.map((d) => d.state).join(" and ") || "off"]);
      const path = pathTo(view.status, n.name);
      if (path) lines.push(["new connections", pathText(path)]);
    }
    const state = n.state === "active" && !serves ? "not serving" : n.state === "standby" && serves ? "serving" : n.state;
    const buttons = n.role !== "director" ? [] : [
      may("drain-director") && button(n.drained ? "undrain-director" : "drain-director", n.drained ? "Undrain" : "Drain", n.name, { "data-node": n.name }),
      may("transfer") && n.state === "standby" && n.eligible && button("transfer", "Make active", n.name, { "data-node": n.name }),
    ].filter(Boolean);
    return el("article", { "data-key": n.name, class: state },
      el("h3", {}, n.name, el("span", { class: serves ? "good" : n.state === "unreachable" || n.state === "active" ? "bad" : "soft" }, state + (n.drained ? ", drained" : ""))),
      el("dl", {}, lines.flatMap(([name, value]) => [el("dt", {}, name), el("dd", {}, value)])),
      buttons.length > 0 && el("p", {}, buttons));
  }));
}

function drawServices() {
  const report = view.services;
  $("#count").value = report ? `${report.services.length === report.total ? "" : `${report.services.length} of `}${report.total.toLocaleString()} services, ${report.trouble || "none"} faulty` : "";
  if (report?.unknown) $("#count").value += `; the traffic of ${report.unknown.join(", ")} is unknown and not included`;
  const rows = (report?.services ?? []).flatMap((s) => {
    const details = view.open.get(s.service), name = s.name || s.service;
    const row = el("tr", { "data-key": s.service },
      el("th", { scope: "row" }, el("button", { class: "text", "data-do": "open", "data-service": s.service, "aria-expanded": String(Boolean(details)) }, name), " ",
        s.name && el("code", { class: "soft" }, s.service), s.fault && el("div", { class: level(s) }, s.fault)),
      el("td", { class: `nowrap ${level(s)}` }, `${s.up} of ${s.servers}`),
      el("td", { class: "number wide" }, amount(s.open)), el("td", { class: "number" }, amount(s.connections_per_second)),
      el("td", { class: "number wide" }, amount(s.incoming_bytes_per_second, "B/s")), el("td", { class: "number wide" }, amount(s.outgoing_bytes_per_second, "B/s")),
      el("td", { class: "wide" }, trend(view.trends.get(s.service) ?? [], Math.min(memory, Date.now() - opened))));
    return details ? [row, el("tr", { "data-key": s.service + " servers", class: "more" }, el("td", { colspan: 7 }, serversTable(details)))] : [row];
  });
  if (rows.length === 0) rows.push(el("tr", { class: "foot" }, el("td", { colspan: 7, class: "soft" }, view.problem || (report ? "no such service" : "waiting for the active director"))));
  fill($("#services tbody"), rows);
}

const level = (s) => (!s.fault ? "" : s.up === 0 ? "bad" : "warn");
const look = { up: "good", down: "bad", drained: "warn", starting: "warn" };

function serversTable(service) {
  return el("table", { "aria-label": `Real servers of ${service.name || service.service}` },
    el("thead", {}, el("tr", {}, el("th", { scope: "col" }, "Real server"), el("th", { scope: "col" }, "State"), el("th", { scope: "col", class: "number wide" }, "Weight"),
      el("th", { scope: "col", class: "number" }, "Open"), el("th", { scope: "col", class: "number wide" }, "New/s"), el("td", {}))),
    el("tbody", {}, (service.destinations ?? []).map((d) => {
      const data = { "data-service": service.service, "data-address": d.address, "data-active": d.active }, drained = d.state === "drained";
      return el("tr", { "data-key": d.address },
        el("th", { scope: "row" }, d.name && d.name + " ", el("code", {}, d.address)),
        el("td", {}, el("span", { class: look[d.state] ?? "soft" }, d.state), d.reason && el("span", { class: "soft" }, `: ${d.reason}`), d.since && el("span", { class: "soft wide" }, `, for ${span(Date.now() - Date.parse(d.since))}`)),
        el("td", { class: "number wide" }, d.serving === d.weight ? String(d.weight) : `${d.serving} of ${d.weight}`),
        el("td", { class: "number" }, amount(d.active)), el("td", { class: "number wide" }, amount(d.connections_per_second)),
        el("td", { class: "action" }, may("drain-server") && button(drained ? "undrain-server" : "drain-server", drained ? "Undrain" : "Drain", d.address, data)));
    })));
}

// newest returns the rows of a long list, and a button for the rest.
function newest(list, name, columns) {
  const first = view.all[name] ? list.length : 8;
  return [...list.slice(0, first), list.length > first && el("tr", { class: "foot" }, el("td", { colspan: columns }, el("button", { "data-do": "all", "data-list": name }, `Show all ${list.length}`)))].filter(Boolean);
}

function drawHistory() {
  const rows = view.history.toReversed().map((r, i) => {
    const d = r.difference, counts = d && [d.added && `${d.added} added`, d.changed && `${d.changed} changed`, d.deleted && `${d.deleted} deleted`, d.settings && "settings changed", ...vipChanges(r)].filter(Boolean).join(", ");
    const until = r.confirm && Date.parse(r.time) + seconds(r.confirm) * 1000;
    return el("tr", { "data-key": r.revision },
      el("th", { scope: "row" }, String(r.revision), i === 0 && el("span", { class: "soft" }, " now"), r.time && el("div", { class: "soft narrow" }, clock(r.time))),
      el("td", { class: "nowrap wide" }, r.time && clock(r.time)), el("td", { class: "wide" }, r.by),
      el("td", {}, r.message || counts, r.message && counts && el("span", { class: "soft" }, ` (${counts})`),
        until && el("div", { class: "warn" }, `taken back in ${span(until - Date.now())}, unless it is confirmed`)),
      el("td", { class: "action" }, until && may("confirm") && button("confirm", "Confirm", `revision ${r.revision}`, { "data-revision": r.revision }), " ",
        i > 0 && may("rollback") && button("rollback", "Roll back", `to revision ${r.revision}`, { "data-revision": r.revision })));
  });
  fill($("#history tbody"), newest(rows, "history", 5));
}

// seconds reads a duration of the API, such as 5m or 1h30m.
const seconds = (text) => [...String(text).matchAll(/(\d+)([hms]?)/g)].reduce((sum, [, n, unit]) => sum + n * ({ h: 3600, m: 60 }[unit] ?? 1), 0);

const grave = { active: "good", serving: "good", reserve: "warn", withdrawn: "bad", "servers-up": "good", "servers-down": "bad", "services-up": "good", "services-down": "bad", fault: "warn", "fault-ended": "good", holding: "bad", alone: "bad", "foreign-announcement": "bad", "rolled-back": "warn", repaired: "warn" };

function drawEvents() {
  fill($("#events tbody"), newest(view.events.map((e) => el("tr", { "data-key": e.id },
    el("td", {}, clock(e.time), el("div", { class: "soft narrow" }, e.node)), el("td", { class: "wide" }, e.node), el("td", { class: grave[e.kind] ?? "" }, e.kind),
    el("td", {}, e.cause, e.steps && el("div", { class: "soft" }, `${e.total_ms} ms: `, e.steps.map((s) => `${s.name} ${s.ms} ms`).join(", "))))), "events", 4));
}

function draw() {
  if (!view.status) return;
  const focused = document.activeElement;
  [drawServing, drawFaults, drawGroups, drawNodes, drawServices, drawHistory, drawEvents].forEach((part) => part());
  if (focused !== document.activeElement && focused.isConnected) focused.focus({ preventScroll: true }); // its row has moved
}

/* The stream */

let source, position = "";

function connect() {
  source?.close();
  const form = $("#filter"), query = new URLSearchParams({ sort: view.sort, limit: shown });
  if (form.match.value.trim()) query.set("match", form.match.value.trim());
  if (form.trouble.checked) query.set("trouble", "true");
  if (position) query.set("since", position);
  const mine = source = new EventSource("v1/stream?" + query);
  const on = (kind, take) => mine.addEventListener(kind, (m) => { take(JSON.parse(m.data), m); draw(); });
  mine.onopen = () => { connected(true); identify(); };
  mine.onerror = () => {
    connected(false);
    if (mine.readyState === EventSource.CLOSED) setTimeout(() => mine === source && connect(), 2000); // the browser gives up after an error of HTTP
  };
  on("status", (status) => {
    view.status = status;
    view.begun = Date.now() - 1000 * (status.serving?.seconds ?? 0);
    loadHistory();
  });
  on("services", (report) => {
    [view.services, view.problem] = [report, ""];
    const now = Date.now();
    for (const s of report.services) view.trends.set(s.service, [...(view.trends.get(s.service) ?? []), [now, s.connections_per_second]].filter(([t]) => now - t < memory));
    for (const [key, points] of view.trends) if (now - points.at(-1)[0] > memory) view.trends.delete(key);
    view.open.forEach((_, key) => loadServers(key));
  });
  on("problem", (problem) => { view.problem = problem.detail; });
  on("event", (event, m) => {
    position = m.lastEventId;
    view.events = [event, ...view.events.filter((e) => e.id !== event.id)].sort((x, y) => y.time.localeCompare(x.time)).slice(0, 200);
  });
}

function connected(live) {
  say($("#connection"), live ? "live" : "no connection to the agent; trying again");
  $("#connection").className = live ? "live" : "";
  document.body.classList.toggle("lost", !live);
}

async function identify() {
  try {
    view.caller = await request("GET", "whoami");
    $("#caller").textContent = `${view.caller.caller}${view.caller.may.length ? "" : ", read only"}`;
  } catch (error) {
    if (error.status === 404) view.caller = null;
  }
  draw();
}

async function loadHistory() {
  view.history = await request("GET", "history").catch(() => view.history);
  draw();
}

async function loadServers(key) {
  const report = await request("GET", "services?" + new URLSearchParams({ service: key })).catch(() => null);
  if (report && view.open.has(key)) view.open.set(key, report.services[0]);
  draw();
}

/* What the user does */

document.addEventListener("click", async (click) => {
  const { do: action, ...data } = click.target.closest("[data-do]")?.dataset ?? {};
  if (action === "all") view.all[data.list] = true;
  else if (action === "open") {
    if (!view.open.delete(data.service)) {
      view.open.set(data.service, { service: data.service });
      loadServers(data.service);
    }
  } else if (action) {
    $("#result").textContent = await ask(action, data, view, request) ?? "";
    view.open.forEach((_, key) => loadServers(key));
    loadHistory();
  }
  draw();
});

let typing;
$("#filter").addEventListener("input", () => { clearTimeout(typing); typing = setTimeout(connect, 250); });
$("#filter").addEventListener("submit", (e) => { e.preventDefault(); connect(); });

function sortBy(order) {
  view.sort = order;
  for (const th of document.querySelectorAll("th[data-sort]")) {
    if (th.dataset.sort === order) th.setAttribute("aria-sort", order === "table" ? "ascending" : "descending");
    else th.removeAttribute("aria-sort");
  }
  connect();
}
for (const th of document.querySelectorAll("th[data-sort]")) {
  const head = el("button", { class: "text" }, th.textContent);
  head.addEventListener("click", () => sortBy(th.dataset.sort));
  th.replaceChildren(head);
}
sortBy(view.sort);
