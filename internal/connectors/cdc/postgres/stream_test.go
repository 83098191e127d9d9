package postgres

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/pgtypes"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func propsOf(more ...string) map[string]string {
	props := map[string]string{"database.hostname": "127.0.0.1", "database.user": "u", "database.dbname": "d", "topic.prefix": "p"}
	for _, pair := range more {
		key, value, _ := strings.Cut(pair, "=")
		props[key] = value
	}
	return props
}

func configOf(more ...string) connect.Config { return must(Source.Config.Parse(propsOf(more...))) }

// oneTable is a catalog with public.t (id int PRIMARY KEY, v text NOT NULL).
type oneTable struct{ describer }

const tableOID = 20000

func (oneTable) described(*pglogrepl.RelationMessage, uint32) (definition, error) {
	d := definition{relation: relation{tableOID, "public", "t"}, primary: []string{"id"}, identity: []string{"id"}}
	for i, kind := range []*pgtypes.Type{{OID: pgtype.Int4OID, Name: "int4"}, {OID: pgtype.TextOID, Name: "text"}} {
		d.columns = append(d.columns, column{Attribute: pgtypes.Attribute{Name: []string{"id", "v"}[i], Type: kind, Modifier: -1, NotNull: true}})
	}
	return d, nil
}

// sent is a message at its place in the log.
type sent struct {
	at lsn
	pglogrepl.Message
}

func (s *stream) feed(messages ...sent) {
	for _, m := range messages {
		must(0, s.step(m.Message, m.at, time.UnixMilli(1)))
	}
}

// streamAt returns the stream of a task that starts at a stored position.
func streamAt(p position, more ...string) *stream {
	f := must(newFormat(configOf(append(more, "skipped.operations=none", "tombstones.on.delete=false")...), slog.New(slog.DiscardHandler)))
	f.catalog = oneTable{}
	s := newStream(f, &output{at: must(parsePosition(must(connect.ParseFields(p.fields().JSON()))))}, "")
	s.feed(sent{0, &pglogrepl.RelationMessage{RelationID: tableOID, Namespace: "public", RelationName: "t"}})
	return s
}

const null, unchanged = "(null)", "(unchanged)"

func tuple(id int, v string) *pglogrepl.TupleData {
	value := &pglogrepl.TupleDataColumn{DataType: 't', Data: []byte(v)}
	if v == null || v == unchanged {
		value = &pglogrepl.TupleDataColumn{DataType: v[1]}
	}
	return &pglogrepl.TupleData{Columns: []*pglogrepl.TupleDataColumn{{DataType: 't', Data: fmt.Append(nil, id)}, value}}
}

func insertion(id int, v string) pglogrepl.Message {
	return &pglogrepl.InsertMessage{RelationID: tableOID, Tuple: tuple(id, v)}
}

func deletion(id int) pglogrepl.Message {
	return &pglogrepl.DeleteMessage{RelationID: tableOID, OldTuple: tuple(id, null)}
}

func updating(id, to int, v string) pglogrepl.Message {
	m := &pglogrepl.UpdateMessage{RelationID: tableOID, NewTuple: tuple(to, v)}
	if id != to {
		m.OldTuple = tuple(id, null)
	}
	return m
}

func truncation() pglogrepl.Message {
	return &pglogrepl.TruncateMessage{RelationIDs: []uint32{tableOID}}
}

func field(v connect.Value, path ...string) connect.Value {
	for _, name := range path {
		v, _ = v.Field(name)
	}
	return v
}

type transaction struct {
	xid      uint32
	end      lsn
	messages []sent
	rows     map[int]string // after it
}

const keys = 20

// randomLog returns transactions in the order of their commits; the first has only the rows at the slot's start. Their changes interleave
// and share LSNs, and their numbers are out of order and wrap around.
func randomLog(random *rand.Rand, truncates bool) []transaction {
	rows := map[int]string{}
	for id := 0; id < keys; id += 2 {
		rows[id] = "first"
	}
	log := []transaction{{end: 100, rows: maps.Clone(rows)}}
	for i, n := range random.Perm(20) {
		x, at := transaction{xid: uint32(8*n - 77), end: lsn(200 + i)}, lsn(100+random.IntN(5))
		x.messages = []sent{{at, &pglogrepl.BeginMessage{Xid: x.xid, FinalLSN: x.end - 1}}}
		for k := range 1 + random.IntN(5) {
			id, to, v := random.IntN(keys), random.IntN(keys), fmt.Sprint(i, ".", k)
			var m pglogrepl.Message
			switch {
			case truncates && random.IntN(30) == 0:
				m, rows = truncation(), map[int]string{}
			case rows[id] == "":
				m, rows[id] = insertion(id, v), v
			case random.IntN(3) == 0:
				m = deletion(id)
				delete(rows, id)
			case rows[to] == "":
				m, rows[to] = updating(id, to, v), v
				delete(rows, id)
			default:
				m, rows[id] = updating(id, id, v), v
			}
			at += lsn(random.IntN(2))
			x.messages = append(x.messages, sent{at, m})
		}
		x.messages, x.rows = append(x.messages, sent{x.end, &pglogrepl.CommitMessage{TransactionEndLSN: x.end}}), maps.Clone(rows)
		log = append(log, x)
	}
	return log
}

// readLog returns the records from a position on. The task crashes at random places, unless random is nil.
func readLog(log []transaction, p position, random *rand.Rand, more ...string) (records []connect.SourceRecord, end position) {
	for p.commit < log[len(log)-1].end {
		var rest []sent
		for _, x := range log {
			if x.end > p.commit {
				rest = append(rest, x.messages...)
			}
		}
		if random != nil {
			rest = rest[:min(len(rest), random.IntN(25))]
		}
		s := streamAt(p, more...)
		s.feed(rest...)
		records, p = append(records, s.records...), s.at
	}
	return records, p
}

func TestCrashesNeitherLoseNorRepeatARecord(t *testing.T) {
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		log := randomLog(random, true)
		texts := func(random *rand.Rand) (all []string) {
			records, _ := readLog(log, position{commit: 100, xid: 1}, random, "provide.transaction.metadata=true")
			for _, r := range records {
				all = append(all, string(r.Value.AppendJSON(nil)))
			}
			return all
		}
		if want, got := texts(nil), texts(random); len(want) < 60 || !slices.Equal(got, want) {
			t.Fatalf("seed %d: %d records after crashes differ from the %d without", seed, len(got), len(want))
		}
	}
}

// trial is a snapshot in four runs, and then the log.
type trial struct {
	truncates bool
	unstored  bool // each run writes rows beyond its stored position
	closed    bool // the task knows that
	unordered bool
	standby   bool // its views list no running transactions, and know only an earlier place of the log
}

// run returns whether each record fitted the consumer's rows, and whether these end as the table.
func (c trial) run(seed uint64) (exact, equal bool) {
	random := rand.New(rand.NewPCG(seed, 1))
	log, rows := randomLog(random, c.truncates), map[int]string{}
	p := position{commit: 100, state: state{Runs: runs{Open: true}}}
	t := streamAt(p).tables[tableOID]
	if c.unordered {
		t.compare = nil
	}
	var after []string
	for first, seen := 0, 0; first < keys; first, seen = first+keys/4, seen+random.IntN(6) {
		v := pgSnapshot{Xmax: 100}
		for _, x := range log[seen+1:] {
			v.Running = append(v.Running, x.xid)
		}
		if c.standby {
			v = pgSnapshot{Xmax: 100, Replayed: log[max(0, seen-random.IntN(2))].end}
		}
		p.Runs.begin(v, log[seen].end)
		p.Runs.enter(t, after)
		for id, value := range log[seen].rows {
			if id >= first && (id < first+keys/4 || c.unstored) {
				rows[id] = value
			}
		}
		after, p.Runs.Open = []string{fmt.Sprint(first + keys/4 - 1)}, !c.closed
	}
	if seed%40 != 0 {
		random = nil
	}
	records, end := readLog(log, p, random)
	exact = end.Runs.Views == nil
	for _, r := range records {
		id, op := int(field(r.Key.Value, "id").Int()), field(r.Value.Value, "op").Str()
		exact = exact && (rows[id] == "") == (op == "c")
		delete(rows, id)
		if op == "t" {
			clear(rows)
		} else if op != "d" {
			rows[id] = field(r.Value.Value, "after", "v").Str()
		}
	}
	return exact, maps.Equal(rows, log[len(log)-1].rows)
}

func TestASnapshotInRunsJoinsTheLog(t *testing.T) {
	for c, want := range map[trial][2]bool{
		{}:                             {true, true},
		{truncates: true}:              {false, true},
		{standby: true}:                {false, true},
		{unordered: true}:              {false, true},
		{unstored: true, closed: true}: {false, true},
		{unstored: true}:               {false, false}, // the fault that runs.Open prevents
	} {
		got := [2]bool{true, true}
		for seed := range uint64(200) {
			exact, equal := c.run(seed)
			got = [2]bool{got[0] && exact, got[1] && equal}
		}
		if got != want {
			t.Errorf("%+v: always exact and always equal are %v, want %v", c, got, want)
		}
	}
}

func TestAChunkTakesTheChangesThatItsViewMisses(t *testing.T) {
	s := streamAt(position{})
	c := &chunk{table: s.tables[tableOID], view: pgSnapshot{Xmax: 8}, byKey: map[string]int{}}
	for id := range 4 {
		c.add(cellsOf(new([]envelope.Cell), tuple(id, "large")))
	}
	s.window = window{table: tableOID, reading: true}
	s.feed(sent{1, &pglogrepl.BeginMessage{Xid: 7}}, sent{1, updating(0, 0, "older")}, sent{2, &pglogrepl.CommitMessage{}},
		sent{3, &pglogrepl.BeginMessage{Xid: 8}}, sent{3, deletion(1)}, sent{4, updating(2, 9, unchanged)},
		sent{5, updating(3, 1, "new")})
	s.window.hold(c)
	s.feed(sent{6, updating(1, 1, "newer")})
	var got string
	for _, row := range c.rows {
		if row != nil {
			got += fmt.Sprintf("%s=%s ", row[0].Text, row[1].Text)
		}
	}
	if got != "0=large 9=large 1=newer " || c.last[0] != "3" {
		t.Errorf("the chunk is %s, up to %s", got, c.last)
	}
	if sent := s.window.sent; (pgSnapshot{Xmax: 9, Running: []uint32{8}}).seesAll(sent) || !(pgSnapshot{Xmax: 9}).seesAll(sent) {
		t.Error("the next chunk must wait exactly until its view sees all that was sent")
	}
	s.feed(sent{7, truncation()})
	if s.window.chunk != nil {
		t.Error("the chunk outlasts TRUNCATE")
	}
}

func TestAKeepaliveMovesThePositionOnlyBetweenTransactions(t *testing.T) {
	s := streamAt(position{commit: 10})
	s.reached(20)
	s.reached(5)
	s.feed(sent{15, &pglogrepl.BeginMessage{Xid: 7}})
	s.reached(30)
	if s.at.commit != 20 {
		t.Errorf("the position is %d", s.at.commit)
	}
}

func TestANullFromBeforeNotNullStaysNull(t *testing.T) {
	s := streamAt(position{})
	s.feed(sent{1, &pglogrepl.BeginMessage{Xid: 7}}, sent{1, insertion(1, null)})
	if r := s.records[0].Value; !field(r.Value, "after", "v").IsNull() || r.Schema.Check(r.Value) != nil {
		t.Errorf("the record is %s", r.Text())
	}
}

func TestAnUnchangedValueComesFromTheOldRow(t *testing.T) {
	s := streamAt(position{})
	s.feed(sent{1, &pglogrepl.BeginMessage{Xid: 7}},
		sent{1, &pglogrepl.UpdateMessage{RelationID: tableOID, OldTuple: tuple(1, "large"), NewTuple: tuple(1, unchanged)}})
	if r := s.records[0].Value; field(r.Value, "after", "v").Str() != "large" {
		t.Errorf("the record is %s", r.Text())
	}
}

func BenchmarkStep(b *testing.B) {
	s, m := streamAt(position{}), sent{1, insertion(1, "some text")}
	s.feed(sent{1, &pglogrepl.BeginMessage{Xid: 7}})
	b.ReportAllocs()
	for b.Loop() {
		s.feed(m)
		s.records = s.records[:0]
	}
}
