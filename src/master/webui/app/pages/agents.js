// All agents, and one with what runs there and what that really uses.
import { deactivate, drain, markGone, reactivate } from '../actions.js'
import { downloadAddress } from '../api.js'
import { shareBar } from '../bars.js'
import { agents as known, executors, model, readAgent, unreachableAgents } from '../cluster.js'
import { frameworkColumn, reservations, taskTable } from '../columns.js'
import { contactOf } from '../contact.js'
import { findingColumn, findingsAbout, findingsNote } from '../doctor.js'
import { button, cards, facts, h, link, note, section, tools } from '../dom.js'
import { bytes, count, cpus, megabytes, resources, short, span, tally, use, when } from '../format.js'
import { isActive, seconds } from '../model.js'
import { attempt, part } from '../sources.js'
import { plainTable, table } from '../table.js'
import { agentCharts, usage } from '../usage.js'
import { schedule } from './maintenance.js'

const share = (agent, kind) => (agent.resources?.[kind] ? (agent.used_resources[kind] ?? 0) / agent.resources[kind] : 0)
export const attributes = (agent) => Object.entries(agent.attributes ?? {}).map(([name, value]) => `${name}: ${value}`).join(', ')

export function life(agent) {
  if (agent.recovered) return 'not reregistered'
  if (agent.unreachable) return 'unreachable'
  const order = agent.drain_info?.state.toLowerCase() ?? (agent.deactivated && 'deactivated')
  const contact = contactOf(agent)
  if (contact === 'connected') return order || 'active'
  return order ? `${order}, ${contact}` : contact
}

const shownLife = (agent) => h('span', { class: life(agent) === 'active' ? 'good' : 'bad' }, life(agent))

export const everyAgent = () => [...known().values(),
  ...(attempt(unreachableAgents).made ?? []).filter(({ id }) => !known().has(id))]

export function agents() {
  const all = everyAgent()
  const running = attempt(() => tally(model().tasks.filter(isActive), (task) => task.slave_id)).made
  const taskCount = (agent) => {
    const number = running?.get(agent.id) ?? 0
    if (running && (agent.pid || number > 0)) return number
    // A master knows no tasks of an agent that has not registered with it.
    return h('span', { class: 'quiet' }, running ? 'unknown' : '…')
  }
  const allocated = (name, kind, text) => ({
    name, kind: 'share', value: (a) => share(a, kind), show: (a) => a.resources?.[kind] > 0 && shareBar(`${name} allocated`, share(a, kind), text(a.resources[kind])) })
  const columns = [
    { name: 'Host', kind: 'name', value: (a) => a.hostname, also: (a) => `${a.id} ${a.pid ?? ''}`, show: (a) => link(['agents', a.id], a.hostname ?? short(a.id)) },
    { name: 'State', value: life, show: shownLife },
    findingColumn((object) => object.kind === 'agent' && object.id, (a) => a.id, (a, name) => link(['agents', a.id], name)),
    { name: 'Tasks', kind: 'number', value: (a) => running?.get(a.id) ?? 0, show: taskCount },
    allocated('CPUs', 'cpus', cpus), allocated('Memory', 'mem', megabytes), allocated('Disk', 'disk', megabytes),
    ...all.some((a) => a.resources?.gpus) ? [allocated('GPUs', 'gpus', cpus)] : [],
    { name: 'Version', value: (a) => a.version },
    { name: 'Attributes', kind: 'name', value: attributes },
    { name: 'Registered', value: (a) => a.registered_time ?? 0, show: (a) => when(a.registered_time) },
  ]
  return { title: 'Agents', body: [note('Bars show what is allocated to tasks and executors.', findingsNote()),
    table('agents', columns, all, { sort: '-Findings', then: 'Host' })] }
}

function executorTable(id, framework) {
  const figures = attempt(() => usage(id)).made?.executors
  const used = (name, key, text) => {
    const of = (e) => !e.completed && figures?.get(`${e.framework_id}/${e.id}`)?.[key]
    return { name, kind: 'number', value: (e) => of(e) || 0, show: (e) => Number.isFinite(of(e)) && text(of(e)) }
  }
  return table('executors', [
    { name: 'Executor', kind: 'name', value: (e) => e.id, also: (e) => e.name, show: (e) => link(['agents', id, 'frameworks', e.framework_id, 'executors', e.id], e.id) },
    frameworkColumn((e) => e.framework_id),
    { name: 'State', value: (e) => (e.completed ? 'completed' : 'running') },
    { name: 'Tasks', kind: 'number', value: (e) => e.tasks.length + e.queued_tasks.length },
    used('CPUs used', 'cpus', cpus), used('Memory used', 'mem_rss_bytes', bytes),
    { name: 'Allocated', kind: 'text', value: (e) => e.resources.cpus, show: (e) => resources(e.resources) },
    { name: 'Sandbox', show: (e) => link(['agents', id, 'browse'], 'Sandbox', { path: e.directory }) },
  ], executors(id).filter((e) => !framework || e.framework_id === framework), { sort: '-State' })
}

function frameworkTable(tasks) {
  const sum = (id, kind) => tasks.reduce((all, task) => all + (task.framework_id === id ? task.resources[kind] ?? 0 : 0), 0)
  return plainTable([frameworkColumn(([id]) => id), { name: 'Tasks', kind: 'number', value: ([, number]) => number },
    { name: 'Resources', value: ([id]) => resources(Object.fromEntries(['cpus', 'gpus', 'mem', 'disk'].map((kind) => [kind, sum(id, kind)]))) },
  ], [...tally(tasks, (task) => task.framework_id)])
}

const reservationColumns = [
  { name: 'Role', kind: 'name', value: (r) => r.role },
  { name: 'Reserved', kind: 'text', value: (r) => resources(r.amounts) },
  { name: 'Kind', kind: 'text', value: (r) => r.makers.join(', ') },
  { name: 'Volumes', kind: 'text', value: (r) => r.volumes.join(', ') },
]

function about(agent, left) {
  const { config, state } = agent.drain_info ?? {}
  const own = attempt(() => readAgent(agent.id, 'state')).made
  return facts([
    ['State', [shownLife(agent), state === 'DRAINING' && `, ${count(left, 'task')} left`]], ['Since', when(agent.unreachable ?? agent.estimated_drain_start_time_seconds)],
    ['Maximum grace period', config?.max_grace_period && span(seconds(config.max_grace_period))], ['When drained', config?.mark_gone && 'marked gone'],
    ['Id', agent.id], ['Address', agent.pid?.split('@')[1]], ['Version', agent.version], ['Registered', when(agent.registered_time)],
    ['Reregistered', when(agent.reregistered_time)], ['Attributes', attributes(agent)],
    ['Domain', agent.domain?.fault_domain && `${agent.domain.fault_domain.region.name}, ${agent.domain.fault_domain.zone.name}`],
    ['Log', (own?.log_dir || own?.external_log_file) && [
      link(['agents', agent.id, 'browse'], 'Follow', { file: '/slave/log' }), ' · ', h('a', { href: downloadAddress(agent, '/slave/log') }, 'Download')]]])
}

// With a framework, only the tasks and executors of that one.
export function agent({ agent: id, framework }) {
  const found = known().get(id) ?? everyAgent().find((one) => one.id === id)
  const tasks = model().tasks.filter((task) => task.slave_id === id)
  const isUnknown = found && !found.pid && tasks.length === 0
  const shownTasks = section('Tasks', isUnknown ? note('Unknown until the agent reregisters.')
    : taskTable(tasks.filter((task) => !framework || task.framework_id === framework), 'Agent'))
  const findings = findingsAbout((object) => (object.kind === 'agent' ? object.id : object.agent_id) === id)
  if (!found) return { title: `Agent ${id}`, body: [findings, note('No such agent is registered.'), shownTasks] }
  const active = tasks.filter(isActive)
  const registered = Boolean(found.pid)
  const action = (text, open, more) => button(text, () => open(found), more)
  const allocated = (name, kind, text) => found.resources[kind] > 0 && use(name, found.used_resources[kind], found.resources[kind], text)
  return { title: `Agent ${found.hostname ?? id}`, body: [
    findings,
    tools(action('Drain', drain, { disabled: Boolean(found.drain_info) }), found.deactivated ? action('Reactivate', reactivate) : action('Deactivate', deactivate),
      registered && action('Schedule maintenance', schedule), action('Mark gone', markGone), link(['services'], 'Its services', { 'services.agent': id })),
    cards(section('Agent', about(found, active.length)), registered && [
      section('Allocated', h('dl', { class: 'facts' },
        allocated('CPUs', 'cpus', cpus), allocated('GPUs', 'gpus', cpus), allocated('Memory', 'mem', megabytes), allocated('Disk', 'disk', megabytes))),
      section('Used by containers', part(() => agentCharts(found)))]),
    registered && [section('Reservations', plainTable(reservationColumns, reservations(found))), section('Frameworks', frameworkTable(active))],
    shownTasks,
    registered && section('Executors', part(() => executorTable(id, framework))),
  ] }
}
