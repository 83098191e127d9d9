// Package digits finds the values that have more digits than a sink's format keeps.
//
// Such a value is truncated or rounded with a finding. In a key that could make two records one, so there it fails the task.
package digits

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// ChangedKeyHeader is how a transform tells its JDBC sink that it has made another key than Kafka Connect would. Its value describes the
// problem and the remedy. It is never written to a topic.
const ChangedKeyHeader = "__millrace.changed.key"

// Rounds reports whether a value is a JSON number whose float64 is another number. That excludes a float64 that its writer has merely
// printed with more digits than it needs, such as 0.10000000000000001.
func Rounds(v connect.Value) bool {
	text, long := v.ExactNumber()
	if !long {
		return false
	}
	written := significant(text)
	return written != significant(strconv.FormatFloat(v.Float(), 'e', max(len(written)-1, 0), 64))
}

// significant returns the digits of a number without its exponent, and without leading and trailing zeros.
func significant(number string) string {
	if at := strings.IndexAny(number, "eE"); at >= 0 {
		number = number[:at]
	}
	return strings.Trim(strings.Replace(number, ".", "", 1), "-0")
}

// Format says what a sink's format keeps. The zero value keeps all but what Kafka's Time and Timestamp have beyond milliseconds.
type Format struct {
	Doubles       bool // a number with a fraction or an exponent becomes a float64
	MicroInstants bool // Debezium's ZonedTimestamp becomes microseconds
}

// probe is a part of a schema in which the format can lose digits.
type probe struct {
	path   string
	index  int    // in its struct
	kept   string // of a scalar: what the format keeps
	isTime bool
	loses  func(connect.Value) bool

	fields       []*probe
	keys, values *probe // of a map; values also of an array
}

// probeOf returns nil for a schema whose values the format keeps exactly.
func (f Format) probeOf(s *connect.Schema, path string) *probe {
	if s == nil {
		return nil
	}
	p := &probe{path: path}
	switch t := logical.Of(s); {
	case t == logical.KafkaTime, t == logical.KafkaTimestamp:
		p.kept, p.isTime, p.loses = "milliseconds", true, func(v connect.Value) bool { return v.SubMillis() != 0 }
	case t == logical.ZonedTimestamp && f.MicroInstants:
		p.kept, p.isTime, p.loses = "microseconds", true, hasNanoseconds
	case s.Type() == connect.TypeFloat64 && f.Doubles:
		p.kept, p.loses = "the precision of a double", Rounds
	}
	for i, field := range s.Fields() {
		if inner := f.probeOf(field.Schema, strings.TrimPrefix(path+"."+field.Name, ".")); inner != nil {
			inner.index = i
			p.fields = append(p.fields, inner)
		}
	}
	p.keys, p.values = f.probeOf(s.Keys(), path), f.probeOf(s.Values(), path)
	if p.loses == nil && p.fields == nil && p.keys == nil && p.values == nil {
		return nil
	}
	return p
}

func hasNanoseconds(v connect.Value) bool {
	if _, fraction, _ := strings.Cut(v.Str(), "."); len(fraction) <= len("123456Z") {
		return false
	}
	at, _ := logical.ZonedTimestamp.Parse(v.Str())
	return at.Nanosecond()%int(time.Microsecond) != 0
}

// visit calls found for each scalar that loses digits.
func (p *probe) visit(v connect.Value, found func(*probe)) {
	switch {
	case p == nil || v.IsNull():
		return
	case p.loses != nil:
		if p.loses(v) {
			found(p)
		}
		return
	}
	values := v.StructFields()
	for _, field := range p.fields {
		if field.index < len(values) {
			field.visit(values[field.index], found)
		}
	}
	for _, item := range v.Items() {
		p.values.visit(item, found)
	}
	for _, e := range v.Entries() {
		p.keys.visit(e.Key, found)
		p.values.visit(e.Value, found)
	}
}

func (f Format) visit(d connect.Datum, found func(*probe)) {
	if d.Schema != nil {
		d.Schema.Cached(f, func() any { return f.probeOf(d.Schema, "") }).(*probe).visit(d.Value, found)
	}
}

// CheckKey returns an error if the format would change a record's key. The sink must fail its task with it, and not reject the record,
// because errors.tolerance=all would then lose nearly all records.
func (f Format) CheckKey(r *connect.SinkRecord) (err error) {
	f.visit(r.Key, func(p *probe) {
		err = fmt.Errorf("%s of the record %s has more than %s, which is all that the sink keeps, so different keys could become equal. "+
			"Make it a string with the Cast transform and its time.precision.mode=exact", strings.TrimPrefix(p.path+" in the key", " in "), r.Mark, p.kept)
	})
	return err
}

// Watch raises the findings of one task.
type Watch struct {
	Format
	Task *connect.SinkContext

	reported map[[2]string]bool // the topics and fields since the last Reset; most clocks are finer than a millisecond
}

// Reset has the next loss of each field reported again, since a user may have dismissed its finding. A sink calls it in each Put.
func (w *Watch) Reset() { clear(w.reported) }

// CheckValue reports each field of a record's value that loses digits. For a time that is only a note, since the user has chosen the format.
func (w *Watch) CheckValue(r *connect.SinkRecord) {
	w.visit(r.Value, func(p *probe) {
		topic, name := r.Mark.TopicPartition().Topic, cmp.Or(p.path, "value")
		if w.reported[[2]string{topic, name}] {
			return
		}
		if w.reported == nil {
			w.reported = map[[2]string]bool{}
		}
		w.reported[[2]string{topic, name}] = true
		// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
		w.Task.ReportLoss(connect.Loss{Subject: topic, Cause: "digits " + name, Expected: p.isTime, Text: fmt.Sprintf(
			"The field %s of %s has values with more than %s, which is all that the sink keeps. "+
				"To keep all digits, make the field a string with the Cast transform.", name, topic, p.kept)})
	})
}
