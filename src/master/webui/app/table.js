// Tables whose filter, order and page stand in the address: ?tasks.filter=web&tasks.sort=-Started&tasks.page=2.
import { button, h, tools } from './dom.js'
import { redraw } from './sources.js'

const PAGE = 50
const collator = new Intl.Collator(undefined, { numeric: true })
const compare = (a, b) => (typeof a === 'number' && typeof b === 'number' ? a - b : collator.compare(a ?? '', b ?? ''))

export const query = () => new URLSearchParams(location.hash.replace(/^[^?]*/, ''))

export function remember(name, view) {
  const all = query()
  for (const [key, value] of Object.entries(view)) {
    if (value) all.set(`${name}.${key}`, value)
    else all.delete(`${name}.${key}`)
  }
  const address = new URL(document.URL)
  address.hash = `${location.hash.split('?')[0] || '#/'}${String(all) && `?${all}`}`
  history.replaceState(null, '', address)
  redraw()
}

// The rows that have each word of the filter somewhere.
function matching(rows, columns, filter) {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean)
  if (!words.length) return rows
  return rows.filter((row) => {
    const text = columns.flatMap((c) => [c.value?.(row), c.also?.(row)]).filter((value) => typeof value === 'string').join(' ').toLowerCase()
    return words.every((word) => text.includes(word))
  })
}

function cell(column, row) {
  const value = column.value?.(row)
  const title = column.kind === 'name' && [value, column.also?.(row)].filter(Boolean).join('\n')
  return h('td', { class: column.kind, 'data-name': column.value && column.name, title }, column.show ? column.show(row) : value)
}

// A table of a few rows, in the order given.
//
// A column is { name, value?: row => text or number to sort and filter by, show?: row => what is shown, also?: row => more text to
// filter by, kind?: 'number', 'text' (wrapped), 'name' (cut off where room is short) or another class of the style sheet }.
export function plainTable(columns, rows, { empty = 'None', head = (c) => h('th', { scope: 'col', class: c.kind }, c.name) } = {}) {
  if (!rows.length) return h('p', { class: 'quiet' }, empty)
  return h('div', { class: 'wide' }, h('table', {}, h('thead', {}, h('tr', {}, columns.map(head))),
    h('tbody', {}, rows.map((row) => h('tr', {}, columns.map((column) => cell(column, row)))))))
}

// `sort` is the name of a column, with "-" before it for descending order. The column `then` orders rows that are equal.
// Rows for which `leads` is true come first, until the reader chooses an order.
export function table(name, columns, rows, options = {}) {
  const { empty, sort: usual = columns[0].name, then, leads } = options
  const asked = (key) => query().get(`${name}.${key}`) ?? ''
  const named = (order) => columns.find((c) => c.value && c.name === order.replace(/^-/, ''))
  const order = named(asked('sort')) ? asked('sort') : usual
  const [by, sign] = [named(order), order.startsWith('-') ? -1 : 1]
  const second = then && named(then)
  const found = matching(rows, columns, asked('filter')).map((row) => [by.value(row), row, second?.value(row)])
    .sort((a, b) => sign * compare(a[0], b[0]) || (second ? compare(a[2], b[2]) : 0))
  if (leads && !asked('sort')) found.sort((a, b) => leads(b[1]) - leads(a[1]))
  const pages = Math.ceil(found.length / PAGE)
  const page = Math.max(1, Math.min(parseInt(asked('page')) || 1, pages))
  const first = (page - 1) * PAGE
  const shown = found.slice(first, first + PAGE).map(([, row]) => row)

  const head = (c) => h('th', { scope: 'col', class: c.kind, 'aria-sort': c === by && (sign < 0 ? 'descending' : 'ascending'), 'aria-label': c.name },
    c.value && button(c.name, () => remember(name, { sort: c === by && sign > 0 ? `-${c.name}` : c.name, page: null })))
  const turn = (text, to) => pages > 1 && button(text, () => remember(name, { page: to > 1 && to }), { disabled: to < 1 || to > pages })
  const filter = h('input', { type: 'search', placeholder: 'Filter', 'aria-label': `Filter ${name}`, value: asked('filter'),
    oninput: ({ target }) => remember(name, { filter: target.value, page: null }) })
  const count = pages > 1 ? `${first + 1} to ${first + shown.length} of ${found.length}` : `${found.length} of ${rows.length}`
  return h('div', { id: `table-${name}` }, rows.length > 0 && tools(filter, h('span', {}, count), turn('Previous', page - 1), turn('Next', page + 1)),
    plainTable(columns, shown, { head, empty: rows.length ? 'Nothing matches' : empty }))
}
