package metrics

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// requestBounds are the upper bounds of the latency buckets, four to a decade from 100 µs to 10 s.
var requestBounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// maxAPIKey bounds the keys of the protocol that are counted; the private ones are not.
const maxAPIKey = 128

// requestFigures counts requests and how long they took: two atomic additions each, no lock and no map.
type requestFigures struct {
	byKey [maxAPIKey]requestFigure
}

type requestFigure struct {
	nanos   atomic.Int64
	buckets [len(requestBounds) + 1]atomic.Uint64 // the last one is for what took longer than every bound
}

// observe counts one request.
func (r *requestFigures) observe(key wire.APIKey, took time.Duration) {
	if key < 0 || key >= maxAPIKey {
		return
	}
	f := &r.byKey[key]
	f.nanos.Add(int64(took))
	i := 0
	for i < len(requestBounds) && took > requestBounds[i] {
		i++
	}
	f.buckets[i].Add(1)
}

func (r *requestFigures) collect(out chan<- prometheus.Metric) {
	for key := range r.byKey {
		f := &r.byKey[key]
		var total uint64
		buckets := make(map[float64]uint64, len(requestBounds))
		for i := range f.buckets {
			total += f.buckets[i].Load()
			if i < len(requestBounds) {
				buckets[requestBounds[i].Seconds()] = total
			}
		}
		if total == 0 {
			continue
		}
		name := strings.TrimSpace(wire.APIKey(key).String())
		out <- prometheus.MustNewConstMetric(requestCount, prometheus.CounterValue, float64(total), name)
		out <- prometheus.MustNewConstHistogram(requestSeconds, total, time.Duration(f.nanos.Load()).Seconds(), buckets, name)
	}
}
