// Pages are functions of the latest answers. A page names what it needs while it is drawn; what is missing or old is
// asked for, and the page is drawn again when that comes. So one slow host holds up only its own part.
import { master } from './api.js'
import { h, note } from './dom.js'

// A large cluster takes longer to answer, and is asked less often.
const SHORTEST_PAUSE = 3000
const PAUSE_PER_WORK = 10
const LONGEST_PAUSE = 60000
export const SLOW = 10000 // ms until people are told that an answer is late or old
const UNUSED = 30000 // ms until an answer that no page wants is dropped

// Thrown by a page that waits for its first answer.
export class Pending extends Error {}

const sources = new Map()
let problems = []
let changes = 0
let oldest = Infinity

export const redraw = () => dispatchEvent(new Event('redraw'))

// Something has changed: everything is asked for again.
export function outdate() {
  changes += 1
  redraw()
}

// The page that is being drawn shows data of this time.
export function usesDataOf(time) {
  oldest = Math.min(oldest, time)
}

// The object that `draw` returns, with the `time` of the oldest data that it used.
export function dated(draw) {
  oldest = Date.now()
  return { ...draw(), time: oldest }
}

// The latest { value, error } of `ask`, which gets the value before. A value outlives later errors.
export function want(key, ask, pause = SHORTEST_PAUSE) {
  if (!sources.has(key)) sources.set(key, { due: 0, took: 0 })
  const source = sources.get(key)
  source.used = Date.now()
  if (!source.asked && (source.due <= Date.now() || source.changes !== changes)) renew(source, ask, pause)
  // What is read this rarely, such as the flags, is no state of the cluster.
  if (source.time && pause < LONGEST_PAUSE) usesDataOf(source.time)
  return source
}

async function renew(source, ask, pause) {
  Object.assign(source, { asked: Date.now(), changes })
  try {
    source.value = await ask(source.value)
    source.error = undefined
    source.time = source.asked
    // One slow answer is no sign of a large cluster, so the faster of the last two counts.
    const took = Date.now() - source.asked
    const rest = Math.min(LONGEST_PAUSE, PAUSE_PER_WORK * Math.min(took, source.took))
    Object.assign(source, { took, due: Date.now() + Math.max(pause, rest) })
  } catch (error) {
    source.error = error
    // Who has closed the browser's question for a password is not asked over and over.
    source.due = Date.now() + ({ 401: Infinity, 403: LONGEST_PAUSE }[error.status] ?? SHORTEST_PAUSE)
  }
  source.asked = undefined
  redraw()
}

// The value of `want`, for pages that cannot do without it.
export function need(key, ask) {
  const { value, error, asked } = want(key, ask)
  if (error) problems.push(error)
  else if (Date.now() - asked > SLOW) problems.push(new Error(`No answer for more than ${SLOW / 1000} s`))
  if (value === undefined) throw new Pending()
  return value
}

// What an endpoint of the master answered last.
export const read = (path, parameters) => need(JSON.stringify([path, parameters]), () => master(path, parameters))

// Runs `draw`: what it made, if it had all it needs, and the first thing that is wrong.
export function attempt(draw) {
  const outer = problems
  problems = []
  try {
    return { made: draw(), problem: problems[0] }
  } catch (error) {
    if (error instanceof TypeError || error instanceof ReferenceError) console.error(error)
    return { problem: problems[0] ?? (error instanceof Pending ? undefined : error) }
  } finally {
    problems = outer
  }
}

// A part of a page that fails by itself.
export function part(draw) {
  const { made, problem } = attempt(draw)
  return h('div', {}, problem && h('p', { class: 'bad' }, problem.message), made ?? (!problem && note('Loading…')))
}

export const drop = (key) => sources.delete(key)

export function dropUnused() {
  for (const [key, { used }] of sources) if (Date.now() - used > UNUSED) sources.delete(key)
}
