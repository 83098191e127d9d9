// The records that arrive while a page follows a topic.
//
// A pause only freezes the list. The stream stays open, because a new one could not fetch all that was written in between.

// The bounds of what a tail keeps. Beyond them it drops its oldest records, and counts those.
const maxRecords = 5000
const maxCharacters = 32 << 20

const rowsAtOnce = 500

export class Tail {
  connected = false
  problem     // the last error since the stream connected
  skipped = 0 // records that the console has omitted because they arrived too fast
  dropped = 0
  waiting = 0 // records that have arrived since the pause began
  #kept = []  // {record, characters}, the oldest first
  #characters = 0
  #frozen     // the records at the start of the pause; undefined while the tail runs
  #rows = rowsAtOnce
  #stream
  #closed = false

  // connect opens the stream of events at a URL, and calls changed after each.
  connect(address, changed) {
    if (this.#closed) return
    const stream = this.#stream = new EventSource(address)
    const on = (name, handle) => stream.addEventListener(name, event => {
      handle(event.data)
      changed()
    })
    on('open', () => Object.assign(this, { connected: true, problem: undefined }))
    on('message', data => this.add(JSON.parse(data), data.length))
    on('skipped', data => { this.skipped += JSON.parse(data).records })
    on('problem', data => { this.problem = JSON.parse(data) })
    on('error', () => {
      // The browser reconnects after a lost connection, but not after an error response.
      if (stream.readyState === EventSource.CLOSED) setTimeout(() => this.connect(address, changed), 2000)
      this.problem ??= { message: 'The connection to the console is lost. The page is reconnecting.' }
    })
  }

  close() {
    this.#closed = true
    this.#stream?.close()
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
