// The service that a task is a replica of. Mesos has no such field, so it comes from a label, or is guessed from the task's name.
// This mirrors service.rs and drain/groups.rs of the crate `outcomes`, because tasks arrive by the event stream, also from Apache masters; the suite `triage` compares the two.
import { isJob } from './declared.js'
import { tally } from './format.js'
import { isLive } from './model.js'

const LABEL = 'mesos.service'
const UUID = /[\da-f]{8}(?:[-_][\da-f]{4}){3}[-_][\da-f]{12}/gi
const MARK = '\0' // stands for a UUID
const WORD = /[-._ :/#]+([^-._ :/#]*)|^([^-._ :/#]+)/g
const GENERATED = /^(?:\0|\d+|(?=\D*\d)[\da-f]{8,})$/i
const TRIMMED = /[^-._ :/#](?:.*[^-._ :/#])?/s
const PORT = /(?<!\d)\d{3,5}(?!\d)/
const LAST_DIGITS = /(?<!\d)\d+$/

// Marathon, Aurora and Singularity give all replicas one name, so a number in it is part of the service's name.
const namesTheService = (name, id) => /\.(?:instance-|marathon-)?\0/.test(id)
  || (/(?:^|-)\d+-\0$/.test(id) && name.split(/[./]/).length > 2)
  || (id.startsWith(name) && /(?:^|-)\d{13}-\d+(?:-|$)/.test(id))

// Removes generated words, with the separators before them. `keeps` gets each one's position among them, from 1.
function withoutGeneratedWords(name, keeps) {
  let generated = 0
  return name.replace(WORD, (all, word, first) => (GENERATED.test(word ?? first) && !keeps(++generated, word ?? first) ? '' : all))
}

// Without generated words, or else without the digits at its end.
function stem(name) {
  const rest = withoutGeneratedWords(name, () => false)
  return (rest === name ? name.replace(LAST_DIGITS, '') : rest).replaceAll(MARK, '').match(TRIMMED)?.[0]
}

function derive(name, id) {
  if (!name || name.includes(MARK) || !namesTheService(name, id)) return stem(name || id) ?? '(numbered)'
  // A task of a Marathon pod is named after its container alone.
  const [pod, container] = id.split('.instance-\0.')
  return container?.startsWith(name) ? `${pod}.${name}` : name
}

const labelOf = (task) => task.labels?.find(({ key, value }) => key === LABEL && value)?.value

export const serviceOf = (task) => (task.service ??= labelOf(task) ?? derive(task.name.replace(UUID, MARK), task.id.replace(UUID, MARK)))

// Each service that a task may belong to: "redis-6379-0" gives "redis", "redis-6379" and itself.
function possibleNames(task) {
  const whole = task.name || task.id
  const marked = whole.replace(UUID, MARK)
  if (labelOf(task) || namesTheService(marked, task.id.replace(UUID, MARK))) return [serviceOf(task)]
  const partial = [1, 2, 3].map((kept) => withoutGeneratedWords(marked, (position) => position <= kept)).filter((name) => !name.includes(MARK))
  const withPorts = withoutGeneratedWords(marked, (_, word) => /^\d{3,5}$/.test(word))
  if (PORT.test(withPorts) && !withPorts.includes(MARK)) partial.push(withPorts)
  return new Set([serviceOf(task), ...partial, whole])
}

// Each set of tasks that may be one service, the listed services first. `framework` is null if it spans several.
function possibleServices(tasks) {
  const groups = new Map()
  function add(framework, name, task) {
    const key = JSON.stringify([framework, name])
    if (!groups.has(key)) groups.set(key, { framework, name, members: [] })
    groups.get(key).members.push(task)
  }
  for (const task of tasks) add(task.framework_id, serviceOf(task), task)
  const listed = new Set(groups.values())
  for (const { framework, name: listedName, members } of listed) {
    const own = members.filter((task) => serviceOf(task) === listedName)
    // Two frameworks that each count their tasks both have a "task-0", by coincidence.
    const hasOneName = own.every((task) => task.name === own[0].name)
    for (const task of own) {
      for (const name of possibleNames(task)) {
        if (name !== listedName) add(framework, name, task)
        const resemblesService = PORT.test(name) || task.statuses.some((status) => typeof status.healthy === 'boolean')
        if (name === listedName || hasOneName || resemblesService) add(null, name, task)
      }
    }
  }
  const isReplicated = ({ framework, members }) => (framework ? members.length > 1 : members.some((task) => task.framework_id !== members[0].framework_id))
  return [...groups.values()].filter((group) => listed.has(group) || isReplicated(group))
}

// The services that have all their working replicas on this agent, the largest first. `isRunning` excludes unhealthy tasks and those out of contact.
export function outages({ tasks, frameworks }, agent, isRunning) {
  const live = tasks.filter((task) => isLive(task) && !isJob(task))
  const affected = new Set(live.filter((task) => task.slave_id === agent).map(serviceOf))
  const related = live.filter((task) => affected.has(serviceOf(task)))
  const namesakeKey = (task) => JSON.stringify([frameworks.get(task.framework_id)?.name, serviceOf(task)])
  const namesakes = tally(related, namesakeKey)
  const found = new Map()
  for (const { framework, name, members } of possibleServices(related)) {
    // Several runs of one scheduler, with one task each, are judged together.
    if (members.length === 1 && namesakes.get(namesakeKey(members[0])) > 1) continue
    const running = members.filter(isRunning)
    const healthy = running.filter((task) => task.statuses.at(-1)?.healthy)
    const replicas = [healthy, running, members].find((list) => list.length > 0)
    const key = JSON.stringify(replicas.map((task) => [task.framework_id, task.id]))
    if (!found.has(key) && replicas.every((task) => task.slave_id === agent)) found.set(key, { framework, name, replicas: replicas.length })
  }
  return [...found.values()].sort((a, b) => b.replicas - a.replicas)
}
