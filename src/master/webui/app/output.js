// The end of a task's stdout and stderr, without the lines that Mesos logs there when all is well.
import { h, link, note } from './dom.js'
import { followed, logView } from './pages/sandbox.js'
import { part } from './sources.js'

const FIRST_BYTES = 8000
// The same lines as in cli/src/mesos/executor_log.rs.
const INFO = /I\d{4} [\d:.]{15} +\d+ (?:(?:exec|executor|default_executor|fetcher|checker_process|health_checker|logging|openssl|process)\.cpp|\w+\.rs):\d+\](?:.* process trees:\n\[(?: +|[^]*?\n)\]|.*)\n/g
const LAUNCHER = /^(?:Marked '\/' as rslave|Changing root to \/|Preparing rootfs at '|Executing pre-exec command '|Overwriting environment variable ').*\n/gm

function stream(agent, file, name) {
  const { text } = followed(agent, file, FIRST_BYTES)
  const own = name === 'stderr' ? text.replace(INFO, '').replace(LAUNCHER, '') : text
  return own ? logView(own, name) : note('No output')
}

export function output(agent, sandbox) {
  return h('div', { class: 'streams' }, ['stdout', 'stderr'].map((name) => {
    const file = `${sandbox}/${name}`
    return h('div', {}, link(['agents', agent, 'browse'], name, { file }), part(() => stream(agent, file, name)))
  }))
}
