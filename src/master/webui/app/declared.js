// Facts that a framework declares in labels. This mirrors declared.rs of the crate `outcomes`.
import { started } from './format.js'
import { changedAt, isLive, portMappings } from './model.js'

const JOB = 'mesos.job'
const REPLICAS = 'mesos.service.replicas'

const isCount = (value) => /^\+?\d+$/.test(value) && Number(value) < 2 ** 32
const latest = (tasks, time) => tasks.reduce((a, b) => (time(a) > time(b) ? a : b))

export function isJob(task) {
  return task.labels?.some(({ key, value }) => key === JOB && value === 'true')
}

export function taskCount(task) {
  const label = task.labels?.find(({ key, value }) => key === REPLICAS && isCount(value))
  return label && Number(label.value)
}

// The counts that a framework's labels declare, by service.
export function frameworkCounts({ labels = [] }) {
  const counts = new Map()
  for (const { key, value } of labels) {
    const service = key.startsWith(`${REPLICAS}.`) && key.slice(REPLICAS.length + 1)
    if (service && isCount(value) && !counts.has(service)) counts.set(service, Number(value))
  }
  return counts
}

const hasLabel = (framework, matches) => Boolean(framework?.labels?.some(matches))

// Whether the framework is a service of `mesos run`.
export const isOfRunner = (framework) => hasLabel(framework, ({ key }) => key.startsWith('mesos.run.'))

// Whether its count is the number of machines that should have a replica now.
export const isPerHost = (framework) => hasLabel(framework, ({ key, value }) => key === 'mesos.run-each' && value === 'true')

// The task's $PORT. Its resources do not keep the order of its ports.
export function mainPort({ labels, resources, container }) {
  const listed = labels?.find(({ key }) => key === 'mesos.run-ports')?.value?.match(/^\d+/)
  const mapped = portMappings(container).map((mapping) => mapping.host_port)
  const ranges = [...String(resources?.ports).matchAll(/(\d+)-(\d+)/g)].map(([, first, last]) => [Number(first), Number(last)])
  const isHeld = (port) => ranges.some(([first, last]) => first <= port && port <= last)
  const lowest = ranges.map(([first]) => first).sort((a, b) => a - b)
  return [Number(listed), ...mapped, ...lowest].find(isHeld)
}

// Why a replica of `mesos run` waits. This mirrors runner.rs: the labels outlast their scheduler.
export function waitingOf({ labels = [], connected, active } = {}) {
  const text = (name) => labels.find(({ key }) => key === `mesos.run-wait-${name}`)?.value
  const [request, cause] = [text('request'), text('cause')]
  return connected && active && request && cause ? { request, cause } : undefined
}

// The count that the live and ended tasks of one service declare, or undefined.
export function serviceCount(tasks) {
  const live = tasks.filter(isLive)
  if (live.length > 0) return taskCount(latest(live, (task) => started(task) ?? Infinity))

  // A scheduler removes a service by stopping its last replica.
  const last = latest(tasks, changedAt)
  const { healthy, reason } = last.statuses.at(-1) ?? {}
  const wasStopped = ['TASK_KILLED', 'TASK_KILLING'].includes(last.state) && healthy !== false
    && !reason?.startsWith('REASON_AGENT_')
  return wasStopped ? undefined : taskCount(last)
}
