// A directory of a sandbox, or a file in it as it grows.
import { downloadAddress, fromAgent } from '../api.js'
import { registeredAgent } from '../cluster.js'
import { agentLink, frameworkLink } from '../columns.js'
import { h, link, note } from '../dom.js'
import { bytes, when } from '../format.js'
import { need, part } from '../sources.js'
import { table } from '../table.js'

const TAIL = 50000 // bytes shown at first, and read at a time
const KEPT = 1000000 // characters on the page, at most
const REPLACEMENT = '\ufffd'
const LONGEST_INCOMPLETE = 3 // bytes of a character in UTF-8
const CUT_CHARACTER = /^(?:\ufffd{1,3}|[\udc00-\udfff])/
const SANDBOX = /^(.*?\/frameworks\/([^/]+)\/executors\/([^/]+)\/runs\/[^/]+)(.*)$/s

const download = (id, path) => h('a', { href: downloadAddress(registeredAgent(id), path) }, 'Download')
const base = (path) => path.split('/').findLast(Boolean) ?? '/'

export function sandbox({ agent, path = '/', file }) {
  const atTop = !file && path.match(SANDBOX)?.[4] === ''
  return { title: atTop ? 'Sandbox' : base(file ?? path), body: [
    breadcrumbs(agent, file ?? path), part(() => (file ? [tail(agent, file), h('p', {}, download(agent, file))] : directory(agent, path)))] }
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
  const isDirectory = (entry) => entry.mode.startsWith('d')
  const open = (e) => link(['agents', id, 'browse'], isDirectory(e) ? `${base(e.path)}/` : base(e.path), isDirectory(e) ? { path: e.path } : { file: e.path })
  return table('files', [
    { name: 'Name', kind: 'name', value: (e) => base(e.path), show: open },
    { name: 'Size', kind: 'number', value: (e) => e.size, show: (e) => !isDirectory(e) && bytes(e.size) },
    { name: 'Changed', value: (e) => e.mtime, show: (e) => when(e.mtime) },
    { name: 'Mode', value: (e) => e.mode },
    { name: 'User', value: (e) => e.uid },
    { name: 'Group', value: (e) => e.gid },
    { name: 'Download', show: (e) => !isDirectory(e) && download(id, e.path) },
  ], need(`directory ${id} ${path}`, () => fromAgent(agent, 'files/browse', { path })), { empty: 'The directory is empty' })
}

// The number of bytes of the damaged or incomplete character that ends at `end`. All bytes of an
// incomplete character arrive as one replacement character.
async function lastCharacterLength(read, end, most) {
  for (let length = Math.min(LONGEST_INCOMPLETE, most); length > 1; length--) {
    if ((await read({ offset: end - length, length })).data === REPLACEMENT) return length
  }
  return 1
}

// The last `first` bytes of a file, and all that is added.
export function followed(id, path, first) {
  const agent = registeredAgent(id)
  const read = (parameters) => fromAgent(agent, 'files/read', { path, ...parameters })
  return need(`tail ${id} ${first} ${path}`, async (before) => {
    const end = (await read({ offset: -1 })).offset
    // A file that got shorter was begun anew; one that runs away is caught up with.
    const goesOn = before && before.offset <= end && end - before.offset < KEPT
    let { offset, text, cut } = goesOn ? before : { offset: Math.max(0, end - first), text: '', cut: end > first }
    while (offset < end) {
      const length = Math.min(TAIL, end - offset)
      const { data } = await read({ offset, length })
      const next = offset + length
      // A character that was cut in two is read again, with its rest.
      const isSplit = data.endsWith(REPLACEMENT)
      text += isSplit ? data.slice(0, -1) : data
      offset = isSplit ? next - await lastCharacterLength(read, next, length) : next
      if (next === end) break
    }
    if (text.length > KEPT) [text, cut] = [text.slice(-KEPT / 2), true]
    return { offset, text: cut ? text.replace(CUT_CHARACTER, '') : text, cut }
  })
}

export const logView = (text, name) => h('div', { class: 'log', tabindex: 0, role: 'region', 'aria-label': name }, h('pre', {}, text))

function tail(id, path) {
  const shown = followed(id, path, TAIL)
  return [shown.cut && note(`Showing only the end of the file (${bytes(shown.offset)} in total).`),
    shown.text ? h('div', { id: 'log' }, logView(shown.text, base(path))) : note('The file is empty')]
}
