package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/retry"
)

func (c *Console) tailRoutes() []route {
	return []route{
		streams("GET /api/topics/{topic}/tail", readTopic, c.tailTopic),
	}
}

const (
	// tailPause is the interval of fetches. They do not wait for records, since they share the connections of the client with those of
	// other browsers.
	tailPause = 500 * time.Millisecond
	// maxTail is how many records a browser gets in that time. Of more it gets the newest.
	maxTail = 100
	// tailBehind is how long a page may lag before it skips to the end.
	tailBehind = 3 * time.Second
	// tailAlive is the interval of keep-alive comments. Writing them detects browsers that have disconnected.
	tailAlive = 10 * time.Second
)

// tail is a page that follows a topic, as server-sent events: each record is one. The event "skipped" has the number of omitted records.
type tail struct {
	w       http.ResponseWriter
	flush   *http.ResponseController
	topic   *scan.Topic
	walker  scan.Walker
	wanted  *wanted
	decoder *decoder
	judged  time.Time // when records that the condition could not judge were last reported
	lanes   map[int32]*lane
	lines   []*recordLine
	skipped int64
	spoke   time.Time
	behind  time.Time // since when; zero while it keeps up
}

func (c *Console) tailTopic(w http.ResponseWriter, request *http.Request) {
	ctx, cancel := context.WithCancel(request.Context())
	defer cancel()
	defer context.AfterFunc(c.streams.ctx, cancel)()
	if err := c.streams.ctx.Err(); err != nil { // AfterFunc calls cancel in a goroutine, which may run after the tail has opened
		c.fail(w, request, err)
		return
	}
	t, err := c.openTail(ctx, w, request)
	if err != nil {
		c.fail(w, request, err)
		return
	}
	defer func() { <-c.tails }()
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // a proxy must not collect events
	if err := t.say("retry: 2000\n\n"); err != nil {
		return
	}
	for {
		full, err := t.read(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			t.event("problem", "", c.problem(scanProblem(err))) // the browser reconnects, and continues from the last event
			return
		}
		if err := t.send(); err != nil {
			return // the browser has disconnected
		}
		if full {
			continue
		}
		if retry.Sleep(ctx, tailPause) != nil {
			return
		}
	}
}

// openTail begins at the end of each partition, or where the browser was before it lost the connection.
func (c *Console) openTail(ctx context.Context, w http.ResponseWriter, request *http.Request) (*tail, error) {
	start, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r := &call{request, w, start, c.readOnly(request)}
	wanted, err := c.wanted(ctx, r)
	if err != nil {
		return nil, err
	}
	topic, err := c.searched(r, wanted)
	if err != nil {
		return nil, err
	}
	lanes, _, err := c.settledLanes(start, topic.Detail, wanted, "newest", request.Header.Get("Last-Event-ID"))
	if err != nil {
		return nil, err
	}
	d, err := c.decoderFor(ctx, r, answerRoom/maxTail/2)
	if err != nil {
		return nil, err
	}
	if err := enter(start, c.tails); err != nil {
		return nil, err
	}
	t := &tail{w: w, flush: http.NewResponseController(w), lanes: make(map[int32]*lane), topic: topic, wanted: wanted,
		walker: scan.Walker{Meter: new(scan.Meter), Unpacked: unpack.LimitOf(c.client)}, decoder: d}
	for _, l := range lanes {
		t.lanes[l.partition] = l
	}
	return t, nil
}

// read takes what has come since the last time. It reports whether there is more already.
func (t *tail) read(ctx context.Context) (full bool, err error) {
	asks := make([]scan.Ask, 0, len(t.lanes))
	for _, l := range t.lanes {
		asks = append(asks, scan.Ask{Partition: l.partition, Offset: l.next, Bytes: scan.MaxChunk})
	}
	chunks, err := t.topic.Fetch(ctx, asks)
	if err != nil {
		return false, err
	}
	for _, p := range chunks {
		l := t.lanes[p.Partition]
		if p.Gone >= 0 {
			l.next = max(l.next, p.Gone)
			continue
		}
		was := l.next
		l.next, err = t.walker.Walk(ctx, p, l.next, func(r *scan.Record) bool {
			if line := t.wanted.line(t.decoder, r); line != nil {
				if t.lines = append(t.lines, line); len(t.lines) > maxTail {
					t.lines, t.skipped = t.lines[1:], t.skipped+1
				}
			}
			return true
		})
		if err != nil {
			return false, err
		}
		full = full || len(p.Batches) >= scan.MaxChunk && l.next > was
	}
	switch {
	case !full:
		t.behind = time.Time{}
	case t.behind.IsZero():
		t.behind = time.Now()
	case time.Since(t.behind) > tailBehind:
		t.behind = time.Time{}
		return false, t.jump(ctx)
	}
	return full, nil
}

// jump goes on from the ends of the partitions.
func (t *tail) jump(ctx context.Context) error {
	ends, err := t.topic.Offsets(ctx, slices.Collect(maps.Keys(t.lanes)), scan.Latest)
	if err != nil {
		return err
	}
	for _, l := range t.lanes {
		if end := ends[l.partition]; end > l.next {
			t.skipped += end - l.next
			l.next = end
		}
	}
	return nil
}

// send writes what has come.
func (t *tail) send() error {
	for _, text := range t.walker.Problems {
		if err := t.event("problem", "", &problem{Code: kerr.CorruptMessage.Message, Message: text}); err != nil {
			return err
		}
	}
	t.walker.Problems = nil
	if t.wanted.where != nil && time.Since(t.judged) > tailAlive {
		for _, text := range t.wanted.where.Problems() {
			t.judged = time.Now()
			if err := t.event("problem", "", errSQL.with("%s", text)); err != nil {
				return err
			}
		}
	}
	if t.skipped > 0 {
		if err := t.event("skipped", "", map[string]int64{"records": t.skipped}); err != nil {
			return err
		}
		t.skipped = 0
	}
	if len(t.lines) == 0 {
		if time.Since(t.spoke) > tailAlive {
			return t.say(":\n\n")
		}
		return nil
	}
	slices.SortStableFunc(t.lines, func(a, b *recordLine) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
	at := cursor{at: make(map[int32]int64)}
	for _, l := range t.lanes {
		at.at[l.partition] = l.next
	}
	for i, line := range t.lines {
		id := ""
		if i == len(t.lines)-1 { // all before it have been sent
			id = at.String()
		}
		if err := t.event("", id, line); err != nil {
			return err
		}
	}
	t.lines = nil
	return nil
}

// event writes one event. JSON has no line feeds in it, which would end the event.
func (t *tail) event(name, id string, data any) error {
	b, err := json.Marshal(data)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("data: %s\n\n", b)
	if id != "" {
		text = "id: " + id + "\n" + text
	}
	if name != "" {
		text = "event: " + name + "\n" + text
	}
	return t.say(text)
}

func (t *tail) say(text string) error {
	t.spoke = time.Now()
	if _, err := t.w.Write([]byte(text)); err != nil {
		return err
	}
	return t.flush.Flush()
}
