// What the launch of a task is waiting for, and where it spent its time, as its agent tells.
import { fromAgent, master } from './api.js'
import { taskStates } from './bars.js'
import { agents, mayCall, registeredAgent } from './cluster.js'
import { facts, h, note } from './dom.js'
import { health, span, state } from './format.js'
import { taskKey } from './model.js'
import { want } from './sources.js'

const PHASES = [['queue', 'Queue'], ['fetch', 'Fetch'], ['pull', 'Pull'], ['start', 'Start']]
const UNKNOWN = { 400: 'the agent does not report it', 401: 'access is denied', 403: 'access is denied', 404: 'Apache Mesos agents do not report it' }

// A browser opens six connections to the master, and agents that do not answer must not take them all.
const PARALLEL = 3
const waiting = []
let asking = 0

async function readPhases(agent) {
  if (asking < PARALLEL) asking += 1
  else await new Promise((resume) => waiting.push(resume))
  try {
    const asked = Date.now()
    const { tasks, complete } = await fromAgent(agent, 'task-launch')
    return { asked, answered: Date.now(), complete, tasks: new Map(tasks.map((task) => [taskKey(task.framework_id, task.task_id), task])) }
  } finally {
    if (waiting.length) waiting.shift()()
    else asking -= 1
  }
}

// { description, age? }
function phaseOf(task) {
  const [agent, key, now] = [agents().get(task.slave_id), taskKey(task.framework_id, task.id), Date.now()]
  if (!agent?.pid) return { description: 'phase unknown: the agent is not registered' }
  // The master's proxy needs the password of the operator API, and a list must not make the browser ask for it.
  if (!mayCall()) return { description: 'sign in to see the phase' }
  const source = want(`phases ${agent.id}`, () => readPhases(agent))
  const { value, error } = source
  if (error) return { description: `phase unknown: ${UNKNOWN[error.status] ?? 'no answer from the agent'}` }
  const found = value?.tasks.get(key)
  if (found) return { description: found.description, age: found.age + (now - value.answered) / 1000 }
  // An answer from before the task was first seen says nothing about it.
  if (!(source.seen ??= new Map()).has(key)) source.seen.set(key, now)
  if (!(value?.asked >= source.seen.get(key))) return { description: 'asking the agent…' }
  return { description: value.complete ? 'not yet received by the agent' : "phase unknown: not received, or hidden by the agent's ACLs" }
}

// By task, when this leader launched it, in ms by the browser's clock.
const readLaunches = async () => new Map((await master('launching-tasks')).map((task) => [taskKey(task.framework_id, task.task_id), Date.now() - 1000 * task.age]))

// A task whose agent is out of contact may have ended since its last status.
export function knownState(task) {
  const last = state(task.state, health(task.statuses.at(-1)))
  if (taskStates()(task) !== 'unknown') return last
  const title = `Its agent may be down. Last status: ${last.textContent}`
  return h('span', { class: 'warning-text', title }, 'unknown, was running')
}

// The state of a task; during its launch also its age and phase.
export function stateAndPhase(task) {
  const shown = knownState(task)
  if (task.state !== 'TASK_STAGING' && task.state !== 'TASK_STARTING') return shown
  const { description, age: onAgent } = phaseOf(task)
  const launched = want('launches', readLaunches).value?.get(taskKey(task.framework_id, task.id))
  const age = launched ? (Date.now() - launched) / 1000 : onAgent
  return [shown, age >= 0 && ` for ${span(age)}`, h('div', { class: 'phase' }, description)]
}

export function launchTimes({ slave_id: agent, framework_id, id: task_id }) {
  const found = registeredAgent(agent)
  const { value, error } = want(JSON.stringify(['launch', agent, framework_id, task_id]), () => fromAgent(found, 'task-launch', { framework_id, task_id }))
  if (!value) return note(error ? `Not available: ${error.status === 404 ? 'Apache Mesos agents do not record it' : error.message}.` : 'Loading…')
  if (!value.began) return note('The agent has no record of it. Records are lost when it restarts, and only the latest are kept.')
  return facts(PHASES.map(([key, name]) => [name, `${value[key].toFixed(1)} s${value.current === key ? ' so far' : ''}`]))
}
