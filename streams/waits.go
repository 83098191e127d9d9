package streams

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/system/metrics"
)

// The defaults of Config.MaxUpstreamWait. Ending a wait can make records late, so the short limit applies only to a producer with a skewed clock,
// in a topology without windows downstream.
const (
	defaultMaxWait  = 24 * time.Hour
	defaultSkewWait = 5 * time.Second
)

const (
	waitWarning  = 10 * time.Second // how long records may wait for a producer before the log names its partition
	stallWarning = 30 * time.Second // how long a watermark may be stalled before the log names the cause
)

// maxWait returns how long records wait for the producers of other partitions.
func (i *instance) maxWait() time.Duration {
	return cmp.Or(i.config.MaxUpstreamWait, max(defaultMaxWait, 2*i.config.UpstreamIdle))
}

// skewWait returns how long the records of a source wait for a producer that is not catching up.
func (i *instance) skewWait(source *node) time.Duration {
	downstream := i.top.downstreamOf(source)
	// The updates of a table that is only looked up delay no result.
	onlyLookedUp := source.table && !slices.ContainsFunc(downstream, func(n *node) bool { return n.topic != "" })
	if i.config.MaxUpstreamWait > 0 || onlyLookedUp || slices.ContainsFunc(downstream, (*node).dropsLateRecords) {
		return i.maxWait()
	}
	return max(defaultSkewWait, 2*i.config.UpstreamIdle)
}

// gain moves d to a clock that has advanced by a margin more than the wall clock since d. That tells a producer that is catching up from
// one with a skewed clock.
func (d *dated) gain(clock dated, margin time.Duration) {
	if clock.value-d.value > (clock.at.Sub(d.at) + margin).Milliseconds() {
		*d = clock
	}
}

// logWaits logs the partitions that hold a watermark back for long. stalled is how long it has not moved.
func (i *instance) logWaits(w *watermark, g *grant, stalled time.Duration) {
	for _, tp := range g.abandoned {
		// Verdict: harmless.
		i.app.warn(w.topic, "streams: the timestamps of an input partition stay far behind the others, so stream time advances without it, "+
			"and its records may be dropped as late; check the clock of its producer, or raise Config.MaxUpstreamWait",
			"repartition", w.topic, "topic", tp.Topic, "partition", tp.Partition, "limit", w.skewWait)
	}
	for _, tp := range g.late {
		// Verdict: harmless: The application's own windows, grace periods and joins define which records count, as in Kafka Streams.
		i.app.warn(w.topic, "streams: records from an input partition are dropped as late, because their windows have already closed. "+
			"Stream time advances without waiting for that partition. Check the clock of its producer, or raise the grace period of the "+
			"windows", "repartition", w.topic, "topic", tp.Topic, "partition", tp.Partition)
	}
	switch {
	case g.waited > waitWarning:
		// Verdict: harmless.
		i.app.warn(w.topic, "streams: repartitioned records wait, because one upstream partition has older timestamps than the others, "+
			"and records are processed in timestamp order. Look for a lagging task on that partition, or a producer with a wrong clock",
			"repartition", w.topic, "topic", g.slowest.Topic, "partition", g.slowest.Partition,
			"behind", time.Duration(g.newest-g.watermark)*time.Millisecond, "waited", g.waited.Round(time.Second), "limit", w.maxWait)
	case stalled > stallWarning:
		// Verdict: harmless.
		i.app.warn(w.topic, "streams: repartitioned records wait for an upstream partition whose time does not advance, to preserve "+
			"timestamp order; look for a stalled task or an open transaction on that partition",
			"repartition", w.topic, "topic", g.slowest.Topic, "partition", g.slowest.Partition, "time", g.watermark)
	}
}

// reportHeld publishes how many repartitioned records wait in the worker, and logs the other inputs that wait for long.
func (w *worker) reportHeld() {
	for topic, mark := range w.watermarks {
		held := 0
		for _, in := range w.inputs[topic] {
			if in.order != nil {
				held += len(in.order.held)
			}
		}
		mark.held.Add(int64(held - w.held[topic]))
		w.held[topic] = held
	}
	for _, t := range w.tasks {
		for _, in := range t.inputs {
			if wait := &in.wait; wait.cause != nil {
				// Verdict: harmless.
				w.app.warn(in.topic,
					"streams: a join has paused an input partition, because the repartition topic on the other side of the join has "+
						"older timestamps. The partition resumes when that topic catches up, or after the time limit. Look for a lagging "+
						"upstream task",
					"topic", in.topic, "partition", in.partition, "repartition", wait.cause.topic, "limit", max(wait.limit, wait.cause.skewWait))
				wait.cause = nil
			}
		}
	}
}

// inputWait is the wait of an input for the watermark of another input of its task.
type inputWait struct {
	limit  time.Duration // see skewWait
	gained dated         // the watermark when it last gained on the wall clock
	began  dated         // the records below this offset have waited since then
	cause  *watermark    // of a long wait that is not logged yet
}

// expired notes that the next record of an input waits for an ordered one, and reports whether it has waited too long. Only the time
// counts in which the upstream tasks have kept up with their producers.
func (w *inputWait) expired(in, ordered *input) bool {
	if w.began.at.IsZero() {
		w.began = dated{in.next, time.Now()}
		w.gained = dated{ordered.order.watermark, w.began.at}
	}
	if ordered.order.applied == nil {
		return false
	}
	mark, g := ordered.watermark, ordered.order.applied
	w.gained.gain(dated{g.watermark, g.sample.at}, mark.idle)
	waited := g.processed.Sub(w.began.at)
	expired := waited > mark.maxWait || min(waited, g.processed.Sub(w.gained.at)) > max(w.limit, mark.skewWait)
	if expired || waited > waitWarning {
		w.cause = mark
	}
	return expired
}

// writeWatermarks writes the metrics of the ordered repartition topics.
func (i *instance) writeWatermarks(out http.ResponseWriter) {
	watermark := metrics.Gauge(metricPrefix+"watermark_timestamp_seconds", "The event time up to which a repartition topic may be processed.")
	held := metrics.Gauge(metricPrefix+"held_records", "Repartitioned records that this instance holds until the watermark reaches them.")
	behind := metrics.Gauge(metricPrefix+"watermark_lag_seconds", "How far the partition that holds a watermark back is behind the newest.")
	for _, topic := range slices.Sorted(maps.Keys(i.watermarks)) {
		w, labels := i.watermarks[topic], []string{"application", i.config.ApplicationID, "repartition", topic}
		held.Add(float64(w.held.Load()), labels...)
		g := w.latest.Load()
		if g == nil {
			continue
		}
		watermark.Add(float64(g.reached)/1000, labels...)
		if g.watermark >= 0 {
			labels = append(labels, "topic", g.slowest.Topic, "partition", strconv.Itoa(int(g.slowest.Partition)))
			behind.Add(float64(g.newest-g.watermark)/1000, labels...)
		}
	}
	metrics.Write(out, watermark, held, behind)
}
