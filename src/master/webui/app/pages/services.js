// Tasks grouped by framework and service, those in trouble first; and one service with its replicas.
import { isTrouble, stateBar, taskStates } from '../bars.js'
import { agents, awaitedAgents, model } from '../cluster.js'
import { frameworkColumn, frameworkLink, taskTable } from '../columns.js'
import {
  frameworkCounts, isJob, isOfRunner, isPerHost, mainPort, serviceCount, taskCount, waitingOf,
} from '../declared.js'
import {
  findingColumn, findings, findingsAbout, findingsNote, isRestricted, updateOf,
} from '../doctor.js'
import { facts, h, link, note, section } from '../dom.js'
import { count, tally, when } from '../format.js'
import { jobOf } from '../job.js'
import { changedAt, hasFailed, isActive, isLive, taskKey } from '../model.js'
import { carried, controls, selected, selection } from '../selection.js'
import { serviceOf } from '../service.js'
import {
  findingsByService, isCurrent, isToldToStop, serviceState, stateWord,
} from '../service-state.js'
import { attempt } from '../sources.js'
import { table } from '../table.js'
import { volumeList } from '../volumes.js'
import { jobFacts, jobList } from './jobs.js'

// The default order: by the share of tasks in trouble, then of those that have not started.
const CHANGING = new Set(['staging', 'starting', 'killing'])
const weight = (state) => (isTrouble(state) ? 1 : CHANGING.has(state) ? 1e-6 : 0)

const serviceKey = (task) => taskKey(task.framework_id, serviceOf(task))
const replicas = () => model().tasks.filter((task) => !isJob(task))

function urgency(group) {
  const { states, size, missing, comesFirst, ended, whole } = group
  // The earlier failures of a service that is meant to be stopped need nobody's attention.
  if (ended || !isCurrent(whole)) return -2
  if (isToldToStop(group)) return -1
  const troubled = [...states].reduce((sum, [state, number]) => sum + weight(state) * number, 0)
  return (comesFirst ? 2 : 0) + (troubled + missing) / (size + missing || 1)
}

// A service has the findings of its tasks and its framework, and those that say that one of its agents is out of contact.
const CONTACT = new Set(['dead_agents', 'agents_unresponsive'])
const ofFinding = ({ kind, framework_id: framework, id, service }, finding) => (
  service ? taskKey(framework, service) : (kind === 'framework' || CONTACT.has(finding.id)) && `${kind} ${id}`)
const findingKeys = ({ key, framework, agents }) => [key, `framework ${framework}`, ...[...agents].map((id) => `agent ${id}`)]

// Doctor warns of replicas that it cannot find, although they may run on an awaited agent.
const applies = ({ isCountUnknown, states }, { id }) => (
  id !== 'services_unhealthy' || !isCountUnknown || states.has('unhealthy'))

// When the service's framework was removed, if it was.
const endOf = (framework) => model().frameworks.get(framework)?.unregistered_time
const endNote = ({ ended }) => ended > 0 && h('div', { class: 'quiet' }, 'ended ', when(ended))
const isUnmanaged = (framework) => model().frameworks.get(framework)?.connected === false

// A stopped service needs no scheduler.
function schedulerNote({ framework, active, wanted, isPerHost, ended }) {
  const needsOne = !ended && (active > 0 || wanted > 0 || isPerHost)
  return needsOne && isUnmanaged(framework) && h('div', { class: 'bad' }, 'scheduler disconnected')
}

function shortageNote({ missing, framework, isCountUnknown }) {
  if (isCountUnknown) return h('div', {}, 'waiting for agents')
  const cause = isRestricted() ? 'not launched or hidden by ACLs' : 'not launched'
  // The framework's page explains what blocks its offers.
  const why = link(['frameworks', framework], 'why?')
  return missing > 0 && h('div', {}, `${missing} ${cause} (`, why, ')')
}

const readyCount = ({ states }) => states.get('running') ?? 0

function readyText(group) {
  if (group.isCountUnknown) return 'unknown'
  return group.wanted >= 0 ? `${readyCount(group)} of ${group.wanted}` : readyCount(group)
}

// The volumes of the active replicas, or else those of the last one.
function volumes(tasks) {
  const active = tasks.filter(isActive)
  const last = () => tasks.toSorted((a, b) => changedAt(a) - changedAt(b)).slice(-1)
  return volumeList(active.length > 0 ? active : last())
}

// The agent's host name and the $PORT of each ready replica.
function addresses(tasks) {
  const [known, stateOf] = [attempt(agents).made, taskStates()]
  const found = tasks.filter((task) => stateOf(task) === 'running').map((task) => {
    const host = known?.get(task.slave_id)?.hostname
    const port = mainPort(task)
    return host && port && `${host}:${port}`
  })
  return found.filter(Boolean).sort().join(', ')
}

function updateNote({ framework }) {
  const { state, version, old_replicas: old } = updateOf(framework) ?? {}
  if (!state) return false
  const details = `(version ${version}, ${old} old)`
  if (state === 'updating') return h('div', {}, `updating ${details}`)
  return h('div', { class: 'bad' }, `update ${state} ${details}`)
}

// The services that declare how many replicas they want, by key.
export function declaredServices() {
  const { tasks, frameworks } = model()
  const declaring = new Set()
  for (const task of tasks) if (taskCount(task) !== undefined) declaring.add(task.framework_id)

  const found = new Map()
  for (const framework of frameworks.values()) {
    for (const [service, wanted] of frameworkCounts(framework)) {
      const key = taskKey(framework.id, service)
      found.set(key, { framework: framework.id, service, wanted, members: [] })
      declaring.add(framework.id)
    }
  }

  for (const task of tasks.filter((one) => declaring.has(one.framework_id) && !isJob(one))) {
    const key = serviceKey(task)
    if (!found.has(key)) {
      found.set(key, { framework: task.framework_id, service: serviceOf(task), members: [] })
    }
    found.get(key).members.push(task)
  }

  const stateOf = taskStates()
  for (const [key, one] of found) {
    const ignoresAbsent = isPerHost(frameworks.get(one.framework))
    const isPresent = (task) => isLive(task) && !(ignoresAbsent && stateOf(task) === 'unknown')
    one.wanted ??= serviceCount(one.members)
    one.missing = Math.max(0, one.wanted - one.members.filter(isPresent).length)
    if (one.wanted === undefined || endOf(one.framework)) found.delete(key)
  }
  return found
}

// A declared service without any of these tasks is included if `isShown` accepts its group.
function grouped(tasks, isShown) {
  const declared = declaredServices()
  const awaitsAgents = awaitedAgents(model()).size > 0
  const findingIds = findingsByService()
  function emptyGroup(key, framework, service, name) {
    const { wanted, missing = 0 } = declared.get(key) ?? {}
    // The missing replicas may run on agents that have not reregistered.
    const isCountUnknown = awaitsAgents && missing > 0
    const [owner, ended] = [model().frameworks.get(framework), endOf(framework)]
    const group = { key, framework, name, service, wanted, missing, isCountUnknown, awaitsAgents, ended,
      isOfRunner: isOfRunner(owner), isPerHost: !ended && isPerHost(owner),
      isSubscribed: owner?.connected && owner.active, findingIds: findingIds.get(key) ?? new Set(),
      states: new Map(), agents: new Set(), size: 0, active: 0, live: 0, changed: 0 }
    // The group of all its tasks, which decide its state.
    return Object.assign(group, { whole: group })
  }

  const [groups, stateOf] = [new Map(), taskStates()]
  // Doctor also misses a service without a count, whose last task has ended long ago.
  const missed = (findings().find(({ id }) => id === 'services_unhealthy')?.objects ?? [])
    .map((one) => [ofFinding(one), { framework: one.framework_id, service: one.service }])
  for (const [key, { framework, service }] of [...declared, ...missed]) {
    const group = emptyGroup(key, framework, service, service)
    if (isShown(group)) groups.set(key, group)
  }

  for (const task of tasks) {
    const [key, state] = [serviceKey(task), stateOf(task)]
    if (!groups.has(key)) {
      groups.set(key, emptyGroup(key, task.framework_id, serviceOf(task), task.name))
    }
    const group = groups.get(key)
    // While all replicas have one name, such as "oauth2", that is shown.
    if (group.name !== task.name || !task.name.startsWith(group.service)) group.name = group.service
    group.states.set(state, (group.states.get(state) ?? 0) + 1)
    group.size += 1
    group.active += isActive(task)
    if (isActive(task)) group.agents.add(task.slave_id)
    group.changed = Math.max(group.changed, changedAt(task))
    if (isLive(task)) {
      group.live += !(group.isPerHost && state === 'unknown')
      group.isHealthChecked ||= Boolean(task.health_check) || task.statuses.at(-1)?.healthy !== undefined
    } else if (!group.lastEnded || changedAt(task) >= changedAt(group.lastEnded)) group.lastEnded = task
  }
  return [...groups.values()]
}

// For groups that have only a part of their active tasks.
function addWholes(groups) {
  const keys = new Set(groups.map(({ key }) => key))
  const frameworks = new Set(groups.map(({ framework }) => framework))
  const tasks = replicas().filter((task) => frameworks.has(task.framework_id) && keys.has(serviceKey(task)))
  const wholes = new Map(grouped(tasks, ({ key }) => keys.has(key)).map((whole) => [whole.key, whole]))
  for (const group of groups) group.whole = wholes.get(group.key)
}

// A stopped service's failures are history, so they are not shown in red.
function taskBar(group, to) {
  if (!isToldToStop(group) || group.active > 0) return stateBar(group.states, to, group.missing)
  return group.size > 0 && to(count(group.size, 'ended task'))
}

function columns(choice) {
  const to = (group, text, state = choice.state) => link(['frameworks', group.framework, 'services', group.service], text, carried('tasks', { ...choice, state }))
  return [
    { name: 'Service', kind: 'name', value: (g) => g.name, show: (g) => to(g, g.name) },
    frameworkColumn((g) => g.framework),
    { name: 'State', value: urgency, also: (g) => serviceState(g.whole), show: (g) => stateWord(serviceState(g.whole)) },
    { name: 'Ready', kind: 'number', value: readyCount, show: readyText },
    { name: 'Tasks', kind: 'bars', value: (g) => g.size, also: (g) => [...g.states.keys()].join(' '),
      show: (g) => [taskBar(g, (text, state) => to(g, text, state)),
        shortageNote(g), updateNote(g), schedulerNote(g), endNote(g)] },
    findingColumn(ofFinding, findingKeys, to, applies),
    { name: 'Changed', value: (g) => g.changed, show: (g) => when(g.changed) },
  ]
}

// For the front page. Doctor decides what is a crash loop, and when missing replicas are overdue.
// Only frameworks with a service in trouble are grouped.
export function servicesInTrouble() {
  const stateOf = taskStates()
  const named = findings().flatMap(({ id, objects = [] }) => objects
    .filter((object) => object.service && !jobOf(model().frameworks.get(object.framework_id)))
    .map((object) => ({ ...object, key: ofFinding(object), isLoop: id === 'crash_loop' })))
  const troubled = model().tasks.filter((task) => isActive(task)
    && (isTrouble(stateOf(task)) || isUnmanaged(task.framework_id)) && !isJob(task))

  const unmanaged = [...model().frameworks.values()].filter(({ id }) => isUnmanaged(id))
    .flatMap((one) => [...frameworkCounts(one)].filter(([, wanted]) => wanted > 0)
      .map(([service]) => ({ framework_id: one.id, key: taskKey(one.id, service) })))

  const frameworks = new Set([...named, ...unmanaged, ...troubled].map((one) => one.framework_id))
  if (frameworks.size === 0) return false
  const keys = new Set([...[...named, ...unmanaged].map(({ key }) => key), ...troubled.map(serviceKey)])
  const looping = new Set(named.filter(({ isLoop }) => isLoop).map(({ key }) => key))
  const cited = new Set(named.map((one) => model().latest.get(taskKey(one.framework_id, one.id))))

  const tasks = model().tasks.filter((task) => frameworks.has(task.framework_id) && !isJob(task)
    && keys.has(serviceKey(task))
    && (isActive(task) || cited.has(task) || (hasFailed(task) && looping.has(serviceKey(task)))))
  const groups = grouped(tasks, ({ key }) => keys.has(key))
    .filter((group) => !group.ended && !(isToldToStop(group) && group.active === 0))
  for (const group of groups) group.comesFirst = looping.has(group.key) || group.active === 0
  return groups.length > 0 && section('Services in trouble', table('trouble', columns({}), groups, { sort: '-State', then: 'Service' }))
}

export function services() {
  const choice = selection('services', 'hour')
  const isChosen = (framework) => !choice.agent
    && ['', framework, model().frameworks.get(framework)?.name].includes(choice.framework)
  const isShown = (group) => isChosen(group.framework) && isCurrent(group)
  // The state selects services; their bars still show all states.
  const groups = grouped(selected(replicas(), { ...choice, state: '' }), isShown)
    .filter(({ states }) => !choice.state || states.has(choice.state))
  if (choice.agent) addWholes(groups)
  return { title: 'Services', body: [controls(choice), table('services', columns(choice), groups, { sort: '-State', then: 'Service', empty: 'No service has such tasks' }),
    note(findingsNote()), !choice.state && jobList(isChosen)] }
}

function jobPage(job, tasks) {
  const isAbout = ({ kind, id, framework_id: framework }) => (kind === 'framework' ? id : framework) === job.framework
  const waiting = waitingOf(model().frameworks.get(job.framework))
  return { title: `Job ${job.name}`, body: [findingsAbout(isAbout),
    facts([['Framework', frameworkLink(job.framework)], ...jobFacts(job),
      ['Asks for', waiting?.request], ['Waiting', waiting?.cause]]),
    section('Tasks', taskTable(tasks, 'Framework', { folds: false })),
  ] }
}

export function service({ framework, service: name }) {
  const tasks = model().tasks.filter((task) => task.framework_id === framework && serviceOf(task) === name)
  const job = jobOf(model().frameworks.get(framework))
  if (job?.name === name) return jobPage(job, tasks)
  const [group] = grouped(tasks, ({ key }) => key === taskKey(framework, name))
  if (!group) return { title: `Service ${name}`, body: note('The master has no record of tasks of this service, or you may not view them.') }
  const choice = selection('tasks')
  const counted = selected(tasks, { ...choice, state: '' })
  const to = (text, state) => link(['frameworks', framework, 'services', name], text, carried('tasks', { ...choice, state }))
  const keys = new Set(findingKeys(group))
  const kind = tasks.length > 0 && tasks.every(isJob) ? 'Job' : 'Service'
  const waiting = !group.ended && waitingOf(model().frameworks.get(framework))
  return { title: `${kind} ${group.name}`, body: [
    findingsAbout((object, finding) => (
      keys.has(ofFinding(object, finding)) && applies(group, finding))),
    facts([['Framework', [frameworkLink(framework), schedulerNote(group)]], ['State', stateWord(serviceState(group))],
      ['Agents', link(['map'], group.agents.size, { 'map.service': name })],
      ['Ready', group.wanted >= 0 && [readyText(group), shortageNote(group), updateNote(group)]],
      ['Asks for', waiting?.request], ['Waiting', waiting?.cause],
      ['Ended', when(group.ended)], ['Addresses', addresses(tasks)], ['Volumes', volumes(tasks)],
      ['States', counted.length > 0 && stateBar(tally(counted, taskStates()), to)]]),
    section('Tasks', taskTable(tasks, 'Framework', { folds: false })),
  ] }
}
