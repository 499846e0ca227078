// Which page is shown, and when it is drawn again. The addresses are those that frameworks and people have
// linked to for years: #/agents/ID/frameworks/ID/executors/ID and so on, also with "slaves".
import { AnotherLeads, call } from './api.js'
import { flags, mayCall, streamReadAt, watch } from './cluster.js'
import { awaitedNotice } from './contact.js'
import { drawDialog } from './dialog.js'
import { earlierFindings, health } from './doctor.js'
import { button, h, note, patch } from './dom.js'
import { span } from './format.js'
import { agent, agents } from './pages/agents.js'
import { executor, sandboxOf } from './pages/executor.js'
import { framework, frameworks } from './pages/frameworks.js'
import { home } from './pages/home.js'
import { maintenance } from './pages/maintenance.js'
import { map } from './pages/map.js'
import { offers } from './pages/offers.js'
import { roles } from './pages/roles.js'
import { runbook } from './pages/runbook.js'
import { sandbox } from './pages/sandbox.js'
import { search, searchBox } from './pages/search.js'
import { service, services } from './pages/services.js'
import { task } from './pages/task.js'
import { usage } from './pages/usage.js'
import { attempt, dated, dropUnused, outdate, SLOW } from './sources.js'
import { query } from './table.js'

const ROUTES = [
  ['', home],
  ['findings', earlierFindings],
  ['runbooks/:name', runbook],
  ['map', map],
  ['search', search],
  ['services', services],
  ['usage', usage],
  ['frameworks', frameworks],
  ['frameworks/:framework', framework],
  ['frameworks/:framework/services/:service', service],
  ['frameworks/:framework/tasks/:task', task],
  ['agents', agents],
  ['agents/:agent', agent],
  ['agents/:agent/browse', sandbox],
  ['agents/:agent/frameworks/:framework', agent],
  ['agents/:agent/frameworks/:framework/executors/:executor', executor],
  ['agents/:agent/frameworks/:framework/executors/:executor/browse', sandboxOf],
  ['agents/:agent/frameworks/:framework/executors/:executor/tasks/:task/browse', sandboxOf],
  ['roles', roles],
  ['offers', offers],
  ['maintenance', maintenance],
]

const TICK = 1000 // ms between drawings when nothing happens
const PAUSE_PER_WORK = 3

const main = document.querySelector('main')
let shownPlace, timer
let shownTime // of the oldest data on the screen; undefined if there is none
let [due, rested] = [Infinity, 0]

function route(address) {
  const parts = address.replace(/^#?\/*/, '').split('?')[0].split('/').filter(Boolean).map(decodeURIComponent)
  if (parts[0] === 'slaves') parts[0] = 'agents'
  for (const [pattern, page] of ROUTES) {
    const names = pattern.split('/').filter(Boolean)
    if (names.length !== parts.length || names.some((name, i) => name[0] !== ':' && name !== parts[i])) continue
    const named = names.map((name, i) => [name.slice(1), parts[i]]).filter((_, i) => names[i][0] === ':')
    return [page, { ...Object.fromEntries(query()), ...Object.fromEntries(named) }]
  }
  return [home, {}]
}

function say(problem) {
  const place = document.getElementById('problem')
  place.hidden = !problem
  if (problem instanceof AnotherLeads) patch(place, 'Another master is the leader. ', h('a', { href: `master/redirect${location.hash}` }, 'Go there'))
  else patch(place, problem?.message, problem?.status === 401 ? [' ', button('Sign in', outdate)] : problem && ' (trying again)')
}

// How current the page is.
function mode(problem) {
  const shown = (text, kind) => h('span', { id: 'mode', class: kind }, text)
  const [age, healthAge] = [shownTime, streamReadAt()].map((time) => Date.now() - time)
  if (age > SLOW) return shown(`data up to ${span(age / 1000)} old`, 'warning-text')
  if (problem) return false
  if (!streamReadAt()) return shown('polling')
  // Changes of health have no events.
  return shown(healthAge > SLOW ? `live, health ${span(healthAge / 1000)} old` : 'live', 'good')
}

function drawHeader(problem) {
  const signIn = () => call('GET_HEALTH').then(outdate, outdate)
  patch(document.getElementById('cluster'), h('bdi', {}, flags().cluster ?? location.host),
    mode(problem), !problem && !mayCall() && button('Sign in', signIn))
  const place = location.hash.replace(/^#\/frameworks\/[^/?]*(?=\/services\/)/, '#')
  for (const link of document.querySelectorAll('header nav a')) link.ariaCurrent = place.startsWith(link.getAttribute('href')) ? 'page' : null
}

function draw() {
  // An escape that is none leads home.
  const [page, parameters] = attempt(() => route(location.hash)).made ?? [home, {}]
  const place = JSON.stringify([location.hash.split('?')[0] || '#/', parameters.path, parameters.file])
  const isSearching = page === search && document.activeElement === searchBox
  if (!isSearching) searchBox.value = page === search ? parameters.q ?? '' : ''
  if (place !== shownPlace) {
    main.replaceChildren(note('Loading…'))
    document.querySelector('dialog')?.close()
    if (shownPlace && !isSearching) main.focus({ preventScroll: true })
    shownPlace = place
    shownTime = undefined
  }
  attempt(watch)
  const { made, problem } = attempt(() => dated(() => {
    const { title, body } = page(parameters)
    return { title, body: [awaitedNotice(), page === home && health(), body] }
  }))
  if (made) {
    document.title = `${made.title} - Mesos`
    patch(main, h('h1', {}, made.title), made.body)
    shownTime = made.time
  } else if (problem instanceof AnotherLeads || problem?.status === 503) {
    patch(main, h('h1', {}, 'Masters'), health())
    shownTime = undefined
  }
  say(problem)
  main.classList.toggle('stale', Boolean(problem && shownTime))
  drawHeader(problem)
  drawDialog()
  dropUnused()
}

// A hidden tab draws nothing, and so asks for nothing. A busy cluster leaves the browser time for people.
function drawIn(pause) {
  const at = Math.max(performance.now() + pause, rested)
  if (at >= due) return
  due = at
  clearTimeout(timer)
  timer = setTimeout(() => {
    due = Infinity
    if (document.hidden) return
    const began = performance.now()
    draw()
    rested = performance.now() + PAUSE_PER_WORK * (performance.now() - began)
    drawIn(TICK)
  }, at - performance.now())
}

for (const event of ['redraw', 'visibilitychange']) addEventListener(event, () => drawIn(0))
addEventListener('hashchange', draw)
addEventListener('keydown', (event) => {
  const isModified = event.ctrlKey || event.metaKey
  const filters = event.key === '/' && !isModified && !event.target.closest('input, select, dialog')
  if (!filters && !(event.key === 'k' && isModified)) return
  event.preventDefault()
  const field = (filters && main.querySelector('input[type=search]')) || searchBox
  field.focus()
})
drawIn(0)
