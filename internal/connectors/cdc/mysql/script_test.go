package mysql

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
)

const sourceUUID = "3e11fa47-71ca-11e1-9e33-c80aa9429562"

func sure[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// mapOf returns the table map of shop.NAME (id int PRIMARY KEY, v int).
func mapOf(name string) *binlog.Table {
	columns := []binlog.Column{{Name: "id", Type: binlog.Int}, {Name: "v", Type: binlog.Int}}
	return &binlog.Table{Database: "shop", Name: name, Key: []int{0}, Columns: columns}
}

// paperLog is a binary log in memory.
type paperLog struct {
	server  server
	perRows int // rows in one event
	events  []binlog.Event
	end     binlog.Position
	file    int
	index   int
}

func newPaperLog(s server, perRows int) *paperLog {
	l := &paperLog{server: s, perRows: perRows}
	l.rotate()
	return l
}

func (l *paperLog) rotate() {
	l.file++
	l.end = binlog.Position{File: fmt.Sprintf("binlog.%06d", l.file), Offset: firstEvent}
	l.add(binlog.Event{Kind: binlog.FileStart})
}

func (l *paperLog) add(e binlog.Event) {
	e.Time, e.ServerID, e.At, e.Index = 1, l.server.id, l.end, l.index
	if n := len(l.events) - 1; e.Table != nil && l.events[n].Kind == e.Kind && l.events[n].Row+1 < l.perRows {
		e.At, e.Index, e.Row = l.events[n].At, l.events[n].Index, l.events[n].Row+1
	} else {
		l.end.Offset += 10
		l.index++
	}
	e.End = l.end.Offset
	l.events = append(l.events, e)
}

// log appends a transaction. A line is SQL, or a row such as "t 1=5 1=6": its table, and ID=V or - before and after.
func (l *paperLog) log(number int, lines ...string) {
	begin := binlog.Event{Kind: binlog.Begin}
	xid, isXA := strings.CutPrefix(lines[0], "XA START ")
	if l.server.mariaDB {
		begin.GTID, begin.Standalone = binlog.GTID{Server: 1, Number: uint64(number)}, len(lines) == 1
		if isXA {
			begin.XID = xid
		}
		lines = lines[min(1, len(lines)-1):]
	} else if l.server.gtids {
		begin.GTID = binlog.GTID{Source: sourceUUID, Number: uint64(number)}
	}
	l.index = 0
	l.add(begin)
	for _, line := range lines {
		l.add(eventOf(line, xid))
	}
}

func eventOf(line, xid string) binlog.Event {
	row := func(text string) [][]byte { return bytes.Split([]byte(text), []byte("=")) }
	switch f := strings.Fields(line); {
	case line == "COMMIT":
		return binlog.Event{Kind: binlog.Commit}
	case line == "PREPARE", line == "ONE PHASE":
		return binlog.Event{Kind: binlog.Prepare, XID: xid, OnePhase: line != "PREPARE"}
	case line == "INCIDENT":
		return binlog.Event{Kind: binlog.Incident, Reason: "an incident"}
	case len(f[0]) > 1:
		return binlog.Event{Kind: binlog.Query, Database: "shop", SQL: []byte(line), Collation: 45}
	case f[1] == "?":
		return binlog.Event{Kind: binlog.Unreadable, Table: mapOf(f[0]), Reason: "a minimal image"}
	case f[1] == "-":
		return binlog.Event{Kind: binlog.Insert, Table: mapOf(f[0]), After: row(f[2])}
	case f[2] == "-":
		return binlog.Event{Kind: binlog.Delete, Table: mapOf(f[0]), Before: row(f[1])}
	default:
		return binlog.Event{Kind: binlog.Update, Table: mapOf(f[0]), Before: row(f[1]), After: row(f[2])}
	}
}

// from returns what a dump by file sends.
func (l *paperLog) from(at binlog.Position) []binlog.Event {
	all := []binlog.Event{{Kind: binlog.FileStart, Time: 1, ServerID: l.server.id, At: at, End: at.Offset}}
	if i := slices.IndexFunc(l.events, func(e binlog.Event) bool { return e.At.Compare(at) >= 0 }); i >= 0 {
		all = append(all, l.events[i:]...)
	}
	return all
}

// after returns what a dump by GTID sends.
func (l *paperLog) after(gtids *binlog.GTIDSet) (all []binlog.Event) {
	skipping := false
	for _, e := range l.events {
		if e.Kind == binlog.Begin || e.Kind == binlog.FileStart {
			skipping = e.Kind == binlog.Begin && gtids.Has(e.GTID)
		}
		if skipping {
			e = binlog.Event{Kind: binlog.Heartbeat, At: endOf(&e), End: e.End}
		}
		all = append(all, e)
	}
	return all
}

// bench is the surroundings of a stream that reads a paperLog. Its catalog has shop.t and shop.u.
type bench struct {
	*stream
	source   *paperLog
	topic    []string // the records that were handed over
	handed   func()
	signals  []capture.Signal
	hidden   []string // the columns that a sink hides in all topics
	warnings strings.Builder
}

func benchConfig(more ...string) connect.Config {
	props := map[string]string{"database.hostname": "127.0.0.1", "database.user": "u", "topic.prefix": "p", "table.exclude.list": "shop.x",
		"skipped.operations": "none", "tombstones.on.delete": "false", "include.schema.changes": "false"}
	for _, pair := range more {
		key, value, _ := strings.Cut(pair, "=")
		props[key] = value
	}
	return sure(Source.Config.Parse(props))
}

func newBench(c connect.Config, l *paperLog, offset connect.Fields) *bench {
	b := &bench{source: l, handed: func() {}}
	stored := sure(connect.ParseFields(offset.JSON()))
	b.stream = newStream(c, sure(newFormat(c, slog.New(slog.NewTextHandler(&b.warnings, nil)))), b, sure(parsePosition(stored)))
	b.server, b.horizon = l.server, l.end
	return b
}

func (b *bench) sinks(r relation) []capture.Sink {
	hidden := slices.Clip(b.hidden)
	if r.Name == "users" {
		hidden = append(hidden, "v")
	}
	return []capture.Sink{{Connector: "copy", Hidden: hidden}}
}

func (b *bench) definition(r relation, _ *definition) (*definition, error) {
	if !slices.Contains(sure(b.captured()), r) {
		return nil, nil
	}
	d := &definition{relation: r, key: []int{0}}
	for _, c := range mapOf(r.Name).Columns {
		d.columns = append(d.columns, mytypes.Logged(c))
	}
	return d, nil
}

func (b *bench) captured() ([]relation, error) { return []relation{{"shop", "t"}, {"shop", "u"}}, nil }
func (b *bench) Tolerate(err error) error      { return err }
func (b *bench) Warn(what string, args ...any) { b.log.Warn(what, args...) }

func (b *bench) executeSignal(sig capture.Signal) error {
	b.signals = append(b.signals, sig)
	return nil
}

func (b *bench) reread(from binlog.Position, _ bool) iter.Seq2[*binlog.Event, error] {
	return func(yield func(*binlog.Event, error) bool) {
		for _, e := range b.source.from(from) {
			if !yield(&e, nil) {
				return
			}
		}
	}
}

func (b *bench) files() (all []binlog.Position, _ error) {
	for _, e := range b.source.events {
		if e.Kind == binlog.FileStart {
			all = append(all, e.At)
		}
	}
	return all, nil
}

func (b *bench) flush() error {
	for _, r := range b.records {
		b.topic = append(b.topic, lineOf(r.Value.Value))
	}
	b.records = nil
	b.handed()
	return nil
}

// give passes an event on in buffers that it overwrites afterwards, as the reader does.
func (b *bench) give(e binlog.Event) error {
	var buffers transactionBuffer
	buffers.text = make([]byte, 0, 200)
	buffers.add(&e, heldBytes)
	defer clear(buffers.text)
	return cmp.Or(b.step(&buffers.held[0]), b.flush())
}

func (b *bench) readAll() error {
	for _, e := range b.source.from(b.at) {
		if err := b.give(e); err != nil {
			return err
		}
	}
	return nil
}

// lineOf returns a record such as "u 1=6", with its place in its transaction if it has that.
func lineOf(record connect.Value) string {
	get := func(path ...string) connect.Value {
		v := record
		for _, name := range path {
			v, _ = v.Field(name)
		}
		return v
	}
	op, side := get("op").Str(), "after"
	switch op {
	case "":
		return cmp.Or(get("ddl").Str(), fmt.Sprint(get("status").Str(), " ", get("event_count").Int()))
	case "t":
		return op
	case "d":
		side = "before"
	}
	line := fmt.Sprintf("%s %d=%d", op, get(side, "id").Int(), get(side, "v").Int())
	if order := get("transaction", "total_order"); !order.IsNull() {
		line += fmt.Sprint(" #", order.Int())
	}
	return line
}
