// What a cluster without topics offers.

import { get, path, post, put } from './api.js'
import { cluster } from './cluster.js'
import { h } from './dom.js'
import { button, problem, say } from './parts.js'
import { may } from './session.js'

const sample = 'sample-orders' // the topic, and its connector

// firstSteps is shown in place of the topics.
export function firstSteps(page) {
  const { adding, failure } = page.memory.sample ?? {}
  const possible = cluster?.connect.length > 0 && may('topics', 'manage', sample, { operation: 'create' }) && may('connectors', 'manage', sample)
  return h('div', { class: 'first', key: 'first' },
    h('p', h('strong', 'There are no topics. '), possible && `A connector can write 1,000 sample orders to a new topic, ${sample}.`),
    possible && button(adding ? 'Working…' : 'Add sample data', () => add(page), { class: 'main', disabled: adding }),
    failure && problem(failure))
}

async function add(page) {
  page.memory.sample = { adding: true }
  page.draw()
  try {
    const worker = path('connect', cluster.connect[0])
    const kind = (await get(`${worker}/plugins`)).plugins.find(p => p.class.endsWith('.DatagenConnector'))
    if (!kind) throw new Error(`The Connect cluster ${cluster.connect[0]} has no DatagenConnector.`)
    await post('/topics', { name: sample, partitions: 3 }).catch(e => { if (e.code !== 'TOPIC_ALREADY_EXISTS') throw e })
    // A connector with the name of an earlier one would continue from its offsets, and write nothing.
    const name = `${sample}-${Date.now().toString(36)}`
    await put(`${worker}/connectors/${name}/config`, { config: {
      'connector.class': kind.class, 'kafka.topic': sample, quickstart: 'orders', iterations: '1000', 'max.interval': '500',
      'key.converter': 'org.apache.kafka.connect.storage.StringConverter',
      'value.converter': 'org.apache.kafka.connect.json.JsonConverter', 'value.converter.schemas.enable': 'false',
    } })
    say(`Created topic ${sample} and connector ${name}.`)
    page.go(`${path('topics', sample)}?live=yes`)
  } catch (failure) {
    page.memory.sample = { failure }
    say(failure.message) // the page may show the new topic by now
    page.draw()
  }
}
