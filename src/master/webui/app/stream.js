// A shared worker: one subscription to the master's events for all tabs of a browser.
//
// A visible tab says { authorization, places, renew } again and again, and null when it closes. It is told { model } (null
// without a stream), then { events }.
import { call, master, post, signIn } from './api.js'
import { apply, awaitsCheck, fromState } from './model.js'

const RETRY = 5000 // ms between attempts to subscribe
const GATHER = 100 // ms for which events are gathered
const SILENCE = 45000 // ms without a heartbeat until the stream counts as broken
const UNWATCHED = 120000 // ms without a visible tab until the place is given back
// Changes of health and the forgetting of old tasks have no events, so the state is read again now and then.
const RENEWAL = 30000
const EARLY_RENEWAL = 3000 // while such a change is likely
const PAUSE_PER_WORK = 100

const tabs = new Set()
let model // undefined until the first attempt has ended
let untold = []
let meanwhile = null // the events since a renewal began
let [watched, nextAttempt, nextRenewal, nextEarlyRenewal] = [0, 0, 0, 0]
let lastPause = 0
let hasAgentJoined = false // since the last reading began

const tell = (message) => tabs.forEach((tab) => tab.postMessage(message))

function tellEvents() {
  if (untold.length) tell({ events: untold })
  untold = []
}

function postponeRenewal(shortestPause) {
  // One slow answer is no sign of a large cluster, so the faster of the last two counts.
  nextRenewal = Date.now() + Math.max(RENEWAL, Math.min(shortestPause, lastPause))
  lastPause = shortestPause
  nextEarlyRenewal = Date.now() + Math.max(EARLY_RENEWAL, shortestPause)
}

// No event has a task's first health result, the ended tasks of a returning agent, or the end of
// the master's wait for an agent.
const expectsChange = () => (
  hasAgentJoined || model.awaited.size > 0 || model.tasks.some(awaitsCheck))

const isRenewalDue = () => watched >= nextRenewal
  || (watched >= nextEarlyRenewal && expectsChange())

function replace(next, began = Date.now()) {
  tellEvents()
  model = next && { ...next, time: began }
  postponeRenewal(PAUSE_PER_WORK * (Date.now() - began))
  tell({ model })
}

// The JSON records of a RecordIO body.
async function* records(body) {
  const reader = body.getReader()
  const decoder = new TextDecoder()
  let [text, missing] = ['', null]
  for (let chunk; (chunk = (await reader.read()).value);) {
    while (chunk.length) {
      const wanted = missing ?? (chunk.indexOf(10) + 1 || Infinity)
      const taken = chunk.subarray(0, wanted)
      chunk = chunk.subarray(taken.length)
      text += decoder.decode(taken, { stream: true })
      if (taken.length < wanted) {
        missing &&= missing - taken.length
        continue
      }
      if (missing !== null) yield JSON.parse(text)
      missing = missing === null ? Number(text) : null
      text = ''
    }
  }
}

async function follow(places) {
  // A master with too many subscribers drops the oldest, which may be a load balancer: half of the places are left to others.
  const taken = (await master('metrics/snapshot'))['master/operator_event_stream_subscribers']
  if (!(taken + 1 <= places / 2)) return
  const [ending, began] = [new AbortController(), Date.now()]
  let heard = began
  const watchdog = setInterval(() => (Date.now() - heard > SILENCE || Date.now() - watched > UNWATCHED) && ending.abort(), RETRY)
  try {
    for await (const event of records((await post({ type: 'SUBSCRIBE' }, ending.signal)).body)) {
      heard = Date.now()
      if (event.type === 'SUBSCRIBED') replace(fromState(event.subscribed.get_state), began)
      else if (event.type !== 'HEARTBEAT') {
        apply(model, event)
        hasAgentJoined ||= event.type === 'AGENT_ADDED'
        meanwhile?.push(event)
        if (untold.push(event) === 1) setTimeout(tellEvents, GATHER)
      }
    }
  } finally {
    clearInterval(watchdog)
    ending.abort()
  }
}

async function subscribe(places) {
  nextAttempt = Infinity
  await follow(places).catch(() => {}) // the tabs poll now, and say what is wrong
  replace(null)
  nextAttempt = Date.now() + RETRY
}

async function renew() {
  const [before, began] = [model, Date.now()]
  meanwhile = []
  hasAgentJoined = false
  const next = await call('GET_STATE').then(fromState, () => null)
  if (next && model === before) {
    meanwhile.forEach((event) => apply(next, event, true))
    replace(next, began)
  } else postponeRenewal(RENEWAL)
  meanwhile = null
}

onconnect = ({ ports: [tab] }) => {
  tab.onmessage = ({ data }) => {
    if (!data) return tabs.delete(tab)
    if (!tabs.has(tab)) {
      tellEvents()
      tabs.add(tab)
      if (model !== undefined) tab.postMessage({ model })
    }
    watched = Date.now()
    signIn(data.authorization)
    if (watched >= nextAttempt) subscribe(data.places)
    else if (model && !meanwhile && (data.renew || isRenewalDue())) renew()
  }
}
