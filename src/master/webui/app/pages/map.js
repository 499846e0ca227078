// The map: each agent is a tile, and each task a block whose width is its share of the agent and whose color is its service.
import { isTrouble, taskStates } from '../bars.js'
import { model } from '../cluster.js'
import { button, h, href, link, note, section, tools } from '../dom.js'
import { count, cpus, megabytes, short } from '../format.js'
import { isActive } from '../model.js'
import { serviceOf } from '../service.js'
import { query, remember } from '../table.js'
import { attributes, everyAgent, life } from './agents.js'

const ON_FRONT_PAGE = 12
const MOST_TILES = 200 // beyond that, an agent is one small cell
const MOST_BLOCKS = 24 // beyond that, the tasks of one color share a block
const SMALLEST_SHARE = 12 // percent of a cell, so that the highlighted service is visible
const COLORS = 7 // --service-0 and so on in the style sheet
const OTHER = 'other'
const MEASURES = new Map([
  ['cpus', { name: 'CPUs', text: (amount) => `${cpus(amount)} CPUs` }],
  ['mem', { name: 'Memory', text: megabytes }],
  ['disk', { name: 'Disk', text: megabytes }],
  ['gpus', { name: 'GPUs', text: (amount) => `${cpus(amount)} GPUs` }],
])
const collator = new Intl.Collator(undefined, { numeric: true })

// What the address asks for.
function settings() {
  const asked = (key) => query().get(`map.${key}`) ?? ''
  const resource = MEASURES.has(asked('size')) ? asked('size') : 'cpus'
  return { resource, text: MEASURES.get(resource).text, service: asked('service'), filter: asked('filter'), stateOf: taskStates() }
}

// The agents with their active tasks, by name.
function machines({ stateOf }) {
  const byId = new Map(everyAgent().map((agent) => [agent.id, { agent, name: agent.hostname ?? short(agent.id), tasks: [], troubled: 0 }]))
  for (const task of model().tasks) {
    const machine = isActive(task) && byId.get(task.slave_id)
    if (!machine) continue
    machine.tasks.push(task)
    if (isTrouble(stateOf(task))) machine.troubled += 1
  }
  return [...byId.values()].sort((a, b) => collator.compare(a.name, b.name))
}

const needsAttention = ({ agent, troubled }) => troubled > 0 || life(agent) !== 'active'
const sizeOf = (tasks, { resource }) => tasks.reduce((sum, task) => sum + (task.resources[resource] ?? 0), 0)

function groupBy(items, keyOf) {
  const groups = new Map()
  for (const item of items) {
    const key = keyOf(item)
    if (groups.has(key)) groups.get(key).push(item)
    else groups.set(key, [item])
  }
  return groups
}

// The largest services get the colors. A color follows from the name, so that it rarely changes when others come and go.
function assignColors(services, view) {
  const sizes = [...services].map(([name, tasks]) => ({ name, size: name === view.service ? Infinity : sizeOf(tasks, view) }))
  const largest = sizes.sort((a, b) => b.size - a.size).slice(0, COLORS).map(({ name }) => name)
  const colors = new Map()
  for (const name of largest.sort()) {
    let color = [...name].reduce((sum, letter) => sum + letter.codePointAt(0), 0) % COLORS
    while ([...colors.values()].includes(color)) color = (color + 1) % COLORS
    colors.set(name, color)
  }
  return colors
}

function colorOf(task, view) {
  const service = serviceOf(task)
  return view.service && service !== view.service ? OTHER : view.colors.get(service) ?? OTHER
}

// An agent's blocks, each with its share of the agent in percent.
function blocks({ agent, tasks }, view, merged) {
  // An unreachable agent has no total, and revocable resources exceed it.
  const total = Math.max(agent.resources?.[view.resource] ?? 0, sizeOf(tasks, view))
  const groups = [...groupBy(tasks, (task) => (merged ? colorOf(task, view) : task)).values()]
  const all = groups.map((group) => ({ tasks: group, color: colorOf(group[0], view), share: 100 * sizeOf(group, view) / total }))
  return all.filter(({ share }) => share > 0).sort((a, b) => collator.compare(a.color, b.color))
}

function block({ tasks, color, share }, view) {
  const [first] = tasks
  const isSingle = tasks.length === 1
  const service = isSingle || color !== OTHER ? serviceOf(first) : 'other services'
  const what = isSingle ? `${first.id}, ${view.stateOf(first)}` : count(tasks.length, 'task')
  const title = `${service}: ${what}, ${view.text(sizeOf(tasks, view))}`
  const place = isSingle ? ['frameworks', first.framework_id, 'tasks', first.id] : ['agents', first.slave_id]
  const trouble = tasks.some((task) => isTrouble(view.stateOf(task))) ? ' trouble' : ''
  // The keyboard reaches the tasks through their agent.
  return h('a', { class: `block service-${color}${trouble}`, style: `width: ${share.toFixed(2)}%`, href: href(place), title, 'aria-label': title, 'data-label': service, tabindex: -1 })
}

function summary({ agent, tasks, troubled }, view) {
  const total = agent.resources?.[view.resource]
  const share = total > 0 && `${Math.round(100 * sizeOf(tasks, view) / total)} % of ${view.text(total)}`
  const held = agent.pid || tasks.length > 0 ? count(tasks.length, 'task') : 'tasks unknown'
  return [life(agent) !== 'active' && life(agent), held, troubled > 0 && `${troubled} in trouble`, share].filter(Boolean).join(', ')
}

function tile(machine, view) {
  return h('div', { class: needsAttention(machine) ? 'tile attention' : 'tile' },
    link(['agents', machine.agent.id], machine.name),
    h('div', { class: 'blocks' }, blocks(machine, view, machine.tasks.length > MOST_BLOCKS).map((one) => block(one, view))),
    h('small', {}, summary(machine, view)))
}

// One element for the whole agent, so that thousands stay cheap.
function cell(machine, view) {
  const stops = []
  let filled = 0
  for (const { color, share } of blocks(machine, view, true)) {
    filled += view.service && color !== OTHER ? Math.max(share, SMALLEST_SHARE) : share
    stops.push(`var(--service-${color}) 0 ${Math.ceil(filled)}%`)
  }
  return h('a', { class: needsAttention(machine) ? 'cell attention' : 'cell', href: href(['agents', machine.agent.id]), title: `${machine.name}: ${summary(machine, view)}`,
    style: stops.length > 0 && `background-image: linear-gradient(to top, ${stops.join(', ')}, transparent 0)` })
}

function legend(services, view) {
  const swatch = (color) => h('span', { class: `swatch service-${color}` })
  const entry = ([name, color]) => button([swatch(color), h('bdi', {}, name), ` × ${services.get(name).length}`],
    () => remember('map', { service: name !== view.service && name }), { 'aria-pressed': String(name === view.service), title: `Highlight ${name}` })
  const others = services.size - view.colors.size
  return h('div', { class: 'tools legend' }, [...view.colors].map(entry), others > 0 && h('span', {}, swatch(OTHER), count(others, 'other service')))
}

function picture(shown, asked) {
  const services = groupBy(shown.flatMap(({ tasks }) => tasks), serviceOf)
  const view = { ...asked, colors: assignColors(services, asked), service: services.has(asked.service) ? asked.service : '' }
  if (shown.length <= MOST_TILES) return [legend(services, view), h('div', { class: 'tiles' }, shown.map((machine) => tile(machine, view)))]
  // Together the cells fill about half of the window.
  const side = Math.max(12, Math.floor(Math.sqrt(innerWidth * innerHeight / 2 / shown.length)))
  return [legend(services, view), h('div', { class: 'cells', style: `--side: ${side}px` }, shown.map((machine) => cell(machine, view)))]
}

// For the front page: all agents of a small cluster, or those that need attention and the first others.
export function mapExcerpt() {
  const view = settings()
  const all = machines(view)
  if (all.length <= ON_FRONT_PAGE) return all.length > 0 && section('Map', picture(all, view))
  const shown = all.sort((a, b) => needsAttention(b) - needsAttention(a)).slice(0, ON_FRONT_PAGE)
  return section('Map', picture(shown, view), note(link(['map'], `Show all ${all.length} agents`)))
}

function matches({ agent, name, tasks }, words) {
  const text = [name, life(agent), attributes(agent), ...new Set(tasks.map(serviceOf))].join(' ').toLowerCase()
  return words.every((word) => text.includes(word))
}

export function map() {
  const view = settings()
  const all = machines(view)
  const words = view.filter.toLowerCase().split(/[\s:]+/).filter(Boolean)
  const shown = words.length ? all.filter((machine) => matches(machine, words)) : all
  const filter = h('input', { type: 'search', name: 'map', size: 26, placeholder: 'Host, attribute or service', 'aria-label': 'Filter agents', value: view.filter,
    oninput: ({ target }) => remember('map', { filter: target.value }) })
  const size = h('select', { name: 'size', oninput: ({ target }) => remember('map', { size: target.value }) },
    [...MEASURES].map(([value, { name }]) => h('option', { value, selected: value === view.resource }, name)))
  const advice = shown.length > MOST_TILES ? `. Each square is an agent; filter to ${MOST_TILES} or fewer to see their tasks.` : ''
  return { title: 'Map', body: [tools(filter, h('label', {}, 'Size by ', size), h('span', {}, `${shown.length} of ${count(all.length, 'agent')}${advice}`)), picture(shown, view)] }
}
