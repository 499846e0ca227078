// Where the launch of a task spent its time, as its agent tells.
import { fromAgent } from './api.js'
import { registeredAgent } from './cluster.js'
import { facts, note } from './dom.js'
import { want } from './sources.js'

const PHASES = [['queue', 'Queue'], ['fetch', 'Fetch'], ['pull', 'Pull'], ['start', 'Start']]

export function launchTimes({ slave_id: agent, framework_id, id: task_id }) {
  const found = registeredAgent(agent)
  const { value, error } = want(JSON.stringify(['launch', agent, framework_id, task_id]), () => fromAgent(found, 'task-launch', { framework_id, task_id }))
  if (!value) return note(error ? `Not available: ${error.message}. Agents of Apache Mesos do not record it.` : 'Loading…')
  if (!value.began) return note('The agent has no record of it. Records are lost when it restarts, and only the latest are kept.')
  return facts(PHASES.map(([key, name]) => [name, `${value[key].toFixed(1)} s${value.current === key ? ' so far' : ''}`]))
}
