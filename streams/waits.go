package streams

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/metrics"
)

// The defaults of Config.MaxUpstreamWait. The end of a wait costs records if there are windows, and only their order otherwise.
const (
	maxWaitWithWindows    = 10 * time.Minute
	maxWaitWithoutWindows = 5 * time.Second
)

const (
	waitWarning  = 10 * time.Second // how long records may wait for a producer before the log names its partition
	stallWarning = 30 * time.Second // how long a watermark may stand still before the log names the cause
)

// maxWait returns how long the records of a source wait for the producers of other partitions.
func (i *instance) maxWait(source *node) time.Duration {
	if i.config.MaxUpstreamWait > 0 {
		return i.config.MaxUpstreamWait
	}
	wait, downstream := maxWaitWithoutWindows, i.top.downstreamOf(source)
	// The updates of a table that is only looked up delay no result.
	onlyLookedUp := source.table && !slices.ContainsFunc(downstream, func(n *node) bool { return n.topic != "" })
	if onlyLookedUp || slices.ContainsFunc(downstream, (*node).dropsLateRecords) {
		wait = maxWaitWithWindows
	}
	return max(wait, 2*i.config.UpstreamIdle)
}

// logWaits logs the partitions that hold a watermark back for long. stalled is how long it has not moved.
func (i *instance) logWaits(w *watermark, g *grant, stalled time.Duration) {
	for _, tp := range g.abandoned {
		i.app.warn(w.topic, "streams: records no longer wait for a partition whose timestamps stay behind, so its records may be late; "+
			"check the clock of its producer, or raise Config.MaxUpstreamWait",
			"repartition", w.topic, "topic", tp.Topic, "partition", tp.Partition, "limit", w.maxWait)
	}
	switch {
	case g.waited > waitWarning:
		i.app.warn(w.topic, "streams: repartitioned records wait for an upstream partition whose timestamps are behind",
			"repartition", w.topic, "topic", g.slowest.Topic, "partition", g.slowest.Partition,
			"behind", time.Duration(g.newest-g.watermark)*time.Millisecond, "waited", g.waited.Round(time.Second), "limit", w.maxWait)
	case stalled > stallWarning:
		i.app.warn(w.topic, "streams: repartitioned records wait for an upstream partition whose time does not advance",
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
				w.app.warn(in.topic, "streams: an input is ahead of the repartitioned records that its task reads, and waits up to the limit",
					"topic", in.topic, "partition", in.partition, "repartition", wait.cause.topic, "limit", max(wait.limit, wait.cause.maxWait))
				wait.cause = nil
			}
		}
	}
}

// inputWait is the wait of an input for the watermark of another input of its task.
type inputWait struct {
	limit time.Duration
	began dated      // the records below this offset have waited since then
	cause *watermark // of a long wait that is not logged yet
}

// expired notes that the next record of an input waits for an ordered one, and reports whether it has waited too long. Only the time
// counts in which the upstream tasks have kept up with their producers.
func (w *inputWait) expired(in, ordered *input) bool {
	if w.began.at.IsZero() {
		w.began = dated{in.next, time.Now()}
	}
	if ordered.order.applied == nil {
		return false
	}
	waited, limit := ordered.order.applied.processed.Sub(w.began.at), max(w.limit, ordered.watermark.maxWait)
	if waited > min(limit, waitWarning) {
		w.cause = ordered.watermark
	}
	return waited > limit
}

// writeWatermarks writes the metrics of the ordered repartition topics.
func (i *instance) writeWatermarks(out http.ResponseWriter) {
	watermark := metrics.Gauge(metricPrefix+"watermark_timestamp_seconds", "The event time up to which a repartition topic may be processed.")
	held := metrics.Gauge(metricPrefix+"held_records", "Repartitioned records that this instance holds until the watermark reaches them.")
	behind := metrics.Gauge(metricPrefix+"watermark_lag_seconds", "How far the partition that holds a watermark back is behind the newest.")
	for _, topic := range slices.Sorted(maps.Keys(i.watermarks)) {
		w, labels := i.watermarks[topic], []string{"application", i.config.ApplicationID, "repartition", topic}
		held.Add(float64(w.held.Load()), labels...)
		switch g := w.latest.Load(); {
		case g == nil:
		case g.watermark < 0:
			watermark.Add(float64(g.newest)/1000, labels...)
		default:
			watermark.Add(float64(g.watermark)/1000, labels...)
			labels = append(labels, "topic", g.slowest.Topic, "partition", strconv.Itoa(int(g.slowest.Partition)))
			behind.Add(float64(g.newest-g.watermark)/1000, labels...)
		}
	}
	metrics.Write(out, watermark, held, behind)
}
