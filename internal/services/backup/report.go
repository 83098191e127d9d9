package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/metrics"
)

// Metrics are the figures of a running backup. The zero value is ready, and may be read while Run uses it.
type Metrics struct {
	lastMs, points                                   [format.Partial + 1]atomic.Int64
	copied, lag, missed, storeErrors, warnings, hold atomic.Int64
	faults, repairs, provedMs                        atomic.Int64
}

// Families returns the metrics for Prometheus.
func (m *Metrics) Families() []*metrics.Family {
	const prefix = "millrace_backup_"
	last := metrics.Gauge(prefix+"last_point_timestamp_seconds",
		"Time of the newest point of this kind or a better one; 0 if there is none.")
	points := metrics.Counter(prefix+"points_total", "Points that this process has written.")
	for kind := range format.Partial + 1 {
		last.Add(float64(m.lastMs[kind].Load())/1000, "kind", kind.String())
		points.Add(float64(m.points[kind].Load()), "kind", kind.String())
	}
	return []*metrics.Family{last, points,
		metrics.Counter(prefix+"copied_bytes_total", "Bytes of record batches that this process has fetched.").Add(float64(m.copied.Load())),
		metrics.Gauge(prefix+"lag_offsets", "Offsets that were not yet copied at the last point.").Add(float64(m.lag.Load())),
		metrics.Counter(prefix+"missed_offsets_total", "Offsets that were deleted before they were copied.").Add(float64(m.missed.Load())),
		metrics.Counter(prefix+"store_errors_total", "Failed requests to the store.").Add(float64(m.storeErrors.Load())),
		metrics.Gauge(prefix+"warnings", "Warnings of the last point; backup status shows them.").Add(float64(m.warnings.Load())),
		metrics.Gauge(prefix+"hold_seconds", "Duration of the last hold on commits.").Add(time.Duration(m.hold.Load()).Seconds()),
		metrics.Gauge(prefix+"faults", "Faults of the newest points at the last inspection; backup status shows them.").
			Add(float64(m.faults.Load())),
		metrics.Counter(prefix+"repairs_total", "Lost or damaged objects that this process has repaired for new points.").
			Add(float64(m.repairs.Load())),
		metrics.Gauge(prefix+"last_proof_timestamp_seconds", "When a point was last read whole; 0 if none was.").
			Add(float64(m.provedMs.Load()) / 1000),
	}
}

// report publishes a point that is durable. It logs only changes.
func (w *writer) report(p *format.Point) {
	now := Progress{Header: p.Header, Topics: len(p.Topics), Groups: len(p.Groups), Bytes: w.copied,
		Reasons: p.Reasons, Warnings: p.Warnings, LeftOut: w.settings.Writer.LeftOut()}
	for _, topic := range w.view.unselected {
		if w.patterns.exclude.Match(topic) {
			now.Excluded = append(now.Excluded, topic)
		} else {
			now.Unselected = append(now.Unselected, topic)
		}
	}
	for _, part := range w.partitions {
		if part.index == 0 && part.topic.role == positions {
			now.Positions = append(now.Positions, part.topic.name)
		}
		for c := range part.copies {
			now.Lag += max(0, part.high-c.Next)
		}
	}
	for kind := p.Kind; kind <= format.Partial; kind++ {
		w.reportTime(kind, p.Time)
	}
	w.Metrics.points[p.Kind].Add(1)
	w.Metrics.lag.Store(now.Lag)
	w.Watchdog.wrote(w, now, p.Missed-w.Metrics.missed.Swap(p.Missed))
	w.Metrics.warnings.Store(int64(len(p.Warnings)))
	if p.Kind != w.last.Kind || p.Kind == format.Partial && !slices.Equal(p.Reasons, w.last.Reasons) {
		w.Log.Info("the backup writes "+p.Kind.String()+" points from now on. An exact restore point is transactionally consistent. A "+
			"loose one may contain incomplete transactions. A partial one has no consistency guarantee",
			"point", p.Number, "reasons", p.Reasons)
	}
	for _, warning := range p.Warnings {
		if !slices.Contains(w.last.Warnings, warning) {
			// Verdict: harmless.
			w.Log.Warn(warning)
		}
	}
	w.last = now
	if w.OnPoint != nil {
		w.OnPoint(now)
	}
}

// reportTime publishes the time of a point. A time in the future would silence the alert about old points.
func (w *writer) reportTime(kind format.Kind, at time.Time) {
	w.Metrics.lastMs[kind].Store(min(at.UnixMilli(), w.now().UnixMilli()))
}

// hangingAfter is the age at which an open transaction that delays loose points is reported.
const hangingAfter = time.Minute

// holdAdvice has the remedy for each outcome of a hold that lets commits pass.
var holdAdvice = map[backupproto.Outcome]string{
	backupproto.Denied:  "add the backup's user to the brokers' " + backupproto.PrincipalsKey,
	backupproto.Expired: "raise the brokers' " + backupproto.HoldMaxKey + ": the hold on commits has ended before the cut",
	backupproto.Limited: "the brokers must grant a hold on commits; their " + backupproto.HoldMaxKey + " is 0, " +
		"or other backups have used the two holds of 10 seconds",
}

// warnings returns what a point lacks besides the promises of its kind. why says why it is not exact.
func (w *writer) warnings(ctx context.Context, c *cut, why error) []string {
	var all []string
	if w.unconditional {
		all = append(all, "the store ignores If-None-Match, so a second backup at this location would damage this one")
	}
	if err := w.checkListed(); err != nil {
		all = append(all, err.Error())
	}
	all = append(all, w.clusterWarnings...)
	about := func(text string, names []string, match func(*topic) bool) {
		if names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !match(w.topics[name]) }); len(names) > 0 {
			all = append(all, fmt.Sprintf(text, kafka.SomeOf(names)))
		}
	}
	names := w.topicNames()
	about("--topics names %s, which the backup does not find", w.patterns.topics.Names(), func(t *topic) bool { return t == nil })
	about("a link writes %s, so transactions may be incomplete there", names, func(t *topic) bool { return t.linked })
	about("the present settings of %s cannot be read", names, func(t *topic) bool { return t.settingsErr != nil })
	about("deleted keys may return in %s: copying took longer than delete.retention.ms; raise that, and use --renew-now", names,
		func(t *topic) bool {
			return slices.ContainsFunc(t.partitions, func(p *partition) bool { return p.current != nil && p.current.Stale })
		})
	if len(names) == 0 && len(w.patterns.topics) > len(w.patterns.topics.Names()) && !slices.Contains(w.Topics, AllTopics) {
		all = append(all, "--topics matches no topic")
	}
	if w.last.Time.Sub(w.now()) > time.Minute {
		all = append(all, fmt.Sprintf("the clock was set back, so until %s all points get that time, --at cannot choose them, "+
			"and they do not expire; if the clock is right now, wait or back up to a new location", format.Stamp(w.last.Time)))
	}
	if advice := holdAdvice[w.holdOutcome]; advice != "" && (errors.Is(why, errCommitting) || errors.Is(why, errUnstable)) {
		all = append(all, "for exact points under load, "+advice)
	}
	if j, t := w.evaluator, w.topics[w.evaluator.blocker.Topic]; t != nil && c.kind == format.Loose && c.time.Sub(j.waiting.time) > hangingAfter {
		all = append(all, fmt.Sprintf("loose points keep the offsets of %s, because producer %d has an open transaction in %s",
			format.Stamp(j.settled.time), w.source.oldestProducer(ctx, t.partitions[j.blocker.Partition]), j.blocker))
	}
	return all
}
