// Which agents the master is in contact with. What it says about the others may be outdated.
import { master } from './api.js'
import { awaitedAgents } from './cluster.js'
import { h } from './dom.js'
import { count } from './format.js'
import { attempt, want } from './sources.js'

const MISSED_PINGS = 2 // as for doctor, because one ping can be lost in a restart

async function readSilentAgents() {
  return new Map((await master('silent-agents')).map((agent) => [agent.id, agent]))
}

// 'connected', 'disconnected', 'unresponsive' or 'contact unknown', for a registered agent.
export function contactOf({ id, active, deactivated, drain_info: drain }) {
  const { value, error } = want('silent', readSilentAgents)
  if (!active && !deactivated && !drain) return 'disconnected'
  // A deactivated agent is never active, so /slaves does not show whether it is connected.
  if (error || !value) return active ? 'connected' : 'contact unknown'

  const { connected = true, missed_pings: missed = 0 } = value.get(id) ?? {}
  if (!connected) return 'disconnected'
  return missed >= MISSED_PINGS ? 'unresponsive' : 'connected'
}

// The element is always there, so that the ones after it keep their focus when it appears.
export function awaitedNotice() {
  const awaited = attempt(awaitedAgents).made?.size ?? 0
  return h('p', { id: 'awaited', class: 'notice', hidden: awaited === 0 },
    `This master waits for ${count(awaited, 'agent')} in its registry to reregister. `,
    'Their tasks and resources appear when they do.')
}
