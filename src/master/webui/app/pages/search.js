// The search box of the header, and its results: everything that has each typed word in its names, IDs, labels or last status.
import { model } from '../cluster.js'
import { agentLink, frameworkLink, reservations, taskLink } from '../columns.js'
import { h, href, link, note, section } from '../dom.js'
import { count, health, short } from '../format.js'
import { knownState } from '../launch.js'
import { isActive, taskKey } from '../model.js'
import { isJob } from '../declared.js'
import { serviceOf } from '../service.js'
import { attempt, read, redraw } from '../sources.js'
import { attributes, everyAgent, life as agentLife } from './agents.js'
import { life as frameworkLife } from './frameworks.js'
import { recurringJobs } from './jobs.js'
import { declaredServices } from './services.js'

const SHOWN = 20

export const searchBox = document.getElementById('search')

// One search is one entry in the browser's history.
searchBox.addEventListener('input', () => {
  const address = new URL(document.URL)
  address.hash = href(['search'], { q: searchBox.value })
  if (location.hash.startsWith('#/search')) history.replaceState(null, '', address)
  else history.pushState(null, '', address)
  redraw()
})

// Enter opens the best result for the text in the box, which the page may not show yet.
searchBox.addEventListener('keydown', ({ key }) => {
  const [best] = (key === 'Enter' && attempt(() => results(searchBox.value)).made) || []
  if (!best) return
  searchBox.blur()
  location.hash = best.link(best.found[0]).hash
})

const hasEnded = ({ framework }) => model().frameworks.get(framework)?.unregistered_time > 0

function services(tasks) {
  // A declared service may never have launched a task.
  const byKey = new Map([...declaredServices()].map(([key, { service, framework }]) => (
    [key, { name: service, framework, active: 0 }])))
  for (const task of tasks) {
    const key = taskKey(task.framework_id, serviceOf(task))
    if (!byKey.has(key)) byKey.set(key, { name: serviceOf(task), framework: task.framework_id, active: 0 })
    byKey.get(key).active += isActive(task)
  }
  return [...byKey.values()].sort((a, b) => b.active - a.active || hasEnded(a) - hasEnded(b))
}

// For each kind: its items, their `names` and `more` text to search, and the link and details of a result.
function kinds() {
  const { tasks, frameworks } = model()
  const agents = everyAgent()
  const last = (task) => task.statuses.at(-1)
  const volumes = agents.flatMap((agent) => reservations(agent).flatMap(({ role, volumes: ids }) => ids.map((id) => ({ id, role, agent: agent.id }))))
  return [
    { title: 'Services', items: services(tasks.filter((task) => !isJob(task))),
      names: ({ name }) => [name],
      link: ({ name, framework }) => link(['frameworks', framework, 'services', name], name),
      details: (one) => [hasEnded(one) ? 'ended service' : count(one.active, 'active task'), ' of ',
        frameworkLink(one.framework)] },
    { title: 'Recurring jobs', items: recurringJobs(), names: ({ name }) => [name],
      link: ({ name, framework }) => link(['frameworks', framework, 'services', name], name), details: (job) => job.schedule },
    { title: 'Agents', items: agents, names: ({ hostname, id }) => [hostname, hostname?.split('.')[0], id],
      more: (agent) => [agent.pid?.split('@')[1], agentLife(agent), attributes(agent).replaceAll(': ', ':')],
      link: ({ hostname, id }) => link(['agents', id], hostname ?? short(id)), details: (agent) => [agentLife(agent), attributes(agent)].filter(Boolean).join(', ') },
    { title: 'Frameworks', items: [...frameworks.values()].reverse(), names: ({ name, id }) => [name, id], more: ({ principal, hostname }) => [principal, hostname],
      link: ({ id }) => frameworkLink(id), details: frameworkLife },
    { title: 'Roles', items: attempt(() => read('roles').roles).made ?? [], names: ({ name }) => [name],
      link: ({ name }) => link(['roles'], name, { 'roles.filter': name }), details: (role) => count(role.frameworks.length, 'framework') },
    { title: 'Volumes', items: volumes, names: ({ id }) => [id],
      link: ({ id, agent }) => link(['agents', agent], id), details: ({ role, agent }) => [`of ${role} on `, agentLink(agent)] },
    { title: 'Tasks', items: [...tasks.filter((task) => !isActive(task)), ...tasks.filter(isActive)].reverse(), names: ({ id, name }) => [id, name],
      more: (task) => [task.state.slice('TASK_'.length), health(last(task)), last(task)?.message, task.labels?.map(({ key, value }) => `${key}=${value ?? ''}`)],
      link: taskLink, details: (task) => [knownState(task), ' on ', agentLink(task.slave_id)] },
  ]
}

// The kinds that have results. Exact names come first.
function results(typed) {
  const whole = typed.trim().toLowerCase()
  if (!whole) return []
  const words = whole.split(/\s+/)
  const all = kinds().map((kind) => {
    const exact = []
    const others = []
    for (const item of kind.items) {
      const names = kind.names(item)
      const text = `${names.join(' ')} ${kind.more?.(item).join(' ') ?? ''}`.toLowerCase()
      if (!words.every((word) => text.includes(word))) continue
      const list = names.some((name) => name?.toLowerCase() === whole) ? exact : others
      list.push(item)
    }
    return { ...kind, found: exact.concat(others), isExact: exact.length > 0 }
  })
  return all.filter(({ found }) => found.length).sort((a, b) => b.isExact - a.isExact)
}

export function search({ q: typed = '' }) {
  const all = results(typed)
  const hint = typed.trim() ? 'Nothing matches.' : 'Type a name, an ID, a label, an attribute or part of a status message.'
  const list = (kind) => section(kind.title,
    h('ul', { class: 'results' }, kind.found.slice(0, SHOWN).map((item) => h('li', {}, kind.link(item), ' ', h('span', { class: 'quiet' }, kind.details(item))))),
    kind.found.length > SHOWN && note(`${SHOWN} of ${kind.found.length}. Add a word to narrow the search.`))
  return { title: 'Search', body: h('div', {}, all.length ? all.map(list) : note(hint)) }
}
