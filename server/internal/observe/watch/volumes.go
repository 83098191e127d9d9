package watch

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A volume is saturated if fsyncs longer than queuedSync fill more than saturatedShare of volumeWindow.
//
// Utilization cannot tell: group commit keeps an fsync in flight nearly always, even under a light load. Nor can the mean latency, because
// a throttled volume may complete many fsyncs at once and then delay one until its allowance is renewed.
const (
	queuedSync     = 25 * time.Millisecond // a bound of logdir.Latency
	saturatedShare = 0.5
	volumeWindow   = time.Minute
	// largeRequest is the mean size above which a common cloud volume, with 125 MiB/s and 3,000 IOPS, runs out of throughput first.
	largeRequest = (125 << 20) / 3000
)

// volumeSample has the counters of a log directory at one time.
type volumeSample struct {
	at     time.Time
	syncs  logdir.Latency
	device vfs.DeviceIO
}

// volumeHistory has the samples of the last volumeWindow, the oldest first.
type volumeHistory []volumeSample

func (h volumeHistory) with(s volumeSample) volumeHistory {
	return slices.DeleteFunc(append(h, s), func(old volumeSample) bool { return s.at.Sub(old.at) > volumeWindow })
}

// saturation describes the load of a saturated volume. It returns "" for any other, and if the samples are too old to tell.
func (h volumeHistory) saturation(now time.Time) string {
	if len(h) < 2 || now.Sub(h[len(h)-1].at) > volumeWindow {
		return ""
	}
	first, last := h[0], h[len(h)-1]
	seconds := last.at.Sub(first.at).Seconds()
	count, waited := queuedSyncs(first.syncs, last.syncs)
	if count <= 0 || waited <= saturatedShare*seconds {
		return ""
	}
	text := fmt.Sprintf("writes wait %.0f %% of the time for fsyncs of about %.0f ms", 100*min(waited/seconds, 1), 1000*waited/count)
	requests, bytes := last.device.Requests-first.device.Requests, last.device.Bytes-first.device.Bytes
	if first.device == (vfs.DeviceIO{}) || requests <= 0 {
		return text + "; the operating system does not report its IOPS and throughput"
	}
	limit := "IOPS"
	if bytes/requests > largeRequest {
		limit = "throughput"
	}
	return fmt.Sprintf("%s, at %s IOPS and %.1f MB/s; requests average %s, so a volume like a baseline gp3 needs more %s",
		text, amount.Grouped(int64(float64(requests)/seconds)), float64(bytes)/1e6/seconds, amount.Bytes(bytes/requests), limit)
}

// queuedSyncs returns how many fsyncs between two readings took longer than queuedSync, and the minimum time that they can have taken together.
// A histogram gives two lower bounds for that: the lower edges of their buckets, and the total less the upper edges of all others.
func queuedSyncs(before, after logdir.Latency) (count, seconds float64) {
	count = float64(after.Count) - float64(before.Count)
	byTotal := after.Seconds - before.Seconds
	var byEdges, lower, below float64
	for _, upper := range slices.Sorted(maps.Keys(after.Buckets)) {
		n := float64(after.Buckets[upper]-before.Buckets[upper]) - below
		if upper <= queuedSync.Seconds() {
			count -= n
			byTotal -= n * upper
		} else {
			byEdges += n * lower
		}
		lower, below = upper, below+n
	}
	return count, max(byEdges, byTotal)
}
