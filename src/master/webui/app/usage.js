// What is really used, and small charts of it. Masters and agents keep no history: a tab keeps what it has seen.
import { fromAgent } from './api.js'
import { registeredAgent } from './cluster.js'
import { h } from './dom.js'
import { bytes, cpus, span } from './format.js'
import { need } from './sources.js'

const KEPT = 600 // seconds
const SHORTEST_AXIS = 60 // seconds
const GAP = 90 // seconds without a sample that break the line
const [WIDTH, HEIGHT] = [300, 40]
const LATEST = 15 // the width of the latest sample, so that a first one can be seen

const series = new Map()
try {
  for (const [key, samples] of JSON.parse(sessionStorage.usage ?? '[]')) if (samples.at(-1)[0] > Date.now() / 1000 - KEPT) series.set(key, samples)
  addEventListener('pagehide', () => sessionStorage.setItem('usage', JSON.stringify([...series])))
} catch {
  // Where storage is forbidden, charts begin anew with a reload.
}

// Adds the sample of that `time` to the series `key`, and draws the series.
export function chart(key, name, { time, used, total }, text) {
  const samples = (series.get(key) ?? []).filter(([at]) => at > time - KEPT && at < time)
  if (Number.isFinite(used)) series.set(key, samples).get(key).push([time, used])
  const axis = Math.max(SHORTEST_AXIS, time - (samples[0]?.[0] ?? time))
  const top = Math.max(total, ...samples.map(([, value]) => value)) || 1
  const lines = []
  samples.forEach(([at, value], i) => {
    if (!i || at - samples[i - 1][0] > GAP) lines.push([])
    const [x, y] = [(WIDTH - LATEST) * (1 - (time - at) / axis), HEIGHT * (1 - value / top)].map((place) => place.toFixed(1))
    lines.at(-1).push([x, y])
    if (at === time) lines.at(-1).push([WIDTH, y])
  })
  const now = `${Number.isFinite(used) ? text(used) : '…'} of ${text(total)}`
  return h('figure', {}, h('figcaption', {}, h('span', { class: 'quiet' }, name), ` ${now} `, h('small', { class: 'quiet' }, span(axis))),
    h('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${name} over ${span(axis)}` }, lines.map((line) => [
      h('polygon', { points: [[line[0][0], HEIGHT], ...line, [line.at(-1)[0], HEIGHT]].join(' ') }), h('polyline', { points: line.join(' ') })])))
}

// The CPUs that were busy between two readings. The CPU time falls if the container was replaced.
function rate(last, now) {
  const busy = (statistics) => statistics.cpus_user_time_secs + statistics.cpus_system_time_secs
  const [seconds, elapsed] = [busy(now) - busy(last), now.timestamp - last.timestamp]
  return seconds >= 0 && elapsed > 0 ? seconds / elapsed : undefined
}

// { time, executors } of an agent: by "framework/executor" its statistics and `gpus`, and with a
// reading `before`, the `cpus` that it keeps busy.
export async function readUsage(agent, before) {
  const executors = (await fromAgent(agent, 'monitor/statistics')).map((one) => {
    const key = `${one.framework_id}/${one.executor_id}`
    const last = before?.executors.get(key)
    return [key, { ...one.statistics, gpus: one.gpus, cpus: last && rate(last, one.statistics) }]
  })
  return { time: Date.now() / 1000, first: !before, executors: new Map(executors) }
}

export function usage(id) {
  const agent = registeredAgent(id)
  return need(`usage ${id}`, (before) => readUsage(agent, before))
}

export function executorCharts(agent, framework, executor) {
  const { time, executors } = usage(agent)
  const key = `${framework}/${executor}`
  const now = executors.get(key)
  if (!now) return 'The agent has no usage statistics for its container'
  return [chart(`${agent} ${key} cpus`, 'CPUs', { time, used: now.cpus, total: now.cpus_soft_limit ?? now.cpus_limit ?? 0 }, cpus),
    chart(`${agent} ${key} mem`, 'Memory', { time, used: now.mem_rss_bytes, total: now.mem_limit_bytes ?? now.mem_soft_limit_bytes ?? 0 }, bytes)]
}

export function agentCharts({ id, resources }) {
  const { time, first, executors } = usage(id)
  const sum = (name) => [...executors.values()].reduce((all, one) => all + (one[name] || 0), 0)
  return [chart(`${id} cpus`, 'CPUs', { time, used: first ? undefined : sum('cpus'), total: resources.cpus }, cpus),
    chart(`${id} mem`, 'Memory', { time, used: sum('mem_rss_bytes'), total: resources.mem * 2 ** 20 }, bytes)]
}
