package tiers

import (
	"log/slog"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/tiering"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

var (
	partition = kafka.TopicPartition{Topic: "t"}
	topicID   = kafka.TopicID{1}
)

// node is a broker with its replica. It implements tiering.Replica.
type node struct {
	w       *world
	id      int
	options commitlog.Options
	log     *commitlog.Log
	// history has the records that lead up to the end of the log, from offset 0 on.
	history []*entry
	inSync  bool

	tier   *tier.Tier
	tiers  *tiering.Tiers
	config tiering.Config
	counts tiering.Counts
	// lead is set while the broker believes that it is the leader of a tiered partition.
	lead *tiering.Partition
	// paused says that it has not learnt of its successor. Its calls to the store take long.
	paused bool
}

func newNode(w *world, id int) *node {
	n := &node{w: w, id: id, inSync: true, config: tiering.Config{Enabled: true, RetentionMs: -1, RetentionBytes: -1, LocalMs: -1}}
	if w.retention > 0 {
		n.config.RetentionMs = w.retention.Milliseconds()
	}
	c := commitlog.DefaultConfig()
	c.Tiered, c.RetentionMs, c.RetentionBytes, c.FileDeleteDelay = true, -1, 0, 0
	disk := vfs.NewMem()
	n.options = commitlog.Options{Dir: "/t-0", Partition: partition, TopicID: topicID, Config: c, StartOffset: -1,
		Handles: segment.NewHandles(disk, 64)}
	var err error
	n.log, err = commitlog.Create(n.options)
	w.must(err)
	n.tier = tier.New(tier.Options{Store: gate{&w.store, n}, ClusterID: "c", Broken: w.Broken})
	n.tiers = tiering.New(n.tier, tiering.Settings{Interval: 10_000 * time.Hour}, slog.New(slog.DiscardHandler))
	n.tiers.Simulate(func(delay time.Duration, f func()) { w.jobs.Plan(w.now()+delay, f) })
	return n
}

func (n *node) close() {
	n.tiers.Close()
	n.tier.Close()
}

// These methods, FollowerStarts and Restore implement tiering.Replica.
func (n *node) TierConfig() *tiering.Config  { return &n.config }
func (n *node) LogConfig() *commitlog.Config { return &n.options.Config }
func (n *node) HighWatermark() int64         { return n.log.EndOffset() }
func (n *node) Outgrown(_, _ int32)          {}
func (n *node) Counts() *tiering.Counts      { return &n.counts }
func (n *node) ReadFailed(err error) error   { return err }
func (n *node) StartMoved()                  {}
func (n *node) Replicated() bool             { return true }
func (n *node) Loaded()                      {}

// FollowerStarts returns the starts of the replicas in sync. A former leader has no followers.
func (n *node) FollowerStarts() (starts []int64) {
	for _, follower := range n.w.nodes {
		if n == n.w.leader && follower != n && follower.inSync {
			starts = append(starts, follower.log.StartOffset())
		}
	}
	return starts
}

// Restore gives the empty log the history of the branch that the leader has found.
func (n *node) Restore(epoch int32, at int64) (bool, error) {
	w := n.w
	if n != w.leader || epoch != w.epoch {
		return false, nil
	}
	n.history = w.ledger.branchTo(at, n.lead.EpochAt(at-1))
	for _, other := range w.nodes {
		other.inSync = other == n
	}
	w.note("broker %d continues at %d", n.id, at)
	if err := n.log.TruncateFullyAndStartAt(at); err != nil {
		return false, err
	}
	w.ledger.markUncertain(at)
	w.expire()
	return true, n.log.AssignEpoch(epoch, at)
}

// retier does what replica.Partition.updateTiering does for a new leader.
func (n *node) retier() {
	w := n.w
	location := tiering.Location{Name: partition, ID: topicID, Era: tier.Era{Period: w.period}}
	if !w.tiered {
		n.tiers.Remove(location)
		return
	}
	n.lead = n.tiers.Lead(n, location, n.log, w.epoch)
	w.checkLeader()
	w.expire()
	n.lead.Load()
}

func (n *node) settled() bool { return n.lead != nil && n.lead.Settled() }

// awaitsStore reports whether the leader refuses clients, because its log is empty.
func (n *node) awaitsStore() bool {
	return n.lead != nil && n.w.epoch > 0 && n.log.EndOffset() == 0 && !n.lead.Settled()
}

func (n *node) resign() {
	if n.lead != nil {
		n.lead.End()
		n.w.Wait() // the end wakes the work that waited for its turn
		n.lead = nil
	}
}

func (n *node) pause() {
	n.paused, n.inSync = true, false
	n.w.note("broker %d is paused", n.id)
}

// wake lets a former leader learn of its successor. The calls that it has sent still arrive.
func (n *node) wake() {
	if n.paused {
		n.resign()
		n.paused = false
		n.w.note("broker %d learns that it does not lead", n.id)
	}
}

// actUnawares has a former leader do its work.
func (n *node) actUnawares() {
	switch {
	case !n.paused:
	case n.w.one(3):
		n.trim()
	default:
		n.round()
	}
}

func (n *node) round() {
	if n.lead != nil {
		n.lead.Round()
	}
}

func (n *node) append(r *entry) {
	n.history = append(n.history, r)
	_, err := n.log.AppendFollower(slices.Clone(r.batch), time.Now())
	n.w.must(err)
	if n.w.one(3) {
		n.w.must(n.log.Roll(time.Now()))
	}
}

func (n *node) flush() {
	if f, due := n.log.BeginFlush(); due {
		n.log.EndFlush(f, f.Sync())
	}
}

// trim is the local retention of a leader.
func (n *node) trim() {
	if n.lead == nil {
		return
	}
	w, before := n.w, n.log.StartOffset()
	_, err := n.log.Retain(time.Now(), n.lead.Retainable()-int64(w.rng.IntN(2)*w.rng.IntN(8)))
	w.must(err)
	start := n.log.StartOffset()
	if start == before {
		return
	}
	w.note("broker %d deletes its segments below %d", n.id, start)
	if !w.tiered || n.lead.Period() != w.period {
		w.ledger.decide(n.lead.Epoch(), start)
		w.ledger.untiered = max(w.ledger.untiered, start)
	}
	w.checkStored(n, n.history[before:start])
	for _, follower := range w.nodes {
		if n == w.leader && follower.inSync && !w.one(4) {
			w.must(follower.log.AdvanceStart(start))
		}
	}
}

// trimAlone is the retention of a replica while the topic is not tiered. Each replica gets to another offset, and keeps no epochs
// below it.
func (n *node) trimAlone() {
	w := n.w
	start, end := n.log.Bounds()
	if n.lead != nil || start == end {
		return
	}
	start += 1 + w.rng.Int64N(end-start)
	n.untiered(func() { w.must(n.log.AdvanceStart(start)) })
	w.ledger.decide(w.epoch, start)
	w.note("the retention of broker %d deletes below %d", n.id, start)
}

// untiered changes the log under the settings of a topic that is not tiered.
func (n *node) untiered(change func()) {
	config := n.options.Config
	config.Tiered = false
	n.log.SetConfig(config)
	change()
	n.log.SetConfig(n.options.Config)
}

func (n *node) fallBehind() {
	if n != n.w.leader && n.inSync {
		n.inSync = false
		n.w.note("broker %d falls behind with %d to %d", n.id, n.log.StartOffset(), n.log.EndOffset())
	}
}

// follow has a follower catch up. It begins again at the leader's start unless their logs have a record in common.
func (n *node) follow() {
	w, l := n.w, n.w.leader
	if n == l || n.paused || l.awaitsStore() {
		return
	}
	common, start := int64(0), l.log.StartOffset()
	for common < int64(min(len(n.history), len(l.history))) && n.history[common] == l.history[common] {
		common++
	}
	if diverged := common < int64(len(n.history)); common < start || diverged && common <= max(start, n.log.StartOffset()) {
		common = start
		w.must(n.log.TruncateFullyAndStartAt(start))
		w.note("broker %d begins anew at %d", n.id, start)
	} else if diverged || common == 0 || n.log.LastEpoch() != n.history[common-1].epoch { // it may have led without writing
		w.must(n.log.TruncateTo(common))
	}
	n.history = slices.Clone(l.history[:common])
	for _, r := range l.history[common:] {
		n.append(r)
	}
	n.flush()
	w.must(n.log.AdvanceStart(start))
	if !n.inSync {
		n.inSync = true
		w.note("broker %d is in sync with %d to %d", n.id, n.log.StartOffset(), n.log.EndOffset())
		if l.lead != nil {
			l.lead.FollowersChanged()
		}
	}
}

// replaceDisk empties the log of a follower.
func (n *node) replaceDisk() {
	if n == n.w.leader || n.paused || n.w.store.waits(n) {
		return
	}
	n.inSync, n.history = false, nil
	n.w.must(n.log.TruncateFullyAndStartAt(0))
	n.w.note("broker %d gets an empty disk", n.id)
}

// restart closes and opens the log of a follower.
func (n *node) restart() {
	if n == n.w.leader || n.paused || n.w.store.waits(n) {
		return
	}
	summary, err := n.log.Close(time.Now())
	n.w.must(err)
	o := n.options
	o.StartOffset, o.RecoveryPoint, o.Clean = summary.StartOffset, summary.EndOffset, true
	n.log, err = commitlog.Open(o, time.Now())
	n.w.must(err)
}
