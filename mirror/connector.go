package mirror

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/metrics"
	"github.com/millrace-io/millrace/mirror/handler"
)

// By default a flow runs as MirrorMaker 2 does: as a source, a checkpoint and a heartbeat connector in a Connect worker. This is called
// connector mode. This file declares the three classes, and the clients, log and metrics that they share.

// Connectors are the classes of MirrorMaker 2's connectors, with what they share.
type Connectors struct {
	Client               // turns client properties into options
	Log     *slog.Logger // nil: none
	metrics flowMetrics
	cache   *cache // of a Runner; nil in a Connect worker, whose connectors may mean different clusters by one alias
}

// Plugins returns the classes, for worker.Config.Plugins.
func (cs *Connectors) Plugins() []any { return []any{cs.source(), cs.checkpoints(), cs.heartbeats()} }

// Classes returns the classes of MirrorMaker 2's connectors, for worker.Config.Plugins.
func Classes(client Client) []any { return (&Connectors{Client: client}).Plugins() }

func (cs *Connectors) log() *slog.Logger {
	if cs.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return cs.Log
}

// open returns the flow that a connector's configuration describes, with clients of both clusters.
func (cs *Connectors) open(c connect.Config) (*session, error) {
	f, err := flowOf(c)
	if err != nil {
		return nil, err
	}
	return newSession(f, cs.log(), cmp.Or(cs.cache, &cache{}), connectorExcluder{}, func(side, _, role string) ([]kgo.Opt, error) {
		return cs.options(c, side, role)
	})
}

// Metrics writes MirrorMaker 2's metrics in the format of Prometheus.
func (cs *Connectors) Metrics(to io.Writer) {
	f, now := &cs.metrics, time.Now()
	families := map[string]*metrics.Family{}
	add := func(name string, labels []string, v float64) {
		if families[name] == nil {
			family := metrics.Gauge
			if strings.HasSuffix(name, "_count") {
				family = metrics.Counter
			}
			families[name] = family("kafka_connect_mirror_"+name, "")
		}
		families[name].Add(v, labels...)
	}
	of := func(name string, labels []string, w *window) {
		add(name, labels, w.last)
		if s := w.all(now); s.n > 0 {
			add(name+"_min", labels, s.min)
			add(name+"_max", labels, s.max)
			add(name+"_avg", labels, s.sum/float64(s.n))
		}
	}
	rate := func(w *window) float64 {
		s := w.all(now)
		return s.sum / max(now.Sub(s.began).Seconds(), 1)
	}
	f.mu.Lock()
	f.expire(now)
	for _, key := range slices.SortedFunc(maps.Keys(f.partitions), series.compare) {
		labels, s := key.labels(), f.partitions[key]
		s.mu.Lock()
		const kind = "mirrorsourceconnector_"
		add(kind+"record_count", labels, float64(s.records))
		add(kind+"record_rate", labels, rate(&s.rate))
		add(kind+"byte_count", labels, float64(s.bytes))
		add(kind+"byte_rate", labels, rate(&s.byteRate))
		of(kind+"record_age_ms", labels, &s.age)
		of(kind+"replication_latency_ms", labels, &s.latency)
		s.mu.Unlock()
	}
	for _, key := range slices.SortedFunc(maps.Keys(f.groups), series.compare) {
		of("mirrorcheckpointconnector_checkpoint_latency_ms", key.labels(), f.groups[key])
	}
	f.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(families)) {
		metrics.Write(to, families[name])
	}
}

// validate checks a connector's configuration for the errors that the declarations of single keys cannot detect.
func validate(_ context.Context, c connect.Config) []connect.KeyError {
	if _, err := newPolicy(keyPolicy.Get(c), "", ".", true); err != nil {
		return []connect.KeyError{{Key: keyPolicy.Info().Name, Err: err}}
	}
	var out []connect.KeyError
	if keySource.Get(c) == "" {
		out = append(out, connect.KeyError{Key: keySource.Info().Name, Err: errEmptyAlias})
	}
	for _, key := range []*connect.Key[[]string]{keyTopics, keyTopicsExclude, keyPropsExclude, keyGroups, keyGroupsExclude, keySinksSameStore} {
		if _, err := newFilter(key.Get(c), nil); err != nil {
			out = append(out, connect.KeyError{Key: key.Info().Name, Err: err})
		}
	}
	if _, err := handler.Parse(keyHandler.Get(c), keyHandlerArgs.Get(c)); err != nil {
		out = append(out, connect.KeyError{Key: keyHandler.Info().Name, Err: err})
	}
	if err := checkFailback(c); err != nil {
		out = append(out, connect.KeyError{Key: keyFailback.Info().Name, Err: err})
	}
	for _, key := range []string{"source.cluster.bootstrap.servers", "target.cluster.bootstrap.servers"} {
		if v, _ := c.Lookup(key); v == "" {
			out = append(out, connect.KeyError{Key: key, Err: errors.New("it is not set")})
		}
	}
	return out
}
