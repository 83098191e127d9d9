package console

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/system/retry"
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
	// maxTail is how many records a browser gets per tailPause. If more arrive, it gets the newest.
	maxTail = 100
	// tailBehind is how long a page may lag before it skips to the end.
	tailBehind = 3 * time.Second
	// tailAlive is the interval of keep-alive comments. Writing them detects browsers that have disconnected.
	tailAlive = 10 * time.Second
	// tailCheck is the interval at which a tail looks for new partitions, a recreated topic and open transactions.
	tailCheck = 2 * time.Second
)

// tail streams the new records of a topic to a page as server-sent events. Each record is an unnamed event. The named events are:
//
//	skipped   the number of records that were omitted because they arrived too fast
//	gap       records were deleted before the tail has read them
//	restart   offsets are used again, because the topic was recreated or a log was truncated
//	held      open transactions hold records back, or with an empty message no longer do
//	problem   an error
//
// An event id is sent whenever the position has moved, with or without records. A page that reconnects with that id misses nothing.
type tail struct {
	console    *Console
	w          http.ResponseWriter
	flush      *http.ResponseController
	topic      *scan.Topic
	walker     scan.Walker
	wanted     *searchQuery
	decoder    *decoder
	lastWarned time.Time // when records that the condition could not evaluate were last reported
	lanes      map[int32]*partitionScan
	lines      []*recordLine
	skipped    int64
	spoke      time.Time
	behind     time.Time // when the tail fell behind; zero while it keeps up

	notices []tailNotice // that have not been sent
	sentID  string
	checked time.Time
	stalled map[int32]int64 // the last stable offsets that were below the high watermark at the last check
	held    string          // the message of the last event "held"
}

type tailNotice struct {
	event   string
	Message string `json:"message"`
}

func (t *tail) notice(event, format string, args ...any) {
	t.notices = append(t.notices, tailNotice{event, fmt.Sprintf(format, args...)})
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
	if t.sendNotice("retry: 2000\n\n") != nil || t.send() != nil {
		return
	}
	for {
		err := t.check(ctx)
		var full bool
		if err == nil {
			full, err = t.read(ctx)
		}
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
	d, err := c.decoderFor(ctx, r, maxResponseText/maxTail/2)
	if err != nil {
		return nil, err
	}
	t := &tail{console: c, w: w, flush: http.NewResponseController(w), topic: topic, wanted: wanted, checked: time.Now(),
		walker: scan.Walker{Meter: new(scan.Meter), Unpacked: unpack.LimitOf(c.client)}, decoder: d}
	if err := t.resume(start, topic.Detail, request.Header.Get("Last-Event-ID")); err != nil {
		return nil, err
	}
	return t, enter(start, c.tails)
}

// id returns the position of the tail: a cursor, a dot, and the id of the topic.
func (t *tail) id() string {
	at := cursor{at: make(map[int32]int64)}
	for _, l := range t.lanes {
		at.at[l.partition] = l.next
	}
	return at.String() + "." + hex.EncodeToString(t.topic.Detail.ID[:])
}

// resume positions the tail after an id, or at the ends of the partitions for "". A partition that the id lacks is new, and so are all
// records of a topic with another id.
func (t *tail) resume(ctx context.Context, topic kadm.TopicDetail, id string) error {
	var before cursor
	position, topicID, named := strings.Cut(id, ".")
	from := "newest"
	if id != "" {
		var err error
		if before, err = parseCursor(position); err != nil {
			return err
		}
		from = "oldest"
	}
	if named && topicID != hex.EncodeToString(topic.ID[:]) {
		t.notice("restart", "The topic was deleted and created again. The list has the records of the new topic.")
		before = cursor{}
	}
	lanes, _, err := t.console.settledLanes(ctx, topic, t.wanted, from, "")
	if err != nil {
		return err
	}
	if len(t.wanted.away) > 0 { // the tail could not tell their new records from their old ones
		return leaderless(t.wanted.away)
	}
	t.topic.Detail, t.lanes = topic, make(map[int32]*partitionScan)
	for _, l := range lanes {
		if next, known := before.at[l.partition]; known {
			l.next = next // the next fetch finds out if the log no longer has it
		}
		t.lanes[l.partition] = l
	}
	return nil
}

// check follows changes of the topic, and reports the partitions that have waited behind one open transaction since the last check.
func (t *tail) check(ctx context.Context) error {
	if time.Since(t.checked) < tailCheck {
		return nil
	}
	t.checked = time.Now()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	topic, err := t.console.topicNow(ctx, t.wanted.topic)
	if err != nil {
		return err
	}
	if topic.ID != t.topic.Detail.ID || t.wanted.partitions == nil && len(topic.Partitions) > len(t.lanes) {
		return t.resume(ctx, topic, t.id())
	}
	if !t.topic.Committed {
		return nil
	}
	only := kadm.TopicDetails{topic.Topic: topic}
	ends, _ := t.console.offsetsAt(ctx, only, latestOffset, false) // the fetch reports a leader that does not answer
	stable, _ := t.console.offsetsAt(ctx, only, latestOffset, true)
	stalled, message := map[int32]int64{}, ""
	var held []int32
	for tp, offset := range stable {
		if offset < ends[tp] && t.lanes[tp.Partition] != nil {
			stalled[tp.Partition] = offset
			if before, was := t.stalled[tp.Partition]; was && before == offset {
				held = append(held, tp.Partition)
			}
		}
	}
	if len(held) > 0 {
		message = heldNote(held)
	}
	if message != t.held {
		t.notice("held", "%s", message)
	}
	t.stalled, t.held = stalled, message
	return nil
}

// outOfRange moves a scan whose offset is not in the log, which begins at start.
func (t *tail) outOfRange(ctx context.Context, l *partitionScan, start int64) error {
	if start > l.next {
		t.notice("gap", "The offsets %d to %d of partition %d were deleted before they could be shown.", l.next, start-1, l.partition)
		l.next = start
		return nil
	}
	ends, err := t.topic.Offsets(ctx, []int32{l.partition}, scan.Latest)
	if end := ends[l.partition]; err == nil && end < l.next {
		t.notice("restart", "Partition %d was truncated, and may have records below offset %d that were not shown.", l.partition, end)
		l.next = end
	}
	return err
}

// read takes what has come since the last time. It reports whether there is more already.
func (t *tail) read(ctx context.Context) (full bool, err error) {
	requests := make([]scan.PartitionRequest, 0, len(t.lanes))
	for _, l := range t.lanes {
		requests = append(requests, scan.PartitionRequest{Partition: l.partition, Offset: l.next, Bytes: scan.MaxChunk})
	}
	chunks, err := t.topic.Fetch(ctx, requests)
	if err != nil {
		return false, err
	}
	for _, p := range chunks {
		l := t.lanes[p.Partition]
		if p.Gone >= 0 {
			t.checked = time.Time{} // a recreated topic is the likeliest cause
			if err := t.check(ctx); err != nil || t.lanes[p.Partition] != l {
				return false, err
			}
			if err := t.outOfRange(ctx, l, p.Gone); err != nil {
				return false, err
			}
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
	for _, n := range t.notices {
		if err := t.event(n.event, "", n); err != nil {
			return err
		}
	}
	t.notices = nil
	for _, text := range t.walker.Problems {
		if err := t.event("problem", "", &problem{Code: kerr.CorruptMessage.Message, Message: text}); err != nil {
			return err
		}
	}
	t.walker.Problems = nil
	if t.wanted.where != nil && time.Since(t.lastWarned) > tailAlive {
		for _, text := range t.wanted.where.Problems() {
			t.lastWarned = time.Now()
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
	at, sent := t.id(), t.sentID
	t.sentID = at
	if len(t.lines) == 0 {
		if at != sent {
			return t.sendNotice("id: " + at + "\n\n")
		}
		if time.Since(t.spoke) > tailAlive {
			return t.sendNotice(":\n\n")
		}
		return nil
	}
	slices.SortStableFunc(t.lines, func(a, b *recordLine) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
	for i, line := range t.lines {
		id := ""
		if i == len(t.lines)-1 { // all before it have been sent
			id = at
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
	return t.sendNotice(text)
}

func (t *tail) sendNotice(text string) error {
	t.spoke = time.Now()
	if _, err := t.w.Write([]byte(text)); err != nil {
		return err
	}
	return t.flush.Flush()
}
