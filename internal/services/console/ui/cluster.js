// What all pages need to know about the cluster: its name, whether its state is current, and which services the console has.

import { get } from './api.js'

// cluster is the last answer of /api/cluster, null before the first.
export let cluster = null

let changed = () => {}
let asked = null

// onCluster sets the function that is called after each answer.
export const onCluster = f => { changed = f }

// load requests /api/cluster. Concurrent callers share one request.
export const load = () => asked ??= get('/cluster').then(answer => {
  cluster = answer
  changed()
  return answer
}).finally(() => { asked = null })

// known returns the last answer, and requests one if there is none.
export const known = async () => cluster ?? load()
