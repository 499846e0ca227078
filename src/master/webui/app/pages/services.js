// Tasks grouped by framework and service, those in trouble first; and one service with its replicas.
import { stateBar, taskStates } from '../bars.js'
import { model } from '../cluster.js'
import { frameworkColumn, frameworkLink, taskTable } from '../columns.js'
import { findingColumn, findingsAbout, findingsNote } from '../doctor.js'
import { facts, h, link, note, section } from '../dom.js'
import { tally, when } from '../format.js'
import { isActive, taskKey } from '../model.js'
import { carried, controls, selected, selection } from '../selection.js'
import { serviceOf } from '../service.js'
import { table } from '../table.js'

// The default order: by the share of tasks in trouble, then of those that have not started.
const WEIGHTS = { failed: 1, lost: 1, unreachable: 1, unhealthy: 1, unknown: 1, staging: 1e-6, starting: 1e-6, killing: 1e-6 }

const serviceKey = (task) => taskKey(task.framework_id, serviceOf(task))
const urgency = ({ states, size }) => [...states].reduce((sum, [state, number]) => sum + (WEIGHTS[state] ?? 0) * number, 0) / size

// A service has the findings of its tasks and its framework, and those that say that one of its agents is out of contact.
const CONTACT = new Set(['dead_agents', 'agents_unresponsive'])
const ofFinding = ({ kind, framework_id: framework, id, service }, finding) => (
  kind === 'task' ? taskKey(framework, service) : (kind === 'framework' || CONTACT.has(finding.id)) && `${kind} ${id}`)
const findingKeys = ({ key, framework, agents }) => [key, `framework ${framework}`, ...[...agents].map((id) => `agent ${id}`)]

const isUnmanaged = (framework) => model().frameworks.get(framework)?.connected === false
const schedulerNote = (group) => group.active > 0 && isUnmanaged(group.framework) && h('div', { class: 'bad' }, 'scheduler disconnected')

function grouped(tasks) {
  const [groups, stateOf] = [new Map(), taskStates()]
  for (const task of tasks) {
    const [key, state] = [serviceKey(task), stateOf(task)]
    if (!groups.has(key)) groups.set(key, { key, framework: task.framework_id, name: task.name, service: serviceOf(task), states: new Map(), agents: new Set(), size: 0, active: 0, changed: 0 })
    const group = groups.get(key)
    // While all replicas have one name, such as "oauth2", that is shown.
    if (group.name !== task.name || !task.name.startsWith(group.service)) group.name = group.service
    group.states.set(state, (group.states.get(state) ?? 0) + 1)
    group.size += 1
    group.active += isActive(task)
    if (isActive(task)) group.agents.add(task.slave_id)
    group.changed = Math.max(group.changed, task.statuses.at(-1)?.timestamp ?? 0)
  }
  return [...groups.values()]
}

function columns(choice) {
  const to = (group, text, state = choice.state) => link(['frameworks', group.framework, 'services', group.service], text, carried('tasks', { ...choice, state }))
  return [
    { name: 'Service', kind: 'name', value: (g) => g.name, show: (g) => to(g, g.name) },
    frameworkColumn((g) => g.framework),
    { name: 'Active', kind: 'number', value: (g) => g.active },
    { name: 'States', kind: 'bars', value: urgency, also: (g) => [...g.states.keys()].join(' '), show: (g) => [stateBar(g.states, (text, state) => to(g, text, state)), schedulerNote(g)] },
    findingColumn(ofFinding, findingKeys, to),
    { name: 'Changed', value: (g) => g.changed, show: (g) => when(g.changed) },
  ]
}

// For the front page. Only frameworks with a task in trouble are grouped.
export function servicesInTrouble() {
  const [stateOf, active] = [taskStates(), model().tasks.filter(isActive)]
  const unmanaged = new Set([...model().frameworks.keys()].filter(isUnmanaged))
  const troubled = active.filter((task) => WEIGHTS[stateOf(task)] === 1 || unmanaged.has(task.framework_id))
  const [frameworks, keys] = [new Set(troubled.map((task) => task.framework_id)), new Set(troubled.map(serviceKey))]
  const groups = grouped(active.filter((task) => frameworks.has(task.framework_id) && keys.has(serviceKey(task))))
  return groups.length > 0 && section('Services in trouble', table('trouble', columns({}), groups, { sort: '-States', then: 'Service' }))
}

export function services() {
  const choice = selection('services', 'hour')
  // The state selects services; their bars still show all states.
  const groups = grouped(selected(model().tasks, { ...choice, state: '' })).filter(({ states }) => !choice.state || states.has(choice.state))
  return { title: 'Services', body: [controls(choice), table('services', columns(choice), groups, { sort: '-States', then: 'Service', empty: 'No service has such tasks' }),
    note(findingsNote())] }
}

export function service({ framework, service: name }) {
  const tasks = model().tasks.filter((task) => task.framework_id === framework && serviceOf(task) === name)
  if (!tasks.length) return { title: `Service ${name}`, body: note('The master has no record of tasks of this service, or you may not view them.') }
  const choice = selection('tasks')
  const counted = selected(tasks, { ...choice, state: '' })
  const to = (text, state) => link(['frameworks', framework, 'services', name], text, carried('tasks', { ...choice, state }))
  const [group] = grouped(tasks)
  const keys = new Set(findingKeys(group))
  return { title: `Service ${group.name}`, body: [
    findingsAbout((object, finding) => keys.has(ofFinding(object, finding))),
    facts([['Framework', [frameworkLink(framework), schedulerNote(group)]], ['Agents', group.agents.size],
      ['States', counted.length > 0 && stateBar(tally(counted, taskStates()), to)]]),
    section('Tasks', taskTable(tasks, 'Framework')),
  ] }
}
