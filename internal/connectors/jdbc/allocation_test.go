package jdbc

import (
	"fmt"
	"runtime"
	"testing"
	"unsafe"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// wideRecord has a key and further columns of the common types.
func wideRecord(width int) (*connect.SinkRecord, *target) {
	kinds := []struct {
		value    connect.Datum
		declared string
	}{{connect.Int64(1234567890123), "bigint"}, {connect.String("some words"), "text"}, {connect.Float64(1234.25), "double precision"}}
	table := &target{name: `"t"`, kind: "TABLE", columns: map[string]columnType{}}
	var fields []connect.Field
	var values []connect.Value
	for i := range width {
		name, kind := fmt.Sprint("c", i), kinds[i%len(kinds)]
		fields, values = append(fields, connect.Field{Name: name, Schema: kind.value.Schema}), append(values, kind.value.Value)
		table.columns[name] = columnType{declared: kind.declared, family: postgresFamily(kind.declared)}
	}
	return &connect.SinkRecord{Record: connect.Record{Value: connect.Struct(connect.StructOf("", fields...), values...)}}, table
}

func TestARowIsAllocatedOnceAndNotForEachValue(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector changes what is allocated
	const width, runs = 200, 100
	s, err := newSink(parsed(t, Sink.Config, "insert.mode=upsert; pk.mode=record_value; pk.fields=c0"), nil)
	if err != nil {
		t.Fatal(err)
	}
	record, table := wideRecord(width)
	bind := func() {
		r, err := s.mapper.row(record)
		if err == nil {
			_, err = s.statement(table, &r, s.mode)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if count := testing.AllocsPerRun(runs, bind); count > 8 {
		t.Errorf("a row of %d columns needs %v allocations", width, count)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range runs {
		bind()
	}
	runtime.ReadMemStats(&after)
	if size, limit := (after.TotalAlloc-before.TotalAlloc)/runs/width, 2*uint64(unsafe.Sizeof(field{})); size >= limit {
		t.Errorf("a value needs %d bytes, which is enough for two copies of its field", size)
	}
}
