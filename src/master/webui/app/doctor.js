// The masters and the findings of `mesos doctor`. Any master reports them, also when none leads.
import { master } from './api.js'
import { h, note, section } from './dom.js'
import { want } from './sources.js'

const PAUSE = 5000

const finding = ({ severity, summary, evidence, remedy }) => h('div', { class: `notice finding ${severity}` },
  h('strong', {}, severity === 'critical' ? 'Critical: ' : 'Warning: ', summary), h('ul', {}, evidence.map((line) => h('li', {}, line))), remedy)

const member = ({ hostname, address, state, replica }) => h('li', {},
  h('a', { href: `//${encodeURIComponent(hostname)}:${address.split(':')[1]}/` }, hostname), ` (${address}): ${state}`, replica !== 'none' && `, replica ${replica}`)

// Nothing until the first answer, and nothing for a master of Apache Mesos.
export function health() {
  const { value: report, error } = want('doctor', () => master('doctor'), PAUSE)
  if (error) return error.status !== 404 && section('Health', note(`Unknown. ${error.message}.`))
  return report && section('Health',
    report.findings.map(finding),
    h('p', {}, !report.findings.length && h('span', { class: 'good' }, report.complete ? 'No findings. ' : 'No findings about the masters. '),
      report.quorum && `The quorum is ${report.quorum}. `, `Masters that may still fail: ${report.failure_tolerance}.`),
    h('ul', {}, report.masters.map(member)),
    report.not_checked.map((text) => note('Not checked: ', text)))
}
