// The panel of `mesos explain offers`: agents grouped by the first reason that blocks an offer to a framework.
import { master } from './api.js'
import { h, link, note, section } from './dom.js'
import { count } from './format.js'
import { want } from './sources.js'
import { query, remember } from './table.js'

const PAUSE = 5000

const example = ({ id, hostname, detail }) => h('li', {}, link(['agents', id], hostname || id), detail && `: ${detail}`)

function group({ role, summary, remedy, blocks, detail, agent_count: all, agents }) {
  const scope = [all && count(all, 'agent'), role && `role ${role}`].filter(Boolean).join(', ')
  return h('div', { class: `notice finding ${blocks ? 'warning' : 'fine'}` }, h('strong', {}, scope && `${scope}: `, summary),
    h('ul', {}, detail && h('li', {}, detail), agents.map(example), all > agents.length && h('li', {}, `and ${all - agents.length} more`)), remedy)
}

// What the scheduler of a service of `mesos run` reports.
const waiting = ({ request, cause }) => h('div', { id: 'waiting', class: 'notice finding warning' },
  h('strong', {}, `A replica waits for ${request}`),
  h('ul', {}, h('li', {}, `Its scheduler reports: ${cause}`)))

// The address holds both what is being typed and what was last asked.
function form(asked) {
  const typed = () => query().get('explain.typed') ?? ''
  const onsubmit = (event) => {
    event.preventDefault()
    remember('explain', { resources: typed() })
  }
  return h('form', { id: 'explain-form', class: 'tools', onsubmit },
    h('input', { name: 'resources', placeholder: 'cpus:4;mem:8192', 'aria-label': 'Resources that one agent must offer', value: typed(),
      oninput: ({ target }) => remember('explain', { typed: target.value }) }),
    h('button', {}, 'Explain'), asked ? `What blocks an offer of ${asked}` : 'What blocks an offer of any size')
}

// Nothing for a master of Apache Mesos.
export function explanation(framework) {
  const resources = query().get('explain.resources') ?? ''
  const ask = () => master('explain-offers', { framework, resources })
  const { value: report, error } = want(JSON.stringify(['explain', framework, resources]), ask, PAUSE)
  if (error?.status === 404) return null
  const body = !report ? note('Loading…') : [report.waiting && waiting(report.waiting),
    report.notes.map((text) => note(text)), report.groups.map(group)]
  return section('Offers', form(resources || report?.resources),
    error ? h('p', { class: 'bad' }, error.message) : body)
}
