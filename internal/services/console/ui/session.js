// The user, the user's rights, and the clusters of the console. Pages hide what the API would refuse.

import { get, post } from './api.js'

// session is the answer of /api/session. Without one the pages show everything, and the API decides.
export let session = { user: null, signOut: false, clusters: [], rights: null }

export async function loadSession() {
  session = await get('/session').catch(() => session)
}

const levels = ['view', 'read', 'write', 'operate', 'manage']

// may reports whether the user has a right on a name, or without a name on any of the kind.
// A level of the rights file includes the lower ones. With ACLs it does not: a user who may write need not be allowed to read.
// ACLs also divide a level: `only` names the Kafka operation of a control, or its Connect cluster, as {operation, worker}.
export function may(kind, level, name, only = {}) {
  const applies = r => r.kind === kind && (name === undefined || matches(r.pattern, name))
  return (session.rights?.some(r => applies(r) && levels.indexOf(r.level) >= levels.indexOf(level)) ?? true) &&
    aclsAllow(kind, level, name, only)
}

// aclsAllow is the part of may that the ACLs of a Kafka user decide, for a permission that only the brokers ask for.
export const aclsAllow = (kind, level, name, only = {}) =>
  session.acls?.some(o => o.kind === kind && o.level === level && offers(o, name, only)) ?? true

// offers reports whether an entry of session.acls covers a control.
export function offers(offer, name, only) {
  const fits = key => !offer[key] || !only[key] || offer[key] === only[key]
  const covers = patterns => patterns?.some(pattern => matches(pattern, resourceOf(offer.kind, name)))
  return fits('operation') && fits('worker') && (name === undefined || covers(offer.allow) && !covers(offer.deny))
}

// resourceOf returns the name whose ACLs apply: the topic of a subject, and the group of a connector.
function resourceOf(kind, name) {
  if (kind === 'subjects') return name.replace(/^:\.[^:]*:/, '').replace(/-(key|value)$/, '')
  return kind === 'connectors' ? `connect-${name}` : name
}

// readOnly reports whether the user may change nothing.
export const readOnly = () => session.rights?.every(r => r.level === 'view' || r.level === 'read') ?? false

// matches compares a name with a pattern in which * stands for any text.
export function matches(pattern, name) {
  const [first, ...rest] = pattern.split('*'), last = rest.pop()
  if (last === undefined) return name === first
  let at = name.startsWith(first) ? first.length : -1
  for (const part of rest) if (at >= 0 && (at = name.indexOf(part, at)) >= 0) at += part.length
  return at >= 0 && name.slice(at).endsWith(last)
}

export async function signOut() {
  location.href = (await post('/session/end')).url
}
