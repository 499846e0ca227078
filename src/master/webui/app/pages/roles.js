// Roles with their weights, quotas and what they have.
import { setQuota, setWeight } from '../actions.js'
import { button, tools } from '../dom.js'
import { resources } from '../format.js'
import { read } from '../sources.js'
import { table } from '../table.js'

const columns = [
  { name: 'Role', kind: 'name', value: (role) => role.name },
  { name: 'Weight', kind: 'number', value: (role) => role.weight },
  { name: 'Frameworks', kind: 'number', value: (role) => role.frameworks.length },
  ...[['Guaranteed', (role) => role.quota?.guarantee], ['Limit', (role) => role.quota?.limit], ['Allocated', (role) => role.allocated], ['Offered', (role) => role.offered],
    ['Reserved', (role) => role.reserved]].map(([name, of]) => ({
    name, kind: 'text', value: (role) => of(role)?.cpus ?? 0, show: (role) => resources(of(role), name === 'Limit') || '-' })),
  { name: 'Actions', show: (role) => tools(button('Edit weight', () => setWeight(role)), role.name !== '*' && button('Edit quota', () => setQuota(role))) },
]

export function roles() {
  return { title: 'Roles', body: [tools(button('Set weight', () => setWeight()), button('Set quota', () => setQuota())), table('roles', columns, read('roles').roles)] }
}
