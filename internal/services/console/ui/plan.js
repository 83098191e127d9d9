// Plans for partition reassignments.

// plan spreads the replicas of partitions evenly over brokers, across racks, and keeps replicas where they are if it can. It returns
// {topic, partition, before, after} for each partition that changes; the first replica is the preferred leader. replicas is the new
// replication factor, null to keep the current one. A partition with keepsCount always keeps it.
export function plan(partitions, brokers, replicas = null) {
  const racks = new Map(brokers.map(b => [b.id, b.rack])), ids = brokers.map(b => b.id)
  const countOf = p => p.keepsCount ? p.replicas.length : replicas ?? p.replicas.length
  const most = Math.max(0, ...partitions.map(countOf))
  if (most > ids.length) throw new Error(`${most} replicas need at least ${most} brokers; selected: ${ids.length}.`)

  const has = new Map(ids.map(id => [id, new Set()])) // the partitions on each broker
  const after = new Map()
  for (const p of partitions) {
    after.set(p, p.replicas.filter(id => has.has(id)).slice(0, countOf(p)))
    for (const id of after.get(p)) has.get(id).add(p)
  }
  const spread = brokers => new Set(brokers.map(id => racks.get(id))).size
  for (const p of partitions) {
    const chosen = after.get(p)
    while (chosen.length < countOf(p)) {
      const free = ids.filter(id => !chosen.includes(id))
      const better = (a, b) => spread([...chosen, b]) - spread([...chosen, a]) || has.get(a).size - has.get(b).size
      const next = free.reduce((a, b) => better(a, b) <= 0 ? a : b)
      chosen.push(next)
      has.get(next).add(p)
    }
  }

  even(has, (p, from, to) => {
    const now = after.get(p), then = now.map(id => id === from ? to : id)
    if (now.includes(to) || spread(then) < spread(now)) return false
    after.set(p, then)
    return true
  })
  const leads = new Map(ids.map(id => [id, new Set()]))
  for (const p of partitions) leads.get(after.get(p)[0]).add(p)
  even(leads, (p, from, to) => {
    const now = after.get(p)
    if (!now.includes(to)) return false
    after.set(p, [to, ...now.filter(id => id !== to)])
    return true
  })
  return partitions.filter(p => String(after.get(p)) !== String(p.replicas)).map(p => ({ topic: p.topic, partition: p.partition, before: p.replicas, after: after.get(p) }))
}

// even moves partitions from the brokers with the most to those with the fewest, until the counts differ by at most one or no move is
// allowed. It ends because every move reduces the difference between two brokers.
function even(has, move) {
  const size = id => has.get(id).size
  const once = () => {
    const ids = [...has.keys()].sort((a, b) => size(b) - size(a))
    for (const from of ids) {
      for (const to of ids.toReversed()) {
        if (size(from) - size(to) < 2) break
        for (const p of has.get(from)) {
          if (!move(p, from, to)) continue
          has.get(from).delete(p)
          has.get(to).add(p)
          return true
        }
      }
    }
    return false
  }
  while (once());
}
