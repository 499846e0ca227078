// A service's state, in the words of `mesos service list`. The suite `webui_services` compares the two.
import { findings, isRestricted, lacksFindings, updateOf } from './doctor.js'
import { h } from './dom.js'
import { hasFailed, taskKey } from './model.js'

const BAD = new Set(['down', 'unhealthy', 'update-failed', 'update-stalled', 'failed', 'missed', 'timed-out', 'lost'])
const GOOD = new Set(['healthy', 'running', 'succeeded'])
const ENDINGS = { TASK_FINISHED: 'completed', TASK_KILLING: 'stopping', TASK_KILLED: 'killed', TASK_UNREACHABLE: 'unreachable' }

export function stateWord(word) {
  return h('span', { class: BAD.has(word) ? 'bad' : GOOD.has(word) && 'good' }, word)
}

// The IDs of doctor's findings about each service, by its key.
export function findingsByService() {
  const found = new Map()
  for (const { id, objects = [] } of findings()) {
    for (const { framework_id: framework, service } of objects.filter((one) => one.service)) {
      const key = taskKey(framework, service)
      found.set(key, (found.get(key) ?? new Set()).add(id))
    }
  }
  return found
}

// Another framework declares a count of 0 to remove its service.
export const isToldToStop = ({ wanted, isOfRunner, isPerHost }) => wanted === 0 && isOfRunner && !isPerHost

// Doctor decides what is a crash loop, and when a missing replica is overdue.
function hasProblem(group) {
  const { states, wanted, missing, live, findingIds: ids, isPerHost } = group
  const isShort = wanted === undefined ? !states.has('starting') : missing > 0
  const isOverdue = ids.has('services_unhealthy') || (missing > 0 && (isRestricted() || lacksFindings()))
  return states.has('unhealthy') || (states.has('unknown') && !isPerHost) || (isShort && isOverdue)
    || ids.has('crash_loop') || ids.has('work_stalled')
    || (!group.isSubscribed && (live > 0 || wanted > 0 || isPerHost))
}

// Whether `mesos service list` has it without `--all`.
export function isCurrent(group) {
  return group.live > 0 || group.wanted > 0 || group.isPerHost || isToldToStop(group) || hasProblem(group)
}

function ending({ lastEnded: task }) {
  if (!task) return 'completed'
  return hasFailed(task) ? 'failed' : ENDINGS[task.state] ?? 'lost'
}

export function serviceState(group) {
  const { states, wanted, live, active, awaitsAgents } = group
  const update = updateOf(group.framework)?.state
  // A replica may run on an agent that has not reregistered.
  if (isToldToStop(group)) return active > 0 || awaitsAgents ? 'stopping' : 'stopped'
  if (group.isCountUnknown) return 'unknown'
  if (update && update !== 'updating') return `update-${update}`
  if (hasProblem(group)) return live > 0 ? 'unhealthy' : 'down'
  if (group.isPerHost && wanted === 0 && live === 0) return 'no-agent'

  const isStarting = (states.get('running') ?? 0) < Math.max(wanted ?? 0, live)
  if (!isStarting && live === 0) return ending(group)
  if (update) return 'updating'
  if (isStarting) return 'starting'
  return group.isHealthChecked ? 'healthy' : 'running'
}
