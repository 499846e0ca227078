// The life of one task: its output, where it ran, and each state with its cause.
import { killTask } from '../actions.js'
import { mayCall, model, watch } from '../cluster.js'
import { agentLink, frameworkLink, sandboxLink, taskTable } from '../columns.js'
import { findingsAbout } from '../doctor.js'
import { button, cards, facts, h, link, note, section, tools } from '../dom.js'
import { count, health, moment, resources, span, started, state, when, words } from '../format.js'
import { knownState, launchTimes, stateAndPhase } from '../launch.js'
import { isActive, taskKey } from '../model.js'
import { output } from '../output.js'
import { isJob } from '../declared.js'
import { serviceOf } from '../service.js'
import { attempt, part, read } from '../sources.js'
import { plainTable } from '../table.js'
import { executorCharts } from '../usage.js'
import { volumeList } from '../volumes.js'
import { sandboxPath } from './executor.js'

const columns = [
  { name: 'Time', value: (s) => moment(s.timestamp) },
  { name: 'State', value: (s) => s.state, show: (s) => state(s.state, health(s)) },
  { name: 'Source', value: (s) => words(s.source) },
  { name: 'Reason', value: (s) => words(s.reason) },
  { name: 'Message', kind: 'text', value: (s) => s.message },
]

const same = (a, b) => Math.abs((a ?? 0) - (b ?? 0)) < 0.001
let renewedFor

// The master's own entry, which has more. A status in it that came with no event is fetched with the state.
function entry(task) {
  const runs = attempt(() => read('tasks', { framework_id: task.framework_id, task_id: task.id })).made?.tasks ?? []
  const found = runs.length === 1 ? runs[0] : runs.find((run) => same(started(run), started(task)))
  if (found !== renewedFor && found?.statuses.at(-1)?.timestamp > (task.statuses.at(-1)?.timestamp ?? 0) + 0.001) watch(true)
  renewedFor = found
  return found
}

function healthCheck({ command, http, tcp, interval_seconds: interval = 10, consecutive_failures: failures = 3 }) {
  const probe = http ? `${http.scheme ?? 'http'} on port ${http.port}, path ${http.path ?? '/'}` : tcp ? `TCP on port ${tcp.port}`
    : [command?.value, ...(command?.shell === false ? command.arguments?.slice(1) ?? [] : [])].join(' ')
  return `${probe} (every ${interval} s${failures ? `; killed after ${count(failures, 'failure')} in a row` : ''})`
}

// What only the leader that launched the task, or saw it fail, knows. It needs the credentials of the operator API.
function details(task) {
  if (!mayCall()) return { command: note('Sign in to see it.') }
  const isLatest = task === model().latest.get(taskKey(task.framework_id, task.id))
  return (isLatest && attempt(() => read('task-command', { framework_id: task.framework_id, task_id: task.id })).made) || {}
}

function about(task) {
  const { command, unhealthy_since: unhealthy } = details(task)
  const last = task.statuses.at(-1)
  const { container, limits, health_check: check, statuses = [] } = entry(task) ?? {}
  const networks = statuses.findLast((status) => status.container_status)?.container_status.network_infos ?? []
  return facts([
    ['State', stateAndPhase(task)], ['Exit status', last?.message?.match(/exited with status (\d+)/)?.[1]],
    ['Signal', last?.message?.match(/terminated with signal (.+)/)?.[1]], ['Id', task.id], ['Name', task.name !== task.id && task.name],
    ['Started', when(started(task))], ['Command', command], ['Health check', check && healthCheck(check)],
    ['Unhealthy since', last?.healthy === false && (unhealthy ? moment(unhealthy) : `${moment(last.timestamp)} or earlier`)],
    ['Ran for', last && !isActive(task) && span(Math.max(0, last.timestamp - started(task)))], ['Resources', resources(task.resources)],
    ['Volumes', volumeList([task])],
    ['Limits', resources(limits)], ['Role', task.role], ['User', task.user], ['Image', container?.docker?.image ?? container?.mesos?.image?.docker?.name],
    ['Addresses', networks.flatMap((network) => network.ip_addresses ?? []).map((address) => address.ip_address).join(', ')],
    ['Labels', task.labels?.map(({ key, value }) => `${key}=${value ?? ''}`).join(', ')]])
}

export function task({ framework, task: id, started: start }) {
  const runs = model().tasks.filter((t) => t.id === id && t.framework_id === framework)
  const found = (start && runs.find((run) => same(started(run), start))) || model().latest.get(taskKey(framework, id))
  if (!found) return { title: `Task ${id}`, body: note('The master has no record of this task, or you may not view it.') }
  const [agent, executor] = [found.slave_id, found.executor_id || id]
  const sandbox = () => sandboxPath({ agent, framework, executor, task: id, started: started(found) })
  const last = found.statuses.at(-1)
  return { title: `Task ${found.name || id}`, body: [
    findingsAbout((object) => object.kind === 'task' && object.id === id && object.framework_id === framework),
    tools(knownState(found), h('span', { class: 'message' }, last?.message), isActive(found) && button('Kill task', () => killTask(found))),
    section('Output', found.state === 'TASK_STAGING' ? [note('The task has not started yet.'), attempt(() => output(agent, sandbox(), false)).made]
      : part(() => output(agent, sandbox(), true))),
    cards(section('Task', about(found)),
      section('Where', facts([[isJob(found) ? 'Job' : 'Service', link(['frameworks', framework, 'services', serviceOf(found)], serviceOf(found))],
        ['Framework', frameworkLink(framework)], ['Agent', agentLink(agent)],
        ['Executor', link(['agents', agent, 'frameworks', framework, 'executors', executor], executor)], ['Files', sandboxLink(found)]])),
      found === model().latest.get(taskKey(framework, id)) && section('Launch', part(() => launchTimes(found))),
      isActive(found) && section('Used by its executor', part(() => executorCharts(agent, framework, executor)))),
    section('History', plainTable(columns, found.statuses, { empty: 'No status yet' }), !mayCall() && note('Sign in to see reasons and messages.')),
    runs.length > 1 && section('Other runs with this ID', taskTable(runs.filter((run) => run !== found), 'Framework')),
  ] }
}
