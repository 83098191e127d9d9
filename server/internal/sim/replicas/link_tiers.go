package replicas

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// RunLinkedTiers runs one seed in which a tiered copy follows its source, and is promoted. The faults and the operator are those of
// RunLinkedTables, and the caller must be in a bubble too. The seed draws retention, and on each side unclean elections.
//
// Before the promotion, consumers get the same records from both sides. Without retention they get them after it too.
func RunLinkedTiers(seed uint64, o Options, sleep func(time.Duration)) (Report, error) {
	k := newMoving(seed, o, sleep)
	k.expires = k.home.one(2)
	aging := map[string]string{"segment.ms": "400"}
	if k.expires {
		aging["retention.ms"] = fmt.Sprint(recordsLast.Milliseconds())
	}
	k.drawReplicas(aging)
	k.home.mix.unclean, k.away.mix.unclean = k.home.one(3), k.home.one(3)
	k.away.mix.stores = map[string]*tier.Memory{}
	k.sum.Mix += fmt.Sprintf(" unclean=%t,%t", k.home.mix.unclean, k.away.mix.unclean)
	return k.outcome(seed, k.tieredStory)
}

func (k *moving) tieredStory() {
	source, w := k.home, k.away
	k.begin()
	w.set(topicResource, topic, "unclean.leader.election.enable", fmt.Sprint(w.mix.unclean))
	w.set(topicResource, topic, "local.retention.bytes", "1")
	k.pass(0, 2*time.Second)
	w.set(topicResource, topic, "remote.storage.enable", "true")
	k.restartIfDiverged()
	k.pass(6*time.Second, 14*time.Second)
	k.rest()
	k.await(k.sameRecords)
	var copied [partitions]map[int64]string
	for p := int32(0); p < partitions && w.failure == nil; p++ {
		copied[p], _ = w.current(p).history(p)
		k.sum.Tiered += int(w.current(p).localStart(p))
	}

	w.set(topicResource, topic, "unclean.leader.election.enable", "false")
	w.link.alter(topicResource, topic, kafka.TopicLink, nil)
	k.home, k.away, k.resting = w, source, false
	k.redirect(w)
	k.pass(time.Second, 4*time.Second)
	k.rest()
	k.await(func() error { return cmp.Or(w.open(), w.settled()) }) // a new leader must also know its start
	for p := int32(0); p < partitions && w.failure == nil && !k.expires; p++ {
		now, _ := w.current(p).history(p)
		for _, offset := range slices.Sorted(maps.Keys(copied[p])) {
			if now[offset] != copied[p][offset] {
				w.fail("partition %d has %.12q at offset %d since the promotion, and had %.12q", p, now[offset], offset, copied[p][offset])
			}
		}
	}
}

// rest ends the faults and the writes, and waits for all replicas.
func (k *moving) rest() {
	k.resting = true
	k.calm()
	k.await(k.quiet)
	for _, side := range k.home.worlds {
		side.await(side.settled)
	}
}

// restartIfDiverged follows the advice of a stopped copy, again and again. Only an unclean election at the source may stop it.
func (k *moving) restartIfDiverged() {
	w := k.away
	if w.head.image.LinkOf(topic) == "" {
		return
	}
	w.after(w.between(100*time.Millisecond, time.Second), k.restartIfDiverged)
	for p := range int32(partitions) {
		switch s := w.linkStatus(p); {
		case s == nil || s.Cause <= linklead.Waiting:
		case s.Cause == linklead.Diverged && k.home.mix.unclean:
			k.sum.Diverged++
			k.restart()
			return
		default:
			w.fail("%spartition %d has stopped: %s", w.name, p, s.Reason)
		}
	}
}

// sameRecords reports what keeps consumers from getting the same records from both sides.
func (k *moving) sameRecords() error {
	if err := k.complete(); err != nil {
		return err
	}
	if err := k.away.settled(); err != nil {
		return err
	}
	for p := range int32(partitions) {
		if s := k.away.linkStatus(p); s.Cause != linklead.Running || s.State != metadata.LinkCopying {
			return fmt.Errorf("partition %d is %+v", p, s)
		}
		// A copy that retention has outrun learns the source's start with its next fetch. Until then, consumers retry.
		begins, _ := k.home.current(p).offsetAt(p, kafka.TimestampEarliest, consumer)
		if start, _ := k.away.current(p).offsetAt(p, kafka.TimestampEarliest, consumer); start < begins {
			return fmt.Errorf("partition %d begins at %d in the copy, and at %d at the source", p, start, begins)
		}
		theirs, _ := k.home.current(p).history(p)
		if ours, _ := k.away.current(p).history(p); !maps.Equal(ours, theirs) {
			return fmt.Errorf("partition %d has %d records in the copy, and %d or other ones at the source", p, len(ours), len(theirs))
		}
	}
	return nil
}
