// The cluster at a glance: who leads, how much is allocated, and every task.
import { taskStates } from '../bars.js'
import { flags, metrics, model } from '../cluster.js'
import { taskTable } from '../columns.js'
import { release } from '../doctor.js'
import { cards, facts, h, link, section } from '../dom.js'
import { cpus, megabytes, span, tally, words } from '../format.js'
import { attempt, part, read } from '../sources.js'
import { chart } from '../usage.js'
import { everyAgent, life as agentLife } from './agents.js'
import { life as frameworkLife } from './frameworks.js'
import { mapExcerpt } from './map.js'
import { jobsInTrouble } from './jobs.js'
import { servicesInTrouble } from './services.js'

function charts() {
  const now = metrics()
  const of = (name, kind, text) => chart(`cluster ${kind}`, name, { time: now.time, used: now[`master/${kind}_used`], total: now[`master/${kind}_total`] }, text)
  return [of('CPUs', 'cpus', cpus), now['master/gpus_total'] > 0 && of('GPUs', 'gpus', cpus), of('Memory', 'mem', megabytes), of('Disk', 'disk', megabytes)]
}

// How many are in each state, as links.
function states(all, stateOf, to) {
  return all.length ? [...tally(all, stateOf)].sort().map(([state, number], i) => [i > 0 && ', ', h('span', { class: 'count' }, to(`${number} ${words(state)}`, state))]) : 'none'
}

function taskCounts(tasks) {
  const stateOf = taskStates()
  const view = (state) => ({ [state === 'unknown' ? 'tasks.state' : 'tasks.filter']: state })
  return states(tasks, (task) => (stateOf(task) === 'unknown' ? 'unknown' : task.state),
    (text, state) => link([], text, view(state)))
}

export function home() {
  const [version, now] = [attempt(() => read('version')).made, attempt(metrics).made]
  const { tasks, frameworks } = model()
  const ended = now && ['finished', 'killed', 'failed', 'lost'].map((state) => `${now[`master/tasks_${state}`]} ${state}`).join(', ')
  return { title: 'Cluster', body: [
    h('div', {}, servicesInTrouble(), jobsInTrouble()),
    h('div', {}, mapExcerpt()),
    cards(
      section('Now', facts([
        ['Agents', states(everyAgent(), agentLife, (text, state) => link(['agents'], text, { 'agents.filter': state }))],
        ['Frameworks', states([...frameworks.values()], frameworkLife, (text) => link(['frameworks'], text))],
        ['Tasks', taskCounts(tasks)],
        ['Offers', now && link(['offers'], now['master/outstanding_offers'])]])),
      section('Allocated', part(charts)),
      section('Master', facts([
        ['Cluster', flags().cluster], ['Address', location.host], ['Release', release() && `Mesos in Rust ${release()}`],
        ['Version', version?.version], ['Build', version?.git_sha?.slice(0, 12)],
        ['Uptime', now && span(now['master/uptime_secs'])], ['Ended tasks', ended],
        ['Log', (flags().log_dir || flags().external_log_file) && h('a', { href: 'files/download?path=/master/log' }, 'Download')]]))),
    section('Tasks', taskTable(tasks)),
  ] }
}
