// Tasks grouped by framework and service, those in trouble first; and one service with its replicas.
import { isTrouble, stateBar, taskStates } from '../bars.js'
import { model } from '../cluster.js'
import { frameworkColumn, frameworkLink, taskTable } from '../columns.js'
import { findingColumn, findings, findingsAbout, findingsNote } from '../doctor.js'
import { facts, h, link, note, section } from '../dom.js'
import { tally, when } from '../format.js'
import { isActive, taskKey } from '../model.js'
import { carried, controls, selected, selection } from '../selection.js'
import { serviceOf } from '../service.js'
import { table } from '../table.js'

// The default order: by the share of tasks in trouble, then of those that have not started.
const CHANGING = new Set(['staging', 'starting', 'killing'])
const weight = (state) => (isTrouble(state) ? 1 : CHANGING.has(state) ? 1e-6 : 0)
// A service that has failed this often within this many seconds, and not succeeded since, is in a crash loop.
const LOOP_FAILURES = 3
const LOOP_WINDOW = 600
const SETTLED = 60 // seconds of running that count as a success

const serviceKey = (task) => taskKey(task.framework_id, serviceOf(task))
const changedAt = (task) => task.statuses.at(-1)?.timestamp ?? 0
const urgency = ({ states, size, comesFirst }) => (comesFirst ? 2 : 0) + [...states].reduce((sum, [state, number]) => sum + weight(state) * number, 0) / size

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
    group.changed = Math.max(group.changed, changedAt(task))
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

// The recent tasks of services in a crash loop, and the ended tasks that a finding names. Such a service may have no active task.
function casualties(stateOf) {
  const { tasks, latest, frameworks } = model()
  const since = Date.now() / 1000 - LOOP_WINDOW
  const recent = tasks.filter((task) => changedAt(task) > since && !frameworks.get(task.framework_id)?.unregistered_time)
  const hasFailed = (task) => stateOf(task) === 'failed' || (task.state === 'TASK_KILLED' && task.statuses.at(-1)?.healthy === false)
  const failing = new Set(recent.filter(hasFailed).map((task) => task.framework_id))
  const streaks = new Map()
  for (const task of recent.filter((one) => failing.has(one.framework_id)).sort((a, b) => changedAt(a) - changedAt(b))) {
    const key = serviceKey(task)
    const state = stateOf(task)
    const hasSettled = state === 'running' && changedAt(task) < Date.now() / 1000 - SETTLED
    if (!streaks.has(key) || state === 'finished' || hasSettled) streaks.set(key, [])
    if (hasFailed(task)) streaks.get(key).push(task)
  }
  const named = findings().flatMap(({ objects = [] }) => objects).filter(({ kind }) => kind === 'task').map(({ framework_id: framework, id }) => latest.get(taskKey(framework, id)))
  return { looping: [...streaks.values()].filter(({ length }) => length >= LOOP_FAILURES).flat(), named: named.filter((task) => task && !isActive(task)) }
}

// For the front page. Only frameworks with a task in trouble are grouped.
export function servicesInTrouble() {
  const stateOf = taskStates()
  const active = model().tasks.filter(isActive)
  const unmanaged = new Set([...model().frameworks.keys()].filter(isUnmanaged))
  const { looping, named } = casualties(stateOf)
  const ended = [...new Set([...looping, ...named])]
  const troubled = [...ended, ...active.filter((task) => isTrouble(stateOf(task)) || unmanaged.has(task.framework_id))]
  const frameworks = new Set(troubled.map((task) => task.framework_id))
  const keys = new Set(troubled.map(serviceKey))
  const loopingKeys = new Set(looping.map(serviceKey))
  const groups = grouped([...ended, ...active.filter((task) => frameworks.has(task.framework_id) && keys.has(serviceKey(task)))])
  for (const group of groups) group.comesFirst = loopingKeys.has(group.key) || group.active === 0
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
    facts([['Framework', [frameworkLink(framework), schedulerNote(group)]], ['Agents', link(['map'], group.agents.size, { 'map.service': name })],
      ['States', counted.length > 0 && stateBar(tally(counted, taskStates()), to)]]),
    section('Tasks', taskTable(tasks, 'Framework')),
  ] }
}
