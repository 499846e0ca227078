// What is offered to whom just now.
import { agentColumn, frameworkColumn } from '../columns.js'
import { resources, short } from '../format.js'
import { read } from '../sources.js'
import { table } from '../table.js'

export function offers() {
  const columns = [
    { name: 'Offer', value: (offer) => offer.id, show: (offer) => short(offer.id) },
    frameworkColumn((offer) => offer.framework_id),
    { name: 'Role', kind: 'name', value: (offer) => offer.allocation_info?.role },
    agentColumn((offer) => offer.slave_id),
    { name: 'Resources', kind: 'text', value: (offer) => offer.resources.cpus, show: (offer) => resources(offer.resources) },
  ]
  return { title: 'Offers', body: table('offers', columns, read('frameworks').frameworks.flatMap((framework) => framework.offers), { empty: 'No framework holds an offer' }) }
}
