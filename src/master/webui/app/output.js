// The end of a task's stdout and stderr, without the lines that Mesos logs there when all is well.
import { h, link, note } from './dom.js'
import { followed, logView } from './pages/sandbox.js'
import { part } from './sources.js'

const FIRST_BYTES = 8000
// The same rule as in cli/src/mesos/task_output.rs.
const INFO = /^I\d+ +\S+ +\S+ +(?:(?:exec|executor|default_executor|fetcher|logging|process)\.cpp|\S+\.rs)(?::\d+)?\].*\n/gm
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
