package replicas

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

const (
	moves = 3
	// stepWait is how long the operator waits for a step while the faults last.
	stepWait = 3 * time.Second
)

// moving is a topic that moves between two clusters.
type moving struct {
	tables
	// home has the original, and away the copy. A promotion exchanges them.
	home, away *world
	// split is true from a forced promotion until the next one that is not forced. Only then may a copy need link.cut.
	split bool
	// sum is the report of the run.
	sum *Report
}

// RunLinkedTables runs one seed in which a topic moves between two clusters three times: in a planned swap, in a cut-over with a later
// way back, or by force while the old side still takes writes. The seed draws compaction, retention and the number of replicas. Brokers
// of both sides crash, drain and stay down. The operator pauses the link, restarts the copy, and follows the advice of a stopped one.
// link_tables.go has the producers and the invariants.
//
// Compaction and retention go by the wall clock, so the caller must be in a synctest bubble. sleep returns when a time has passed there,
// and all other goroutines are blocked.
func RunLinkedTables(seed uint64, o Options, sleep func(time.Duration)) (Report, error) {
	k := newMoving(seed, o, sleep)
	k.drawReplicas(k.drawAging(k.home))
	return k.outcome(seed, k.story)
}

func newMoving(seed uint64, o Options, sleep func(time.Duration)) *moving {
	sleep(time.Until(firstMoment))
	t := &timeline{sleep: sleep}
	o.Balances, o.RecordsOnly = true, true
	east, west := newWorld(t, seed, o), newWorld(t, ^seed, o)
	east.id, east.name, east.link = "east", "east: ", &link{source: west, copy: east}
	west.id, west.name, west.link = "west", "west: ", &link{source: east, copy: west}
	return &moving{home: east, away: west, sum: &east.report}
}

func (k *moving) drawReplicas(aging map[string]string) {
	for _, w := range k.home.worlds {
		w.mix = &mix{factor: 1 + w.rng.IntN(3), compacted: k.compacted, calm: 1 + time.Duration(w.rng.IntN(3)), aging: aging}
		w.mix.minISR, w.Brokers = 1+w.rng.IntN(min(w.mix.factor, 2)), w.mix.factor+1
	}
	k.sum.Mix = fmt.Sprintf("replicas=%d,%d %v", k.home.mix.factor, k.away.mix.factor, aging)
}

func (k *moving) outcome(seed uint64, story func()) (Report, error) {
	east, west := k.home, k.away
	report, err := east.outcome(seed, func() {
		story()
		k.resting = true // also after a violation
	})
	report.Crashes, report.Moves = report.Crashes+west.report.Crashes, report.Moves+west.report.Moves
	return report, err
}

// begin creates the topic and its copy, and starts the faults, the producers and the operator.
func (k *moving) begin() {
	w := k.home
	for _, side := range w.worlds {
		side.boot()
	}
	w.run(time.Second)
	w.head.createTopic()
	k.away.link.create(k.away.mix.factor, k.away.mix.minISR, w.mix.topicConfigs())
	k.away.set(topicResource, topic, "file.delete.delay.ms", w.head.image.Config(topicResource, topic)["file.delete.delay.ms"])
	for _, side := range w.worlds {
		side.head.spread()
		k.disturb(side)
	}
	k.redirect(w)
	k.operate()
}

func (k *moving) story() {
	w := k.home
	k.begin()
	k.advise()
	for move := 0; move < moves && w.failure == nil; move++ {
		k.pass(time.Second, 6*time.Second)
		[]func(){k.swap, k.switchOver, k.force}[w.rng.IntN(3)]()
	}
	k.pass(time.Second, 4*time.Second)
	k.resting = true
	k.calm()
	k.await(k.quiet)
	k.await(k.promotable)
	for _, side := range w.worlds {
		side.await(side.settled)
	}
	if k.await(k.promotable); w.failure == nil {
		k.checkDeleted()
		k.checkAcknowledged()
		k.checkTables()
	}
	k.home.rest, k.away.rest = true, true
}

// pass lets some time pass, with faults.
func (k *moving) pass(minimum, greatest time.Duration) {
	w := k.home
	w.chaos, k.away.chaos = true, true
	w.run(w.now + w.between(minimum, greatest))
}

func (k *moving) calm() {
	k.home.endFaults()
	k.away.endFaults()
}

// await returns as soon as nothing is amiss, or the run has failed. The faults end if it takes long.
func (k *moving) await(amiss func() error) {
	w := k.home
	for begun := w.now; w.failure == nil; w.run(w.now + 20*time.Millisecond) {
		err := amiss()
		switch {
		case err == nil:
			return
		case w.now > begun+stepWait+recoveryTime:
			w.fail("%v after everything was healed: %v", recoveryTime, err)
		case w.now > begun+stepWait && w.chaos:
			k.calm()
		}
	}
}

// disturb has something go wrong in a cluster, again and again, whenever the faults are on.
func (k *moving) disturb(w *world) {
	pause := w.between(100*time.Millisecond, time.Second)
	if w.chaos {
		pause = w.fault()
	}
	w.after(pause, func() { k.disturb(w) })
}

// swap is a planned swap. The producers keep running.
func (k *moving) swap() {
	k.sum.Swaps++
	k.await(k.checkLogStarts)
	k.linkBack(k.home)
	k.await(k.home.closed)
	k.await(k.promotable)
	k.promote(false)
}

// switchOver promotes the copy while the producers have nothing to write, and links the old side back later.
func (k *moving) switchOver() {
	k.resting = true
	k.await(k.quiet)
	k.await(k.promotable)
	k.promote(false)
	k.resting = false
	k.pass(0, 3*tombstonesLast)
	k.linkBack(k.away)
}

// force promotes the copy as it is. The producers keep writing to the old side for a while.
func (k *moving) force() {
	k.sum.Forced++
	k.await(func() error { return k.away.noneIn(metadata.LinkRestarting) })
	k.promote(true)
	k.pass(0, tombstonesLast)
	k.linkBack(k.away)
}

// promote exchanges the sides, and moves the producers.
func (k *moving) promote(forced bool) {
	w := k.away
	if w.failure != nil {
		return
	}
	w.note("the topic is promoted; by force: %t", forced)
	k.checkDeleted()
	w.link.alter(topicResource, topic, kafka.TopicLink, nil)
	k.home, k.away, k.split = w, k.home, forced
	if forced {
		k.pass(0, tombstonesLast)
	} else {
		k.redirect(w)
	}
	switch k.await(w.open); {
	case w.failure != nil:
	case forced:
		k.forgetLost(w)
		k.redirect(w)
	default:
		k.checkAcknowledged()
	}
}

func (k *moving) linkBack(w *world) {
	if w.failure == nil {
		w.note("the topic is linked back")
		w.link.connect()
		w.link.alter(topicResource, topic, kafka.TopicLink, config.Value(linkName))
	}
}

// operate has the operator do something, again and again, whenever the faults are on.
func (k *moving) operate() {
	w := k.away
	w.after(w.between(200*time.Millisecond, 2*time.Second), k.operate)
	if !w.chaos {
		return
	}
	if w.one(4) {
		w = k.home
	}
	switch n, action := w.nodes[w.rng.IntN(len(w.nodes))], w.rng.IntN(12); {
	case action < 3:
		k.away.pause(!k.away.paused())
	case action < 6:
		w.drain(n)
	case action < 8:
		n.roll()
	case action < 11:
		w.note("broker %d stays down for a while", n.id)
		n.downUntil = w.now + w.between(tombstonesLast, 4*tombstonesLast)
		n.kill()
	default:
		k.restart()
	}
}

func (w *world) paused() bool { return w.head.image.Link(linkName)[kafka.LinkPaused] == "true" }

func (w *world) pause(on bool) {
	if w.head.image.Link(linkName) != nil && w.paused() != on {
		w.set(kafka.ResourceLink, linkName, kafka.LinkPaused, strconv.FormatBool(on))
	}
}

// advise follows the advice of a stopped copy after a while, again and again. It also removes link.cut, as the link's coordinator does.
func (k *moving) advise() {
	w := k.away
	w.after(w.between(100*time.Millisecond, tombstonesLast), k.advise)
	if w.head.image.LinkOf(topic) == "" {
		return
	}
	running := 0
	for p := range int32(partitions) {
		switch s := w.linkStatus(p); {
		case w.head.partition(p).LinkCopy().Stale:
			k.sum.Stale++
			k.restart()
			return
		case s == nil:
		case s.Cause == linklead.Diverged && (k.split || k.epochIsGone(p)):
			k.sum.Diverged++
			allowed, _ := config.ParseInt64(w.head.image.Config(topicResource, topic)[kafka.TopicLinkCut])
			w.set(topicResource, topic, kafka.TopicLinkCut, fmt.Sprint(max(allowed, s.RequiredLimit)))
		case s.Cause == linklead.Running && s.SourceEnd >= 0:
			running++
		case s.Cause > linklead.Waiting && s.Cause != linklead.Stale:
			w.fail("%spartition %d has stopped: %s", w.name, p, s.Reason)
		}
	}
	if running == partitions && w.head.image.Config(topicResource, topic)[kafka.TopicLinkCut] != "" {
		w.link.alter(topicResource, topic, kafka.TopicLinkCut, nil)
	}
}

// epochIsGone reports whether compaction may have removed the copy's last leader epoch from the source. A replica that was moved after that
// does not know the epoch, so the copy seems to have records that the source lacks. docs/reference/known-issues.md has this.
func (k *moving) epochIsGone(p int32) bool {
	if k.home.current(p) == nil {
		return k.compacted
	}
	ours, theirs := k.away.current(p).epochs(p), k.home.current(p).epochs(p)
	return k.compacted && len(ours) > 0 && !slices.Contains(theirs, ours[len(ours)-1])
}

// epochs returns the leader epoch of each batch in a log.
func (n *node) epochs(p int32) (epochs []int32) {
	all, _ := n.whole(p, everything)
	for b, rest, _ := record.Next(all); b != nil; b, rest, _ = record.Next(rest) {
		epochs = append(epochs, b.LeaderEpoch())
	}
	return epochs
}

func (k *moving) restart() {
	if w := k.away; w.head.image.LinkOf(topic) != "" {
		k.checkDeleted()
		k.sum.Restarts++
		w.set(topicResource, topic, kafka.TopicLinkRestart, "true")
		w.link.report(k.home.mix.topicConfigs())
	}
}

// current returns the leader of a partition, or nil unless it is up and knows the controller's leader epoch.
func (w *world) current(p int32) *node {
	part := w.head.partition(p)
	if part.Leader < 1 {
		return nil
	}
	n := w.nodes[part.Leader-1]
	if n.m == nil || n.image == nil || n.image.Topic(topic) == nil || n.image.Topic(topic).Partition(p).LeaderEpoch != part.LeaderEpoch {
		return nil
	}
	return n
}

// linkStatus returns what the leader of a partition reports of its link, or nil.
func (w *world) linkStatus(p int32) (status *replica.LinkStatus) {
	if n := w.current(p); n != nil {
		for s := range n.m.Partitions() {
			if s.Partition == p {
				status = s.Link
			}
		}
	}
	return status
}

// noneIn reports a partition that is in a state.
func (w *world) noneIn(state metadata.LinkState) error {
	for p := range int32(partitions) {
		if part := w.head.partition(p); part.Link == state {
			return fmt.Errorf("%spartition %d is %+v", w.name, p, part)
		}
	}
	return nil
}

// closed reports what `link back` still waits for.
func (w *world) closed() error { return w.noneIn(metadata.LinkBecomingReadOnly) }

// open reports a partition that takes no writes, or whose leader does not know its high watermark.
func (w *world) open() error {
	for p := range int32(partitions) {
		if _, err := w.committedEnd(p); err != nil {
			return err
		}
	}
	return w.noneIn(metadata.LinkBecomingWritable)
}

func (w *world) committedEnd(p int32) (int64, error) {
	n := w.current(p)
	if n == nil {
		return 0, fmt.Errorf("%spartition %d has no leader", w.name, p)
	}
	return n.offsetAt(p, kafka.TimestampLatest, consumer)
}

// promotable reports what keeps the copy from being promoted without force. It checks no more than the command does.
func (k *moving) promotable() error {
	if err := k.complete(); err != nil {
		return err
	}
	return k.checkLogStarts()
}

// checkLogStarts reports a copy whose log start offset is above its source's, because retention deleted records before the topic was
// linked back. `link promote` and a planned swap refuse such a copy and advise `link restart`, so the operator restarts it.
// A copy that was not linked back gets no such help, since it has never applied its own retention.
func (k *moving) checkLogStarts() error {
	if !k.expires || k.away.head.image.Config(topicResource, topic)[kafka.TopicLinkSince] == "" {
		return nil
	}
	for p := range int32(partitions) {
		start, err := k.away.logStart(p)
		if err != nil {
			return err
		}
		sourceStart, err := k.home.logStart(p)
		if err != nil {
			return err
		}
		if start > sourceStart {
			k.restart()
			return fmt.Errorf("%spartition %d starts at %d, and at %d at the source", k.away.name, p, start, sourceStart)
		}
	}
	return nil
}

func (w *world) logStart(p int32) (int64, error) {
	n := w.current(p)
	if n == nil {
		return 0, fmt.Errorf("%spartition %d has no leader", w.name, p)
	}
	return n.offsetAt(p, kafka.TimestampEarliest, consumer)
}

// complete resumes the link, and reports a partition whose copy has stopped or does not end where its source does. Like `link promote`, it
// also reports a waiting copy with records, because logs that have diverged can have the same length.
func (k *moving) complete() error {
	k.away.pause(false)
	for p := range int32(partitions) {
		end, err := k.home.committedEnd(p)
		if err != nil {
			return err
		}
		s := k.away.linkStatus(p)
		if s == nil || s.State != metadata.LinkCopying || s.High != end || s.Cause != linklead.Running && (s.Cause != linklead.Waiting || end > 0) {
			return fmt.Errorf("%spartition %d is %+v, and ends at %d at the source", k.away.name, p, s, end)
		}
	}
	return nil
}
