// One executor with its tasks, and the way from a task to its sandbox.
import { executors } from '../cluster.js'
import { agentLink, frameworkLink, taskTable } from '../columns.js'
import { cards, facts, href, link, note, section } from '../dom.js'
import { resources, started } from '../format.js'
import { part } from '../sources.js'
import { executorCharts } from '../usage.js'

const tasksOf = (executor) => [...executor.tasks, ...executor.completed_tasks]

// The executor as its agent tells of it. Of several runs the latest, or the latest with that task.
function find({ agent, framework, executor, task, started: start }) {
  const runs = executors(agent).filter((e) => e.framework_id === framework && e.id === executor)
  const has = (run) => tasksOf(run).some((t) => t.id === task && (!start || Math.abs(started(t) - start) < 0.001))
  if (!runs.length) throw new Error(`The agent has no record of the executor ${executor} of this framework`)
  return runs.find(has) ?? runs[0]
}

export function executor(ids) {
  const found = find(ids)
  return { title: `Executor ${ids.executor}`, body: [
    cards(section('Executor', facts([
      ['Name', found.name], ['Framework', frameworkLink(ids.framework)], ['Agent', agentLink(ids.agent)], ['Container', found.container],
      ['Resources', resources(found.resources)], ['Files', link(['agents', ids.agent, 'browse'], 'Sandbox', { path: found.directory })]])),
    !found.completed && section('Used', part(() => executorCharts(ids.agent, ids.framework, ids.executor)))),
    section('Tasks', taskTable(tasksOf(found), 'Agent')),
  ] }
}

// The sandbox of an executor, or of a task that has one of its own within it.
export function sandboxPath(ids) {
  const { directory, type } = find(ids)
  return ids.task && type === 'DEFAULT' ? `${directory}/tasks/${ids.task}` : directory
}

export function sandboxOf(ids) {
  location.replace(href(['agents', ids.agent, 'browse'], { path: sandboxPath(ids) }))
  return { title: 'Sandbox', body: note('Looking for the sandbox') }
}
