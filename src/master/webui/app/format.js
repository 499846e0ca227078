// Numbers and times as people read them.
import { h } from './dom.js'

// Mesos counts memory and disk in megabytes (of 1024 x 1024 bytes).
export function megabytes(amount) {
  return bytes((amount ?? 0) * 1024 * 1024)
}

export function bytes(amount) {
  const units = ['B', 'KB', 'MB', 'GB', 'TB', 'PB']
  let unit = 0
  while (amount >= 1024 && unit < units.length - 1) {
    amount /= 1024
    unit += 1
  }
  return `${Number(amount.toFixed(1))} ${units[unit]}`
}

export function cpus(amount) {
  return String(Number((amount ?? 0).toFixed(3)))
}

// Amounts by name. Zero says nothing, except in a limit.
export function resources(amounts, withZeros = false) {
  const { cpus: some, gpus, mem, disk, ...others } = amounts ?? {}
  return Object.entries({ cpus: some, gpus, mem, disk, ...others }).filter(([, amount]) => amount || (withZeros && amount === 0)).map(([name, amount]) => {
    if (typeof amount !== 'number') return `${name} ${amount}`
    return name === 'mem' ? megabytes(amount) : `${name === 'disk' ? megabytes(amount) : cpus(amount)} ${name}`
  }).join(', ')
}

export const count = (number, noun) => `${number} ${noun}${number === 1 ? '' : 's'}`

// How many there are of each key.
export function tally(all, keyOf) {
  const numbers = new Map()
  for (const key of all.map(keyOf)) numbers.set(key, (numbers.get(key) ?? 0) + 1)
  return numbers
}

// Seconds since 1970 in the reader's time zone; Swedes write dates as ISO 8601 does.
export const moment = (seconds) => (seconds ? new Date(seconds * 1000).toLocaleString('sv', { dateStyle: 'short', timeStyle: 'long' }) : '')

// Seconds since 1970 as a moment: how long ago, with the exact time as a tooltip.
export function when(seconds) {
  if (!seconds) return ''
  const exact = new Date(seconds * 1000).toJSON()
  const past = Date.now() / 1000 - seconds
  return h('time', { datetime: exact, title: exact }, past >= 0 ? `${span(past)} ago` : `in ${span(-past)}`)
}

// Each unit with its length in seconds, and the number of them from which it is used.
const UNITS = [['day', 86400, 3], ['hour', 3600, 1], ['minute', 60, 1]]

// From a minute on, this has at least two significant digits.
export function span(seconds) {
  for (const [name, length, least] of UNITS) {
    const amount = seconds / length
    if (amount >= least) return count(Number(amount.toFixed(amount < 10 ? 1 : 0)), name)
  }
  return `${Math.floor(seconds)} s`
}

// Ids begin with the master's; what differs is at the end.
export function short(id) {
  const parts = id.split('-')
  return parts.length > 5 ? `…${parts.slice(4).join('-')}` : id
}

const GOOD = new Set(['TASK_RUNNING', 'TASK_FINISHED'])
const BAD = new Set(['TASK_FAILED', 'TASK_LOST', 'TASK_ERROR', 'TASK_UNREACHABLE', 'TASK_GONE', 'TASK_DROPPED', 'TASK_GONE_BY_OPERATOR'])

// A constant of the schema as words.
export const words = (name = '') => name.replace(/^(TASK|REASON|SOURCE)_/, '').replaceAll('_', ' ').toLowerCase()

export function state(name, health) {
  return h('span', { class: BAD.has(name) || health === 'unhealthy' ? 'bad' : GOOD.has(name) && 'good' }, words(name), health && `, ${health}`)
}

export const health = (status) => (status?.healthy === undefined ? '' : status.healthy ? 'healthy' : 'unhealthy')
export const started = (task) => task.statuses?.[0]?.timestamp
export const rolesOf = (framework) => (framework.capabilities.includes('MULTI_ROLE') ? framework.roles ?? [] : [framework.role ?? '*'])

// How much of something is used.
export function use(name, used, total, text) {
  return [h('dt', {}, name), h('dd', {}, `${text(used)} of ${text(total)}`, total ? h('meter', { value: used, max: total, 'aria-label': `${name} used` }) : null)]
}
