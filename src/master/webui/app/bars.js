// Bars of task states and of allocation. Each has its numbers as text, and states differ in a symbol as well as in color.
import { agents } from './cluster.js'
import { contactOf } from './contact.js'
import { h } from './dom.js'
import { words } from './format.js'
import { awaitsCheck } from './model.js'
import { attempt } from './sources.js'

// In the order of a bar.
export const STATES = ['running', 'unhealthy', 'unknown', 'starting', 'staging', 'killing', 'unreachable', 'failed', 'lost', 'killed', 'finished']

const SHOWN_AS = new Map([...STATES.map((state) => [`TASK_${state.toUpperCase()}`, state]), ['TASK_ERROR', 'failed'], ['TASK_UNKNOWN', 'lost']])
const NEARLY_FULL = 0.9
const TROUBLE = new Set(['failed', 'lost', 'unreachable', 'unhealthy', 'unknown'])

export const isTrouble = (state) => TROUBLE.has(state)

// Returns a function from a task to one of STATES. Dropped and gone tasks count as lost, and running ones on an agent out of contact as unknown.
// A task is starting until its health check has a result.
export function taskStates() {
  const known = attempt(agents).made
  const contacts = new Map() // of each agent once, because there are many more tasks
  function isCutOff(agent) {
    if (!agent?.pid) return false
    if (!contacts.has(agent)) contacts.set(agent, contactOf(agent))
    return contacts.get(agent) !== 'connected'
  }
  return (task) => {
    const { state, statuses, slave_id: agent } = task
    if (state !== 'TASK_RUNNING') return SHOWN_AS.get(state) ?? 'lost'
    if (isCutOff(known?.get(agent))) return 'unknown'
    if (awaitsCheck(task)) return 'starting'
    return statuses.at(-1)?.healthy === false ? 'unhealthy' : 'running'
  }
}

// `numbers` by state; `to` makes the link of one of them. `missing` tasks leave a part empty.
export function stateBar(numbers, to, missing = 0) {
  const present = STATES.filter((state) => numbers.get(state))
  const text = (state) => `${numbers.get(state)} ${words(state)}`
  return h('div', { class: 'states' },
    h('div', { class: 'bar', role: 'img', 'aria-label': present.map(text).join(', ') },
      present.map((state) => h('span', { class: `fill ${state}`, style: `flex-grow: ${numbers.get(state)}`, title: text(state) })),
      missing > 0 && h('span', { class: 'missing', style: `flex-grow: ${missing}` })),
    h('ul', {}, present.map((state) => h('li', {}, h('span', { class: `fill ${state}` }), to(text(state), state)))))
}

// `share` is between 0 and 1, or above it with oversubscription.
export function shareBar(name, share, total) {
  const percent = Math.round(100 * share)
  const text = `${percent} % of ${total}`
  return [h('div', { class: 'bar', role: 'meter', 'aria-label': name, 'aria-valuenow': Math.min(percent, 100), 'aria-valuetext': text },
    h('span', { class: `fill ${share >= NEARLY_FULL ? 'full' : 'share'}`, style: `width: ${Math.min(percent, 100)}%` })), h('span', { 'aria-hidden': 'true' }, text)]
}
