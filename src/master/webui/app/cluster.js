// The cluster as pages see it: tasks and frameworks from the shared event stream or else by polling, and the agents.
import { call, fromAgent, master, session } from './api.js'
import { apply, fromEndpoint, fromState } from './model.js'
import { attempt, drop, need, outdate, Pending, read, redraw, usesDataOf, want } from './sources.js'

const FLAGS_PAUSE = 60000
const FIRST_WORD = 5000 // ms for which the stream is waited for
const OUTDATE_PAUSE = 1000 // ms between readings that events cause
const LARGE = 10000 // running tasks from which a preview is read
const PREVIEW_ALONE = 2000 // ms for which the browser is left to draw it
const PREVIEW_LIFE = 60000 // ms for which the stream is waited for while there is a preview

let port, connected, streamed
let preview // null if there is none; undefined until that is known
let previewing, previewTime
let subscribeFrom = Infinity
let outdated = 0

const flagsSource = () => want('flags', () => master('flags'), FLAGS_PAUSE)

// The master's flags; none for who may not see them.
export const flags = () => flagsSource().value?.flags ?? {}

// Whether the operator API can be used without the browser asking for a password, which readers may not have.
export const mayCall = () => session.accepted || flags().authenticate_http_readwrite === 'false' || flags().authenticate_http_readonly === 'true'

// When the stream's state was last read in full. Undefined without a stream.
export const streamReadAt = () => streamed?.time

// A leader that is still reading its registry returns empty lists, but refuses /removed-agents.
async function readLists(path, ...names) {
  const answer = await master(path)
  if (names.some((name) => answer[name].length > 0)) return answer
  await master('removed-agents').catch((error) => error.status === 503 && Promise.reject(error))
  return master(path)
}

function hear({ data: { model, events } }) {
  const broke = streamed && model === null
  if (events) events.forEach((event) => apply(streamed, event))
  else streamed = model
  if (streamed) {
    // What was read before the stream is older, and must not return when the stream breaks.
    preview = null
    drop('model')
  }
  if (broke || (events?.some(({ type }) => !type.startsWith('TASK_')) && Date.now() - outdated > OUTDATE_PAUSE)) {
    outdated = Date.now()
    outdate()
  }
  redraw()
}

// The stream begins with a state that takes about three times as long to read as /frameworks, so a large cluster is first drawn from that.
async function readPreview() {
  const read = async () => ((await master('metrics/snapshot'))['master/tasks_running'] >= LARGE ? fromEndpoint(await master('frameworks')) : null)
  previewTime = Date.now()
  preview = await read().catch(() => null)
  subscribeFrom = preview ? Date.now() + PREVIEW_ALONE : 0
  redraw()
}

// Keeps the stream open; with `renew` the state is read anew.
export function watch(renew = false) {
  previewing ??= readPreview()
  const places = Number(flags().max_operator_event_stream_subscribers)
  if (Date.now() < subscribeFrom || !places || !mayCall() || !globalThis.SharedWorker) return
  if (!connected) {
    connected = Date.now()
    port = new SharedWorker(new URL('app/stream.js', session.base), { type: 'module', name: session.user }).port
    port.onmessage = hear
    addEventListener('pagehide', () => port.postMessage(null))
  }
  port?.postMessage({ authorization: session.authorization, places, renew })
}

async function poll() {
  if (mayCall()) return fromState(await call('GET_STATE'))
  const awaited = attempt(awaitedAgents).made
  return fromEndpoint(await readLists('frameworks', 'frameworks'), awaited)
}

// { tasks, latest, frameworks, awaited }, as model.js has them.
export function model() {
  if (streamed) return streamed
  const { value, error, asked } = flagsSource()
  const waited = Date.now() - (value || error ? connected : asked)
  const expected = Date.now() < subscribeFrom || (streamed === undefined && waited < (preview ? PREVIEW_LIFE : FIRST_WORD))
  if (expected && !preview) {
    // Pages with tasks also name their agents, so both are read at once.
    attempt(agents)
    throw new Pending()
  }
  if (preview && (expected || want('model', poll).asked)) {
    usesDataOf(previewTime)
    return preview
  }
  preview = null
  return need('model', poll)
}

// By id. Those that a new leader knows from its registry and still waits for are `recovered`, and have little more than a host name.
export const agents = () => need('agents', async () => {
  const answer = await readLists('slaves', 'slaves', 'recovered_slaves')
  const { slaves, recovered_slaves: recovered } = answer
  return new Map([...recovered.map((agent) => ({ ...agent, recovered: true })), ...slaves].map((agent) => [agent.id, agent]))
})

// The IDs of the agents that a new leader still waits for. Their tasks are in no list.
// Tasks and agents are read at different times, so an agent counts if either reading has it.
export function awaitedAgents(tasksModel = streamed) {
  const recovered = [...agents().values()].filter((agent) => agent.recovered)
  return new Set([...tasksModel?.awaited ?? [], ...recovered.map(({ id }) => id)])
}

export const metrics = () => need('metrics', async () => ({ ...await master('metrics/snapshot'), time: Date.now() / 1000 }))

// Those that the master has given up waiting for. Apache Mesos keeps only their ids, in the registry.
export function unreachableAgents() {
  if (!metrics()['master/slaves_unreachable']) return []
  const { value = [], error } = want('removed', () => master('removed-agents'))
  if (error?.status === 404) return (read('registrar(1)/registry').unreachable?.slaves ?? []).map(({ id, timestamp }) => ({ id: id.value, unreachable: timestamp.nanoseconds / 1e9 }))
  return value.filter(({ state }) => state === 'unreachable').map(({ id, hostname, timestamp }) => ({ id, hostname: hostname || undefined, unreachable: timestamp }))
}

export function registeredAgent(id) {
  const agent = agents().get(id)
  if (!agent) throw new Error(`No agent ${id} is registered`)
  if (agent.recovered) throw new Error(`${agent.hostname} has not registered with this master yet`)
  return agent
}

// What an endpoint of an agent answered last.
export function readAgent(id, path, parameters) {
  const agent = registeredAgent(id)
  return need(JSON.stringify([id, path, parameters]), () => fromAgent(agent, path, parameters))
}

// The master can tell from this form of a path whose sandbox it is. Only the latest run has one.
export const latestSandbox = (framework, executor) => `/frameworks/${framework}/executors/${executor}/runs/latest`

// The executors that an agent remembers: those that run, then the `completed` ones, the latest first.
export function executors(id) {
  const { frameworks, completed_frameworks: past } = readAgent(id, 'state')
  const of = (kind, completed) => [...past, ...frameworks].flatMap((f) => f[kind].map((e) => ({ ...e, framework_id: f.id, completed })))
  const seen = new Set()
  return [...of('executors', false), ...of('completed_executors', true).reverse()].map((e) => {
    const latest = latestSandbox(e.framework_id, e.id)
    const directory = seen.has(latest) ? e.directory : latest
    seen.add(latest)
    return { ...e, directory }
  })
}
