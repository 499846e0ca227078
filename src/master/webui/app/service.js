// The service that a task is a replica of. Mesos has no such field, so it is derived from the task's name.
// This mirrors outcomes/src/service.rs, because tasks arrive by the event stream, also from Apache masters; the suite `triage` compares the two.

const UUID = /[\da-f]{8}(?:[-_][\da-f]{4}){3}[-_][\da-f]{12}/gi
const MARK = '\0' // stands for a UUID
const WORD = /[-._ :/#]+([^-._ :/#]*)|^([^-._ :/#]+)/g
const GENERATED = /^(?:\0|\d+|(?=\D*\d)[\da-f]{8,})$/i
const TRIMMED = /[^-._ :/#](?:.*[^-._ :/#])?/s
const LAST_DIGITS = /(?<!\d)\d+$/

// Marathon, Aurora and Singularity give all replicas one name, so a number in it is part of the service's name.
const namesTheService = (name, id) => /\.(?:instance-|marathon-)?\0/.test(id)
  || (/(?:^|-)\d+-\0$/.test(id) && name.split(/[./]/).length > 2)
  || (id.startsWith(name) && /(?:^|-)\d{13}-\d+(?:-|$)/.test(id))

// Without generated words and the separators before them, or else without the digits at its end.
function stem(name) {
  const rest = name.replace(WORD, (all, word, first) => (GENERATED.test(word ?? first) ? '' : all))
  return (rest === name ? name.replace(LAST_DIGITS, '') : rest).replaceAll(MARK, '').match(TRIMMED)?.[0]
}

function derive(name, id) {
  if (!name || name.includes(MARK) || !namesTheService(name, id)) return stem(name || id) ?? '(numbered)'
  // A task of a Marathon pod is named after its container alone.
  const [pod, container] = id.split('.instance-\0.')
  return container?.startsWith(name) ? `${pod}.${name}` : name
}

export const serviceOf = (task) => (task.service ??= derive(task.name.replace(UUID, MARK), task.id.replace(UUID, MARK)))
