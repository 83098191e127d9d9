// The dialog for every change that deletes, resets, moves or overwrites. It shows only what it has read itself, and applies only that.

import { dialog } from './dialog.js'
import { h } from './dom.js'
import { cut } from './format.js'
import { loading, notice, problem } from './parts.js'

const refreshEvery = 1000

// changeDialog takes the options of dialog, except these:
//
//	load     async before => a preview of api.js. It is called again, with the former one, if the state has changed before act
//	fields   (state, values, redraw) => the content
//	button   a label, or state => a label or false
//	act      async (preview, values, isOpen); by default it applies the preview
//	refresh  async preview => a later one, for a count that grows while the dialog is open
//	merges   true if load merges the user's edits into a changed state; otherwise the dialog enters them again
export async function changeDialog({ load, fields, button, act = now => now.apply(), refresh, type, merges, ...options }) {
  let now, failure, conflict, redraw, box, open = true, busy = false
  let unedited = {}, edits = [], overridden = []
  // reenter puts the user's edits into the fields of a new state, and notes which of the state's new values they hide.
  const reenter = () => {
    const form = box.querySelector('form'), before = unedited
    unedited = Object.fromEntries(new FormData(form))
    overridden = []
    for (const [name, value] of edits) {
      const control = form.elements.namedItem(name)
      if (!control || control.options && ![...control.options].some(o => o.value === value)) continue
      if (control.type === 'checkbox') control.checked = value !== undefined
      else if (value !== undefined) {
        const label = control.labels?.[0]?.firstChild.textContent ?? name
        if (![before[name], value].includes(unedited[name])) overridden.push(`${label} would be ${cut(unedited[name] || 'empty', 200)}`)
        control.value = value
      }
      redraw() // other fields may depend on this one
    }
  }
  const read = async () => {
    const before = now
    now = failure = undefined
    redraw()
    await load(before).then(answer => { now = answer }, e => { failure = e })
    redraw()
    if (now) reenter()
  }
  const follow = async () => {
    await new Promise(resolve => setTimeout(resolve, refreshEvery))
    const before = now, later = open && !busy && before && await refresh(before).catch(() => before) // the change reports an error that lasts
    if (later && !busy && now === before) now = later
    if (open) redraw(), follow()
  }
  const label = () => now && (typeof button === 'function' ? button(now.state) : button)
  const result = await dialog({
    ...options, button: label, type: () => label() ? type : undefined,
    fields: (values, draw, element) => {
      if (!redraw) queueMicrotask(() => { read(); if (refresh) follow() })
      redraw = draw
      box = element
      return [
        conflict && h('div', { role: 'alert', key: 'conflict' }, notice('warn', conflict.message, now && [
          ' Check the current state below.', overridden.length > 0 && ` Your edits are kept. Without them, ${overridden.join(', and ')}.`,
        ])),
        failure ? problem(failure, read) : now ? fields(now.state, values, draw) : loading(),
      ]
    },
    act: async (values, isOpen) => {
      busy = true
      try {
        return await act(now, values, isOpen)
      } catch (e) {
        if (e.code !== 'CHANGED' || !isOpen()) throw e
        conflict = e
        // The name that confirms a deletion is typed again, because the user decides on another effect.
        edits = merges ? [] : Object.keys({ ...values, ...unedited }).filter(name => name !== 'typed' && values[name] !== unedited[name])
          .map(name => [name, values[name]])
        await read()
        return false
      } finally {
        busy = false
      }
    },
  })
  open = false
  return result
}
