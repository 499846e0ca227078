// One executor with its tasks, and the way from a task to its sandbox.
import { isDenied } from '../api.js'
import { executors, latestSandbox, model } from '../cluster.js'
import { agentLink, frameworkLink, taskTable } from '../columns.js'
import { cards, facts, href, link, note, section } from '../dom.js'
import { resources, started } from '../format.js'
import { isActive } from '../model.js'
import { attempt, part, read } from '../sources.js'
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

// The sandbox as the master knows it, for users who may not read the agent's state. None if the executor may have run again since.
function sandboxByMaster({ agent, framework, executor, task, started: start }) {
  const directory = latestSandbox(framework, executor)
  if (!task) return directory
  const all = model().tasks.filter((t) => t.slave_id === agent && t.framework_id === framework && (t.executor_id || t.id) === executor)
  const own = all.findLast((t) => t.id === task && (!start || Math.abs(started(t) - start) < 0.001))
  const isLater = (t) => t !== own && (started(t) ?? Infinity) > (own.statuses.at(-1)?.timestamp ?? 0)
  if (!own || (!isActive(own) && all.some(isLater))) return undefined
  const runs = own.executor_id ? read('tasks', { framework_id: framework, task_id: task }).tasks : []
  const nested = runs.some((run) => run.executor_id === executor && run.statuses.some((status) => status.container_status?.container_id?.parent))
  return nested ? `${directory}/tasks/${task}` : directory
}

// The sandbox of an executor, or of a task that has one of its own within it.
export function sandboxPath(ids) {
  const known = isDenied(ids.agent, 'state') && !attempt(() => find(ids)).made && sandboxByMaster(ids)
  if (known) return known
  const { directory, type } = find(ids)
  return ids.task && type === 'DEFAULT' ? `${directory}/tasks/${ids.task}` : directory
}

export function sandboxOf(ids) {
  location.replace(href(['agents', ids.agent, 'browse'], { path: sandboxPath(ids) }))
  return { title: 'Sandbox', body: note('Looking for the sandbox') }
}
