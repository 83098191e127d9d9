// Modal dialogs with forms.

import { h, render } from './dom.js'
import { visible } from './format.js'
import { named, problem, say } from './parts.js'

let opened = 0 // for unique ids: a dialog can open another

// dialog opens a dialog. It returns the result of act, or undefined after Cancel.
//
//	title   the heading
//	fields  (values, redraw, element) => the content; values are the current values of the form by name
//	button  the label of the submit button, or a function that returns it; without it there is only Close
//	act     (values, isOpen) => the work, maybe async. After an error, which it shows, or after false the dialog stays open.
//	        A second Escape or Back closes it during the work, so work in steps ends when isOpen() is false
//	ready   () => false while the user cannot decide yet
//	danger  true if the act loses something
//	type    a name that must be typed before the button works, for acts that delete data; or a function that returns it
//	wide    true for a dialog with a table or a large text
export function dialog({ title, fields, button: label, act, ready = () => true, danger, type: name, wide }) {
  const box = document.createElement('dialog'), id = `dialog-${++opened}`
  const opener = document.activeElement?.closest('.menu')?.firstChild ?? document.activeElement // a menu closes, and hides its buttons
  let failure, busy = false, result, button

  const values = () => {
    const form = box.querySelector('form')
    return form ? Object.fromEntries(new FormData(form)) : {}
  }
  const draw = () => {
    const controls = () => String(Object.keys(values())), before = controls()
    paint()
    if (controls() !== before) paint() // fields can depend on the initial values of others
    keepFocus(controls() !== before && before === '')
  }
  // A control that is disabled or removed loses the focus, and the fields of a dialog may arrive after it has opened.
  const keepFocus = arrived => {
    if (!box.open || box !== [...document.querySelectorAll('dialog[open]')].at(-1)) return
    const focused = document.activeElement
    if (!arrived && focused !== box && box.contains(focused) && !focused.disabled) return
    const first = selector => [...box.querySelectorAll(selector)].find(e => !e.disabled && e.checkVisibility())
    ;(first('[autofocus]') ?? first('input, select, textarea') ?? first('.actions button'))?.focus({ preventScroll: !arrived })
  }
  const paint = () => {
    const now = values(), type = typeof name === 'function' ? name() : name
    button = typeof label === 'function' ? label() : label
    render(box, h('form', { method: 'dialog', oninput: draw, onsubmit: submit },
      h('h2', { id }, title),
      h('div', { class: 'fields' }, fields?.(now, draw, box),
        type !== undefined && field(['Type ', h('strong', named(type)), ' to confirm'], input('typed', '', { autocomplete: 'off', spellcheck: 'false' }))),
      failure && problem(failure),
      h('div', { class: 'actions' },
        h('button', { type: 'button', disabled: busy, onclick: event => { if (event.detail < 2) box.close() } }, button ? 'Cancel' : 'Close'),
        button && h('button', {
          class: danger ? 'danger' : 'main', disabled: busy || !ready() || type !== undefined && now.typed !== type && now.typed !== visible(type),
          onclick: event => { if (event.detail > 1) event.preventDefault() }, // the first click of the two may have brought this button here
        }, busy ? 'Working…' : button))))
  }
  const submit = async event => {
    event.preventDefault()
    const given = values()
    if (busy || !button) return
    busy = true
    failure = undefined
    draw()
    try {
      result = await act(given, () => box.open)
      if (result !== false) {
        result ??= true
        box.close()
      }
    } catch (e) {
      failure = e
      if (!box.open) say(e.message)
    }
    busy = false
    draw()
  }

  return new Promise(resolve => {
    box.setAttribute('aria-labelledby', id)
    if (wide) box.className = 'wide'
    box.addEventListener('cancel', event => { if (busy) event.preventDefault() })
    box.addEventListener('close', () => {
      box.remove()
      if (document.activeElement === document.body) opener?.focus({ preventScroll: true })
      resolve(result || undefined)
    })
    draw()
    document.body.append(box)
    box.showModal()
  })
}

// field is a control with a label and maybe a hint.
export const field = (label, control, hint) => h('label', { class: 'field', key: control.props.name }, h('span', label), control, hint && h('small', hint))

// row puts fields side by side if the dialog is wide enough.
export const row = (...fields) => h('div', { class: 'row', key: `${fields[0].props.key} row` }, ...fields)

// input is an input element: a line of text unless props has another type.
export const input = (name, value, props) => h('input', { name, value, ...props })

// nameInput is an input element for the name of something new. A space at an end would be invisible, and make it another name.
export const nameInput = (name, props) => input(name, '', {
  autocomplete: 'off', spellcheck: 'false', pattern: '\\S(.*\\S)?', title: 'A name cannot begin or end with a space', ...props,
})

// area is a text field with several lines.
export const area = (name, value, props) => h('textarea', { name, value, rows: 6, spellcheck: 'false', onkeypress: leaveOneLine, ...props })

// leaveOneLine has Enter go to the next text field from a text area that looks like one line, where a line feed would be invisible.
// Shift+Enter still inserts one.
function leaveOneLine(event) {
  const { target } = event
  if (event.key !== 'Enter' || event.shiftKey || target.rows > 1 || target.value.includes('\n')) return
  event.preventDefault()
  const controls = [...target.form?.elements ?? []]
  controls.slice(controls.indexOf(target) + 1).find(e => e.matches('input:not([type=checkbox]), textarea') && e.checkVisibility())?.focus()
}

// choice is a select element. Each option is [value, label], or a value that is its own label.
export const choice = (name, value, options, props) => h('select', { name, value, ...props },
  options.map(o => Array.isArray(o) ? o : [o, o]).map(([value, label]) => h('option', { key: String(value), value }, label))) // with keys, the selection stays when options come and go

// tick is a checkbox.
export const tick = (name, label, checked, props) => h('label', { class: 'tick', key: name }, h('input', { type: 'checkbox', name, value: 'yes', checked, ...props }), h('span', label))
