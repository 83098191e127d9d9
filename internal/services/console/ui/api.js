// Requests to the API of the console.

// Failure is an error answer, or no answer. code is Kafka's name of the error, or the console's.
class Failure extends Error {
  constructor(code, message, status) {
    super(message)
    this.code = code
    this.status = status
  }
}

// root is what stands before the addresses of the pages and of the API: the prefix of a proxy, or that of one of several clusters.
export const root = new URL('.', import.meta.url).pathname.slice(0, -1)

// here is the address of the open page, without the root.
export const here = () => location.pathname.slice(root.length) || '/'

// path joins names to an address and escapes them: path('topics', 'a/b') is /topics/a%2Fb.
export const path = (...parts) => '/' + parts.map(encodeURIComponent).join('/')

// query returns the query string of an address. It leaves out empty values.
export function query(values) {
  const q = new URLSearchParams()
  for (const [name, value] of Object.entries(values)) {
    if (value !== undefined && value !== null && value !== '' && value !== false) q.append(name, value)
  }
  return q.size > 0 ? `?${q}` : ''
}

// Messages for answers that do not come from the API: a login, a proxy, or a console that is starting.
const messages = {
  401: 'The console requires a login. Reload the page.',
  503: 'The console is starting. Try again in a moment.',
}

// url is the full address of an operation. A relative one would not work on a page that was opened with a login in its address.
export const url = address => `${location.origin}${root}/api${address}`

// request returns the response if it is a success, and otherwise throws its error.
export async function request(address, options) {
  const answer = await fetch(url(address), options).catch(e => unreachable(e, changes(address, options?.method)))
  if (answer.ok) return answer
  const { error } = await answer.json().catch(() => ({}))
  if (error?.code === 'SIGN_IN') location.reload() // the session has ended; the console sends the browser to sign in, and back here
  const message = error?.message ?? messages[answer.status] ?? `The console answered ${answer.status} ${answer.statusText}.`
  const lost = !error && [502, 504].includes(answer.status) && changes(address, options?.method) // a proxy has given up waiting
  throw new Failure(error?.code, lost ? `${message} ${lost}` : message, answer.status)
}

// changes returns the warning for a request that changes something and has got no response, and false for a request that only reads.
function changes(address, method = 'GET') {
  const route = address.split('?')[0]
  if (method === 'GET' || /^\/preview\/|^\/sql$/.test(route) || method === 'POST' && /\/(validate|check|export)$/.test(route)) return false
  return /^\/topics\/[^/]+\/records$/.test(route) ? 'The record may have been written, so look for it before you try again.'
    : 'The change may have been made nevertheless, so check before you try again.'
}

function unreachable(e, warning) {
  if (e.name === 'AbortError') throw e
  throw new Failure('CONSOLE_UNREACHABLE', `The console does not answer. ${warning || 'Check that it is running.'}`, 0)
}

async function call(method, address, body, signal, conditions) {
  const answer = await request(address, {
    method, signal, body: body === undefined ? undefined : JSON.stringify(body),
    headers: { Accept: 'application/json', ...body !== undefined && { 'Content-Type': 'application/json' }, ...conditions },
  })
  return answer.json().catch(e => unreachable(e, changes(address, method)))
}

export const get = (address, signal) => call('GET', address, undefined, signal)
export const post = (address, body = {}, signal) => call('POST', address, body, signal)
export const put = (address, body = {}) => call('PUT', address, body)
export const patch = (address, body = {}) => call('PATCH', address, body)
export const remove = (address, body) => call('DELETE', address, body)

// preview reads the state on which a change is decided. It returns {state, version, apply}. apply makes the change, maybe with another
// body, and fails with the code CHANGED if the state is no longer the same.
export async function preview(method, address, body) {
  const { state, version } = await call(method, `/preview${address}`, body)
  return { state, version, apply: (given = body, at = address) => call(method, at, given, undefined, { 'If-Match': `"${version}"` }) }
}

// create makes a change that fails if it would replace something.
export const create = (method, address, body) => call(method, address, body, undefined, { 'If-None-Match': '*' })
