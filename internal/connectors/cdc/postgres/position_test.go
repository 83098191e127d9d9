package postgres

import (
	"bytes"
	"cmp"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// offsets are as Debezium and users write them. nil: refused.
var offsets = map[string]*position{
	`{"lsn":9,"lsn_proc":9,"lsn_commit":5,"txId":7,"messageType":"INSERT","lsn_events_processed":3}`: {
		commit: 5, xid: 7, kind: "INSERT", last: 9, count: 3, state: state{LastCommit: 5}},
	`{"lsn":9,"lsn_proc":9,"txId":7,"messageType":"UPDATE"}`:             {xid: 7, kind: "UPDATE", last: 9, count: 1},
	`{"lsn":9,"txId":7,"snapshot":"INITIAL","snapshot_completed":false}`: {commit: 9, xid: 7, last: 9, initial: true},
	`{"lsn":9,"txId":7,"snapshot":true,"last_snapshot_record":true}`:     {commit: 9, xid: 7, last: 9},
	`{"lsn":9,"lsn_proc":9,"txId":7,"messageType":"MESSAGE","lsn_events_processed":3}`: {
		xid: 7, kind: "MESSAGE", last: 9, count: 1},
	`{"lsn":9,"lsn_proc":9,"txId":7,"messageType":"MESSAGE","lsn_events_processed":2,"millrace":"{}"}`: {
		xid: 7, kind: "MESSAGE", last: 9, count: 2},
	`{"lsn":"0/9"}`: nil,
	`{"txId":7}`:    nil,
	`{"lsn":9,"millrace":"{\"runs\":{\"tables\":{\"1\":{\"parts\":[{}]}}}}"}`: nil,
}

func TestOffsetsOfOthers(t *testing.T) {
	for text, want := range offsets {
		got, err := parsePosition(must(connect.ParseFields([]byte(text))))
		if (err != nil) != (want == nil) || err == nil && !reflect.DeepEqual(got, *want) {
			t.Errorf("%s gives %+v, %v", text, got, err)
		}
	}
	other := connect.NewPartition(connect.Fields{"server": "other"}, nil)
	if checkOffsets(configOf(), map[*connect.Partition]connect.Fields{other: {"lsn": int64(1)}}) == nil {
		t.Error("an offset that no task would read is accepted")
	}
}

func FuzzPosition(f *testing.F) {
	for text := range offsets {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		fields, _ := connect.ParseFields(text)
		p, err := parsePosition(fields)
		if err != nil {
			return
		}
		p = must(parsePosition(p.fields()))
		if again := must(parsePosition(p.fields())); again.commit != p.commit || !bytes.Equal(fieldsOnly(again), fieldsOnly(p)) {
			t.Fatalf("%+v becomes %+v", p, again)
		}
	})
}

func fieldsOnly(p position) []byte {
	p.state = state{}
	return p.fields().JSON()
}

func TestGaps(t *testing.T) {
	own, java := position{commit: 0x50, state: state{Timeline: 1}}, position{commit: 0x50}
	same, behind, ahead := logHistory{end: 0x90}, &slot{confirmed: 0x40}, &slot{confirmed: 0x60}
	old, upgraded := position{commit: 0x50, state: state{Timeline: 1, System: "a", Major: 17}}, logHistory{system: "b", major: 18, end: 0x90}
	for i, c := range []struct {
		p              position
		s              *slot
		h              logHistory
		strategy, want string
	}{
		{own, behind, same, "", ""},
		{own, nil, same, "trust_slot", "does not exist"},
		{own, &slot{lost: true}, same, "", "invalidated by the server (see max_slot_wal_keep_size)"},
		{own, &slot{lost: true, lostBecause: "idle_timeout"}, same, "", "idle_replication_slot_timeout"},
		{own, ahead, same, "", "already at 0/60"},
		{own, ahead, same, "trust_slot", ""},
		{java, ahead, same, "", ""},
		{old, ahead, upgraded, "", ""},
		{old, nil, upgraded, "", "does not exist"},
		{old, &slot{confirmed: 0x60, intoSegment: 1 << 20}, upgraded, "", "trust_slot"},
		{old, behind, logHistory{system: "b", major: 17, end: 0x90}, "", "another database cluster"},
		{old, behind, logHistory{system: "b", major: 17, end: 0x90}, "trust_slot", ""},
		{java, ahead, same, "trust_offset", "already at"},
		{own, behind, logHistory{end: 0x48}, "", "restore"},
		{own, behind, logHistory{end: 0x90, switches: "1\t0/48\tpromoted\n\n2\t0/70\tpromoted\n"}, "", "failover"},
		{own, behind, logHistory{end: 0x90, switches: "1\t0/50\tpromoted\n"}, "", ""},
	} {
		if got := gap(&c.p, c.s, c.h, c.strategy); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("case %d: %q, want %q", i, got, c.want)
		}
	}
}

func TestTimesSortAsOnTheServer(t *testing.T) {
	sorted := []string{"-infinity", "0044-03-15 00:00:00+00 BC", "0044-04-01 00:00:00+00 BC", "0001-01-01 00:00:00+00 BC",
		"2020-01-01 00:00:05+00", "2020-01-01 00:00:05.1+00", "2020-01-01 00:00:05.12+00", "10000-01-01 00:00:00+00", "infinity"}
	for i, a := range sorted {
		for j, b := range sorted {
			if got := compareTimes(a, b); got != cmp.Compare(i, j) {
				t.Errorf("%s against %s gives %d", a, b, got)
			}
		}
	}
}

func TestAPositionWithManyTablesFitsARecord(t *testing.T) {
	const first, tables = 1_000_000, 20_000
	numbered := func(oid uint32) *table {
		return &table{definition: definition{relation: relation{oid: oid}}, order: "id:23 "}
	}
	p := position{state: state{Runs: runs{Open: true}}}
	fits := func() {
		if size := len(p.fields().JSON()); size > capture.OffsetBytes {
			t.Errorf("%d bytes with %d tables to copy", size, len(p.Snapshot))
		}
	}
	for i := range uint32(tables) {
		p.Tables, p.Snapshot = append(p.Tables, first+i), append(p.Snapshot, job{Table: first + i})
		p.Admissions = append(p.Admissions, 4_000_000_000+i)
	}
	fits()
	for i, oid := range p.Tables {
		if i%10_000 == 0 {
			p.Runs.begin(pgSnapshot{Xmax: uint32(i + 10)}, 1)
		}
		p.Runs.enter(numbered(oid), nil)
	}
	p.Snapshot = nil
	fits()
	r := must(parsePosition(p.fields())).Runs
	r.enter(numbered(first), nil) // its oldest view holds
	if !r.has(numbered(first), nil, transactionID{xid: 9}) || r.has(numbered(first), nil, transactionID{xid: 10}) ||
		!r.has(numbered(first+10_000), nil, transactionID{xid: 10}) || r.has(numbered(1), nil, transactionID{xid: 9}) {
		t.Error("a table is not judged by the view of its run")
	}
	r.forget(first)
	if r.has(numbered(first), nil, transactionID{xid: 9}) {
		t.Error("the changes of a truncated table are left out")
	}
}
