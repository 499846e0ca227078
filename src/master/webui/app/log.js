// The end of a file on an agent, as it grows.
//
// Agents report only a file's size, which does not show that a task has rewritten it. So each
// reading also repeats the last piece of the text, and one of the earlier pieces in turn.
import { fromAgent } from './api.js'
import { registeredAgent } from './cluster.js'
import { h } from './dom.js'
import { need } from './sources.js'

export const PIECE = 50000 // bytes read at a time
const KEPT = 1000000 // bytes on the page, at most
const LONGEST_DROPPED_LINE = 1024 // characters
const REPLACEMENT = '\ufffd'
const LONGEST_INCOMPLETE = 3 // bytes of a character in UTF-8
const CUT_CHARACTER = /^\ufffd{1,3}/
// A terminal's sequences for colors, the cursor and the title, also one whose end is not written yet.
const ESCAPES = /\x1b(?:\[[0-?]*[ -/]*(?:[@-~]|$)|\][^\x07\x1b\n]*(?:\x07|\x1b\\)|[ -/]*[0-~]|$)/g
const CONTROLS = /[\x00-\x08\x0b\x0c\x0e-\x1f]/g

// The number of bytes of the damaged or incomplete character that ends at `end`. All bytes of an
// incomplete character arrive as one replacement character.
async function lastCharacterLength(read, end, most) {
  for (let length = Math.min(LONGEST_INCOMPLETE, most); length > 1; length--) {
    if ((await read({ offset: end - length, length })).data === REPLACEMENT) return length
  }
  return 1
}

// The bytes from `offset` to `end`. Only the last piece can grow, and it may be empty.
async function readPieces(read, offset, end) {
  const pieces = []
  for (let isLast = false; !isLast;) {
    const asked = Math.min(PIECE, end - offset)
    const { data } = asked > 0 ? await read({ offset, length: asked }) : { data: '' }
    // A character that was cut in two is read again, with its rest.
    const isSplit = data.endsWith(REPLACEMENT)
    const length = asked - (isSplit ? await lastCharacterLength(read, offset + asked, asked) : 0)
    pieces.push({ offset, length, text: isSplit ? data.slice(0, -1) : data })
    offset += length
    isLast = asked < PIECE
  }
  return pieces
}

// The pieces up to `size`, or undefined if the file no longer has the text that was read before.
async function extended(read, { pieces, size: known, turn }, size) {
  if (size < known) return undefined
  const [earlier, last] = [pieces.slice(0, -1), pieces.at(-1)]
  if (earlier.length > 0) {
    const { offset, length, text } = earlier[turn % earlier.length]
    if ((await read({ offset, length })).data !== text) return undefined
  }
  const added = await readPieces(read, last.offset, size)
  if (!added[0].text.startsWith(last.text)) return undefined
  return [...earlier, ...added].filter(({ offset }) => size - offset <= KEPT)
}

// A text that begins within the file lacks the start of its first line.
function textOf(pieces) {
  const text = pieces.map((piece) => piece.text).join('')
  if (pieces[0].offset === 0) return text
  const second = text.indexOf('\n') + 1
  const hasShortRest = second > 0 && second <= LONGEST_DROPPED_LINE && second < text.length
  return hasShortRest ? text.slice(second) : `…${text.replace(CUT_CHARACTER, '')}`
}

// The `text` of the last `first` bytes of a file, and of all that is added. It is `cut` unless it
// begins with the file. `rewritten` is when the file was last seen to change before its end.
export function followed(id, path, first) {
  const agent = registeredAgent(id)
  const read = (parameters) => fromAgent(agent, 'files/read', { path, ...parameters })
  return need(`tail ${id} ${first} ${path}`, async (before) => {
    const size = (await read({ offset: -1 })).offset
    // A file that runs away is caught up with.
    const goesOn = before && size - before.size < KEPT
    const longer = goesOn && await extended(read, before, size)
    const pieces = longer || await readPieces(read, Math.max(0, size - first), size)
    return {
      pieces, size, text: textOf(pieces), cut: pieces[0].offset > 0, turn: (before?.turn ?? 0) + 1,
      rewritten: goesOn && !longer ? Date.now() / 1000 : before?.rewritten,
    }
  })
}

const caret = (control) => `^${String.fromCharCode(control.charCodeAt(0) + 64)}`

export function logView(text, name) {
  const readable = text.replace(ESCAPES, '').replace(CONTROLS, caret)
  return h('div', { class: 'log', tabindex: 0, role: 'region', 'aria-label': name },
    h('pre', {}, readable))
}
