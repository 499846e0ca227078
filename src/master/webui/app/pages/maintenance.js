// Which machines will be or are down for maintenance, and the changes to that.
import { agentPlan, effect, list, nanoseconds } from '../actions.js'
import { call, callWithHeaders, isFiltered } from '../api.js'
import { agents, mayCall } from '../cluster.js'
import { ask, field } from '../dialog.js'
import { button, note, tools } from '../dom.js'
import { moment, span, when, words } from '../format.js'
import { seconds } from '../model.js'
import { read } from '../sources.js'
import { table } from '../table.js'

const machine = ({ hostname, ip }) => [hostname?.toLowerCase(), ip].filter(Boolean).join(' ')
const machineOf = (agent) => ({ hostname: agent.hostname, ip: agent.pid.match(/@(.*):/)?.[1] })
const registered = () => [...agents().values()].filter((agent) => !agent.recovered)

// The master knows only the host name of an agent that has not reregistered.
const isOn = (agent, id) => (agent.recovered
  ? agent.hostname.toLowerCase() === id.hostname?.toLowerCase()
  : machine(machineOf(agent)) === machine(id))
const plan = (ids) => agentPlan([...agents().values()]
  .filter((agent) => ids.some((id) => isOn(agent, id))).map((agent) => agent.id))

const MAX_ATTEMPTS = 20
const MAX_PAUSE = 500 // ms

// The master takes only whole schedules. Returns false if the schedule changed after it was read.
async function tryReschedule(ids, unavailability) {
  const { result, headers } = await callWithHeaders('GET_MAINTENANCE_SCHEDULE', undefined, { 'Mesos-Want-Schedule-Version': 'true' })
  const version = headers.get('Mesos-Schedule-Version')

  // Only a whole schedule has a version. The endpoint that says why can be disabled.
  if (!version && await isFiltered('maintenance/schedule').catch(() => false)) {
    throw new Error('Part of the schedule is hidden by ACLs and would be lost. '
      + 'Ask for the permission get_maintenance_schedules')
  }

  const moved = new Set(ids.map(machine))
  const { windows = [] } = result.schedule
  const others = windows.map((w) => ({ ...w, machine_ids: w.machine_ids.filter((id) => !moved.has(machine(id))) })).filter((w) => w.machine_ids.length)
  const schedule = { windows: unavailability ? [...others, { machine_ids: ids, unavailability }] : others }

  const condition = version ? { 'Mesos-If-Schedule-Version': version } : {}
  try {
    await callWithHeaders('UPDATE_MAINTENANCE_SCHEDULE', { schedule }, condition)
    return true
  } catch (error) {
    if (error.status === 412) return false
    throw error
  }
}

async function reschedule(ids, unavailability) {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    if (await tryReschedule(ids, unavailability)) return
    await new Promise((resolve) => setTimeout(resolve, Math.random() * MAX_PAUSE))
  }
  throw new Error('Other clients keep changing the schedule. Nothing was changed: try again')
}

// A window reaches an agent only if both its host name and its IP address are in it.
function machinesNamed(text) {
  const all = registered().map(machineOf)
  const found = text.split(/[\s,]+/).filter(Boolean).flatMap((name) => {
    const [hostname, ip] = name.split('=')
    const ids = ip ? [{ hostname, ip }] : all.filter((id) => id.hostname.toLowerCase() === name.toLowerCase() || id.ip === name)
    if (!ids.length) throw new Error(`No agent is registered on ${name}. Write HOST=IP for a machine without one`)
    return ids
  })
  return [...new Map(found.map((id) => [machine(id), id])).values()]
}

export function schedule(agent) {
  const now = new Date(Date.now() - new Date().getTimezoneOffset() * 60000).toISOString().slice(0, 16)
  const chosen = ({ hosts }) => (agent ? [machineOf(agent)] : machinesNamed(hosts))
  ask({
    verb: 'Schedule maintenance', subject: agent?.hostname,
    fields: [!agent && field('Hosts, separated by commas', 'hosts', { required: true, autocapitalize: 'none' }),
      field('From, in your time zone', 'start', { type: 'datetime-local', required: true, value: now }),
      field('Hours', 'hours', { type: 'number', min: 0, step: 'any', placeholder: 'unlimited' })],
    preview: (values) => [effect('Frameworks are asked to vacate the machines. No task is killed until a machine is taken down.'),
      list('machine', chosen(values).map(machine)), plan(chosen(values))],
    change: (values) => reschedule(chosen(values), {
      start: nanoseconds(new Date(values.start) / 1000), duration: values.hours ? nanoseconds(values.hours * 3600) : undefined }),
  })
}

const action = (verb, id, change, text, final) => button(verb, () => ask({ verb, subject: machine(id), preview: () => [effect(text, final), plan([id])], change }))

const actions = ({ id, down }) => tools(down
  ? action('Bring up', id, () => call('STOP_MAINTENANCE', { machines: [id] }), 'It is removed from the schedule, and its agents may register again.')
  : [action('Take down', id, () => call('START_MAINTENANCE', { machines: [id] }), 'Its agents are shut down and their tasks are killed.', true),
    action('Unschedule', id, () => reschedule([id]), 'It is removed from the schedule. Its tasks keep running.')])

const startOf = ({ start }) => seconds(start) > 0
  && [moment(seconds(start)), ' (', when(seconds(start)), ')']

const columns = [
  { name: 'Machine', kind: 'name', value: (row) => machine(row.id) },
  { name: 'State', value: (row) => (row.down ? 'down' : 'draining') },
  { name: 'From', value: (row) => seconds(row.start), show: startOf },
  { name: 'Duration', value: (row) => (row.duration ? seconds(row.duration) : Number.MAX_VALUE), show: (row) => (row.duration ? span(seconds(row.duration)) : 'unlimited') },
  { name: 'Framework replies', kind: 'text', value: (row) => row.answers.map(({ status }) => words(status)).join(', ') },
  { name: 'Actions', show: actions },
]

export function maintenance() {
  // Even to read the schedule takes the password for changes.
  if (!mayCall()) return { title: 'Maintenance', body: note('Sign in to see the schedule.') }
  const status = read('maintenance/status')
  const down = new Set((status.down_machines ?? []).map(machine))
  const answers = new Map((status.draining_machines ?? []).map(({ id, statuses }) => [machine(id), statuses]))
  const rows = (read('maintenance/schedule').windows ?? []).flatMap((window) => window.machine_ids.map((id) => (
    { id, ...window.unavailability, down: down.has(machine(id)), answers: answers.get(machine(id)) ?? [] })))
  return { title: 'Maintenance', body: [tools(button('Schedule maintenance', () => schedule())), table('machines', columns, rows, { empty: 'No maintenance is planned' })] }
}
