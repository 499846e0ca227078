// All frameworks, and one with its tasks.
import { tearDown } from '../actions.js'
import { model } from '../cluster.js'
import { frameworkColumn, taskTable } from '../columns.js'
import { findingColumn, findingsAbout, findingsNote } from '../doctor.js'
import { button, facts, foreignLink, link, note, section, tools } from '../dom.js'
import { explanation } from '../explain.js'
import { resources, rolesOf, span, tally, when } from '../format.js'
import { isActive } from '../model.js'
import { attempt, read } from '../sources.js'
import { table } from '../table.js'

export const life = (f) => (f.unregistered_time ? 'completed' : f.recovered ? 'not reregistered' : !f.connected ? 'disconnected' : f.active ? 'active' : 'inactive')

// What frameworks use and are offered has no events.
const summaries = () => new Map(read('state-summary').frameworks.map((f) => [f.id, f]))
const ownerOf = (object) => (object.kind === 'framework' ? object.id : object.framework_id)
const text = (name, value) => ({ name, kind: 'name', value: (f) => value(f) || '-' })
const time = (name, key) => ({ name, value: (f) => f[key], show: (f) => when(f[key]) })

export function frameworks() {
  const [all, summary] = [[...model().frameworks.values()], summaries()]
  const running = tally(model().tasks.filter(isActive), (task) => task.framework_id)
  const held = (name, key) => {
    const of = (f) => summary.get(f.id)?.[key] ?? {}
    return { name, value: (f) => of(f).cpus ?? 0, show: (f) => resources({ cpus: of(f).cpus, gpus: of(f).gpus, mem: of(f).mem }) || '-' }
  }
  const who = [frameworkColumn((f) => f.id), text('Host', (f) => f.hostname), text('User', (f) => f.user), text('Roles', (f) => rolesOf(f).join(', ')),
    text('Principal', (f) => f.principal)]
  return { title: 'Frameworks', body: [
    table('frameworks', [...who, { name: 'State', value: life }, { name: 'Tasks', kind: 'number', value: (f) => running.get(f.id) ?? 0 },
      held('Allocated', 'used_resources'), held('Offered', 'offered_resources'),
      findingColumn(ownerOf, (f) => f.id, (f, name) => link(['frameworks', f.id], name))], all.filter((f) => !f.unregistered_time)),
    note(findingsNote()),
    section('Completed frameworks', table('completed', [...who, time('Registered', 'registered_time'), time('Ended', 'unregistered_time')],
      all.filter((f) => f.unregistered_time), { sort: '-Ended' })),
  ] }
}

export function framework({ framework: id }) {
  const found = model().frameworks.get(id)
  if (!found) return { title: `Framework ${id}`, body: note('The master has no record of this framework, or you may not view it.') }
  const summary = attempt(summaries).made?.get(id)
  return { title: `Framework ${found.name || id}`, body: [
    findingsAbout((object) => ownerOf(object) === id),
    tools(!found.unregistered_time && button('Tear down', () => tearDown(found)), link(['services'], 'Its services', { 'services.framework': id })),
    facts([
      ['State', life(found)], ['Id', id], ['Web', found.webui_url && foreignLink(found.webui_url)], ['Host', found.hostname], ['User', found.user],
      ['Roles', rolesOf(found).join(', ')], ['Principal', found.principal], ['Registered', when(found.registered_time)],
      ['Reregistered', found.reregistered_time !== found.registered_time && when(found.reregistered_time)], ['Ended', when(found.unregistered_time)],
      ['Failover timeout', span(found.failover_timeout ?? 0)], ['Allocated', resources(summary?.used_resources)], ['Offered', resources(summary?.offered_resources)],
      ['Capabilities', found.capabilities.join(', ')]]),
    section('Tasks', taskTable(model().tasks.filter((task) => task.framework_id === id), 'Framework')),
    !found.unregistered_time && explanation(id),
  ] }
}
