// Selects tasks by state, framework and agent. The choice is in the address: ?tasks.state=failed&tasks.framework=ID&tasks.agent=node7.
import { STATES, taskStates } from './bars.js'
import { agents, model } from './cluster.js'
import { h } from './dom.js'
import { short } from './format.js'
import { isActive } from './model.js'
import { attempt } from './sources.js'
import { query, remember } from './table.js'

const SUGGESTIONS = 20
const RECENT = 3600 // seconds
const ENDED = [['hour', 'in the last hour'], ['all', 'at any time'], ['none', 'hidden']]

// The IDs of the agents with this ID or host name, or else of those whose host name contains it.
function agentsNamed(typed) {
  const [all, text] = [[...agents().values()], typed.trim().toLowerCase()]
  const exact = all.filter(({ id, hostname }) => id === typed || [hostname, hostname.split('.')[0]].some((name) => name.toLowerCase() === text))
  return new Set([typed, ...(exact.length ? exact : all.filter(({ hostname }) => hostname.toLowerCase().includes(text))).map(({ id }) => id)])
}

// The choice for the table `name`. `ended` is the default for ended tasks.
export function selection(name, ended = 'all') {
  const asked = query()
  const [state, framework, agent] = ['state', 'framework', 'agent'].map((key) => asked.get(`${name}.${key}`) ?? '')
  return { name, state, framework, agent, ended: ENDED.find(([key]) => key === asked.get(`${name}.ended`))?.[0] ?? ended }
}

// The same choice as the query of a link to the table `name`.
export const carried = (name, { state, agent, ended }) => Object.entries({ state, agent, ended }).filter(([, value]) => value).map(([key, value]) => [`${name}.${key}`, value])

export function selected(tasks, { state, framework, agent, ended }) {
  const frameworks = framework && new Set([...model().frameworks.values()].filter((f) => f.id === framework || f.name === framework).map((f) => f.id))
  const hosts = agent && agentsNamed(agent)
  const stateOf = taskStates()
  const since = { hour: Date.now() / 1000 - RECENT, all: 0, none: Infinity }[ended]
  return tasks.filter((task) => (!frameworks || frameworks.has(task.framework_id)) && (!hosts || hosts.has(task.slave_id))
    && (!state || stateOf(task) === state) && (!since || isActive(task) || task.statuses.at(-1)?.timestamp > since))
}

export function menu(choice, key, label, options) {
  // A link may name what is not on offer any more.
  const all = options.some(([value]) => value === choice[key]) ? options : [...options, [choice[key], choice[key]]]
  return h('label', {}, `${label} `, h('select', { name: key, oninput: ({ target }) => remember(choice.name, { [key]: target.value, page: null }) },
    all.map(([value, text]) => h('option', { value, selected: value === choice[key] }, text))))
}

export function frameworkMenu(choice) {
  const all = [...model().frameworks.values()].sort((a, b) => a.name.localeCompare(b.name))
  const hasNamesake = (i) => [all[i - 1], all[i + 1]].some((other) => other?.name === all[i].name)
  return menu(choice, 'framework', 'Framework', [['', 'any'], ...all.map(({ id, name }, i) => [id, !name || hasNamesake(i) ? `${name} ${short(id)}` : name])])
}

export function agentField({ name, agent }) {
  const hosts = [...attempt(agents).made?.values() ?? []].map(({ hostname }) => hostname).filter((hostname) => hostname.includes(agent))
  return h('label', {}, 'Agent ', h('input', { name: 'agent', placeholder: 'any', list: `${name}-agents`, autocomplete: 'off', value: agent,
    oninput: ({ target }) => remember(name, { agent: target.value, page: null }) }),
  h('datalist', { id: `${name}-agents` }, hosts.slice(0, SUGGESTIONS).map((value) => h('option', { value }))))
}

// `without` is 'Framework' or 'Agent' on the page of one.
export const controls = (choice, without) => h('div', { class: 'tools choice', role: 'group', 'aria-label': `Select ${choice.name}` },
  menu(choice, 'state', 'State', [['', 'any'], ...STATES.map((state) => [state, state])]),
  without !== 'Framework' && frameworkMenu(choice), without !== 'Agent' && agentField(choice), menu(choice, 'ended', 'Ended', ENDED))
