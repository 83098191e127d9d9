package streams

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/system/metrics"
)

const metricPrefix = "millrace_streams_"

// counts are what the application did since its start.
type counts struct {
	records, commits, aborts, restored, retries, misplaced, earlyLookups atomic.Int64
	dropped                                                              [reasons]atomic.Int64
}

// metrics writes the text format of Prometheus.
func (a *App) metrics(w http.ResponseWriter, _ *http.Request) {
	id := a.config.ApplicationID
	w.Header().Set("Content-Type", metrics.ContentType)
	count := func(name, help string, value int64) {
		metrics.Write(w, metrics.Counter(metricPrefix+name+"_total", help).Add(float64(value), "application", id))
	}
	count("records", "Records taken from source and repartition topics.", a.counts.records.Load())
	byReason, dropped := metrics.Counter(metricPrefix+"drops_total", "Records left out, by reason."), int64(0)
	for why := range reasons {
		n := a.counts.dropped[why].Load()
		byReason.Add(float64(n), "application", id, "reason", why.String())
		dropped += n
	}
	metrics.Write(w, byReason)
	count("early_lookups", "Records that found no table row, because the row has a newer timestamp.", a.counts.earlyLookups.Load())
	count("retries", "Attempts that failed because a service was unavailable.", a.counts.retries.Load())
	count("misplaced_keys", "Samples of a source partition with a key that its partitioner places elsewhere.", a.counts.misplaced.Load())
	count("dropped_records", "Records left out: late, without a key, or skipped after an error.", dropped)
	count("commits", "Commits.", a.counts.commits.Load())
	count("aborts", "Transactions that did not count and were done again.", a.counts.aborts.Load())
	count("restored_records", "Records read from changelogs.", a.counts.restored.Load())

	active, copies, restores := 0, 0, []Restoring(nil)
	if i := a.running.Load(); i != nil {
		i.mu.Lock()
		active, copies, restores = len(i.working), len(i.live)-len(i.working), slices.Collect(maps.Values(i.restores))
		i.mu.Unlock()
		i.writeWatermarks(w)
	}
	tasks := metrics.Gauge(metricPrefix+"tasks", "Tasks that run here, and those with a copy or on their way.")
	tasks.Add(float64(active), "application", id, "state", "running").Add(float64(copies), "application", id, "state", "other")
	restoring := metrics.Gauge(metricPrefix+"restoring_records", "Records of the changelogs that tasks read before they begin.")
	slices.SortFunc(restores, func(a, b Restoring) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, r := range restores {
		partition := strconv.Itoa(int(r.Partition))
		restoring.Add(float64(r.Done), "application", id, "topic", r.Topic, "partition", partition, "state", "done")
		restoring.Add(float64(r.Total-r.Done), "application", id, "topic", r.Topic, "partition", partition, "state", "left")
	}
	ready := metrics.Gauge(metricPrefix+"ready", "Whether the instance runs all its tasks.").Add(float64(flag(a.Ready())), "application", id)
	gaps := metrics.Gauge(metricPrefix+"incomplete", "Whether an input of a task is known to be incomplete.")
	metrics.Write(w, tasks, restoring, ready, gaps.Add(float64(flag(a.Incomplete() != nil)), "application", id))
}
