package console

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/console/rights"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// searchQuery is the query of a search.
type searchQuery struct {
	topic                      string
	keyAs, valueAs             string
	key, value, header, either []byte        // texts that a record has, in lower case
	exactKey                   []byte        // the key as it is shown; nil for any
	where                      *query.Filter // nil for none
	committed                  bool
	partitions                 []int32 // nil for all
	mask                       func(*record.Record)

	searchedAs string // how the parameter q was interpreted: "condition" or "text"
	notes      []string
	away       []int32 // partitions without a reachable leader, which the search omits
	held       []int32 // partitions in which an open transaction holds records back
	visible    record.Record
}

// wanted parses the search parameters of a request. ctx must last as long as records are read.
func (c *Console) wanted(ctx context.Context, r *call) (*searchQuery, error) {
	q := r.URL.Query()
	w := &searchQuery{topic: r.PathValue("topic"), valueAs: q.Get("decode"), keyAs: q.Get("decodeKey"),
		key: lower(q.Get("key")), value: lower(q.Get("value")), header: lower(q.Get("header")), either: lower(q.Get("text"))}
	w.mask = c.masker(ctx, r, w.topic)
	if w.valueAs == "" {
		w.valueAs = automatic
	}
	if w.keyAs == "" {
		w.keyAs = w.valueAs
	}
	for _, as := range []string{w.keyAs, w.valueAs} {
		if !knownFormat(as) {
			return w, errInvalid.with("decode is %q; it is auto, text, json, hex, base64 or one of %s.", as, strings.Join(slices.Sorted(maps.Keys(numbers)), ", "))
		}
	}
	switch level := q.Get("isolation"); level {
	case "read_uncommitted":
	case "", "read_committed":
		w.committed = true
	default:
		return w, errInvalid.with("isolation is %q; it is read_uncommitted or read_committed.", level)
	}
	if text := q.Get("partition"); text != "" {
		for word := range strings.SplitSeq(text, ",") {
			p, err := strconv.ParseInt(strings.TrimSpace(word), 10, 32)
			if err != nil || p < 0 {
				return w, errInvalid.with("partition is %q; it is a number, or several with commas between.", text)
			}
			w.partitions = append(w.partitions, int32(p))
		}
	}
	return w, w.conditions(ctx, c, r)
}

// conditions reads the parameters exactKey, where and q.
func (w *searchQuery) conditions(ctx context.Context, c *Console, r *call) (err error) {
	q := r.URL.Query()
	if key := q.Get("exactKey"); key != "" {
		w.exactKey = []byte(key)
	}
	where := q.Get("where")
	if box := q.Get("q"); box != "" {
		if where != "" || len(w.either) > 0 {
			return errInvalid.with("q stands for where or for text, so it goes with neither.")
		}
		if w.searchedAs = "text"; w.isCondition(box) {
			w.searchedAs, where = "condition", box
		} else {
			w.either = lower(box)
		}
	}
	if strings.TrimSpace(where) != "" {
		table := syntax.Table{Topic: w.topic, KeySchema: q.Get("keySchema"), ValueSchema: q.Get("valueSchema")}
		w.where, err = query.NewTableFilter(ctx, c.queryConfig(ctx, r), table, where)
	}
	return sqlProblem(err)
}

// isCondition reports whether a text is meant as a condition. user=bob and "not found" parse, but they have no constant.
func (w *searchQuery) isCondition(text string) bool {
	e, err := syntax.ParseCondition(text)
	if err != nil {
		if strings.ContainsAny(text, "=<>") {
			w.notes = append(w.notes, "This was searched as text. As a condition it has a mistake in "+err.Error()+".")
		}
		return false
	}
	constant := !e.Walk(func(e *syntax.Expr) bool {
		return e.Kind > syntax.Constant && !(e.Kind == syntax.Operator && strings.HasPrefix(e.Text, "is "))
	})
	if !constant && plan.Condition(e) && strings.Contains(text, "=") {
		w.notes = append(w.notes, "This was searched as text. In a condition, write a string in single quotes: region = 'eu'.")
	}
	return constant && (plan.Condition(e) || e.Kind == syntax.Call)
}

func lower(text string) []byte {
	b := []byte(text)
	for i, c := range b {
		b[i] = small(c)
	}
	return b
}

func (w *searchQuery) filtered() bool {
	return len(w.key)+len(w.value)+len(w.header)+len(w.either)+len(w.exactKey) > 0 || w.where != nil
}

// line returns a record for the browser, nil where it does not match the filters.
func (w *searchQuery) line(d *decoder, read *scan.Record) *recordLine {
	r := w.masked(read) // first: a filter must not find out what a hidden field begins with
	if !w.matches(d, read.Partition, r) {
		return nil
	}
	key, value := w.open(d, r)
	return w.show(d, read, r, key, value)
}

// matches reports whether a record that is masked passes the filters.
func (w *searchQuery) matches(d *decoder, partition int32, r *record.Record) bool {
	if !w.inHeaders(r) {
		return false
	}
	if w.exactKey != nil {
		if key, _ := w.open(d, &record.Record{Key: r.Key, Headers: r.Headers}); !key.is(w.exactKey) {
			return false
		}
	}
	if w.where != nil && !w.where.Match(partition, r) {
		return false
	}
	if len(w.key)+len(w.value)+len(w.either) == 0 {
		return true
	}
	key, value := w.open(d, r)
	return key.has(w.key) && value.has(w.value) && (key.has(w.either) || value.has(w.either))
}

// masked returns a record as the user may see it, until the next call.
func (w *searchQuery) masked(read *scan.Record) *record.Record {
	if w.mask == nil {
		return &read.Record
	}
	w.visible = read.Record
	w.mask(&w.visible)
	return &w.visible
}

// show makes the line of a record that is masked and decoded, and marks in it what was looked for.
func (w *searchQuery) show(d *decoder, read *scan.Record, r *record.Record, key, value content) *recordLine {
	key.find(w.key, w.either, lower(string(w.exactKey)))
	if value.find(w.value, w.either); w.where != nil {
		value.hits = append(value.hits, w.where.FieldSpans(value.text)...)
	}
	line := &recordLine{Partition: read.Partition, Offset: r.Offset, Timestamp: r.Timestamp, TimestampType: "CreateTime",
		Key: key.show(d.maxLength), Value: value.show(d.maxLength), Headers: []headerLine{}, Size: len(r.Key) + len(r.Value)}
	if configuresConnect(r) {
		line.Value = &datum{Text: rights.Hidden, Format: asText, Bytes: len(r.Value),
			Problem: "This value is hidden, because it may contain secrets of Connect. Download has its bytes."}
	}
	if view.IsStateKey(read.Key) {
		line.Key = &datum{Text: rights.Hidden, Format: asText, Bytes: len(read.Key)}
		line.Value = &datum{Text: rights.Hidden, Format: asText, Bytes: len(read.Value),
			Problem: "This record is hidden, because the state of a view has values of other topics."}
	}
	if read.Appended {
		line.TimestampType = "LogAppendTime"
	}
	maxLength := d.maxLength
	for _, h := range r.Headers {
		line.Size += len(h.Key) + len(h.Value)
		if maxLength <= 0 {
			line.HeadersOmitted++
			continue
		}
		value := content{raw: h.Value, format: asHex}
		if decode.Textual(h.Value) {
			value.text, value.format = h.Value, asText
		}
		value.find(w.header)
		name := truncate(h.Key, maxLength)
		shown := headerLine{strings.ToValidUTF8(string(name), "\ufffd"), value.show(max(0, maxLength-len(name)))}
		maxLength -= len(name) + 32
		if shown.Value != nil {
			maxLength -= len(shown.Value.Text)
		}
		line.Headers = append(line.Headers, shown)
	}
	return line
}

func (w *searchQuery) open(d *decoder, r *record.Record) (key, value content) {
	if topic, internal := internals[w.topic]; internal && w.keyAs == automatic && w.valueAs == automatic {
		return openInternal(topic, r)
	}
	return d.open(decode.KeyPart, r.Key, r.Headers, w.keyAs), d.open(decode.ValuePart, r.Value, r.Headers, w.valueAs)
}

// inHeaders reports whether a header has the text, in its name or its value.
func (w *searchQuery) inHeaders(r *record.Record) bool {
	return len(w.header) == 0 || slices.ContainsFunc(r.Headers, func(h record.RecordHeader) bool { return contains(h.Key, w.header) || contains(h.Value, w.header) })
}
