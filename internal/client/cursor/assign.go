package cursor

import (
	"maps"
	"slices"
)

// Member is a consumer as its group's coordinator knows it.
type Member struct {
	ID         string
	Generation int32
}

var (
	// NoMember is a consumer that assigns its partitions itself.
	NoMember = Member{Generation: -1}
	// dropped stands for a member that has lost its partitions. No consumer commits as it.
	dropped = Member{Generation: -2}
)

// Superseded reports whether the client's member id differs from the one under which it got the partitions. A client that was removed from the
// group during a cooperative rebalance rejoins without reporting the loss, and keeps or revokes partitions that other members have had
// meanwhile. The caller then reports all of them as lost, and offers the kept ones again.
func (t *Table) Superseded(as Member) bool { return as.ID != t.member }

// Offer ends a rebalance: it adds partitions, and forgets the revoked ones that have not returned. Accept follows it.
// It returns only the partitions that were not already assigned, because kgo reports the partitions of a topic again after it has temporarily
// forgotten that topic.
func (t *Table) Offer(as Member, added []Partition) (offered []Partition) {
	t.member = as.ID
	for _, p := range added {
		if t.owned(p) == nil {
			t.offer(p)
			offered = append(offered, p)
		}
	}
	maps.DeleteFunc(t.cursors, func(_ Partition, c *Cursor) bool { return c.State == Revoked })
	t.sort()
	return offered
}

func (t *Table) offer(p Partition) {
	t.Track(p.Topic)
	c := t.cursors[p]
	if c == nil {
		c = &Cursor{Partition: p, State: Revoked}
		t.cursors[p] = c
		t.forget(c)
	}
	if c.origin == sought { // that seek does not override what the group has committed since
		c.origin = inherited
	}
	c.refused, c.paused, c.lease = false, false, t.tick()
	t.enter(c, Offered)
}

// Accept reports that the owner knows of the offered partitions.
func (t *Table) Accept() {
	for _, c := range t.sorted {
		if c.State == Offered {
			t.enter(c, Unplaced)
		}
	}
}

// Revoke takes partitions away. They have no other owner before the next generation, so this member may still commit them.
func (t *Table) Revoke(as Member, partitions []Partition) {
	for _, p := range partitions {
		c := t.owned(p)
		switch {
		case c == nil:
		case t.Policy.Resume == AtFinished:
			delete(t.cursors, p)
		default:
			if c.placed() {
				c.revokedFrom = as
			}
			t.enter(c, Revoked)
		}
	}
	t.sort()
}

// Lose takes away partitions that others may have already.
func (t *Table) Lose(partitions []Partition) { t.Revoke(dropped, partitions) }

// Leave ends a membership. As in Java, the next one begins at the group's offsets; a position counts only where there is none.
func (t *Table) Leave() {
	t.Lose(t.Assigned())
	for _, c := range t.sorted {
		c.Stored, c.due, c.revokedFrom = Nowhere, Nowhere, Member{}
	}
	t.member, t.action = "", NoAction
}

// Assign sets the partitions of a consumer without a membership. Those that it had keep their positions. Accept follows it.
func (t *Table) Assign(partitions []Partition) {
	wanted, names := map[Partition]bool{}, map[string]bool{}
	for _, p := range partitions {
		wanted[p], names[p.Topic] = true, true
	}
	maps.DeleteFunc(t.cursors, func(p Partition, _ *Cursor) bool { return !wanted[p] })
	maps.DeleteFunc(t.topics, func(name string, _ *topic) bool { return !names[name] })
	t.Offer(NoMember, partitions)
}

// Follow sets the topics of which a consumer without a membership reads all partitions, also those that are added.
func (t *Table) Follow(names []string) {
	old := t.followed
	t.followed = slices.Sorted(slices.Values(names))
	t.Track(names...)
	maps.DeleteFunc(t.cursors, func(p Partition, _ *Cursor) bool {
		_, was := slices.BinarySearch(old, p.Topic)
		return was && !t.follows(p.Topic)
	})
	t.sort()
}

func (t *Table) follows(name string) bool {
	_, is := slices.BinarySearch(t.followed, name)
	return is
}

// cover gives a followed topic a cursor in each partition, and reports whether one was missing.
func (t *Table) cover(name string, partitions int32) (added bool) {
	for n := range partitions {
		if p := (Partition{Topic: name, Partition: n}); t.cursors[p] == nil {
			t.offer(p)
			t.enter(t.cursors[p], Unplaced)
			added = true
		}
	}
	return added
}

// Seek moves a cursor to an offset of whichever topic has the name at the next lookup. It reports whether the partition is assigned.
func (t *Table) Seek(p Partition, offset int64) bool {
	c := t.owned(p)
	if c == nil {
		return false
	}
	if c.State == Replaced {
		c.Stored = Nowhere
	}
	c.TopicID, c.due = TopicID{}, Nowhere
	delete(t.takenIn, p)
	t.seek(c, offset)
	return true
}

// Rewind moves a cursor to an offset of the topic that it has read. It does nothing if that topic was replaced.
func (t *Table) Rewind(p Partition, offset int64) {
	c := t.owned(p)
	if c == nil || c.State == Replaced {
		return
	}
	if c.due.Offset > offset {
		c.due = Position{offset, -1}
	}
	t.seek(c, offset)
}

// PutBack returns the records that the owner has taken since before, a copy of their cursor. Unlike Rewind, it also moves a revoked
// cursor, which may still be committed or return. It does nothing if the topic was replaced.
func (t *Table) PutBack(before Cursor) {
	c := t.cursors[before.Partition]
	if c == nil || c.State == Replaced || Differ(c.TopicID, before.TopicID) || c.At.Offset <= before.At.Offset {
		return
	}
	if c.due.Offset > before.At.Offset {
		c.due = before.At
	}
	t.jump(c, before.At, reached)
	if c.placed() {
		t.enter(c, Placing)
	}
}

func (t *Table) seek(c *Cursor, offset int64) {
	t.jump(c, Position{offset, -1}, sought)
	if c.placed() {
		t.enter(c, Placing)
	} else {
		t.enter(c, c.State)
	}
}

// Reload makes a cursor look up the group's offset again, unless the owner has chosen its position.
func (t *Table) Reload(p Partition) {
	if c := t.owned(p); c != nil && c.origin != sought && c.State != Offered && c.State != Replaced {
		c.Stored, c.due = Nowhere, Nowhere
		t.enter(c, Unplaced)
	}
}

// Pause stops or resumes the records of a partition, until its assignment ends.
func (t *Table) Pause(p Partition, paused bool) {
	if c := t.owned(p); c != nil && c.paused != paused {
		c.paused = paused
		t.tick()
	}
}
