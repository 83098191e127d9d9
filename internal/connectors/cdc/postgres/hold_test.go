package postgres

import (
	"encoding/base64"
	"maps"
	"os"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

// The last listing had the horizon 100, the captured table 1, and its partition 2.
func TestHowATableHasArrived(t *testing.T) {
	const before, after = 50, 150
	for name, c := range map[string]struct {
		table     listedTable
		sameLists bool
		want      captureReason
	}{
		"a new table":                    {listedTable{lineage: lineage{createdBy: after, typeWrittenBy: after}}, true, declared},
		"a new table with another owner": {listedTable{renamed: true, lineage: lineage{createdBy: after, typeWrittenBy: after}}, true, uncertain},
		"a new partition, detached":      {listedTable{lineage: lineage{createdBy: after, redefined: true}}, true, uncertain},
		"a known partition, detached":    {listedTable{relation: relation{oid: 2}}, false, detached},
		"a partition with its own topic": {listedTable{relation: relation{oid: 2}, ancestors: []uint32{1}}, false, declared},
		"an old table":                   {listedTable{lineage: lineage{createdBy: before}}, true, renamed},
		"other lists":                    {listedTable{renamed: true, lineage: lineage{createdBy: before, typeWrittenBy: before}}, false, declared},
		"other lists and a rename":       {listedTable{renamed: true, lineage: lineage{createdBy: before, typeWrittenBy: after}}, false, renamed},
		"other lists and a new schema":   {listedTable{renamed: true, lineage: lineage{createdBy: before, schemaWrittenBy: after}}, false, renamed},
	} {
		for _, shift := range []uint32{0, 1<<32 - 120} { // transaction ids wrap around
			table, s := c.table, state{Partitions: []uint32{2}, Horizon: 100 + shift}
			table.lineage = lineage{table.createdBy + shift, table.typeWrittenBy + shift, table.schemaWrittenBy + shift, table.redefined, 0, 200 + shift}
			if got := s.captureReasonOf(&table, map[uint32]bool{1: true}, c.sameLists); got != c.want {
				t.Errorf("%s, shifted by %d: got %d, want %d", name, shift, got, c.want)
			}
		}
	}
}

// 0.8.0 has captured orders, and excluded api_keys. Its offset has no horizon.
func TestAnOffsetOfTheLastReleaseHoldsOnlyARenamedTable(t *testing.T) {
	c := configOf("table.exclude.list=public.api_keys")
	s := &session{catalog: &catalog{c: c}, task: &task{format: must(quietFormat(c))}, publication: &publication{allTables: true}}
	s.at = must(parsePosition(must(connect.ParseFields(must(os.ReadFile("testdata/offset-0.8.0.json"))))))
	s.listing = listing{
		{relation: relation{16386, "public", "orders"}, captured: true, published: true, renamed: true},
		{relation: relation{16392, "public", "api_keys_old"}, captured: true, published: true, renamed: true},
		{relation: relation{16400, "public", "created"}, captured: true, published: true},
	}
	held := s.holdNewTables(nil, nil, nil)
	if stored := must(parsePosition(s.at.fields())); held.String() != "public.api_keys_old" || !stored.IsHeld(16392) {
		t.Errorf("held are %s", held)
	}
}

// At the last listing, table 1 had the partitions 11, 12 and 13, and table 2 had 21. Transaction 7 has attached a partition since.
func TestWhichTablesHaveReceivedAPartition(t *testing.T) {
	type partition struct{ oid, root, attachedBy uint32 }
	for name, c := range map[string]struct {
		now  []partition
		want map[uint32]captureReason
	}{
		"no change":               {[]partition{{11, 1, 5}, {12, 1, 0}, {13, 1, 0}, {21, 2, 0}}, nil},
		"a return":                {[]partition{{11, 1, 7}, {12, 1, 0}, {13, 1, 0}, {14, 1, 0}, {21, 2, 0}}, nil},
		"a new partition":         {[]partition{{12, 1, 0}, {13, 1, 0}, {14, 1, 7}, {21, 2, 0}}, nil},
		"a move":                  {[]partition{{11, 2, 7}, {12, 1, 0}, {13, 1, 0}, {21, 2, 0}}, map[uint32]captureReason{2: detached}},
		"a move and a drop":       {[]partition{{11, 2, 7}, {12, 1, 0}, {13, 1, 0}}, map[uint32]captureReason{2: detached}},
		"a move to a new table":   {[]partition{{11, 3, 7}, {12, 1, 0}, {13, 1, 0}, {21, 2, 0}}, map[uint32]captureReason{3: detached}},
		"a move beside two drops": {[]partition{{13, 1, 0}, {21, 1, 7}}, map[uint32]captureReason{1: uncertain}},
	} {
		var tables listing
		for root := range uint32(3) {
			tables = append(tables, &listedTable{relation: relation{oid: root + 1}, captured: true, published: true, partitioned: true})
		}
		for _, p := range c.now {
			tables = append(tables, &listedTable{relation: relation{oid: p.oid}, ancestors: []uint32{p.root}, attachedBy: p.attachedBy, logged: true})
		}
		var packed []byte
		for root, partitions := range map[uint32][]string{1: {"11", "12", "13"}, 2: {"21"}} {
			packed = shape{shapeHead: shapeHead{OID: root, Partitions: prefixOf(partitions)}, files: make([]uint16, len(partitions))}.appendTo(packed)
		}
		p := position{state: state{Tables: []uint32{1, 2}, Partitions: []uint32{11, 12, 13, 21}, Admissions: []uint32{5}}}
		p.shapes = base64.StdEncoding.EncodeToString(packed)
		if got := p.receivers(tables); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestWhichChangesAreOfAHiddenTable(t *testing.T) {
	s := &session{catalog: &catalog{c: configOf()}, task: &task{format: must(quietFormat(configOf("table.exclude.list=public.x.*")))}}
	s.at.Tables = []uint32{300}
	table := func(oid uint32, name string) *listedTable {
		return &listedTable{relation: relation{oid, "public", name}, lineage: lineage{next: 100}}
	}
	s.listing = listing{table(70_000, "x"), table(300, "x_archived"), table(5, "outside")}
	s.noteHidden(nil)
	s.listing = nil // the tables are dropped, and the WAL still has their changes
	s.noteHidden([]uint32{9})
	stored := must(parsePosition(s.at.fields()))
	for c, want := range map[[2]uint32]bool{{70_000, 1}: true, {300, 99}: false, {300, 100}: true, {5, 100}: false, {9, 1}: true} {
		if got := stored.hides(c[0], c[1]); got != want {
			t.Errorf("table %d is hidden in transaction %d: %t", c[0], c[1], got)
		}
	}
}
