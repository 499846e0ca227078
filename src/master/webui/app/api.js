// Where data comes from: the master's endpoints, by addresses relative to this page, so that it works behind a proxy;
// and those of agents, on other hosts, which browsers allow as scripts only (JSONP).

export class AnotherLeads extends Error {}

const PATIENCE = 20000 // ms until an agent counts as out of reach

// What GET of a master's endpoint answers, as JSON.
export async function master(path, parameters = {}) {
  const query = new URLSearchParams(parameters).toString()
  let response
  try {
    response = await fetch(query ? `${path}?${query}` : path, { redirect: 'manual' })
  } catch {
    throw new Error('The master does not answer')
  }
  if (response.type === 'opaqueredirect') throw new AnotherLeads()
  if (!response.ok) throw new Error((await response.text()) || `${response.status} ${response.statusText}`)
  return response.json()
}

// The base address of an agent as /slaves and /state-summary describe it: its pid is "slave(1)@IP:PORT".
export function agentAddress(agent) {
  return `${agentHost(agent)}/${agent.pid.split('@')[0]}`
}

// `//host:port` of an agent, for the endpoints that are not its own process's.
export function agentHost(agent) {
  return `//${agent.hostname}:${agent.port}`
}

// What GET of an endpoint of another host answers. Its script runs in a frame without this page's origin; only data comes back.
export function elsewhere(address, parameters = {}) {
  return new Promise((resolve, reject) => {
    const url = new URL(`${address}?${new URLSearchParams({ ...parameters, jsonp: 'answer' })}`, location.href)
    const frame = document.createElement('iframe')
    const { port1, port2 } = new MessageChannel()
    const done = (answer) => {
      clearTimeout(timer)
      port1.close()
      frame.remove()
      if (answer) resolve(answer)
      else reject(new Error(`${url.host} does not answer, or refuses`))
    }
    const timer = setTimeout(done, PATIENCE)
    port1.onmessage = ({ data }) => done(data)
    frame.sandbox = 'allow-scripts'
    frame.hidden = true
    frame.src = 'app/relay.html'
    frame.addEventListener('load', () => frame.contentWindow.postMessage(url.href, '*', [port2]), { once: true })
    document.body.append(frame)
  })
}

// One agent as the master describes it; an error names it when the master has none.
export async function findAgent(id) {
  const { slaves } = await master('slaves', { slave_id: id })
  if (!slaves.length) throw new Error(`No agent ${id} is registered`)
  return slaves[0]
}
