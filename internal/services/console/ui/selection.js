// Rows of a table that the user has ticked, and one action on all of them.

import { dialog } from './dialog.js'
import { h } from './dom.js'
import { plural } from './format.js'
import { button, loading, named, once, say, state } from './parts.js'

// selection returns the ticked rows of those that can be chosen. A table takes the result as its option select.
// label returns a text that tells a row from all others.
export function selection(page, rows, key, noun, label = row => row.name) {
  const keys = page.memory.ticked ??= new Set(), open = new Set(rows.map(key))
  for (const k of keys) if (!open.has(k)) keys.delete(k) // a new row with the name of a deleted one is not ticked
  const chosen = rows.filter(row => keys.has(key(row)))
  const set = (some, on) => {
    for (const row of some) on ? keys.add(key(row)) : keys.delete(key(row))
    page.draw()
  }
  return open.size > 0 && {
    chosen, label,
    box(title, some) {
      some = some.filter(row => open.has(key(row)))
      const checked = some.every(row => keys.has(key(row)))
      return some.length > 0 && h('input', { type: 'checkbox', 'aria-label': title, checked, onchange: e => set(some, e.target.checked) })
    },
    tools: (...buttons) => chosen.length > 0 &&
      [h('span', { class: 'push muted' }, `${plural(chosen.length, noun)} chosen`), buttons, button('Clear', () => set(chosen, false), { class: 'quiet' })],
    action: (verb, options) => button(verb, once(verb, async () => {
      set(await forEach(chosen, verb, plural(chosen.length, noun), { label, ...options }), false)
      page.load()
    }), { class: options.danger && 'danger' }),
  }
}

// forEach lists the rows in a dialog, acts on one after the other, and returns those that succeeded. A repeat with the same values
// takes only the others.
//
//	fields  the content above the list
//	load    async (row, before) => the preview of the action on a row, as for changeDialog
//	about   async (row, state of its preview) => what the user should know of a row before the action
//	confirm async (rows, values of the form) => false to return to the form
//	act     async (row, values of the form, preview); by default it applies the preview
//	danger  true if the action loses something; the user then types what, such as “2 topics”
async function forEach(rows, verb, what, { label, fields, load, about, confirm, act = (_, __, now) => now.apply(), danger }) {
  const title = `${verb} ${what}`, done = new Set(), notes = new Map(), failures = new Map(), previews = new Map()
  let redraw, applied, closed = false
  const read = async row => {
    try {
      previews.set(row, await load(row, previews.get(row)))
      notes.set(row, await about(row, previews.get(row).state))
    } catch (e) {
      previews.set(row, { apply: () => Promise.reject(e) })
      notes.set(row, h('span', { class: 'bad' }, e.message))
    }
  }
  const lookUp = async () => {
    for (const row of rows) {
      if (closed) return
      await read(row)
      redraw()
    }
  }
  const fail = async (row, e) => {
    if (load) await read(row)
    const again = previews.get(row)?.state !== undefined
    failures.set(row, [(again || !load) && h('div', { class: 'bad' }, e.message), load && notes.get(row)])
  }
  const note = row => done.has(row) ? state('done', 'good') : failures.has(row) ? failures.get(row)
    : about && (notes.get(row) ?? loading())
  await dialog({
    title, button: title, danger, wide: Boolean(about), type: danger ? what : undefined, ready: () => !about || notes.size === rows.length,
    fields: (_, draw) => {
      if (!redraw && about) lookUp()
      redraw = draw
      return [fields, h('table', h('tbody', rows.map(row => h('tr', h('td', named(label(row))), h('td', note(row))))))]
    },
    act: async (values, isOpen) => {
      if (confirm && !await confirm(rows, values)) return false
      if (applied !== JSON.stringify(values)) done.clear()
      applied = JSON.stringify(values)
      failures.clear()
      for (const row of rows.filter(row => !done.has(row))) {
        if (!isOpen()) break
        await act(row, values, previews.get(row)).then(() => done.add(row), e => fail(row, e))
        redraw()
      }
      if (done.size === rows.length) return say(`${title}: done.`)
      if (!isOpen()) throw new Error(`${title}: stopped after ${done.size}.`)
      throw new Error(`${failures.size} of ${rows.length} failed. With the same input, the button repeats only those.`)
    },
  })
  closed = true
  return [...done]
}
