package console

import (
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/services/console/history"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// The console samples the cluster for its rates and graphs, from the first request for a rate until a day after the last. While a browser is
// watching, it samples as often as the caches allow. Otherwise it samples once per slot of the history, and for at most a fiftieth of the time.
const (
	samplingLasts    = 24 * time.Hour
	samplingDuration = time.Minute
	samplingPause    = 250 * time.Millisecond
	pauseTimes       = 50
)

func (c *Console) historyRoutes() []route {
	return []route{
		jsonRoute("GET /api/history", viewCluster,
			c.graphs("", map[string]measure{"records": clusterRecords, "bytes": clusterBytes, "read": clusterRead, "lag": clusterLag,
				"committedLag": clusterCommittedLag, "withoutCommit": clusterWithoutCommit})),
		jsonRoute("GET /api/topics/{topic}/history", viewTopic, c.graphs("topic", map[string]measure{"records": topicRecords, "bytes": topicBytes})),
		jsonRoute("GET /api/brokers/{id}/history", viewCluster, c.graphs("id", map[string]measure{"records": brokerRecords, "bytes": brokerBytes})),
		jsonRoute("GET /api/groups/{group}/history", viewGroup, c.graphs("group", map[string]measure{"read": groupRead, "lag": groupLag, "delay": groupDelay,
			"committedLag": groupCommittedLag, "withoutCommit": groupWithoutCommit})),
		jsonRoute("GET /api/flows/{flow}/history", viewCluster, c.graphs("flow", map[string]measure{"lag": flowLag, "delay": flowDelay})),
	}
}

// requestSamples notes that a browser wants samples, and starts sampling.
func (c *Console) requestSamples() {
	c.watch.mu.Lock()
	defer c.watch.mu.Unlock()
	if c.watch.lastRequest = time.Now(); c.watch.samplers > 0 || c.refreshes.ctx.Err() != nil {
		return
	}
	// The answers reach the watch through the caches. Each kind has its own goroutine, so a broker that is slow with one delays no other.
	for _, collect := range []func(context.Context) error{
		func(ctx context.Context) error { _, err := c.allGroups(ctx); return err }, // and the ends of all partitions
		func(ctx context.Context) error { _, err := c.disk(ctx); return err },
		func(ctx context.Context) error { _, err := c.allFlows(ctx); return err },
	} {
		c.watch.samplers++
		c.refreshes.running.Go(func() { c.sample(c.refreshes.ctx, collect) })
	}
}

// sample repeats a request until the console closes, or has not been looked at for a day.
func (c *Console) sample(ctx context.Context, collect func(context.Context) error) {
	for {
		begin := time.Now()
		err := collect(ctx)
		pause, more := c.watch.pause(time.Since(begin), err != nil)
		if !more {
			return
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// pause returns the time until a sampler's next request, or false if the sampler must exit.
func (w *watch) pause(took time.Duration, failed bool) (time.Duration, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch alone := time.Since(w.lastRequest); {
	case alone > samplingLasts:
		w.samplers--
		return 0, false
	case alone < samplingDuration && !failed:
		return samplingPause, true
	}
	return min(max(history.Hour.Step, pauseTimes*took), maxFresh), true
}

// Busy reports whether the console samples the cluster. Closing it loses the history.
func (c *Console) Busy() bool { return c.samples() || len(c.site.tenants.All()) > 0 }

func (c *Console) samples() bool {
	c.watch.mu.Lock()
	defer c.watch.mu.Unlock()
	return c.watch.samplers > 0
}

// historyView is the answer of the routes that end in /history.
type historyView struct {
	Start  int64               `json:"start"` // of the first value, in milliseconds since 1970
	StepMs int64               `json:"stepMs"`
	Series map[string]series   `json:"series"`
	Recent map[string]*float64 `json:"recent"` // the means of the last half minute
}

// series has null for unknown values, and no more digits than a graph shows.
type series []float64

// MarshalJSON implements json.Marshaler.
func (s series) MarshalJSON() ([]byte, error) {
	text := []byte{'['}
	for i, value := range s {
		if i > 0 {
			text = append(text, ',')
		}
		if math.IsNaN(value) {
			text = append(text, "null"...)
		} else {
			text = strconv.AppendFloat(text, math.Round(value*100)/100, 'f', -1, 64)
		}
	}
	return append(text, ']'), nil
}

// graphs returns the operation that reads the history of what a wildcard of the path names.
func (c *Console) graphs(wildcard string, of map[string]measure) operation {
	return func(r *call) (any, error) {
		span, err := spanOf(r.Request)
		if err != nil {
			return nil, err
		}
		c.requestSamples()
		name, now := r.PathValue(wildcard), time.Now()
		v := historyView{span.Start(now).UnixMilli(), span.Step.Milliseconds(), make(map[string]series), make(map[string]*float64)}
		for title, m := range of {
			v.Series[title], v.Recent[title] = c.watch.read(m, name, span, now), c.watch.recent(m, name)
		}
		return v, nil
	}
}

func spanOf(r *http.Request) (history.Span, error) {
	switch name := r.URL.Query().Get("span"); name {
	case "", "hour":
		return history.Hour, nil
	case "day":
		return history.Day, nil
	default:
		return history.Span{}, errInvalid.with("span is %q; it is hour or day.", name)
	}
}

func (w *watch) read(m measure, name string, span history.Span, now time.Time) series {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.knows(m, name) {
		return slices.Repeat(series{math.NaN()}, span.Slots)
	}
	return w.tables[m].Read(name, span, now)
}
