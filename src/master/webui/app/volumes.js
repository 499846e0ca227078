// The persistent volumes of tasks.
import { mayCall } from './cluster.js'
import { agentLink } from './columns.js'
import { h } from './dom.js'
import { megabytes } from './format.js'

function line({ id, path, size, isOfExecutor }, agent) {
  const place = path ? ` at ${path}` : ''
  const owner = isOfExecutor ? ', of the executor' : ''
  return h('div', {}, h('bdi', {}, id), ' on ', agentLink(agent),
    ` (${megabytes(size)}${place}${owner})`)
}

// Each volume once, or false if there is none.
export function volumeList(tasks) {
  // Only the operator API says which part of a task's disk is a volume.
  if (!mayCall() && tasks.some(({ resources }) => resources.disk > 0)) {
    return h('span', { class: 'quiet' }, 'Sign in to see them.')
  }

  const lines = new Map(tasks.flatMap(({ slave_id: agent, volumes = [] }) => (
    volumes.map((volume) => [`${agent}/${volume.id}`, line(volume, agent)]))))
  return lines.size > 0 && [...lines.values()]
}
