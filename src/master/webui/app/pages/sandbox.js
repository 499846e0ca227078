// A directory of a sandbox, or a file in it as it grows.
import { downloadAddress, fromAgent } from '../api.js'
import { model, registeredAgent } from '../cluster.js'
import { agentLink, frameworkLink } from '../columns.js'
import { h, link, note } from '../dom.js'
import { bytes, when } from '../format.js'
import { followed, logView, PIECE } from '../log.js'
import { attempt, need, part } from '../sources.js'
import { table } from '../table.js'
import { volumeNote } from '../volumes.js'

const LEAVES_SANDBOX = / is inaccessible\.$/
const SANDBOX = /^(.*?\/frameworks\/([^/]+)\/executors\/([^/]+)\/runs\/[^/]+)(.*)$/s

// If the agent refuses, its answer must not replace this page. Browsers ignore `download` for other hosts.
const download = (id, path) => (
  h('a', { href: downloadAddress(registeredAgent(id), path), download: true, target: '_blank' }, 'Download'))
const base = (path) => path.split('/').findLast(Boolean) ?? '/'

export function sandbox({ agent, path = '/', file }) {
  const atTop = !file && path.match(SANDBOX)?.[4] === ''
  const draw = () => (file ? [tail(agent, file), h('p', {}, download(agent, file))] : directory(agent, path))
  const volume = volumeAt(agent, file ?? path)
  return { title: atTop ? 'Sandbox' : base(file ?? path), body: [
    breadcrumbs(agent, file ?? path), h('div', {}, volume && volumeNote(volume, agent)), content(draw, volume)] }
}

function content(draw, volume) {
  const { made, problem } = attempt(draw)
  // Without the master's proxy, the browser learns neither the status nor the text of a refusal.
  if (volume && !made && problem && (!problem.status || LEAVES_SANDBOX.test(problem.message))) {
    return note('The agent does not serve these files. That is expected if it has linked the volume into the sandbox.')
  }
  if (!LEAVES_SANDBOX.test(problem?.message)) return part(draw)
  return note('A link leads out of the sandbox here, as it does for a persistent volume. The agent serves no file behind such a link.')
}

// The persistent volume that has this path, if the reader may know that.
function volumeAt(agent, path) {
  const [, , framework, executor, below] = path.match(SANDBOX) ?? []
  const tasks = (below && attempt(model).made?.tasks) || []
  const own = tasks.filter((t) => t.slave_id === agent && t.framework_id === framework && (t.executor_id || t.id) === executor)
  // A task of a group has a sandbox of its own.
  const relative = `${below?.replace(/^\/tasks\/[^/]+/, '')}/`
  return own.flatMap(({ volumes = [] }) => volumes).findLast((volume) => relative.startsWith(`/${volume.path}/`))
}

// An agent shows nothing above a sandbox, so those steps lead to the pages of the executor, framework and agent.
function breadcrumbs(agent, path) {
  const [, top, framework, executor, below] = path.match(SANDBOX) ?? []
  const names = below?.split('/').filter(Boolean)
  const step = (name, i) => (i === names.length ? h('bdi', { 'aria-current': 'page' }, name) : link(['agents', agent, 'browse'], name, { path: [top, ...names.slice(0, i)].join('/') }))
  const steps = top ? [frameworkLink(framework), link(['agents', agent, 'frameworks', framework, 'executors', executor], executor), ...['sandbox', ...names].map(step)] : [path]
  return h('nav', { 'aria-label': 'Breadcrumbs' }, h('ol', {}, [agentLink(agent), ...steps].map((one) => h('li', {}, one))))
}

function directory(id, path) {
  const agent = registeredAgent(id)
  const isFile = (entry) => entry.mode.startsWith('-')
  function open(e) {
    // The agent shows a link as such only if it does not follow it.
    if (e.mode.startsWith('l') && !volumeAt(id, e.path)) {
      return [base(e.path), h('span', { class: 'quiet' }, ' (link to nothing in the sandbox)')]
    }
    const isFolder = /^[dl]/.test(e.mode)
    return link(['agents', id, 'browse'], isFolder ? `${base(e.path)}/` : base(e.path), isFolder ? { path: e.path } : { file: e.path })
  }
  return table('files', [
    { name: 'Name', kind: 'name', value: (e) => base(e.path), show: open },
    { name: 'Size', kind: 'number', value: (e) => e.size, show: (e) => isFile(e) && bytes(e.size) },
    { name: 'Changed', value: (e) => e.mtime, show: (e) => when(e.mtime) },
    { name: 'Mode', value: (e) => e.mode },
    { name: 'User', value: (e) => e.uid },
    { name: 'Group', value: (e) => e.gid },
    { name: 'Download', show: (e) => isFile(e) && download(id, e.path) },
  ], need(`directory ${id} ${path}`, () => fromAgent(agent, 'files/browse', { path })), { empty: 'The directory is empty' })
}

function tail(id, path) {
  const { text, cut, size, rewritten } = followed(id, path, PIECE)
  return [cut && note(`Showing only the end of the file (${bytes(size)} in total).`),
    rewritten && note('The file was rewritten ', when(rewritten), ', and not only appended to. This is its new content.'),
    text ? h('div', { id: 'log' }, logView(text, base(path))) : note('The file is empty')]
}
