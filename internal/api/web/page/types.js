// What the page uses of the API's answers; see api/openapi.yaml.

/**
 * @typedef {{
 *   code: string, severity: string, nodes?: string[], object?: string, message: string, remedy?: string,
 *   address?: string, service?: string, group?: string, groups?: string[], more?: number, impact?: string, everywhere?: string, unready?: boolean
 * }} Fault
 * @typedef {{state: string, service: string, working: string, title?: string, cause?: string}} Judgement
 * @typedef {{node: string, seconds: number, cause: string, cause_seconds?: number, first?: boolean, alone?: boolean, changes?: string, vips_wait?: boolean}} Serving
 * @typedef {{node: string, transport: string, delay_ms?: number, broken: boolean, problem?: string, remedy?: string}} SyncPath
 * @typedef {{known: boolean, deaf: boolean, problem?: string, remedy?: string, guessed?: number, unlike?: number}} ConnectionStatus
 * @typedef {{
 *   kind: string, name: string, primary?: boolean, optional?: boolean, groups?: string[], state?: string, cause?: string,
 *   unready?: boolean, second_copy?: boolean
 * }} Tracked
 * @typedef {{
 *   name: string, state: string, reason?: string, traffic?: {packets_per_second: number},
 *   one_owner?: boolean, eligible?: boolean, share?: {obstacles?: string[], primary?: string, vip_count: number}
 * }} GroupStatus
 * @typedef {{
 *   name: string, vips: string[], vip_count: number, serving: string[], reserve: string[], withdrawn: string[], unknown: string[],
 *   one_owner?: boolean, serve_one?: boolean, owner?: Serving, standby?: string[], waiting?: string[], clients?: string, why?: string
 * }} Group
 * @typedef {{address: string, network?: string, label?: string, group?: string, services?: number, holders: string[], reserve?: string[], unknown?: string[]}} VIP
 *
 * @typedef {{
 *   name: string, role: string, state: string, eligible: boolean, obstacles: string[], drained: boolean, preference: number, raft: string,
 *   applied_revision: number, sync_daemons: {state: string, interface: string, id: number}[], vips: string[], vip_count: number, errors: {message: string}[],
 *   address?: string, version?: string, api?: string, primary?: string, fence?: string, fence_kind?: string, practice?: boolean, serving?: Serving,
 *   connections?: ConnectionStatus, sync_paths?: SyncPath[], groups?: GroupStatus[], track?: Tracked[], faults?: Fault[],
 *   pair?: {peer: string, changes_alone?: boolean, paths: {name: string, problem?: string}[]}
 * }} Member
 * @typedef {{
 *   cluster: string, leader: string, revision: number, services: number, vip_count: number, faults: Fault[], nodes: Member[],
 *   serving?: Serving, groups?: Group[], vips?: VIP[], judgement: Judgement, default_group: Group
 * }} Status
 *
 * @typedef {{
 *   address: string, name: string, state: string, reason: string, since?: string, backup?: boolean, weight: number, serving: number,
 *   active: number, inactive: number, persistent_clients?: number, connections_per_second: number, incoming_bytes_per_second: number,
 *   phase?: string, failing?: boolean, deleted?: boolean, deadline?: string,
 *   totals?: {connections: number, incoming_bytes: number, outgoing_bytes: number}, last_check?: LastCheck
 * }} DestinationState
 * @typedef {{check: string, passed: boolean, reason?: string, age_ms: number, took_ms: number, at_most?: boolean}} LastCheck
 * @typedef {{
 *   service: string, name: string, scheduler: string, servers: number, up: number, open: number, fault?: string, states?: Record<string, number>, destinations?: DestinationState[],
 *   connections_per_second: number, incoming_bytes_per_second: number, outgoing_bytes_per_second: number
 * }} ServiceState
 * @typedef {{revision: number, total: number, trouble: number, services: ServiceState[], unknown?: string[]}} Report
 * @typedef {{address: string, forward: string, comment?: string, upper?: number, checks?: string[]}} Destination
 * @typedef {{scheduler?: string, flags?: string[], snat?: "auto" | string[], comment?: string, checks?: string[], persistence?: object, health?: object, delete_delay?: string, destinations?: Destination[]}} Service
 * @typedef {{state?: ServiceState, table?: Service, revision?: number, received?: number, problem?: string}} OpenService revision: of table; received: when state came
 *
 * @typedef {{lines: string[], more?: number}} ChangeLines
 * @typedef {{
 *   revision: number, time?: string, by?: string, message?: string, confirm?: string | number, changes?: ChangeLines, foreign?: boolean
 * }} Revision
 * @typedef {{id: string, time: string, node: string, kind: string, cause: string, one_owner?: boolean, total_ms?: number, steps?: {name: string, ms: number}[]}} ClusterEvent
 * @typedef {{state: string, node?: string, group?: string, one_owner?: boolean, start: string, end?: string, cause: string, end_cause?: string, start_estimated?: boolean, end_estimated?: boolean, estimate?: boolean, at_least?: boolean}} Period
 * @typedef {{now: string, periods: Period[], groups?: Period[], silent: {node: string}[]}} Timeline
 * @typedef {{caller: string, role: string, only?: string[], may: string[]}} Caller
 * @typedef {{address: string, port?: number, service?: string, only?: string, name?: string, reason?: string, by?: string}} Drain
 * @typedef {{drain: Drain, services: string[], deleted?: object}} DrainedServer
 */

/**
 * What the dialog says about a change, and how the change is made.
 * @typedef {object} Question
 * @property {string} title
 * @property {string} text
 * @property {string | false} [obsolete] why the change no longer applies
 * @property {string} verb
 * @property {boolean} [message] whether it asks for a reason
 * @property {string} [all] the label of the box for all services
 * @property {string} [deadline] the one to suggest; undefined: it asks for none
 * @property {(answers: Answers) => object | Promise<object>} [proposal] for the agent's plan
 * @property {ChangeLines} [undone] stands in for the difference if the plan has none
 * @property {(send: Send, answers: Answers) => Promise<string>} run returns a sentence about the result
 */

/**
 * @typedef {{message: string, all: boolean, deadline: string}} Answers
 * @typedef {(method: string, path: string, options?: import("./agent.js").Options) => Promise<any>} Send
 * @typedef {(data: Record<string, string>, status: Status) => Question} Change data: of its button, and an id for the question
 */

export {};
