// Tasks and frameworks, from the operator API's state and events or from /frameworks. Both get the shapes of the latter.

const ACTIVE = new Set(['TASK_STAGING', 'TASK_STARTING', 'TASK_RUNNING', 'TASK_KILLING', 'TASK_UNREACHABLE'])
const LIVE = new Set(['TASK_STAGING', 'TASK_STARTING', 'TASK_RUNNING'])

export const isActive = (task) => ACTIVE.has(task.state)
export const isLive = (task) => LIVE.has(task.state)
export const changedAt = (task) => task.statuses.at(-1)?.timestamp ?? 0
export const hasFailed = ({ state, statuses }) => state === 'TASK_FAILED' || state === 'TASK_ERROR'
  || (state === 'TASK_KILLED' && statuses.at(-1)?.healthy === false)
// Whether a task runs, and its health check has no result. This mirrors `Task::condition` of the
// crate `outcomes`.
export const awaitsCheck = ({ state, health_check: check, statuses }) => (
  state === 'TASK_RUNNING' && statuses.at(-1)?.healthy === undefined
  && (Boolean(check) || statuses.some(({ healthy }) => healthy !== undefined)))
export const seconds = (time) => Number(time?.nanoseconds ?? 0) / 1e9
export const taskKey = (framework, task) => `${framework}/${task}`

function amounts(resources = []) {
  const sums = new Map()
  for (const { name, scalar, ranges } of resources) {
    if (scalar) sums.set(name, (sums.get(name) ?? 0) + scalar.value)
    else if (ranges?.range) sums.set(name, `${sums.get(name) ?? ''}[${ranges.range.map((r) => `${r.begin}-${r.end}`).join(', ')}]`)
  }
  return Object.fromEntries(sums)
}

const volumes = (resources = []) => resources.filter(({ disk }) => disk?.persistence)
  .map(({ disk, scalar, reservations }) => ({
    id: disk.persistence.id, path: disk.volume?.container_path, size: scalar.value,
    role: reservations?.at(-1)?.role, source: disk.source,
  }))

export const portMappings = (container) => (
  [...container?.network_infos ?? [], container?.docker].flatMap((owner) => owner?.port_mappings ?? []))

// Of a container, only the port mappings matter here.
function published(container) {
  const mappings = portMappings(container)
  return mappings.length > 0 ? { network_infos: [{ port_mappings: mappings }] } : undefined
}

const status = ({ state, timestamp, reason, message, source, healthy }) => ({ state, timestamp, reason, message, source, healthy })

const task = (t) => ({
  id: t.task_id.value, name: t.name, framework_id: t.framework_id.value, executor_id: t.executor_id?.value, slave_id: t.agent_id.value,
  state: t.state, resources: amounts(t.resources), role: t.resources?.[0]?.allocation_info?.role, user: t.user, labels: t.labels?.labels,
  volumes: volumes(t.resources), // not in /frameworks
  health_check: t.health_check && {}, // only its presence matters here
  container: published(t.container),
  statuses: (t.statuses ?? []).map(status),
})

const framework = ({ framework_info: info, ...f }) => ({
  ...info, id: info.id.value, capabilities: (info.capabilities ?? []).map(({ type }) => type), active: f.active, connected: f.connected, recovered: f.recovered,
  labels: info.labels?.labels,
  registered_time: seconds(f.registered_time), reregistered_time: seconds(f.reregistered_time), unregistered_time: seconds(f.unregistered_time),
})

// Frameworks may use the id of an ended task again: `tasks` has every run, `latest` the last one of each id.
// `awaited` has the IDs of the agents whose tasks a new leader did not know yet.
const model = (frameworks, tasks, awaited = []) => ({
  awaited: new Set(awaited),
  frameworks: new Map(frameworks.map((f) => [f.id, f])), tasks, latest: new Map(tasks.map((t) => [taskKey(t.framework_id, t.id), t])),
})
const allTasks = (of) => [of.completed_tasks, of.unreachable_tasks, of.tasks].flatMap((list) => list ?? [])
const allFrameworks = (of) => [of.completed_frameworks, of.frameworks].flatMap((list) => list ?? [])

// A task group's volumes belong to its executor.
function addExecutorVolumes(tasks, executors = []) {
  const byExecutor = new Map(executors.map(({ agent_id: agent, executor_info: info }) => [
    `${agent.value}/${info.framework_id?.value}/${info.executor_id.value}`,
    volumes(info.resources).map((volume) => ({ ...volume, isOfExecutor: true })),
  ]))
  for (const one of tasks.filter((t) => t.executor_id && isActive(t))) {
    const key = `${one.slave_id}/${one.framework_id}/${one.executor_id}`
    one.volumes.push(...byExecutor.get(key) ?? [])
  }
}

export function fromState(state) {
  const tasks = allTasks(state.get_tasks ?? {}).map(task)
  addExecutorVolumes(tasks, state.get_executors?.executors)
  const awaited = state.get_agents?.recovered_agents?.map(({ id }) => id.value)
  return model(allFrameworks(state.get_frameworks ?? {}).map(framework), tasks, awaited)
}

export const fromEndpoint = (answer, awaited) => (
  model(allFrameworks(answer), allFrameworks(answer).flatMap(allTasks), awaited))

// Changes a model by an event; `again` for one that its state may hold already.
export function apply({ frameworks, tasks, latest, awaited }, event, again = false) {
  const body = event[event.type.toLowerCase()]
  if (event.type === 'TASK_ADDED') {
    const added = task(body.task)
    const key = taskKey(added.framework_id, added.id)
    const known = latest.get(key)
    if (known && again) return
    // A new launch has no status. A task that has one is back with its agent.
    const isBack = added.statuses.length > 0 && known?.slave_id === added.slave_id
    if (isBack || (known && isActive(known))) Object.assign(known, added)
    else tasks.push(latest.set(key, added).get(key))
  } else if (event.type === 'TASK_UPDATED') {
    const known = latest.get(taskKey(body.framework_id.value, body.status.task_id.value))
    const last = known?.statuses.at(-1)
    if (!known || (again && last?.timestamp > body.status.timestamp)) return
    if (last?.state === body.status.state) known.statuses.pop()
    known.statuses.push(status(body.status))
    known.state = body.state
  } else if (event.type === 'FRAMEWORK_ADDED' || event.type === 'FRAMEWORK_UPDATED') {
    frameworks.set(body.framework.framework_info.id.value, framework(body.framework))
  } else if (event.type === 'AGENT_ADDED') {
    awaited.delete(body.agent.agent_info.id.value)
  } else if (event.type === 'FRAMEWORK_REMOVED') {
    const known = frameworks.get(body.framework_info.id.value)
    if (known) known.unregistered_time ||= Date.now() / 1000
  }
}
