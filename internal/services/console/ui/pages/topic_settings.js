// The settings of a topic.

import { get, path } from '../api.js'
import { changer } from '../parts.js'
import { settings } from '../settings.js'
import { loadTopic, titled, top } from './topic.js'
import { clone } from './topics.js'

const create = changer('topics', 'manage', undefined, { operation: 'create' })

const address = ({ params }) => path('topics', params.topic, 'configs')

export default {
  title: titled('settings'),
  every: 5_000,
  loads: page => ({ topic: loadTopic(page), configs: signal => get(address(page), signal) }),
  draw: page => [
    top(page, '/settings', create('Clone settings', () => clone(page), { disabled: !page.data.topic || !page.data.configs })),
    page.part('configs', ({ configs }) => settings(page, configs, address(page), 'topic')),
  ],
}
