// The question before each change: its settings, a preview of what it touches, and the master's refusal if one comes.
import { button, h, note, patch, tools } from './dom.js'
import { attempt, outdate } from './sources.js'

let drawPreview = null

// A preview follows the cluster while its question is open.
export const drawDialog = () => drawPreview?.()

export const field = (label, name, attributes) => h('label', {}, h('span', {}, label), h('input', { name, ...attributes }))

// `preview` and `change` get the values of the `fields` by name. `verb` stands on the button. Where nothing has to be typed the focus
// begins on Cancel, so that a second Enter changes nothing.
export function ask({ verb, subject, fields = [], optional = !fields.length, preview, change }) {
  const values = () => Object.fromEntries(new FormData(form))
  const [touched, refusal] = [h('div'), h('p', { class: 'bad', role: 'alert' })]
  const confirm = h('button', { class: 'confirm' }, verb)
  const form = h('form', { onsubmit: submit, oninput: drawDialog }, h('h2', { id: 'question' }, `${verb} `, h('bdi', {}, subject)),
    h('div', { class: 'fields' }, fields), touched,
    h('footer', {}, refusal, tools(button('Cancel', () => dialog.close(), { autofocus: optional }), confirm)))
  const dialog = h('dialog', { 'aria-labelledby': 'question' }, form)
  let sent = false

  function draw() {
    const { made, problem } = attempt(() => preview(values()))
    patch(touched, problem ? h('p', { class: 'bad' }, problem.message) : made ?? note('Loading…'))
    confirm.disabled = sent || !made || Boolean(problem)
  }

  async function submit(event) {
    event.preventDefault()
    sent = true
    patch(refusal)
    draw()
    try {
      await change(values())
      dialog.close()
    } catch (error) {
      patch(refusal, error.message, error.unanswered && '. The change may still have been applied')
    }
    sent = false
    outdate()
  }

  dialog.addEventListener('close', () => {
    if (drawPreview === draw) drawPreview = null
    dialog.remove()
  })
  drawPreview = draw
  outdate()
  draw()
  document.body.append(dialog)
  dialog.showModal()
}
