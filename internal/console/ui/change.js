// The dialog for every change that deletes, resets, moves or overwrites. It shows only what it has read itself, and applies only that.

import { dialog } from './dialog.js'
import { h } from './dom.js'
import { loading, notice, problem } from './parts.js'

const refreshEvery = 1000

// changeDialog takes the options of dialog, except these:
//
//	load     async before => a preview of api.js. It is called again, with the former one, if the state has changed before act
//	fields   (state, values, redraw) => the content
//	button   a label, or state => a label or false
//	act      async (preview, values, isOpen); by default it applies the preview
//	refresh  async preview => a later one, for a count that grows while the dialog is open
export async function changeDialog({ load, fields, button, act = now => now.apply(), refresh, type, ...options }) {
  let now, failure, conflict, redraw, open = true, busy = false
  const read = async () => {
    const before = now
    now = failure = undefined
    redraw()
    await load(before).then(answer => { now = answer }, e => { failure = e })
    redraw()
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
    fields: (values, draw) => {
      if (!redraw) queueMicrotask(() => { read(); if (refresh) follow() })
      redraw = draw
      return [
        conflict && h('div', { role: 'alert', key: 'conflict' }, notice('warn', conflict.message, now && ' Check the current state below.')),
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
