// Unit tests of the modules without a page. The function runs in a page of the console and returns the failures.
async () => {
  const { bytes, count, percent, plural, ranges, span, time, visible } = await import('/format.js')
  const { h, render } = await import('/dom.js')
  const { indent, members, pretty } = await import('/json.js')
  const { diff } = await import('/diff.js')
  const { plan } = await import('/plan.js')
  const { read, write } = await import('/properties.js')
  const { path, query } = await import('/api.js')
  const { breakable } = await import('/parts.js')
  const { formatted } = await import('/record.js')
  const { conditionOf, isCondition, readSize, readSpan, readTime } = await import('/typed.js')
  const { conditionsFor, whyNone } = await import('/record_search.js')
  const { Tail } = await import('/record_tail.js')
  const { graph, lagGraph, trimmed } = await import('/chart.js')
  const { matches, offers } = await import('/session.js')
  const { unreadWarnings } = await import('/pages/group.js')
  const { csv } = await import('/pages/sql.js')
  const { complete, topicsIn } = await import('/sql_editor.js')
  const { rebased } = await import('/connector_form.js')
  const { reasons } = await import('/compatibility.js')
  const { topicConfigs } = await import('/pages/topics.js')
  const { named } = await import('/parts.js')
  const { withOptions } = await import('/pages/links.js')
  const { failedRecordLinks } = await import('/connector_skip.js')
  const wrong = []
  const same = (what, got, want) => {
    if (JSON.stringify(got) !== JSON.stringify(want)) wrong.push(`${what} is ${JSON.stringify(got)}, not ${JSON.stringify(want)}`)
  }
  const fails = (what, f, message) => {
    try {
      f()
      wrong.push(`${what} does not fail`)
    } catch (e) {
      if (!e.message.includes(message)) wrong.push(`${what} fails with ${e.message}`)
    }
  }

  same('the flags of a promotion', withOptions('`millrace link promote --ignore-unchecked` accepts that; `millrace link back --force`, --groups'),
    'the option “Promote although a kind of state could not be checked” accepts that; `millrace link back --force`, --groups')
  same('a bare flag', withOptions('--ignore-members leaves'), 'the option “Do not wait for groups that have members at the source” leaves')
  const failedAt = offset => ({ trace: `Tolerance exceeded in error handler at topic t, partition 0, offset ${offset}: bad` })
  same('the links to bad records', failedRecordLinks({ tasks: [failedAt(1), failedAt(1), {}, failedAt(2)] }).length, 2)
  same('an unknown size', bytes(null), '–')
  same('a size', [0, 1023, 1024, 5_000_000_000].map(bytes), ['0 B', '1023 B', '1.0 KiB', '4.7 GiB'])
  same('a count', [0, 1234567].map(count), ['0', '1,234,567'])
  same('a plural', [1, 2].map(n => plural(n, 'record')), ['1 record', '2 records'])
  same('the warnings for a partition without a leader', unreadWarnings([{ end: null, committedLag: null, withoutCommit: 0 }]),
    ['The group may have more unread records in 1 partition whose offsets are unavailable.'])
  same('a span', [604_800_000, 5_400_000, 1500, 0].map(span), ['7 days', '90 minutes', '1,500 ms', '0 ms'])
  same('a share', [percent(1, 3), percent(0, 0)], ['33%', '–'])
  same('ranges', [ranges([0, 1, 2, 3, 7]), ranges([4, 5]), ranges([])], ['0–3, 7', '4, 5', ''])
  same('a time', [time(-1), time(new Date(2026, 1, 3, 4, 5, 6, 7).getTime())], ['–', '2026-02-03 04:05:06.007 UTC'])
  same('a printed time', [time(1e12), time(1e12, 'second'), '2001-09-09 03:46:40 +02:00', '2001-09-09 01:46:40Z'].map(text => readTime(text)), Array(4).fill(1e12))

  // A tail keeps what arrives during a pause, up to its bounds.
  const tail = new Tail(), arrive = (from, to, size = 1) => { for (let n = from; n < to; n++) tail.add(n, size) }
  arrive(0, 2)
  tail.pause()
  arrive(2, 1200)
  same('a paused tail', [tail.records, tail.waiting], [[1, 0], 1198])
  tail.resume()
  same('a resumed tail', [tail.records[0], tail.records.length, tail.size], [1199, 500, 1200])
  tail.showOlder()
  tail.showOlder()
  same('the older records of a tail', [tail.records.length, tail.paused], [1200, true])
  tail.resume()
  arrive(1200, 6000)
  same('a full tail', [tail.size, tail.dropped], [5000, 1000])
  arrive(0, 40, 1 << 20)
  same('a tail of large records', tail.size, 32)

  same('a name that turns around', visible('a\u202egpj.exe\n'), 'a\\u202egpj.exe\\u000a')
  same('where a long name breaks', breakable('log.retention_ms:of-orders,all').map(([, part]) => part), ['log.', 'retention_', 'ms:', 'of-orders,', 'all'])

  same('JSON', pretty('{"a":[1,{"b":null}],"c":{},"d":"x,{\\"y\\":1}"}'), '{\n  "a": [\n    1,\n    {\n      "b": null\n    }\n  ],\n  "c": {},\n  "d": "x,{\\"y\\":1}"\n}')
  same('a large number', pretty('[12345678901234567890.10]'), '[\n  12345678901234567890.10\n]')
  same('formats with JSON', ['json', 'kafka', 'text'].map(format => typeof formatted({ format, text: '{}' })), ['object', 'object', 'string'])
  const long = `["${'\\"x'.repeat(1_500_000)}"]`
  same('a long text', pretty(long).length, long.length + 4)
  same('JSON that was cut off', pretty('{"a":"tru'), '{\n  "a": "tru')
  same('kinds', indent('{"a":"b"}').filter(([kind]) => kind), [['name', '"a"'], ['text', '"b"']])

  same('a difference', diff('a\nb\nc\nd', 'a\nc\nx\nd'), [[' ', 'a'], ['-', 'b'], [' ', 'c'], ['+', 'x'], [' ', 'd']])
  same('no difference', diff('a', 'a'), [[' ', 'a']])

  same('settings', read(' a = b=c \n# no\n\nd='), { a: 'b=c', d: '' })
  for (const settings of [{ a: 'b', c: '' }, { a: 'two\nlines' }, { a: ' ' }, { '#a': 'b' }, { a: '{"b":1}' }]) same('settings there and back', read(write(settings)), settings)
  fails('a line without a value', () => read('nothing'), 'name=value')

  same('an address', path('topics', 'a/b ü?#%'), '/topics/a%2Fb%20%C3%BC%3F%23%25')
  same('a query', query({ a: '', b: null, c: 0, d: 'x&y' }), '?c=0&d=x%26y')

  same('typed spans', ['2 days', '90m', '1.5 h', '5', '2 dogs', '-1'].map(readSpan), [172_800_000, 5_400_000, 5_400_000, null, null, null])
  same('typed sizes', ['1 GiB', '500MB', '2k', '7 days'].map(readSize), [2 ** 30, 5e8, 2048, null])
  const noon = Date.UTC(2026, 1, 3, 12) // the browser has UTC
  same('typed times', ['2026-02-03 11:00', '11:00', '-1h', '1 hour ago', '2026-02-03T12:00:00+01:00', '13:00', '2026-02-30', '25:00', 'soon', ''].map(text => readTime(text, noon)),
    [...Array(5).fill(noon - 3_600_000), noon - 23 * 3_600_000, null, null, null, null])
  for (const text of ['orderId = 4711', 'value.a.b>1', "key = 'x'", "not (item like 'a%')", 'total between 1 and 2', 'note is null', 'value.item = tea']) same(text, isCondition(text), true)
  for (const text of ['4711', 'level=error', 'this is wrong', 'not found in cache', '"id":7', '<b>']) same(text, isCondition(text), false)
  same('conditions for a text', conditionsFor("o'7", [{ value: { text: `{"a":{"b c":"o'7"},"d":"o'77"}` } }, { value: null }]), [`value.a."b c" = 'o''7'`])
  for (const [address, found, want] of [
    ['text=a', { scanned: 3, total: 3 }, 'None of 3 records matches.'],
    ['where=a>1', { total: 0 }, 'There are no records here.'],
    ['partition=1&from=99', { total: 3 }, 'There are no records in partition 1, from offset 99 on.'],
    ['from=time:5', { total: 3 }, 'There are no records from this time on.'],
    ['exactKey=a', { total: 0 }, 'There are no records here.'],
    ['isolation=read_committed', { total: 0 }, 'There are no committed records here.'],
    ['where=rowoffset>9', { total: 3 }, 'There are no records within the partitions, offsets and times that the condition allows.'],
  ]) same(`the empty search ${address}`, whyNone(new URLSearchParams(address), { scanned: 0, ...found }), want)
  same('conditions that were meant', ['a = "it\'s"', 'a.b:paid', '"a b": 7,', '"key": null', 'two words'].map(conditionOf),
    ["a = 'it''s'", "a.b = 'paid'", 'value."a b" = 7', 'value.key is null', null])
  same('fields', [...members('{"n": 12345678901234567890, "a":{"b":[{"c":1},2],"e":{}},"a.b":"x,}","cut":"of')],
    [['n', '12345678901234567890'], ['a.b', '[{"c":1},2]'], ['"a.b"', '"x,}"']])
  same('topics of a statement', topicsIn('select * FROM table(a.b) x join "c-d" using (key)'), ['a.b', 'c-d'])
  same('completions', ['from ', 'join a-', 'select a.', 'sel', "x = 'sel", 'select '].map(text => complete(text, ['a-b', 'order'], ['a.c']).offers),
    [['"a-b"', '"order"'], ['"a-b"'], ['a.c'], ['select'], [], []])
  same('patterns of rights', [['a*', 'ab'], ['*', ''], ['a*b*c', 'abbc'], ['a', 'ab'], ['ab*b', 'ab'], ['a.c', 'abc']].map(both => matches(...both)), [true, true, true, false, false, false])
  const deleting = { kind: 'subjects', operation: 'delete', allow: ['a', 'b*'], deny: ['bb'] }
  same('subjects of an ACL', ['a-key', ':.x:a-value', 'ba', 'bb-value', 'c'].map(name => offers(deleting, name, {})), [true, true, true, false, false])
  same('operations of an ACL', ['delete', 'write'].map(operation => offers(deleting, 'a', { operation })), [true, false])
  same('workers of an ACL', ['w', 'x'].map(worker => offers({ kind: 'connectors', worker: 'w', allow: ['connect-a'] }, 'a', { worker })), [true, false])
  same('CSV', csv([{ name: 'a' }, { name: 'b' }], [['=1+1', '-5'], ['x"\n', null]]), `"a","b"\r\n"'=1+1",-5\r\n"x""\n",\r\n`)
  same('numbers in CSV', csv([{ name: 'a' }, { name: 'b', type: 'number' }], [['007', '12345678901234567890'], ['1.10', '1.10']]),
    `"a","b"\r\n"'007","'12345678901234567890"\r\n"'1.10",1.10\r\n`)
  same('an hour of one digit', readTime('2026-02-03 9:30'), noon - 150 * 60_000)
  same('the JSON of Connect', read('{"name": "c", "config": {"topics": "t"}}'), { topics: 't' })
  same('edits after a conflict', rebased({ a: '1', b: '1', c: '1' }, { a: '2', b: '1' }, { a: '1', b: '3', c: '1', d: '4' }),
    { a: '2', b: '3', d: '4' })
  same('a space at the end of a name', named('a b ').children, ['a b␣'])
  same('reasons of a registry', reasons([
    "{errorType:'X', description:'It's new', additionalInfo:'a'}", '{oldSchemaVersion: 1}', "{oldSchema: '{}'}"]),
    ["It's new.", 'The conflict is with version 1.'])
  const attempt = (...given) => { try { return topicConfigs(...given) } catch { return 'refused' } }
  same('the retention of a new topic', [['delete', '', 'retention.ms=30 days'], ['', '2 days', ''], ['', '', ''], ['', '7', ''],
    ['', '1 day', 'retention.ms=5'], ['delete', '', 'cleanup.policy=compact']].map(given => attempt(...given)),
  [{ 'retention.ms': '2592000000', 'cleanup.policy': 'delete' }, { 'retention.ms': '172800000' }, {}, 'refused', 'refused', 'refused'])

  // An hour of lag with a gap: the graph has its ends, two stretches, and a name that says what it shows.
  const figure = document.createElement('div'), lag = Array.from({ length: 360 }, (_, i) => i >= 100 && i < 110 ? null : i * 1000)
  render(figure, graph(trimmed({ start: noon, stepMs: 10_000, series: { lag } }), lagGraph))
  same('the name of a graph', figure.querySelector('svg').getAttribute('aria-label'), 'Lag since 12:00 UTC: from 0 to 359K, at most 359K')
  same('the axes of a graph', [...figure.querySelectorAll('.scale span, .times span')].map(e => e.textContent), ['400K', '200K', '0', '12:00', '12:29', '12:59 UTC'])
  same('the stretches of a graph', figure.querySelector('.curve').getAttribute('d').match(/M[^L]+/g), ['M0 100.0', 'M110 72.5'])

  let seed = 42
  const dice = n => (seed = seed * 48271 % 2147483647) % n

  const root = document.body.appendChild(document.createElement('div'))
  render(root, h('input', { name: 'a', value: 'x' }), h('p', 'one'))
  const field = root.firstChild
  field.value = 'typed'
  field.focus()
  render(root, h('p', 'two'), h('input', { name: 'b', value: 'x' }))
  same('a field with another name', root.lastChild.value, 'x')
  render(root, h('input', { key: 1, name: 'a', value: 'x' }), h('p', 'one'))
  const kept = root.firstChild
  kept.value = 'typed'
  kept.focus()
  render(root, h('p', 'two'), h('input', { key: 1, name: 'a', value: 'x' }))
  same('a field that moved', [root.lastChild === kept, kept.value, document.activeElement === kept], [true, 'typed', true])
  render(root, h('input', { key: 1, name: 'a', value: 'y' }))
  same('a field with a new value', kept.value, 'y')
  render(root, h('p', { title: '"><b>' }, '<b>&amp;</b>'))
  same('markup', [root.textContent, root.querySelector('b')], ['<b>&amp;</b>', null])
  // Lists that change at random: the document has the items in their order, and items with the same key keep their elements.
  const elements = new Map()
  for (let round = 0; round < 300; round++) {
    const items = Array.from({ length: dice(12) }, (_, i) => i).sort(() => dice(3) - 1).filter(() => dice(4) > 0)
    render(root, items.map(i => i % 4 === 0 ? `text ${i} ` : i % 4 === 1 ? h('i', `${i} `) : h('b', { key: i }, `${i} `)))
    const want = items.map(i => i % 4 === 0 ? `text ${i} ` : `${i} `).join('')
    if (root.textContent !== want) wrong.push(`round ${round}: the document has ${root.textContent}, not ${want}`)
    const now = new Map([...root.querySelectorAll('b')].map(b => [b.textContent, b]))
    for (const [key, b] of now) if (elements.has(key) && elements.get(key) !== b) wrong.push(`round ${round}: item ${key} has a new element`)
    elements.clear()
    for (const [key, b] of now) elements.set(key, b)
  }
  root.remove()

  // Plans for random clusters: replicas are spread evenly, and a plan that was carried out needs no other.
  for (let round = 0; round < 200; round++) {
    const brokers = Array.from({ length: 1 + dice(6) }, (_, i) => ({ id: i * 3, rack: dice(2) ? `r${dice(3)}` : null }))
    const partitions = Array.from({ length: dice(40) }, (_, partition) => {
      const all = [...Array(8).keys()].map(i => i * 3).sort(() => dice(3) - 1)
      return { topic: 't', partition, replicas: all.slice(0, 1 + dice(Math.min(3, brokers.length))) }
    })
    const wanted = dice(2) ? 1 + dice(brokers.length) : null
    const after = new Map(partitions.map(p => [p.partition, p.replicas]))
    for (const p of plan(partitions, brokers, wanted)) after.set(p.partition, p.after)
    for (const p of partitions) {
      const on = after.get(p.partition)
      if (new Set(on).size !== (wanted ?? p.replicas.length) || on.some(id => !brokers.some(b => b.id === id))) wrong.push(`round ${round}: partition ${p.partition} goes from ${p.replicas} to ${on}`)
    }
    if (new Set(brokers.map(b => b.rack)).size === 1 || (wanted ?? 1) === 1 && partitions.every(p => (wanted ?? p.replicas.length) === 1)) {
      const load = brokers.map(b => partitions.filter(p => after.get(p.partition).includes(b.id)).length)
      if (Math.max(...load) - Math.min(...load) > 1) wrong.push(`round ${round}: the brokers have ${load} replicas`)
    }
    const again = plan(partitions.map(p => ({ ...p, replicas: after.get(p.partition) })), brokers, wanted)
    if (again.length > 0) wrong.push(`round ${round}: a plan that was carried out is followed by another: ${JSON.stringify(again)}`)
  }
  fails('a plan without room', () => plan([{ topic: 't', partition: 0, replicas: [1, 2] }], [{ id: 1, rack: null }]), '2 replicas need at least 2 brokers')
  return wrong
}
