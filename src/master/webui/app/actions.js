// What operators change, each by one request: the master authenticates and authorizes it like any other.
import { call, postForm } from './api.js'
import { taskStates } from './bars.js'
import { agents, awaitedAgents, model } from './cluster.js'
import { reservations } from './columns.js'
import { ask, field } from './dialog.js'
import { h, note } from './dom.js'
import { count, resources, rolesOf } from './format.js'
import { isActive } from './model.js'
import { outages } from './service.js'
import { read } from './sources.js'

const LISTED = 200 // of each kind in a preview
const LISTED_OUTAGES = 10
const AMOUNT = { type: 'number', min: 0, step: 'any' }

export const effect = (text, final) => h('p', {}, text, final && h('strong', { class: 'bad' }, ' This cannot be undone.'))
export const nanoseconds = (seconds) => ({ nanoseconds: String(BigInt(Math.round(seconds * 1000)) * 1000000n) })
const activeTasks = (wanted) => model().tasks.filter((task) => isActive(task) && wanted(task))

export function list(noun, names) {
  return [h('h3', {}, count(names.length, noun)), names.length > 0 && h('ul', {}, names.slice(0, LISTED).map((name) => h('li', {}, name)),
    names.length > LISTED && h('li', { class: 'quiet' }, `and ${names.length - LISTED} more`))]
}

// The master does not know what the `absent` agents hold.
function plan(tasks, reserved, absent, frameworks = tasks.map((task) => task.framework_id)) {
  return [
    absent.length > 0 && h('p', { class: 'bad' }, 'These lists may lack the tasks and ',
      `reservations of ${count(absent.length, 'unregistered agent')}.`),
    list('task', tasks.map((task) => task.id)),
    list('framework', [...new Set(frameworks)].map((id) => model().frameworks.get(id)?.name || id)),
    list('reservation', reserved.map((r) => [`${r.role} on ${r.host}: ${resources(r.amounts)}`, ...r.volumes].join(', volume '))),
    note('Only objects that you may view are listed.'),
  ]
}

// What a change to these agents touches.
export const agentPlan = (ids) => plan(activeTasks((task) => ids.includes(task.slave_id)),
  ids.flatMap((id) => reservations(agents().get(id) ?? {})),
  ids.filter((id) => !agents().get(id)?.pid))

const reservationsOf = (wanted) => [...agents().values()].flatMap(reservations).filter(({ role }) => wanted(role))

function rolePlan(name) {
  const within = (role) => `${role}/`.startsWith(`${name}/`)
  const frameworks = read('roles').roles.filter((role) => within(role.name)).flatMap((role) => role.frameworks)
  return plan(activeTasks((task) => within(task.role)), reservationsOf(within),
    [...awaitedAgents(model())], frameworks)
}

function outageWarnings(agent) {
  const stateOf = taskStates()
  const isRunning = (task) => stateOf(task) === 'running'
    || (stateOf(task) === 'starting' && task.state === 'TASK_RUNNING')
  const lines = outages(model(), agent, isRunning).map(({ framework, name, replicas }) => {
    const owner = framework ? `framework ${model().frameworks.get(framework)?.name || framework}` : 'several frameworks'
    return `Warning: service ${name} of ${owner} would lose all its replicas (${replicas})`
  })
  if (lines.length > LISTED_OUTAGES) lines.push(`and ${lines.splice(LISTED_OUTAGES).length} more`)
  return lines.map((line) => h('p', { class: 'bad' }, line))
}

export const drain = ({ id, hostname }) => ask({
  verb: 'Drain', subject: hostname ?? id, optional: true,
  fields: [field('Maximum grace period, seconds', 'grace', { ...AMOUNT, placeholder: "each task's own" }), field('Mark gone when drained', 'gone', { type: 'checkbox' })],
  preview: ({ gone }) => [effect(`Its tasks are killed, and it ${gone ? 'is removed with its reservations' : 'is deactivated until you reactivate it'}.`, true),
    outageWarnings(id), note('This does not wait for replacements. "mesos agent drain --wait-healthy" does.'), agentPlan([id])],
  change: ({ grace, gone }) => call('DRAIN_AGENT', {
    agent_id: { value: id }, mark_gone: Boolean(gone), max_grace_period: grace ? { seconds: Math.floor(grace), nanos: Math.floor((grace % 1) * 1e9) } : undefined }),
})

const agentAction = (verb, type, text, final) => ({ id, hostname }) => ask({
  verb, subject: hostname ?? id, preview: () => [effect(text, final), agentPlan([id])], change: () => call(type, { agent_id: { value: id } }),
})

export const deactivate = agentAction('Deactivate', 'DEACTIVATE_AGENT', 'Its resources are not offered until it is reactivated. Its tasks keep running.')
export const reactivate = agentAction('Reactivate', 'REACTIVATE_AGENT', 'Its resources are offered to frameworks again.')
export const markGone = agentAction('Mark gone', 'MARK_AGENT_GONE', 'It is shut down and can never register again with this ID. Its tasks and reservations are lost.', true)

export const tearDown = (framework) => ask({
  verb: 'Tear down', subject: framework.name || framework.id,
  preview: () => [effect('Its tasks are killed, and it cannot subscribe again with this ID. The reservations of its roles stay.', true),
    plan(activeTasks((task) => task.framework_id === framework.id), reservationsOf((role) => rolesOf(framework).includes(role)),
      [...awaitedAgents(model())], [framework.id])],
  change: () => call('TEARDOWN', { framework_id: { value: framework.id } }),
})

export function killTask({ id, framework_id, slave_id, executor_id }) {
  const sharing = () => activeTasks((task) => executor_id && task.executor_id === executor_id && task.framework_id === framework_id && task.slave_id === slave_id && task.id !== id)
  const missing = (error) => (error.status === 404 ? new Error('This master cannot kill single tasks: Apache Mesos has no such endpoint') : error)
  ask({
    verb: 'Kill task', subject: id, optional: true, fields: [field('Grace period, seconds', 'grace', { ...AMOUNT, placeholder: "the task's own" })],
    preview: () => [effect('Its framework sees TASK_KILLED and may launch it again.', true),
      !agents().get(slave_id)?.active && effect('If its agent is disconnected, the task is killed when the agent reconnects, unless the leading master changes first.'),
      sharing().length > 0 && [effect("A task group (pod) is killed as a whole, which may include the executor's other tasks."), list('other task', sharing().map((task) => task.id))]],
    change: ({ grace }) => postForm('kill-task', { framework_id, task_id: id, agent_id: slave_id, ...(grace && { grace_period: `${Number(grace)}secs` }) })
      .catch((error) => Promise.reject(missing(error))),
  })
}

const roleNamed = (name) => read('roles').roles.find((role) => role.name === name)
const roleField = (role) => (role ? [] : [field('Role', 'name', { required: true, autocapitalize: 'none' })])

// Without a role, its name is asked for.
export const setWeight = (role) => ask({
  verb: 'Set weight', subject: role?.name, fields: [...roleField(role), field('Weight', 'weight', { ...AMOUNT, required: true, value: role?.weight ?? 1 })],
  preview: ({ name = role.name }) => [effect(`The weight is ${roleNamed(name)?.weight ?? 1} now. A new weight applies to future offers; no task is killed.`), rolePlan(name)],
  change: ({ name = role.name, weight }) => call('UPDATE_WEIGHTS', { weight_infos: [{ role: name, weight: Number(weight) }] }),
})

export function setQuota(role) {
  const kinds = [...new Set(['cpus', 'mem', 'disk', 'gpus', ...Object.keys({ ...role?.quota?.guarantee, ...role?.quota?.limit })])]
  const amount = (side, kind) => field(`${kind} ${side}${['mem', 'disk'].includes(kind) ? ', MB' : ''}`, `${side}.${kind}`,
    { ...AMOUNT, placeholder: 'none', value: role?.quota?.[side]?.[kind] })
  const given = (values, side) => Object.fromEntries(
    kinds.filter((kind) => values[`${side}.${kind}`]).map((kind) => [kind, { value: Number(values[`${side}.${kind}`]) }]))
  const now = (name, side) => resources(roleNamed(name)?.quota?.[side], side === 'limit') || 'none'
  ask({
    verb: 'Set quota', subject: role?.name,
    fields: [...roleField(role), ...kinds.flatMap((kind) => [amount('guarantee', kind), amount('limit', kind)]),
      field('Force, even above cluster capacity or below current usage', 'force', { type: 'checkbox' })],
    preview: ({ name = role.name }) => [
      effect(`This replaces the guarantee (${now(name, 'guarantee')}) and the limit (${now(name, 'limit')}). Consumed: ${now(name, 'consumed')}. No task is killed.`), rolePlan(name)],
    change: ({ name = role.name, force, ...values }) => call('UPDATE_QUOTA', {
      force: Boolean(force), quota_configs: [{ role: name, guarantees: given(values, 'guarantee'), limits: given(values, 'limit') }] }),
  })
}
