// The recurring jobs, with the last result and the next time of each.
import { model } from '../cluster.js'
import { taskLink } from '../columns.js'
import { h, link, section } from '../dom.js'
import { moment, when } from '../format.js'
import { jobOf, jobState, missedRun } from '../job.js'
import { taskKey } from '../model.js'
import { stateWord } from '../service-state.js'
import { table } from '../table.js'

export const recurringJobs = () => [...model().frameworks.values()].map(jobOf).filter(Boolean)

const isUnmanaged = (job) => !job.paused && !job.isSubscribed
const isInTrouble = (job) => ['failed', 'missed', 'down'].includes(jobState(job))

function stateOf(job) {
  const missed = missedRun(job)
  return [stateWord(jobState(job)),
    missed && h('div', {}, `missed ${moment(missed.slot)}: ${missed.cause}`),
    isUnmanaged(job) && h('div', { class: 'bad' }, 'scheduler disconnected')]
}

function lastResult({ last }) {
  if (!last) return 'none yet'
  return [stateWord(last.result), last.detail && ` (${last.detail})`, ' ', when(last.ended)]
}

const nextRun = ({ next }) => next && [moment(next), ' (', when(next), ')']

// The master may have forgotten the task.
function runLink({ framework }, run) {
  const task = run && model().latest.get(taskKey(framework, run.task))
  return task ? taskLink(task) : run?.task
}

export const jobFacts = (job) => [
  ['State', stateOf(job)], ['Schedule', job.schedule], ['Next run', nextRun(job)],
  ['Current run', runLink(job, job.current)], ['Last result', lastResult(job)],
  ['Last run', runLink(job, job.last)],
]

const COLUMNS = [
  { name: 'Job', kind: 'name', value: (job) => job.name,
    show: ({ framework, name }) => link(['frameworks', framework, 'services', name], name) },
  { name: 'State', kind: 'text', value: (job) => jobState(job), show: stateOf },
  { name: 'Schedule', value: (job) => job.schedule },
  { name: 'Last result', kind: 'text', value: (job) => job.last?.result, show: lastResult },
  { name: 'Next run', value: (job) => job.next ?? Number.MAX_VALUE, show: nextRun },
]

function jobSection(title, jobs) {
  return jobs.length > 0 && section(title, table('jobs', COLUMNS, jobs, { leads: isInTrouble }))
}

// `isShown` gets the ID of a job's framework.
export const jobList = (isShown) => (
  jobSection('Recurring jobs', recurringJobs().filter(({ framework }) => isShown(framework))))

// For the front page.
export const jobsInTrouble = () => jobSection('Jobs in trouble', recurringJobs().filter(isInTrouble))
