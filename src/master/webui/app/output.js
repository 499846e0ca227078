// The end of a task's stdout and stderr, without the lines that Mesos logs there when all is well.
import { h, link, note } from './dom.js'
import { count } from './format.js'
import { followed, logView } from './log.js'
import { part } from './sources.js'

const FIRST_BYTES = 8000
const MOST_BYTES = 500000 // the executor logs every health check, which buries the task's own lines
// The same lines as in cli/src/mesos/files/executor_log.rs.
const INFO = /I\d{4} [\d:.]{15} +\d+ (?:exec|executor|default_executor|fetcher|checker_process|health_checker|logging|openssl|process)\.cpp:\d+\](?:.* process trees:\n\[(?: +|[^]*?\n)\]|.*)\n/g
const LAUNCHER = /^(?:Marked '\/' as rslave|Changing root to \/|Preparing rootfs at '|Executing pre-exec command '|Overwriting environment variable '|Prepared mount ).*\n/gm

const lineCount = (text) => text.split('\n').length

function ownErrors(agent, file, bytes) {
  const { text: all, cut } = followed(agent, file, bytes)
  const text = all.replace(INFO, '').replace(LAUNCHER, '')
  if (cut && bytes < MOST_BYTES && text.length < FIRST_BYTES / 4) return ownErrors(agent, file, MOST_BYTES)
  return { text, cut, hidden: lineCount(all) - lineCount(text) }
}

// A program's own lines can look like those of Mesos, so the page says that it hides some.
function omissions({ cut, hidden }, name) {
  const parts = [cut && 'This is only the end.',
    hidden > 0 && `Hidden: ${count(hidden, 'line')} in the form of Mesos's own log.`].filter(Boolean)
  return parts.length > 0 && note(`${parts.join(' ')} Open ${name} for more.`)
}

function stream(agent, file, name) {
  const own = name === 'stderr' ? ownErrors(agent, file, FIRST_BYTES) : followed(agent, file, FIRST_BYTES)
  return [own.text ? logView(own.text, name) : note('No output'), omissions(own, name)]
}

export function output(agent, sandbox, hasStarted) {
  return h('div', { class: 'streams' }, ['stdout', 'stderr'].map((name) => {
    const file = `${sandbox}/${name}`
    return h('div', {}, link(['agents', agent, 'browse'], name, { file }), hasStarted && part(() => stream(agent, file, name)))
  }))
}
