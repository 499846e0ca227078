// Agents, frameworks and tasks by their names, and the tables that several pages have.
import { agents, model } from './cluster.js'
import { h, link } from './dom.js'
import { count, health, resources, short, started, when, words } from './format.js'
import { stateAndPhase } from './launch.js'
import { changedAt, hasFailed, isActive, taskKey } from './model.js'
import { controls, selected, selection } from './selection.js'
import { serviceOf } from './service.js'
import { query, table } from './table.js'

export const agentLink = (id) => link(['agents', id], agents().get(id)?.hostname ?? short(id))
export const frameworkLink = (id) => link(['frameworks', id], model().frameworks.get(id)?.name || short(id))

export function agentColumn(id) {
  const all = agents()
  return { name: 'Agent', kind: 'name', value: (row) => all.get(id(row))?.hostname, also: id, show: (row) => agentLink(id(row)) }
}

export function frameworkColumn(id) {
  const all = model().frameworks
  return { name: 'Framework', kind: 'name', value: (row) => all.get(id(row))?.name, also: id, show: (row) => frameworkLink(id(row)) }
}

// An earlier run of the same id is told from the latest by its start.
function run(task) {
  const latest = model().latest.get(taskKey(task.framework_id, task.id))
  return latest && started(task) !== started(latest) ? { started: started(task) ?? 0 } : undefined
}

export const taskLink = (task) => link(['frameworks', task.framework_id, 'tasks', task.id], task.id, run(task))

export const sandboxLink = (task) => link(
  ['agents', task.slave_id, 'frameworks', task.framework_id, 'executors', task.executor_id || task.id, 'tasks', task.id, 'browse'], 'Sandbox', run(task))

// Keeps only the latest failure of each service. `earlier` has the number that each one stands for.
function foldFailures(tasks) {
  const services = new Map()
  for (const task of tasks.filter(hasFailed)) {
    const key = taskKey(task.framework_id, serviceOf(task))
    const [kept, number] = services.get(key) ?? [task, -1]
    services.set(key, [changedAt(task) < changedAt(kept) ? kept : task, number + 1])
  }

  const earlier = new Map(services.values())
  return { rows: tasks.filter((task) => !hasFailed(task) || earlier.has(task)), earlier }
}

function earlierFailures(task, number) {
  if (!number) return undefined
  const place = ['frameworks', task.framework_id, 'services', serviceOf(task)]
  return h('div', {}, link(place, `and ${count(number, 'earlier failure')}`))
}

// With `folds`, repeated failures are one row, unless the reader looks for particular tasks.
export function taskTable(tasks, without, { folds = true } = {}) {
  const choice = selection('tasks')
  const chosen = selected(tasks, choice)
  const isSearch = choice.state || query().get('tasks.filter')
  const { rows, earlier } = folds && !isSearch ? foldFailures(chosen) : { rows: chosen }

  const last = (task) => task.statuses.at(-1)
  const columns = [
    { name: 'Task', kind: 'name', value: (t) => t.id, show: taskLink },
    { name: 'Name', kind: 'name', value: (t) => t.name },
    { name: 'State', value: (t) => `${words(t.state)} ${health(last(t))}`, also: (t) => `${t.state} ${last(t)?.reason ?? ''} ${last(t)?.message ?? ''}`,
      show: (t) => [stateAndPhase(t), earlierFailures(t, earlier?.get(t))] },
    frameworkColumn((t) => t.framework_id),
    agentColumn((t) => t.slave_id),
    { name: 'Started', value: (t) => started(t) ?? 0, show: (t) => when(started(t)) },
    { name: 'Changed', value: (t) => last(t)?.timestamp ?? Number.MAX_VALUE, show: (t) => when(last(t)?.timestamp) },
    { name: 'Resources', value: (t) => t.resources.cpus ?? 0, show: (t) => resources({ cpus: t.resources.cpus, gpus: t.resources.gpus, mem: t.resources.mem }) },
    { name: 'Sandbox', show: sandboxLink },
  ]
  return [tasks.length > 0 && controls(choice, without),
    table('tasks', columns.filter(({ name }) => name !== without), rows,
      { sort: '-Changed', leads: isActive, empty: tasks.length ? 'Nothing matches' : 'None' })]
}

// An agent's reservations by role, each with the ids of its persistent volumes.
export const reservations = (agent) => Object.entries(agent.reserved_resources_full ?? {}).map(([role, all]) => ({
  role, host: agent.hostname, amounts: agent.reserved_resources[role], volumes: all.map((one) => one.disk?.persistence?.id).filter(Boolean),
  makers: [...new Set(all.map((one) => one.reservations.at(-1)).map(({ type, principal }) => words(type) + (principal ? ` by ${principal}` : '')))],
}))
