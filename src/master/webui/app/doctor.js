// The masters and the findings of `mesos doctor`. Any master reports them, also when none leads.
import { master } from './api.js'
import { h, link, note, section } from './dom.js'
import { moment, span, words } from './format.js'
import { read, want } from './sources.js'
import { table } from './table.js'

const PAUSE = 5000
const FIRST_LINES = 5
const MOST_LINES = 50
// Where the ID would say more than is known.
const LABELS = new Map([['dead_agents', 'no contact'], ['service_updates_stuck', 'update stuck']])

// With `since`, the report says whether ACLs restrict the reader.
const doctor = () => want('doctor', () => master('doctor', { since: 0 }), PAUSE)
export const findings = () => (doctor().error ? [] : doctor().value?.findings ?? [])

export const lacksFindings = () => Boolean(doctor().error)

export const isRestricted = () => Boolean(doctor().value?.history?.restricted)

// The leader's release of Mesos in Rust, if it is known.
export const release = () => doctor().value?.masters.find(({ state }) => state === 'leader')?.release

// The unfinished update of a service of `mesos run`, if there is one.
export const updateOf = (framework) => (doctor().error ? undefined
  : doctor().value?.service_updates?.find(({ framework_id: id }) => id === framework))

function linkTo({ kind, id, framework_id: framework, service }, text) {
  if (kind === 'framework' && service) return link(['frameworks', id, 'services', service], text)
  if (kind === 'role') return link(['roles'], text, { 'roles.filter': id })
  const place = { agent: ['agents', id], framework: ['frameworks', id], task: ['frameworks', framework, 'tasks', id] }[kind]
  return place?.every(Boolean) ? link(place, text) : undefined
}

// Where `name` first stands as a word of its own, or -1.
function position(text, name) {
  let at = name ? text.indexOf(name) : -1
  while (at >= 0 && /[\w-]/.test((text[at - 1] ?? '') + (text[at + name.length] ?? ''))) at = text.indexOf(name, at + 1)
  return at
}

// A line of evidence, in which the name of its object is a link.
function line({ evidence: text, ...object }) {
  const name = (object.kind === 'task' ? [object.id, object.name] : [object.service, object.name, object.id]).find((one) => position(text, one) >= 0)
  const anchor = linkTo(object, name ?? (object.name || object.id))
  if (!anchor) return h('li', {}, text)
  const at = position(text, name)
  return h('li', {}, name ? [text.slice(0, at), anchor, text.slice(at + name.length)] : [text, ' (', anchor, ')'])
}

function finding({ id, severity, summary, remedy, runbook }, lines) {
  const [first, rest] = [lines.slice(0, FIRST_LINES), lines.slice(FIRST_LINES)]
  return h('div', { id: `finding-${id}-${severity}`, class: `notice finding ${severity}` },
    h('strong', {}, severity === 'critical' ? 'Critical: ' : 'Warning: ', summary), h('ul', {}, first.map(line)),
    rest.length > 0 && h('details', {}, h('summary', {}, 'More'), h('ul', {}, rest.map(line))), remedy,
    runbook && h('div', { class: 'quiet' }, 'Runbook: ', link(['runbooks', runbook.replace(/^.*\/|\.md$/g, '')], runbook)))
}

// Each line of a finding with its object, if it has one. Several objects may have the same text.
function allLines({ evidence, objects = [] }) {
  const left = [...objects]
  return evidence.map((text) => {
    const at = left.findIndex((object) => object.evidence === text)
    return at < 0 ? { evidence: text } : left.splice(at, 1)[0]
  })
}

// The findings with only their lines about the `wanted` objects.
export const findingsAbout = (wanted) => h('div', { id: 'findings' }, findings().map((one) => {
  const lines = (one.objects ?? []).filter((object) => wanted(object, one))
  return lines.length > 0 && finding(one, lines.slice(0, MOST_LINES))
}))

// A column with each row's findings. Objects and rows with the same key belong together, and a row may have several; `to` links to a row's page.
// A row shows only the findings that `applies` accepts.
export function findingColumn(objectKey, rowKey, to, applies = () => true) {
  const byKey = new Map()
  for (const one of findings()) for (const key of (one.objects ?? []).map((object) => objectKey(object, one))) byKey.set(key, (byKey.get(key) ?? new Set()).add(one))
  const of = (row) => [...new Set([rowKey(row)].flat().flatMap((key) => [...byKey.get(key) ?? []]))]
    .filter((one) => applies(row, one))
  const text = ({ id, severity }) => `${severity === 'critical' ? 'critical: ' : ''}${LABELS.get(id) ?? words(id)}`
  return { name: 'Findings', kind: 'findings', value: (row) => of(row).reduce((sum, { severity }) => sum + (severity === 'critical' ? 100 : 1), 0),
    also: (row) => of(row).map(text).join(' '), show: (row) => of(row).map((one) => h('span', { class: `tag ${one.severity}`, title: one.summary }, to(row, text(one)))) }
}

// Says why a list may lack findings.
export function findingsNote() {
  const { value, error } = doctor()
  return error ? ` Findings are unknown: ${error.message}.` : !value && ' Findings are loading…'
}

const member = ({ hostname, address, state, replica }) => h('li', {},
  h('a', { href: `//${encodeURIComponent(hostname)}:${address.split(':')[1]}/` }, hostname), ` (${address}): ${state}`,
  replica !== 'none' && (replica === 'silent' ? ', no reply from its replica' : `, replica ${replica}`))

// Nothing for a master of Apache Mesos.
export function health() {
  const { value: report, error } = doctor()
  if (error) return error.status !== 404 && section('Health', note(`Unknown. ${error.message}.`))
  if (!report) return section('Health', note('Checking…'))
  return section('Health',
    report.findings.map((one) => finding(one, allLines(one))),
    h('p', {}, !report.findings.length && h('span', { class: 'good' }, report.complete ? 'No findings. ' : 'No findings about the masters. '),
      report.quorum && `The quorum is ${report.quorum}. `, `Masters that may still fail: ${report.failure_tolerance}. `,
      report.complete && link(['findings'], 'Earlier findings')),
    h('ul', {}, report.masters.map(member)),
    report.not_checked.map((text) => note('Not checked: ', text)))
}

const episodeColumns = [
  { name: 'Started', value: (e) => e.started, show: (e) => moment(e.started) },
  { name: 'Cleared', value: (e) => e.ended ?? Number.MAX_VALUE, show: (e) => (e.ended ? `${moment(e.ended)}, after ${span(e.ended - e.started)}` : 'ongoing') },
  { name: 'Finding', value: (e) => LABELS.get(e.id) ?? words(e.id), show: (e) => h('span', { class: `tag ${e.severity}`, title: e.summary }, LABELS.get(e.id) ?? words(e.id)) },
  { name: 'Object', kind: 'name', value: (e) => e.object?.name ?? '', show: ({ object }) => object && (linkTo(object, object.name) ?? object.name) },
  { name: 'Evidence', kind: 'text', value: (e) => e.evidence },
]

// All that the leader remembers.
export function earlierFindings() {
  const { history } = read('doctor', { since: Number.MAX_SAFE_INTEGER })
  return { title: 'Earlier findings', body: !history ? note('Only the leader remembers findings.') : [
    note(`This leader knows the findings since ${moment(history.known_since)}.`,
      history.restricted && ' ACLs restrict your view, so findings and their evidence may be missing.'),
    table('episodes', episodeColumns, history.episodes, { sort: '-Started', empty: 'No findings in that time' })] }
}
