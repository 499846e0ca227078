// Reads the usage of many agents, a few at a time, while a page asks for it.
import { usesDataOf } from './sources.js'
import { readUsage } from './usage.js'

// A browser has six connections to the master. The event stream and the page's lists need two.
const PARALLEL = 4
const SAMPLE = 1000 // ms between an agent's first two readings, which give a rate of CPU use
const SHORTEST_PAUSE = 3000 // ms between later readings
const PAUSE_PER_AGENT = 20 // ms; in a large cluster, each agent is asked less often
const FAILURE_PAUSE = 30000 // ms; agents that hang must not occupy all connections

const readings = new Map() // by agent: { value, error, due, isAsked }
let queue = []
let running = 0
let refusal // of the password, which the browser would otherwise ask for with each agent

// Another page has no use for the queue, and the readings would be old on return.
addEventListener('hashchange', () => {
  queue = []
  readings.clear()
  refusal = undefined
})

async function read(agent, pause) {
  const reading = readings.get(agent.id)
  reading.isAsked = true
  try {
    reading.value = await readUsage(agent, reading.value)
    reading.error = undefined
    reading.due = Date.now() + (reading.value.first ? SAMPLE : pause)
  } catch (error) {
    Object.assign(reading, { value: undefined, error, due: Date.now() + FAILURE_PAUSE })
    if (error.status === 401) refusal = error
  }
  reading.isAsked = false
}

async function work(pause) {
  running += 1
  while (queue.length > 0 && !refusal && !document.hidden) await read(queue.pop(), pause)
  running -= 1
}

// The latest { value, error } of each of these agents, by ID. `value` is that of `readUsage`.
export function measurements(agents) {
  if (refusal) throw new Error(`${refusal.message}. Reload the page to enter them`)
  for (const { id } of agents) if (!readings.has(id)) readings.set(id, { due: 0 })
  const found = new Map(agents.map(({ id }) => [id, readings.get(id)]))
  for (const { value } of found.values()) if (value) usesDataOf(value.time * 1000)

  // Second readings come first, or a large cluster would show no rate until all agents were read.
  const turn = ({ id }) => (found.get(id).value?.first ? -1 : found.get(id).due)
  const isDue = ({ id }) => !found.get(id).isAsked && found.get(id).due <= Date.now()
  queue = agents.filter(isDue).sort((a, b) => turn(b) - turn(a))

  const pause = Math.max(SHORTEST_PAUSE, PAUSE_PER_AGENT * agents.length)
  while (running < PARALLEL && queue.length > 0 && !document.hidden) work(pause)
  return found
}
