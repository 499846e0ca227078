// Bars of task states and of allocation. Each has its numbers as text, and states differ in pattern as well as in color.
import { h } from './dom.js'
import { words } from './format.js'

// In the order of a bar.
export const STATES = ['running', 'unhealthy', 'starting', 'staging', 'killing', 'unreachable', 'failed', 'lost', 'killed', 'finished']

const SHOWN_AS = new Map([...STATES.map((state) => [`TASK_${state.toUpperCase()}`, state]), ['TASK_ERROR', 'failed']])
const NEARLY_FULL = 0.9

// One of STATES. Dropped, gone and unknown tasks count as lost.
export const stateOf = ({ state, statuses }) => (state === 'TASK_RUNNING' && statuses.at(-1)?.healthy === false ? 'unhealthy' : SHOWN_AS.get(state) ?? 'lost')

// `numbers` by state; `to` makes the link of one of them.
export function stateBar(numbers, to) {
  const present = STATES.filter((state) => numbers.get(state))
  const text = (state) => `${numbers.get(state)} ${words(state)}`
  return h('div', { class: 'states' },
    h('div', { class: 'bar', role: 'img', 'aria-label': present.map(text).join(', ') },
      present.map((state) => h('span', { class: `fill ${state}`, style: `flex-grow: ${numbers.get(state)}`, title: text(state) }))),
    h('ul', {}, present.map((state) => h('li', {}, h('span', { class: `fill ${state}` }), to(text(state), state)))))
}

// `share` is between 0 and 1, or above it with oversubscription.
export function shareBar(name, share, total) {
  const percent = Math.round(100 * share)
  const text = `${percent} % of ${total}`
  return [h('div', { class: 'bar', role: 'meter', 'aria-label': name, 'aria-valuenow': Math.min(percent, 100), 'aria-valuetext': text },
    h('span', { class: `fill ${share >= NEARLY_FULL ? 'full' : 'share'}`, style: `width: ${Math.min(percent, 100)}%` })), h('span', { 'aria-hidden': 'true' }, text)]
}
