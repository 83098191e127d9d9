// One record, as a link leads to it.

import { get, path, query } from '../api.js'
import { h } from '../dom.js'
import { link } from '../parts.js'
import { details, placeOf } from '../record.js'
import { loadTopic, top } from './topic.js'

export default {
  title: ({ params }) => `${params.topic}, record ${params.partition}/${params.offset}`,
  every: { topic: 5_000 },
  loads: page => ({
    topic: loadTopic(page),
    record: signal => get(placeOf(page.params.topic, page.params) + query({ isolation: page.query.get('isolation') }), signal),
  }),
  draw: page => [
    top(page, ''),
    page.part('record', r => details(page, r)),
    h('p', link(path('topics', page.params.topic) + query({ partition: page.params.partition, from: page.params.offset }), 'Show the records from here on')),
  ],
}
