// The records that arrive while a page follows a topic.
//
// A pause only freezes the list. The stream stays open, because a new one could not fetch all that was written in between.

import { request } from './api.js'

// The bounds of what a tail keeps. Beyond them it drops its oldest records, and counts those.
const maxRecords = 5000
const maxCharacters = 32 << 20

const rowsAtOnce = 500

const retryAfter = 2000
const silenceLimit = 30_000 // the console sends something every 10 s
const maxGaps = 20

export class Tail {
  connected = false
  problem     // the last error since the stream connected
  skipped = 0 // records that the console has omitted because they arrived too fast
  dropped = 0
  gaps = []   // sentences about records that could not be shown
  held = ''   // a sentence about open transactions
  waiting = 0 // records that have arrived since the pause began
  #kept = []  // {record, characters}, the oldest first
  #characters = 0
  #frozen     // the records at the start of the pause; undefined while the tail runs
  #rows = rowsAtOnce
  #id         // the position up to which all events have been applied
  #stream     // aborts the current request
  #closed = false

  // connect reads the events at an address of the API until close, and calls changed after each. After any failure it continues from
  // the last id. EventSource would forget that id at an error response, and cannot read the error.
  async connect(address, changed) {
    while (!this.#closed) {
      const failure = await this.#read(address, changed).catch(e => e)
      this.connected = false
      this.problem = failure?.status ? failure : this.problem ?? { message: 'The connection to the console is lost. The page is reconnecting.' }
      changed()
      await new Promise(resolve => setTimeout(resolve, retryAfter))
    }
  }

  async #read(address, changed) {
    const stream = this.#stream = new AbortController(), pending = []
    let silence, rest = ''
    const heard = () => {
      clearTimeout(silence)
      silence = setTimeout(() => stream.abort(), silenceLimit)
    }
    try {
      heard()
      const answer = await request(address, { signal: stream.signal, headers: { ...this.#id && { 'Last-Event-ID': this.#id } } })
      const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader()
      Object.assign(this, { connected: true, problem: undefined, held: '' })
      for (let part; !(part = await reader.read()).done; changed()) {
        heard()
        const events = (rest + part.value).split('\n\n')
        rest = events.pop()
        for (const text of events) this.#receive(Object.fromEntries(text.split('\n').map(line => line.split(/: (.*)/s))), pending)
      }
    } finally {
      clearTimeout(silence)
    }
  }

  // receive holds an event back until an id follows, since a new stream would repeat it.
  #receive({ event = 'record', data, id }, pending) {
    if (event === 'problem') this.problem = JSON.parse(data)
    else if (event === 'held') this.held = JSON.parse(data).message
    else if (data) pending.push([event, data])
    if (!id) return
    this.#id = id
    for (const [event, data] of pending.splice(0)) {
      const content = JSON.parse(data)
      if (event === 'record') this.add(content, data.length)
      else if (event === 'skipped') this.skipped += content.records
      else this.gaps = [...this.gaps, content.message].slice(-maxGaps)
      if (event === 'restart') this.#clear()
    }
  }

  // clear forgets the records, whose offsets new ones will have too.
  #clear() {
    this.#kept = []
    this.#characters = 0
    this.resume()
  }

  close() {
    this.#closed = true
    this.#stream?.abort()
  }

  add(record, characters) {
    this.#kept.push({ record, characters })
    this.#characters += characters
    if (this.paused) this.waiting++
    while (this.#kept.length > maxRecords || this.#characters > maxCharacters) {
      this.#characters -= this.#kept.shift().characters
      this.dropped++
    }
  }

  get paused() { return this.#frozen !== undefined }

  pause() { this.#frozen ??= [...this.#kept] }

  resume() {
    this.#frozen = undefined
    this.#rows = rowsAtOnce
    this.waiting = 0
  }

  // size is how many records the list can show.
  get size() { return (this.#frozen ?? this.#kept).length }

  // records are those of the list, the newest first.
  get records() { return (this.#frozen ?? this.#kept).slice(-this.#rows).map(kept => kept.record).reverse() }

  // showOlder lengthens the list. It pauses, since the new rows would otherwise move away.
  showOlder() {
    this.pause()
    this.#rows += rowsAtOnce
  }
}
