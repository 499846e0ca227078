// Tasks or services by what they use, beside what they reserved. This mirrors `mesos top`.
import { agents, model } from '../cluster.js'
import { agentColumn, frameworkColumn, taskLink } from '../columns.js'
import { h, link, note } from '../dom.js'
import { bytes, count, cpus } from '../format.js'
import { measurements } from '../measurements.js'
import { isActive, taskKey } from '../model.js'
import { agentField, frameworkMenu, menu, selected, selection } from '../selection.js'
import { serviceOf } from '../service.js'
import { query, table } from '../table.js'

const MEGABYTE = 2 ** 20
const MOST_NAMED_FAILURES = 5
const ROWS = [['', 'tasks'], ['services', 'services']]

// `used` is the sum of what agents delivered, and `missing` counts the containers or cards it lacks.
const figure = (used, reserved) => ({ used, reserved, missing: used === undefined ? 1 : 0 })

// Undefined without any figure, as for the GPUs of tasks that have none.
function total(figures) {
  const add = (a, b) => (a === undefined ? b : a + (b ?? 0))
  const present = figures.filter(Boolean)
  if (present.length === 0) return undefined
  return present.reduce((sum, one) => ({
    used: add(sum.used, one.used),
    reserved: add(sum.reserved, one.reserved),
    missing: sum.missing + one.missing,
  }))
}

const executorOf = (task) => task.executor_id || task.id
const executorKey = (task) => taskKey(task.framework_id, executorOf(task))

// Agents measure an executor's container as a whole, so its tasks share a row.
function executorRow(tasks, readings) {
  const [first] = tasks
  const now = readings.get(first.slave_id)?.value?.executors.get(executorKey(first)) ?? {}
  const requested = (name) => tasks.reduce((sum, task) => sum + (task.resources[name] ?? 0), 0)

  // A pod or a custom executor has resources of its own, which the agent's figure includes.
  const whole = first.executor_id ? now : {}
  const length = Math.max(now.gpus?.length ?? 0, requested('gpus'))
  const cards = Array.from({ length }, (_, index) => now.gpus?.[index] ?? {})
  return {
    tasks,
    service: [...new Set(tasks.map(serviceOf))].sort().join('+'),
    cpus: figure(now.cpus, whole.cpus_soft_limit ?? whole.cpus_limit ?? requested('cpus')),
    memory: figure(now.mem_rss_bytes,
      whole.mem_soft_limit_bytes ?? whole.mem_limit_bytes ?? requested('mem') * MEGABYTE),
    gpus: total(cards.map((card) => figure(card.utilization, 1))),
    gpuMemory: total(cards.map((card) => figure(card.memory_used_bytes, card.memory_total_bytes))),
  }
}

function serviceRow(members) {
  const sums = ['cpus', 'memory', 'gpus', 'gpuMemory']
    .map((key) => [key, total(members.map((member) => member[key]))])
  const tasks = members.flatMap((member) => member.tasks)
  return { tasks, service: members[0].service, ...Object.fromEntries(sums) }
}

const groups = (all, key) => [...Map.groupBy(all, key).values()]
const missing = () => h('span', { class: 'quiet', title: 'No figure from the agent' }, '–')
const atLeast = (text) => (amount, one) => `${one.missing > 0 ? '≥ ' : ''}${text(amount, one)}`

// The columns of what is used and what is reserved. A missing figure sorts below zero.
function pair(key, [usedName, reservedName], usedText, reservedText) {
  function column(name, part, text) {
    function show({ [key]: one }) {
      if (one?.[part] === undefined) return one && missing()
      return text(one[part], one)
    }
    return { name, kind: 'number', value: (row) => row[key]?.[part] ?? -1, show }
  }
  const used = column(usedName, 'used', atLeast(usedText))
  return [used, column(reservedName, 'reserved', reservedText)]
}

function figureColumns(rows) {
  const percent = (busy, { reserved }) => `${Math.round(100 * busy / reserved)}%`
  const ofGpus = () => [
    ...pair('gpus', ['GPU used', 'GPUs reserved'], percent, String),
    ...pair('gpuMemory', ['GPU memory', 'GPU memory total'], bytes, atLeast(bytes)),
  ]
  return [
    ...pair('cpus', ['CPU used', 'CPUs reserved'], (used) => used.toFixed(2), cpus),
    ...pair('memory', ['Memory used', 'Memory reserved'], bytes, bytes),
    ...(rows.some((row) => row.gpus) ? ofGpus() : []),
  ]
}

function showExecutor({ tasks }) {
  const [first] = tasks
  if (tasks.length === 1) return taskLink(first)
  const place = ['agents', first.slave_id, 'frameworks', first.framework_id]
  const name = `${executorOf(first)} (${count(tasks.length, 'task')})`
  return link([...place, 'executors', executorOf(first)], name)
}

// A pod whose tasks belong to several services has no page.
function showService({ service, tasks: [first] }) {
  const place = ['frameworks', first.framework_id, 'services', service]
  return service === serviceOf(first) ? link(place, service) : service
}

function columns(rows, hasServices) {
  const framework = frameworkColumn(({ tasks }) => tasks[0].framework_id)
  if (hasServices) {
    const service = { name: 'Service', kind: 'name', value: (row) => row.service, show: showService }
    const size = { name: 'Tasks', kind: 'number', value: ({ tasks }) => tasks.length }
    return [service, ...figureColumns(rows), size, framework]
  }
  const task = {
    name: 'Task',
    kind: 'name',
    value: ({ tasks }) => (tasks.length > 1 ? executorOf(tasks[0]) : tasks[0].id),
    also: ({ tasks, service }) => [service, ...tasks.map(({ id }) => id)].join(' '),
    show: showExecutor,
  }
  return [task, ...figureColumns(rows), agentColumn(({ tasks }) => tasks[0].slave_id), framework]
}

// Until all agents have answered, the order is not that of the whole cluster.
function coverage(asked, readings) {
  const failed = asked.filter(({ id }) => readings.get(id).error)
  const awaited = [...readings.values()].filter(({ value, error }) => !error && (value?.first ?? true))
  const others = failed.length - MOST_NAMED_FAILURES
  const warning = (text) => h('p', { class: 'warning-text' }, `No figures from ${text}`)
  return h('div', { id: 'coverage' },
    awaited.length > 0 && note(`Measuring ${awaited.length} of ${count(asked.length, 'agent')}…`),
    failed.slice(0, MOST_NAMED_FAILURES)
      .map(({ id, hostname }) => warning(`${hostname}: ${readings.get(id).error.message}`)),
    others > 0 && warning(count(others, 'more agent')))
}

export function usage() {
  const choice = { ...selection('usage'), state: '', rows: query().get('usage.rows') ?? '' }
  const holdsResources = (task) => isActive(task) && task.state !== 'TASK_UNREACHABLE'
  const tasks = selected(model().tasks.filter(holdsResources), choice)

  const busy = new Set(tasks.map((task) => task.slave_id))
  const asked = [...agents().values()].filter(({ id, recovered }) => busy.has(id) && !recovered)
  const readings = measurements(asked)

  const hasServices = choice.rows === 'services'
  const executors = groups(tasks, (task) => `${task.slave_id}/${executorKey(task)}`)
    .map((members) => executorRow(members, readings))
  const serviceKey = (row) => taskKey(row.tasks[0].framework_id, row.service)
  const rows = hasServices ? groups(executors, serviceKey).map(serviceRow) : executors

  const all = columns(rows, hasServices)
  const controls = h('div', { class: 'tools choice', role: 'group', 'aria-label': 'Select usage' },
    menu(choice, 'rows', 'List', ROWS), frameworkMenu(choice), agentField(choice))
  const options = { sort: '-CPU used', then: all[0].name, empty: 'No active task' }
  return {
    title: 'Usage',
    body: [controls, coverage(asked, readings), table('usage', all, rows, options)],
  }
}
