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

// Where the agent keeps the volume's files. This mirrors `volume_path` of the crate `containerizer`.
function directory({ id, role = '*', source }) {
  const below = `volumes/roles/${role.replaceAll('/', ' ')}/${id}`
  const root = (source?.mount ?? source?.path)?.root
  if (source?.id) return `on the disk ${source.id} of a storage plug-in`
  const path = source?.mount ? root : [root, below].filter(Boolean).join('/')
  return path?.startsWith('/') ? `in ${path}` : `in ${path} below the agent's --work_dir`
}

// For a folder of a sandbox.
export function volumeNote(volume, agent) {
  return h('p', {}, h('bdi', {}, volume.path), ' is the persistent volume ', h('bdi', {}, volume.id),
    '. Its files are on ', agentLink(agent), `, ${directory(volume)}.`)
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
