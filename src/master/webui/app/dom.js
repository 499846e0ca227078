// Elements and facts. Text always enters as text, never as HTML: names come from frameworks.

const SVG = new Set(['svg', 'polyline', 'polygon'])
const HANDLERS = ['onclick', 'oninput', 'onsubmit']
const present = (child) => child !== undefined && child !== null && child !== false && child !== ''

export function h(name, attributes = {}, ...children) {
  const element = SVG.has(name) ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name)
  for (const [key, value] of Object.entries(attributes)) {
    if (HANDLERS.includes(key)) element[key] = value
    else if (value === true) element.toggleAttribute(key, true)
    else if (value !== undefined && value !== null && value !== false) element.setAttribute(key, value)
  }
  element.append(...children.flat(Infinity).filter(present))
  return element
}

// Gives an element these children by changing only what differs, so that focus, selection and scrolling stay.
export function patch(element, ...children) {
  patchChildren(element, h('div', {}, children))
}

function patchChildren(element, wanted) {
  const nodes = [...wanted.childNodes]
  const kept = new Set(nodes.map((node) => node.id).filter(Boolean))
  nodes.forEach((node, i) => {
    // An element with an id stays itself when others come and go before it.
    const same = node.id && [...element.childNodes].slice(i).find((old) => old.id === node.id)
    while (same && element.childNodes[i] !== same) element.childNodes[i].remove()
    const old = element.childNodes[i]
    if (!old || (!same && kept.has(old.id))) element.insertBefore(node, old ?? null)
    else if (old.nodeName !== node.nodeName) old.replaceWith(node)
    else if (node.nodeType !== Node.TEXT_NODE) patchElement(old, node)
    else if (!node.data.startsWith(old.data)) old.data = node.data
    else if (node.length > old.length) old.appendData(node.data.slice(old.length))
  })
  while (element.childNodes.length > nodes.length) element.lastChild.remove()
}

function patchElement(old, node) {
  if (old.open) node.open = true
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name)
  for (const { name, value } of node.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value)
  for (const name of HANDLERS) old[name] = node[name]
  if (old.nodeName === 'INPUT' && old.value !== node.value) old.value = node.value
  const { value } = node
  patchChildren(old, node)
  if (old.nodeName === 'SELECT' && old.value !== value) old.value = value
}

// An address within the UI: parts of the path are escaped.
export function href(parts, query) {
  return `#/${parts.map(encodeURIComponent).join('/')}${query ? `?${new URLSearchParams(query)}` : ''}`
}

export const link = (parts, text, query) => h('a', { href: href(parts, query) }, text)

// A link that a framework gave. Only the web is linked: "javascript:" is an address, too.
export function foreignLink(address) {
  return /^https?:\/\//i.test(address) ? h('a', { href: address, rel: 'noopener noreferrer' }, address) : address
}

// Pairs of a name and a value; those without a value are left out.
export function facts(pairs) {
  return h('dl', { class: 'facts' }, pairs.filter(([, value]) => present(value)).map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)]))
}

export const button = (text, onclick, more) => h('button', { type: 'button', onclick, ...more }, text)
export const tools = (...children) => h('div', { class: 'tools' }, children)
export const note = (...text) => h('p', { class: 'quiet' }, text)
export const section = (title, ...children) => h('section', { id: title.toLowerCase().replaceAll(' ', '-') }, h('h2', {}, title), children)
export const cards = (...sections) => h('div', { class: 'cards' }, sections)
