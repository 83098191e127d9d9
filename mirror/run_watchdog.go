package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/starvation"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// A mirror can stop copying or drift from its source without any error. This file runs a watchdog for each flow, which polls the lag and
// compares the clusters. It sends stalls, lost records and differences to the target cluster, where `millrace doctor` shows them.

// comparePolls is the number of polls after which two regions that were equal are compared again.
const comparePolls = 2

// watchdog monitors one flow.
type watchdog struct {
	runner   *Runner
	flow     Flow
	reporter *reporter.Reporter
	worker   atomic.Pointer[worker.Worker] // nil in provenance mode
	// slack is how many extra polls to wait before reporting a stall, if offset.flush.interval.ms is above its default.
	slack int

	lock    channelLock // held by poll
	session *session    // kept from poll to poll; nil after an error, so that the next poll reads its credentials again
	closed  bool
	// The cached schema registries outlive the sessions, so that an error does not make the next comparison read all schemas again.
	registries map[string]*registries

	// Only poll uses these.
	polls        int
	mismatches   map[Mismatch]time.Time // of the last comparison, with the time when each was first seen
	starvation   starvationDetector
	reportedGaps map[Gap]bool                             // the lasting ranges of lost records at the last poll, with First set to 0
	gaps         map[Gap]bool                             // all such ranges at the last poll, with Last set to 0
	turns        starvation.Watch[connect.TopicPartition] // finds the partitions that do not advance
	// stalledPolls counts the polls in which the flow had lag and its overall position did not change.
	stalledPolls int
	position     int64 // Status.positionSum at the last poll
	// idle counts the polls since the flow last stored progress. unmoved counts the same for each partition.
	idle    int
	unmoved map[nextRecord]int
}

// watch starts a watchdog for each flow that runs here.
func (r *Runner) watch(flows []Flow) (stop func()) {
	var all []*watchdog
	for _, f := range flows {
		if len(r.Targets) > 0 && !slices.Contains(r.Targets, f.Target) {
			continue
		}
		c := reporter.Config{Service: "mirror/" + f.String(), Topic: f.positionsTopic(), Log: r.log(), Otherwise: "--metrics serves /findings and /metrics"}
		d := &watchdog{runner: r, flow: f, lock: make(channelLock, 1), reporter: reporter.New(c)}
		d.slack = slackOf(r.Layout.worker(f.Source, f.Target)["offset.flush.interval.ms"])
		d.reporter.Board.Add(finding.Source{Name: "the flow " + f.String(), Every: pollInterval, Check: d.poll})
		if settings, err := resolve(r.Layout.props); err == nil { // otherwise the checklist says that they were not checked
			d.reporter.WatchCertificates(settings)
		}
		d.reporter.WatchTimeouts(r.cache.timeouts(f, r.log()))
		var target []kgo.Opt
		_ = r.with(f, func(s *session) error { // the flow fails with the same error
			opts, err := s.target.options("producer") // the producer's principal may write to the topic
			if err == nil {
				target = opts
			}
			return err
		})
		d.reporter.Start(target)
		all = append(all, d)
	}
	r.watchdogs.Store(&all)
	return func() {
		var stopping sync.WaitGroup // each may wait for its target
		for _, d := range all {
			stopping.Go(func() {
				d.reporter.Stop(nil)
				d.close()
			})
		}
		stopping.Wait()
	}
}

// eachWatchdog yields the watchdogs that Run has started.
func (r *Runner) eachWatchdog(yield func(*watchdog) bool) {
	if all := r.watchdogs.Load(); all != nil {
		slices.Values(*all)(yield)
	}
}

// watchdogOf returns a flow's watchdog, or nil if the flow has none, as when a pair only writes heartbeats.
func (r *Runner) watchdogOf(source, target string) *watchdog {
	for d := range r.eachWatchdog {
		if d.flow.Source == source && d.flow.Target == target {
			return d
		}
	}
	return nil
}

func (r *Runner) reporters() (all reporter.Group) {
	for d := range r.eachWatchdog {
		all = append(all, d.reporter)
	}
	return all
}

// ServeFindings answers GET /findings for a runner with Report.
func (r *Runner) ServeFindings(w http.ResponseWriter, request *http.Request) {
	r.reporters().ServeHTTP(w, request)
}

// started is called when a flow has begun to run.
func (r *Runner) started(source, target string) {
	if d := r.watchdogOf(source, target); d != nil {
		d.reporter.Enrol()
	}
	if r.Started != nil {
		r.Started(source, target)
	}
}

// poll measures the flow, compares its clusters if that is due, and reports the findings.
func (d *watchdog) poll(ctx context.Context, r *finding.Round) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	defer d.lock.lock()()
	if d.closed {
		return nil
	}
	s := Status{Flow: d.flow}
	if d.session == nil {
		s.Err = d.connect()
	}
	if s.Err == nil {
		s.Err = d.session.measure(ctx, &s, d.stallCandidates())
	}
	d.idle++
	if s.positionSum != d.position {
		d.idle = 0
	}
	d.reportStatus(s, r)
	if s.Err != nil {
		d.disconnect()
	} else if d.polls%comparePolls == 0 || len(d.mismatches) > 0 {
		d.compare(ctx)
	}
	if s.Err == nil {
		d.polls++
		if err := d.session.checkOffsets(ctx); errors.Is(err, ErrStalled) {
			r.See(finding.MirrorStalled, finding.Subject("mirror", d.flow.String()), redact.Text(fmt.Sprintf("the flow %s is %v", d.flow, err)))
		}
	}
	d.reportMismatches(r)
	return nil
}

// stallCandidates returns a function that chooses the partitions whose next record a poll fetches. It chooses those that would soon be
// reported as stalled, because their remaining offsets may have no records. Fetching a batch of every partition at every poll would take
// the bandwidth of a slow network from a flow that is catching up.
func (d *watchdog) stallCandidates() func(nextRecord) bool {
	before := d.unmoved
	d.unmoved = map[nextRecord]int{}
	return func(w nextRecord) bool {
		d.unmoved[w] = before[w] + 1
		return (d.idle > 0 && before[w] > 1) || d.unmoved[w]%(starvedPolls/2) == 0
	}
}

func (d *watchdog) connect() (err error) {
	d.session, err = d.runner.open(d.flow)
	if err == nil {
		maps.Copy(d.session.serviceTopics.registries, d.registries)
	}
	return err
}

func (d *watchdog) disconnect() {
	if d.session != nil {
		d.registries = d.session.serviceTopics.registries
		d.session.Close()
		d.session = nil
	}
}

func (d *watchdog) close() {
	defer d.lock.lock()()
	d.closed = true
	d.disconnect()
}

// compare compares the clusters and updates the mismatches. They stay as they are if the comparison fails or times out.
func (d *watchdog) compare(ctx context.Context) {
	c, err := d.session.compare(ctx, scope{})
	if err != nil || ctx.Err() != nil {
		return
	}
	before := d.mismatches
	d.mismatches = map[Mismatch]time.Time{}
	for _, m := range c.found {
		if m.transient || m.permanent || (m.Unknown && d.flow.meantForFailover()) {
			d.mismatches[m] = cmp.Or(before[m], time.Now())
		}
	}
}

// reportMismatches reports the differences that need an operator, and those that two sync passes of the mirror have not removed.
func (d *watchdog) reportMismatches(r *finding.Round) {
	c := d.flow.config
	grace := pollInterval + 2*time.Second*time.Duration(max(keyRefreshEvery.Get(c), keyConfigsEvery.Get(c), keyACLsEvery.Get(c)))
	var texts, unknowns []string
	for m, since := range d.mismatches {
		if m.Unknown {
			unknowns = append(unknowns, m.String())
		} else if m.permanent || time.Since(since) > grace {
			texts = append(texts, m.String())
		}
	}
	if len(unknowns) > 0 && len(texts) == 0 {
		r.Note(finding.MirrorRegionsDiffer, finding.Subject("mirror", d.flow.String()),
			redact.Text("the readiness is unknown: "+slices.Max(unknowns)))
	}
	if len(texts) == 0 {
		return
	}
	text := slices.Max(texts) // schemas before records, configs and ACLs
	if len(texts) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(texts)-1)
	}
	r.See(finding.MirrorRegionsDiffer, finding.Subject("mirror", d.flow.String()), redact.Text(text))
}

// reportStatus reports the findings that follow from a measurement: a stall, hidden topics, or lost records.
func (d *watchdog) reportStatus(s Status, r *finding.Round) {
	subject := finding.Subject("mirror", d.flow.String())
	text := func(format string, args ...any) string {
		return redact.Text(fmt.Sprintf("the flow %s ", d.flow) + fmt.Sprintf(format, args...))
	}
	if s.Away {
		r.See(finding.MirrorStalled, subject, text("waits for its source: %v", kafkaerr.Explain(s.Err)))
	}
	if w := d.worker.Load(); w != nil {
		if sentences := w.Errors(); len(sentences) > 0 {
			r.See(finding.MirrorStalled, subject, text("has a connector that is not healthy: %s", sentences[0]))
		}
	}
	if err := unauthorizedError(s.Hidden); err != nil {
		r.See(finding.MirrorTopicsHidden, subject, fmt.Sprintf("%s: %v", d.flow, err))
	}
	switch {
	case s.Away:
		return
	case isRefusal(s.Err) || errors.Is(s.Err, context.DeadlineExceeded): // the flow itself may run
		r.See(finding.CheckUnknown, subject, text("cannot be measured: %v", kafkaerr.Explain(s.Err)))
		return
	case s.Err != nil:
		r.See(finding.MirrorStalled, subject, text("waits for a cluster: %v", kafkaerr.Explain(s.Err)))
		return
	}
	s.Gaps = d.lastingGaps(s.Gaps)
	if gap, found := d.newGap(s); found {
		d.reporter.Board.Event(finding.MirrorLostRecords, subject, text("lacks %s; %v", amount.Of(s.Lost(), "offset"), gap))
	}
	if w, found := d.starved(s); found {
		r.See(finding.MirrorStalled, subject, text("copies nothing of %s, whose offset %d waits", w.TopicPartition, w.offset))
	}
	if d.overdue(s) {
		r.Due(finding.MirrorStalled, subject, s.positionSum,
			text("copies nothing, and is behind by %s, as in %s", amount.Of(s.Records, "record"), s.nextRecords[0].TopicPartition))
	}
}

// slackOf returns by how many whole poll intervals offset.flush.interval.ms exceeds its default of one minute.
func slackOf(flushIntervalMs string) int {
	return int((max(flushInterval(flushIntervalMs), time.Minute) - time.Minute) / pollInterval)
}

// overdue reports whether records are waiting, although the flow has had enough time to store a later position.
func (d *watchdog) overdue(s Status) bool {
	if len(s.nextRecords) == 0 || s.positionSum != d.position {
		d.position = s.positionSum
		d.stalledPolls = 0
	}
	if len(s.nextRecords) > 0 {
		d.stalledPolls++
	}
	return d.stalledPolls > d.slack
}

// lastingGaps returns the gaps that the previous poll has found too. A flow stores its position a moment after its copies, so records that
// the source deletes in that moment, as Kafka Streams does, look lost for one poll.
func (d *watchdog) lastingGaps(gaps []Gap) (lasting []Gap) {
	before := d.gaps
	d.gaps = make(map[Gap]bool, len(gaps))
	for _, gap := range gaps {
		start := gap
		start.Last = 0
		if d.gaps[start] = true; before[start] {
			lasting = append(lasting, gap)
		}
	}
	return lasting
}

// newGap returns a gap that is new or has grown. A gap that the flow skipped long ago, before a restart, does not count as new.
func (d *watchdog) newGap(s Status) (first Gap, found bool) {
	reported := d.reportedGaps
	d.reportedGaps = make(map[Gap]bool, len(s.Gaps))
	for _, gap := range s.Gaps {
		end := gap
		end.First = 0
		d.reportedGaps[end] = true
		at, passed := s.gapSkippedAt[end]
		old := passed && time.Since(at) > finding.EventRetention
		if !found && !reported[end] && !old {
			first, found = gap, true
		}
	}
	return first, found
}

// starved returns the next record of a partition that the flow does not copy, although the flow has spare time or has advanced another
// partition many times since.
func (d *watchdog) starved(s Status) (first nextRecord, found bool) {
	positions := map[connect.TopicPartition]starvation.Position{}
	s.ends.Each(func(end kadm.ListedOffset) {
		positions[connect.TopicPartition{Topic: end.Topic, Partition: end.Partition}] = starvation.Position{Next: end.Offset, End: end.Offset}
	})
	for _, w := range s.nextRecords {
		positions[w.TopicPartition] = starvation.Position{Next: w.offset, End: positions[w.TopicPartition].End}
	}
	starved := d.turns.Check(positions, starvedPolls+d.slack)
	passedOver := d.starvation.poll(positions, starvedPolls+d.slack)
	for _, w := range s.nextRecords {
		if _, found := starved[w.TopicPartition]; found || passedOver[w.TopicPartition] {
			return w, true
		}
	}
	return nextRecord{}, false
}
