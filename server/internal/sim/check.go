package sim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
)

// check checks the invariants after every event.
func (w *world) check() {
	w.ledger.catchUp()
	w.checkOwners()
	w.checkProcesses()
	w.checkOpen()
}

// checkOwners checks that no two members of a group own the same partition. It ignores members that the coordinator has fenced.
func (w *world) checkOwners() {
	type held struct {
		group string
		owned
	}
	holders := map[held]string{}
	for _, m := range w.members {
		c := m.connection()
		var id string
		var has []owned
		missed := int32(-1) // the generation of a static member of the classic protocol, which may have missed a later one
		switch m := m.(type) {
		case *consumerMember:
			id, has = m.id, m.owned
		case *streamsMember:
			id = m.id
			for _, p := range m.runs {
				has = append(has, task(p))
			}
		case *classicMember:
			id, has = m.id, m.byID
			if m.instance != nil {
				missed = m.generation
			}
		}
		epoch, counts := w.ledger.members[memberKey(c.in.name, id)]
		if c.dead || !counts || missed >= 0 && missed < epoch {
			continue // fenced, and about to hear of it
		}
		for _, o := range has {
			key := held{c.in.name, o}
			if other, taken := holders[key]; taken {
				w.fail("a partition has one owner", "%s and %s of %s both own %s/%d", other, c.name, c.in.name, w.nameOf(o.topic), o.index)
			}
			holders[key] = c.name
		}
	}
}

// checkOpen checks that no request waits for longer than a write and the group's own phases may take.
func (w *world) checkOpen() {
	w.open = slices.DeleteFunc(w.open, func(o *open) bool { return o.responded })
	if !w.up {
		return
	}
	for _, o := range w.open {
		if w.now-w.slept > o.due && w.now >= w.asleepUntil {
			w.fail("every request is answered in time", "%s is not answered", o.what)
		}
	}
}

// acknowledged: a commit is answered only when its record is committed.
func (w *world) acknowledged(where groupPartition, offset int64) {
	w.ledger.catchUp()
	w.report.Commits++
	if _, committed := w.ledger.at[offset]; !committed {
		w.fail("nothing is answered before it is committed", "%s: commit %d was acknowledged", where, offset)
	}
}

// reached checks that a member receives only epochs that are committed.
func (w *world) reached(g *theGroup, member string, epoch int32) {
	w.ledger.catchUp()
	g.newestID, g.newestEpoch = member, epoch
	if _, reached := w.ledger.reached[reachedKey(memberKey(g.name, member), epoch)]; !reached {
		w.fail("nothing is answered before it is committed", "%s of %s received epoch %d", member, g.name, epoch)
	}
}

// assigned: a partition has one owner in a generation, which is committed. A static member is its instance id, whatever
// its member id is.
func (w *world) assigned(g *theGroup, member, identity string, generation int32, partitions []string) {
	w.ledger.catchUp()
	g.newestID, g.newestEpoch = member, generation
	since, reached := w.ledger.reached[reachedKey(g.name, generation)]
	if !reached {
		since, reached = w.ledger.reached[reachedKey(memberKey(g.name, member), generation)]
	}
	if !reached {
		w.fail("nothing is answered before it is committed", "%s of %s got its assignment of generation %d", member, g.name, generation)
	}
	for _, of := range partitions {
		key := ownerKey(fmt.Sprintf("%s, deleted at %d,", g.name, since), generation, of)
		if other, taken := w.owners[key]; taken && other != identity {
			w.fail("a partition has one owner", "%s and %s both got %s of %s in generation %d", other, identity, of, g.name, generation)
		}
		w.owners[key] = identity
	}
}

// checkFetched: what is fetched is committed, and no older than what was committed when the request came.
func (w *world) checkFetched(group string, floor map[groupPartition]commit, r *wire.OffsetFetchResponseGroups) {
	w.ledger.catchUp()
	fetched := map[groupPartition]bool{}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			where := groupPartition{group, t.Name, p.PartitionIndex}
			fetched[where] = true
			at, committed := w.ledger.at[p.CommittedOffset]
			if !committed {
				w.fail("nothing is answered before it is committed", "%s: %d was fetched", where, p.CommittedOffset)
			}
			if f, known := floor[where]; known && at < f.at {
				w.fail("an acknowledged commit is never lost", "%s: %d was fetched, and %d had been committed", where, p.CommittedOffset, f.offset)
			}
		}
	}
	for where, f := range floor {
		if w.outlived(where.topic, f.offset) {
			continue // its topic is deleted
		}
		if erased, was := w.ledger.erased[where]; !fetched[where] && !(was && erased > f.at) {
			w.fail("an acknowledged commit is never lost", "%s: nothing was fetched, and %d had been committed", where, f.offset)
		}
	}
}

// ownOffsets is the invariant that a position in a topic never counts in a later incarnation of it, whichever id that has.
const ownOffsets = "an offset belongs to one life of a topic"

// checkFetchedOffsets checks the response to a request for offsets that arrived when the topics had these incarnations.
func (w *world) checkFetchedOffsets(incarnations map[string]byte, r *wire.OffsetFetchResponseGroups) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if at := p.CommittedOffset; at != kafka.NoOffset && w.incarnationOf[at] != incarnations[t.Name] {
				w.fail(ownOffsets, "%d was fetched in the life %d of %s, and is of the life %d", at, incarnations[t.Name], t.Name, w.incarnationOf[at])
			}
		}
	}
}

// checkForgotten: when a topic is deleted, so are its offsets, wherever the coordinator can write that.
func (w *world) checkForgotten(incarnation byte) {
	if !w.up {
		return
	}
	for _, g := range w.groups {
		if w.of(g.name).log.Refuse != nil {
			continue
		}
		w.c.OffsetFetch(&wire.OffsetFetchRequestGroups{GroupID: g.name, MemberEpoch: -1}, false, func(r *wire.OffsetFetchResponseGroups, err error) {
			if err != nil {
				return
			}
			w.ledger.catchUp()
			for _, t := range r.Topics {
				for _, p := range t.Partitions {
					if w.incarnationOf[p.CommittedOffset] == incarnation {
						w.fail("a deleted topic has no offsets", "%s is still at %d of %s/%d", g.name, p.CommittedOffset, t.Name, p.PartitionIndex)
					}
				}
			}
		})
	}
}

// checkDeleted: when the deletion of a group is answered, it is committed.
func (w *world) checkDeleted(g *theGroup, floor int64) {
	w.ledger.catchUp()
	w.report.Deletions++
	if w.ledger.deleted[g.name] < floor {
		w.fail("nothing is answered before it is committed", "the deletion of %s was acknowledged", g.name)
	}
	w.states.checkDeleted(g.name)
}

// checkReload loads what is committed, or what the cleaner may leave of that, into a second coordinator, and compares. It
// can be done only for partitions in which nothing is in flight.
func (w *world) checkReload() {
	if !w.up || w.now < w.asleepUntil {
		return
	}
	still := func(s *shard) bool { return s.leads && s.log.Waiting() == 0 && s.log.Refuse == nil }
	second := w.coordinator(func(partition, _ int32) (coordinator.Log, error) {
		s := w.shards[partition]
		if !still(s) {
			return nil, kafka.NotLeaderOrFollower
		}
		log := &memlog.Log{Batches: slices.Clone(s.log.Batches), End: s.log.End, High: s.log.High, Direct: true}
		if w.chance(0.5) { // the cleaner may have been there
			if err := log.Compact(w.rng.Int64N(log.High+1), func([]byte) bool { return w.chance(0.5) }); err != nil {
				w.fail("what is committed can be read", "%v", err)
			}
		}
		return log, nil
	}, func(load func()) { load() })
	delta := w.wholeDelta()
	second.Publish(delta.Image(), delta)
	defer second.End()
	compared := false
	for _, g := range w.groups {
		before, ready := describe(w.c, g)
		if !ready || !still(w.of(g.name)) {
			continue
		}
		after, loaded := describe(second, g)
		if !loaded {
			w.fail("a reload finds the state that was", "%s is not there after it", g.name)
			return
		}
		compared = true
		if !maps.Equal(before.offsets, after.offsets) {
			w.fail("a reload finds the state that was", "offsets of %s: %v, and after it %v", g.name, before.offsets, after.offsets)
		}
		// The members of a classic group are stored when it is stable. A group that is loaded without a leader starts a rebalance.
		called := before.kind == group.Classic && after.state == "PreparingRebalance" && w.ledger.leaderless[g.name]
		if (before.kind != group.Classic || before.state == "Stable" && !called) && before.members != after.members {
			w.fail("a reload finds the state that was", "members of %s: %s, and after it %s", g.name, before.members, after.members)
		}
		want := map[string]int64{}
		for where, c := range w.ledger.positions(g.name) {
			if _, there := w.topics[where.topic]; there && w.outlived(where.topic, c.offset) {
				continue // it is of a topic that had the name before, and is yet to be deleted
			}
			want[fmt.Sprintf("%s/%d", where.topic, where.partition)] = c.offset
		}
		for where, offset := range before.offsets {
			if topic, _ := parsePartition(where); w.partitionsOf(topic) > 0 && w.outlived(topic, offset) {
				w.fail(ownOffsets, "%s is at %d of %s, which is of the life %d", g.name, offset, where, w.incarnationOf[offset])
			}
		}
		if !maps.Equal(want, before.offsets) {
			w.fail("an acknowledged commit is never lost", "%s: committed are %v, and the coordinator knows %v", g.name, want, before.offsets)
		}
	}
	if compared {
		w.report.Reloads++
	}
}
