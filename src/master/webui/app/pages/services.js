// Tasks grouped by framework and service, those in trouble first; and one service with its replicas.
import { stateBar, stateOf } from '../bars.js'
import { model } from '../cluster.js'
import { frameworkColumn, frameworkLink, taskTable } from '../columns.js'
import { findingColumn, findingsAbout, findingsNote } from '../doctor.js'
import { facts, link, note, section } from '../dom.js'
import { tally, when } from '../format.js'
import { isActive, taskKey } from '../model.js'
import { carried, controls, selected, selection } from '../selection.js'
import { serviceOf } from '../service.js'
import { table } from '../table.js'

// The default order: by the share of tasks in trouble, then of those that have not started.
const WEIGHTS = { failed: 1, lost: 1, unreachable: 1, unhealthy: 1, staging: 1e-6, starting: 1e-6, killing: 1e-6 }

const serviceKey = (task) => taskKey(task.framework_id, serviceOf(task))
const urgency = ({ states, size }) => [...states].reduce((sum, [state, number]) => sum + (WEIGHTS[state] ?? 0) * number, 0) / size

function ofFinding({ kind, framework_id: framework, id, name }) {
  return kind === 'task' && serviceKey(model().latest.get(taskKey(framework, id)) ?? { framework_id: framework, id, name })
}

function grouped(tasks) {
  const groups = new Map()
  for (const task of tasks) {
    const [key, state] = [serviceKey(task), stateOf(task)]
    if (!groups.has(key)) groups.set(key, { key, framework: task.framework_id, name: task.name, service: serviceOf(task), states: new Map(), size: 0, active: 0, changed: 0 })
    const group = groups.get(key)
    // While all replicas have one name, such as "oauth2", that is shown.
    if (group.name !== task.name || !task.name.startsWith(group.service)) group.name = group.service
    group.states.set(state, (group.states.get(state) ?? 0) + 1)
    group.size += 1
    group.active += isActive(task)
    group.changed = Math.max(group.changed, task.statuses.at(-1)?.timestamp ?? 0)
  }
  return [...groups.values()]
}

export function services() {
  const choice = selection('services', 'hour')
  // The state selects services; their bars still show all states.
  const groups = grouped(selected(model().tasks, { ...choice, state: '' })).filter(({ states }) => !choice.state || states.has(choice.state))
  const to = (group, text, state = choice.state) => link(['frameworks', group.framework, 'services', group.service], text, carried('tasks', { ...choice, state }))
  const columns = [
    { name: 'Service', kind: 'name', value: (g) => g.name, show: (g) => to(g, g.name) },
    frameworkColumn((g) => g.framework),
    { name: 'Active', kind: 'number', value: (g) => g.active },
    { name: 'States', kind: 'bars', value: urgency, also: (g) => [...g.states.keys()].join(' '), show: (g) => stateBar(g.states, (text, state) => to(g, text, state)) },
    findingColumn(ofFinding, (g) => g.key, to),
    { name: 'Changed', value: (g) => g.changed, show: (g) => when(g.changed) },
  ]
  return { title: 'Services', body: [controls(choice), table('services', columns, groups, { sort: '-States', then: 'Service', empty: 'No service has such tasks' }),
    note(findingsNote())] }
}

export function service({ framework, service: name }) {
  const tasks = model().tasks.filter((task) => task.framework_id === framework && serviceOf(task) === name)
  if (!tasks.length) return { title: `Service ${name}`, body: note('The master has no record of tasks of this service, or you may not view them.') }
  const choice = selection('tasks')
  const counted = selected(tasks, { ...choice, state: '' })
  const to = (text, state) => link(['frameworks', framework, 'services', name], text, carried('tasks', { ...choice, state }))
  return { title: `Service ${grouped(tasks)[0].name}`, body: [
    findingsAbout((object) => ofFinding(object) === taskKey(framework, name)),
    facts([['Framework', frameworkLink(framework)], ['Agents', new Set(tasks.filter(isActive).map((task) => task.slave_id)).size],
      ['States', counted.length > 0 && stateBar(tally(counted, stateOf), to)]]),
    section('Tasks', taskTable(tasks, 'Framework')),
  ] }
}
