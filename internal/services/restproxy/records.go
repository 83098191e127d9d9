package restproxy

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/registry/serde"
)

// streamAhead is how many records of a stream may be on their way to the cluster. A client that sends more waits.
const streamAhead = 1000

// maxRead bounds a read from a stream, and so what is read ahead of a record and stays in memory after it.
const maxRead = 64 << 10

// recordV3 is a record that version 3 writes.
type recordV3 struct {
	Partition *int32       `json:"partition_id"`
	Headers   []headerV3   `json:"headers"`
	Key       *dataV3      `json:"key"`
	Value     *dataV3      `json:"value"`
	Timestamp *instant     `json:"timestamp"`
	Size      *json.Number `json:"originalSize"` // which some clients send; it has no effect
}

type headerV3 struct {
	Name  string  `json:"name"`
	Value *string `json:"value"` // base64
}

// dataV3 is a key or a value, with how its schema is found.
type dataV3 struct {
	Type     *format         `json:"type"`
	Subject  *string         `json:"subject"`
	Strategy *string         `json:"subject_name_strategy"`
	ID       *int            `json:"schema_id"`
	Version  *int            `json:"schema_version"`
	Schema   *string         `json:"schema"`
	Data     json.RawMessage `json:"data"`
}

func (d *dataV3) length() int {
	if d == nil {
		return 0
	}
	return len(d.Data)
}

// instant is a time in JSON: in the form of RFC 3339, or in seconds.
type instant struct{ time.Time }

// UnmarshalJSON implements json.Unmarshaler.
func (t *instant) UnmarshalJSON(b []byte) error {
	if isNull(b) {
		return nil
	}
	if b[0] == '"' {
		return t.Time.UnmarshalJSON(b)
	}
	seconds, err := strconv.ParseFloat(string(b), 64)
	if err != nil || seconds < -1e12 || seconds > 1e12 {
		return errBadRequest.with("%s is not a timestamp.", beginning(b))
	}
	t.Time = time.UnixMilli(int64(math.Round(seconds * 1000)))
	return nil
}

// writtenData is what the answer says of a key or a value.
type writtenData struct {
	Type    format  `json:"type"`
	Subject *string `json:"subject,omitempty"`
	ID      *int    `json:"schema_id,omitempty"`
	Version *int    `json:"schema_version,omitempty"`
	Size    int     `json:"size"`
}

// writtenV3 is the answer for a record.
type writtenV3 struct {
	ID        string       `json:"id,omitempty"`         // in a batch
	Code      int          `json:"error_code,omitempty"` // in a stream
	Cluster   string       `json:"cluster_id"`
	Topic     string       `json:"topic_name"`
	Partition int32        `json:"partition_id"`
	Offset    int64        `json:"offset"`
	Timestamp string       `json:"timestamp"`
	Key       *writtenData `json:"key,omitempty"`
	Value     *writtenData `json:"value,omitempty"`
}

// pendingRecord is a record on its way. A request has up to a thousand, so it keeps neither the record nor a long error.
type pendingRecord struct {
	response writtenV3
	err      error
	done     chan struct{}
}

// send begins to write a record. It blocks while the client's buffer is full.
func (p *Proxy) send(ctx context.Context, seen *versionsSeen, cluster, topic string, given *recordV3) *pendingRecord {
	s := &pendingRecord{response: writtenV3{Cluster: cluster, Topic: topic}, done: make(chan struct{})}
	r := &kgo.Record{Topic: topic, Partition: anyPartition}
	if err := p.fill(ctx, seen, r, given, &s.response); err != nil {
		return failed(err)
	}
	// The defaults of a schema can make a record far longer than its JSON. It counts here until the client's buffer has it.
	release, held := httpserver.Hold(ctx, int64(len(r.Key)+len(r.Value)-given.Key.length()-given.Value.length()))
	if !held {
		return failed(errBusy.with("The proxy has no memory for this record, and has not written it; try again soon."))
	}
	defer release()
	buffered := bufferedBytes(ctx, r)
	if buffered > 0 && !p.memory.TryAcquire(buffered) {
		return failed(busy())
	}
	requested := r.Partition
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	p.writer.ProduceWithin(ctx, r, func(r *kgo.Record, err error) {
		defer close(s.done)
		cancel()
		if buffered > 0 {
			p.memory.Release(buffered)
		}
		if err != nil {
			s.err = writeProblem(topic, requested, err)
			return
		}
		s.response.Partition, s.response.Offset, s.response.Timestamp = r.Partition, r.Offset, javaTime(r.Timestamp)
	})
	return s
}

// fill makes the record that a client describes.
func (p *Proxy) fill(ctx context.Context, seen *versionsSeen, r *kgo.Record, given *recordV3, response *writtenV3) (err error) {
	if given.Partition != nil {
		if r.Partition = *given.Partition; r.Partition < 0 {
			return errNoPartition.with("Partition not found.")
		}
	}
	for _, h := range given.Headers {
		header := kgo.RecordHeader{Key: h.Name}
		if h.Value != nil {
			if header.Value, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(*h.Value, "=")); err != nil {
				return badRequest("the value of the header %s is not a valid base64 string.", beginning([]byte(h.Name)))
			}
		}
		r.Headers = append(r.Headers, header)
	}
	if given.Timestamp != nil {
		r.Timestamp = given.Timestamp.Time
	}
	if r.Key, response.Key, err = p.encodeV3(ctx, seen, r.Topic, true, given.Key); err != nil {
		return err
	}
	r.Value, response.Value, err = p.encodeV3(ctx, seen, r.Topic, false, given.Value)
	return err
}

// encodeV3 writes a key or a value.
func (p *Proxy) encodeV3(ctx context.Context, seen *versionsSeen, topic string, key bool, d *dataV3) ([]byte, *writtenData, error) {
	if d == nil {
		return nil, nil, nil
	}
	if err := d.check(); err != nil {
		return nil, nil, err
	}
	if d.Type != nil && !d.Type.needsSchema() {
		b, err := d.Type.encode(d.Data)
		return b, &writtenData{Type: *d.Type, Size: len(b)}, err
	}
	if p.schemas == nil {
		return nil, nil, noRegistry()
	}
	found, err := p.schemas.named(ctx, seen, topic, key, d)
	if err != nil {
		return nil, nil, err
	}
	b, err := p.schemas.encode(ctx, found, key, d.Data)
	return b, &writtenData{found.format, &found.subject, &found.id, &found.version, len(b)}, err
}

// check refuses fields that exclude each other.
func (d *dataV3) check() error {
	named := 0
	for _, given := range []bool{d.ID != nil, d.Version != nil, d.Schema != nil} {
		if given {
			named++
		}
	}
	switch {
	case d.Strategy != nil && d.Subject != nil:
		return errBadRequest.with("Only one of 'subject_name_strategy' or 'subject' can be used.")
	case named > 1:
		return errBadRequest.with("Only one of 'schema_id', 'schema_version' or 'schema' can be used.")
	case d.Type == nil:
	case !d.Type.needsSchema() && (named > 0 || d.Subject != nil || d.Strategy != nil):
		return errBadRequest.with("'type=%s' has no schema: leave out what names one.", *d.Type)
	case d.Type.needsSchema() && d.Schema == nil:
		return errBadRequest.with("'type=%s' needs 'schema', its text; what is registered is named without 'type'.", *d.Type)
	}
	if d.Schema != nil && d.Type == nil {
		return errBadRequest.with("'schema' needs 'type'.")
	}
	return nil
}

// named finds the schema that a client names; the latest of the subject where it does not say.
func (s *schemas) named(ctx context.Context, seen *versionsSeen, topic string, key bool, d *dataV3) (*registered, error) {
	strategy, name := serde.Subject(serde.TopicName), "TOPIC_NAME"
	if d.Strategy != nil {
		name = *d.Strategy
		known := map[string]serde.Subject{"TOPIC_NAME": serde.TopicName, "RECORD_NAME": serde.RecordName, "TOPIC_RECORD_NAME": serde.TopicRecordName}
		if strategy = known[name]; strategy == nil {
			return nil, errBadRequest.with("%q is no subject_name_strategy; it is TOPIC_NAME, RECORD_NAME or TOPIC_RECORD_NAME.", name)
		}
	}
	subject := func(record string) string {
		if d.Subject != nil {
			return *d.Subject
		}
		return strategy(topic, record, key)
	}
	switch {
	case d.ID != nil:
		return s.byID(ctx, *d.ID, subject)
	case d.Schema != nil:
		return s.byText(ctx, *d.Type, *d.Schema, subject)
	case d.Subject == nil && name != "TOPIC_NAME":
		return nil, badRequest("Cannot use schema_subject_strategy=%s without schema_id or schema.", name)
	case d.Version != nil:
		return s.byVersion(ctx, seen, subject(""), *d.Version)
	}
	return s.byVersion(ctx, seen, subject(""), -1)
}

// result waits for the record and returns the answer.
func (s *pendingRecord) result() (writtenV3, error) {
	<-s.done
	return s.response, s.err
}

// denied waits for the record, and reports whether a permission was missing.
func (s *pendingRecord) denied() bool {
	_, err := s.result()
	return err != nil && problem(err).status == http.StatusForbidden
}

// javaTime writes a time as Java does: with milliseconds where there are any.
func javaTime(t time.Time) string {
	if t = t.UTC(); t.UnixMilli()%1000 == 0 {
		return t.Format("2006-01-02T15:04:05Z")
	}
	return t.Format("2006-01-02T15:04:05.000Z")
}

// bounded fails when a JSON object is longer than allowed. The decoder asks for more only while the object is not complete.
type bounded struct {
	from        io.Reader
	read, limit int64
}

func (b *bounded) Read(into []byte) (int, error) {
	if b.read >= b.limit {
		return 0, errTooLarge.with("Produce request size is larger than allowed threshold")
	}
	n, err := b.from.Read(into[:min(int64(len(into)), b.limit-b.read, maxRead)])
	b.read += int64(n)
	return n, err
}

// splitter cuts a stream into its records.
type splitter struct {
	from    bounded
	longest int64
	decoder *json.Decoder
	source  io.Reader // of the decoder
	offset  int64     // of the stream, at which the decoder began
}

func newSplitter(from io.Reader, longest int64) *splitter {
	s := &splitter{from: bounded{from: from}, longest: longest}
	s.source = &s.from
	s.decoder = json.NewDecoder(s.source)
	return s
}

// next returns the next record. A decoder keeps the buffer of its longest record, so a new one takes over after a long record.
func (s *splitter) next() (text json.RawMessage, err error) {
	const long = 64 << 10
	began := s.offset + s.decoder.InputOffset()
	s.from.limit = began + s.longest
	err = s.decoder.Decode(&text)
	if end := s.offset + s.decoder.InputOffset(); end-began > long {
		ahead, _ := io.ReadAll(s.decoder.Buffered())
		s.source, s.offset = io.MultiReader(bytes.NewReader(ahead), s.source), end
		s.decoder = json.NewDecoder(s.source)
	}
	return text, err
}

// produceStream answers a stream of records, each as soon as it is written, while the client may send more.
func (p *Proxy) produceStream(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength == 0 {
		p.respond(w, r, nil, errPayload.with("Payload error. Request body is empty. Data is required."))
		return
	}
	cluster := r.PathValue("cluster")
	if err := p.isCluster(r.Context(), cluster); err != nil {
		p.respond(w, r, nil, err)
		return
	}
	control := http.NewResponseController(w)
	control.EnableFullDuplex()           // HTTP/1.1 would read the whole request first
	control.SetReadDeadline(time.Time{}) // the next record may come much later
	defer context.AfterFunc(p.streams, func() {
		control.SetReadDeadline(time.Now())
		control.SetWriteDeadline(time.Now().Add(time.Second)) // a client that does not read must not keep the proxy from closing
	})()
	w.Header().Set("Content-Type", json3)

	responses, written := make(chan *pendingRecord, streamAhead), make(chan struct{})
	go func() {
		defer close(written)
		denied := sync.OnceFunc(func() { p.audit(&call{Request: r}, http.StatusForbidden) })
		for s := range responses {
			text := s.line()
			if s.denied() {
				denied()
			}
			w.Write(append(text, "\r\n"...)) // an error says that the client is gone, and the reader finds that, too
			if len(responses) == 0 {
				control.Flush()
			}
		}
	}()
	defer func() {
		close(responses)
		<-written
	}()
	var versions versionsSeen
	held := p.memory.Body(r.Body)
	defer held.Release()
	records := newSplitter(held, p.cfg.Limits.Body)
	for {
		text, err := records.next()
		if err == io.EOF || err != nil && (r.Context().Err() != nil || p.streams.Err() != nil) {
			return
		}
		if err != nil { // where the next record begins is unknown
			apiErr, known := errors.AsType[*apiError](err)
			switch {
			case errors.Is(err, httpserver.ErrMemory):
				apiErr = busy()
			case !known:
				apiErr = badRequest("Error processing message: %v", err)
			}
			responses <- failed(apiErr)
			return
		}
		if err := tenancy.CallerOf(r.Context()).Verified(r.Context()); err != nil {
			responses <- failed(err)
			return
		}
		var given recordV3
		if err = admitJSON(r.Context(), text); err == nil {
			err = decodeJSON(text, &given)
		}
		var s *pendingRecord
		if err != nil {
			s = failed(err)
		} else {
			s = p.send(r.Context(), &versions, cluster, r.PathValue("topic"), &given)
		}
		held.Release() // only now, since send waits while the client's buffer is full
		responses <- s
	}
}

// failed is a record that was refused.
func failed(err error) *pendingRecord {
	s := &pendingRecord{err: problem(err).brief(), done: make(chan struct{})}
	close(s.done)
	return s
}

// line is the answer for a record of a stream.
func (s *pendingRecord) line() []byte {
	response, err := s.result()
	var text []byte
	if err != nil {
		text, _ = httpserver.Encode(problem(err).ofRecord())
		return text
	}
	response.Code = http.StatusOK
	text, _ = httpserver.Encode(response)
	return text
}

var entryID = regexp.MustCompile(`^[0-9a-zA-Z_-]+$`)

type failedEntry struct {
	ID      string `json:"id"`
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (p *Proxy) produceBatch(c *call) (any, error) {
	cluster := c.PathValue("cluster")
	if err := p.isCluster(c.ctx, cluster); err != nil {
		return nil, err
	}
	if c.body == nil {
		return nil, errBatch.with("Request body is empty. Data is required.")
	}
	var request struct {
		Entries []struct {
			ID json.RawMessage `json:"id"`
			recordV3
		} `json:"entries"`
	}
	if err := c.decodeRecords(&request); err != nil {
		return nil, err
	}
	if len(request.Entries) == 0 {
		return nil, errBatch.with("Empty batch.")
	}
	if len(request.Entries) > p.cfg.Limits.Entries {
		return nil, errBatch.with("Too many entries in batch.")
	}
	ids, seen := make([]string, len(request.Entries)), make(map[string]bool)
	for i, e := range request.Entries {
		id := string(bytes.Trim(e.ID, `"`))
		if len(e.ID) < 2 || e.ID[0] != '"' || len(id) > 80 || !entryID.MatchString(id) {
			return nil, errBatch.with("Batch entry identifier is not a valid string.")
		}
		if seen[id] {
			return nil, errBatch.with("Batch entry IDs are not distinct.")
		}
		ids[i], seen[id] = id, true
	}
	var versions versionsSeen
	all := make([]*pendingRecord, len(request.Entries))
	for i := range request.Entries {
		all[i] = p.send(c.ctx, &versions, cluster, c.PathValue("topic"), &request.Entries[i].recordV3)
	}
	successes, failures := []writtenV3{}, []failedEntry{}
	for i, s := range all {
		response, err := s.result()
		if err != nil {
			apiErr := problem(err).ofRecord()
			failures = append(failures, failedEntry{ids[i], apiErr.Code, apiErr.Message})
			continue
		}
		response.ID = ids[i]
		successes = append(successes, response)
	}
	if slices.ContainsFunc(all, (*pendingRecord).denied) {
		p.audit(c, http.StatusForbidden)
	}
	return reply{status: http.StatusMultiStatus, body: map[string]any{"successes": successes, "failures": failures}}, nil
}
