// The recurring jobs of `mesos run`. This mirrors job.rs of the crate `outcomes`.

const LABEL = 'mesos.run-job'
const LATE = 120 // seconds for which a run may be due
const REPORTED = 600 // seconds for which a missed run is a problem at least

// Any framework can write anything into the label.
const text = (value) => (typeof value === 'string' ? value : '')
const time = (value) => (Number.isSafeInteger(value) ? value : undefined)

function parsed(label) {
  try {
    return JSON.parse(label)
  } catch {
    return undefined
  }
}

const run = (one) => one && {
  slot: time(one.slot), task: text(one.task), result: text(one.result), detail: text(one.detail),
  ended: time(one.time),
}

// Undefined unless the framework is that of a recurring job.
export function jobOf({ id, name, labels = [], connected, active, unregistered_time: removed } = {}) {
  const job = !removed && parsed(labels.find(({ key }) => key === LABEL)?.value)
  if (!job || typeof job !== 'object') return undefined
  const { missed } = job
  return {
    framework: id, name, schedule: `${text(job.schedule)} (${text(job.time_zone)})`,
    isSubscribed: connected && active,
    paused: job.paused === true, handled: time(job.handled), next: time(job.next),
    current: run(job.current), last: run(job.last),
    missed: missed && { slot: time(missed.last), cause: text(missed.cause), noticed: time(missed.time) },
  }
}

// The latest run that was missed, while that is a problem.
export function missedRun({ paused, missed, last }, now = Date.now() / 1000) {
  const isOver = last?.slot > missed?.slot && now >= missed.noticed + REPORTED
  return !paused && !isOver && missed
}

// The state in `mesos service list`.
export function jobState(job, now = Date.now() / 1000) {
  if (job.paused) return 'paused'
  if (job.last && job.last.result !== 'succeeded') return 'failed'
  if (missedRun(job, now) || now > job.next + LATE || job.handled > now + LATE) return 'missed'
  if (!job.isSubscribed) return 'down'
  return job.current ? 'running' : 'scheduled'
}
