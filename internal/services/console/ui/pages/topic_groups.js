// The groups that consume a topic.

import { get, path } from '../api.js'
import { groupTable } from './groups.js'
import { loadTopic, titled, top } from './topic.js'

export default {
  title: titled('consumers'),
  every: 3_000,
  loads: page => ({ topic: loadTopic(page), groups: signal => get(path('topics', page.params.topic, 'groups'), signal) }),
  draw: page => [top(page, '/consumers'), page.part('groups', ({ groups }) => groupTable(page, groups, 'No group reads this topic.'))],
}
