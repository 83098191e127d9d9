// Page loads the data of an open page and draws it. Each file in pages/ exports an object with
//
//	title  a string, or page => string
//	loads  page => {name: signal => promise}, the requests of the page
//	every  milliseconds between automatic reloads, for all requests or as {name: milliseconds}; none without it
//	draw   page => the content; called after each change

import { h, render } from './dom.js'
import { loading, problem } from './parts.js'

export class Page {
  data = {}    // results of the requests, by name
  failed = {}  // errors of the last attempts, by name
  memory = {}  // state of the page that is not in the address
  #closing = new AbortController()
  #turns = {}
  #timers = {}

  // root is the element for the content; go opens the page at another address.
  constructor(kind, params, root, go) {
    this.kind = kind
    this.params = params
    this.root = root
    this.go = go
  }

  get title() { return typeof this.kind.title === 'function' ? this.kind.title(this) : this.kind.title }

  // signal aborts when the page closes.
  get signal() { return this.#closing.signal }

  // query has the parameters of the address. All that selects what a page shows is there, so that addresses can be shared.
  get query() { return new URLSearchParams(location.search) }

  // ask changes parameters of the address and draws. An empty value removes the parameter.
  ask(values) {
    history.replaceState(history.state, '', this.#addressWith(values))
    this.draw()
  }

  // navigate is ask for a search: it adds an entry to the browser's history, so that Back returns to the search before.
  navigate(values) {
    const address = this.#addressWith(values)
    if (address !== this.#addressWith({})) history.pushState(null, '', address)
    this.draw()
  }

  #addressWith(values) {
    const query = this.query
    for (const [name, value] of Object.entries(values)) {
      if (value === undefined || value === null || value === '' || value === false) query.delete(name)
      else query.set(name, value)
    }
    return location.pathname + (query.size > 0 ? `?${query}` : '')
  }

  async open() {
    this.draw()
    await this.load()
  }

  close() {
    Object.values(this.#timers).forEach(clearTimeout)
    this.#closing.abort()
  }

  // load runs all requests, or those that are named, and draws after each answer.
  async load(...names) {
    const loads = Object.entries(this.kind.loads?.(this) ?? {}).filter(([name]) => names.length === 0 || names.includes(name))
    await Promise.all(loads.map(async ([name, load]) => {
      clearTimeout(this.#timers[name])
      const turn = this.#turns[name] = (this.#turns[name] ?? 0) + 1
      let data, failure
      try {
        data = await load(this.signal)
      } catch (e) {
        failure = e
      }
      if (this.signal.aborted || turn !== this.#turns[name]) return // the page has closed, or a later request replaces this one
      if (failure) this.failed[name] = failure
      else {
        this.data[name] = data
        delete this.failed[name]
      }
      this.draw()
      const every = typeof this.kind.every === 'object' ? this.kind.every[name] : this.kind.every
      if (every) this.#timers[name] = setTimeout(() => this.#again(name), every)
    }))
  }

  // A hidden page sends no requests.
  #again(name) {
    if (document.hidden) document.addEventListener('visibilitychange', () => this.load(name), { once: true, signal: this.signal })
    else this.load(name)
  }

  // part draws the result of a request. Before the first answer it shows that it loads, after an error the error. Older data stays
  // visible below the error.
  part(name, draw) {
    const failure = this.failed[name]
    if (!(name in this.data)) return failure ? problem(failure, () => this.load(name)) : loading()
    return [failure && problem(failure, () => this.load(name), 'The data below is stale.'), draw(this.data[name])]
  }

  draw() {
    if (this.signal.aborted) return
    document.title = `${this.title} · Millrace`
    let content
    try {
      content = this.kind.draw(this)
    } catch (e) {
      console.error(e)
      content = [h('h1', this.title), problem(e)]
    }
    render(this.root, content)
  }
}
