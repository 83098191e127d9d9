package s3

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

func TestParquetReservesTheCellsOfARecordOrRefusesIt(t *testing.T) {
	fields := make([]connect.Field, 100)
	for i := range fields {
		fields[i] = connect.Field{Name: fmt.Sprint("c", i), Schema: connect.Int64Schema.Optional()}
	}
	schema := connect.ArrayOf(connect.StructOf("", fields...).Optional())
	nulls := func(n int) connect.SinkRecord {
		value := connect.Datum{Schema: schema, Value: connect.ArrayValue(make([]connect.Value, n)...)}
		return connect.SinkRecord{Record: connect.Record{Topic: "a", Value: value}}
	}
	bucket := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(bucket, "format.class", parquetFormat, "flush.size", "2"))
	k.Memory.Max = 16 << 20
	k.Put(nulls(2000))
	if k.Memory.Peak() < 8<<20 || k.Memory.Reserved() != 0 {
		t.Errorf("200,000 cells have reserved %d bytes, and %d stay", k.Memory.Peak(), k.Memory.Reserved())
	}
	k.Put(nulls(10_000), nulls(1))
	if refused := k.Rejected(); len(refused) != 1 || !errors.Is(refused[0].Err, connect.ErrTooLarge) {
		t.Errorf("refused: %v", refused)
	}
	if names, _ := bucket.List(); len(names) != 1 || k.Memory.Reserved() != 0 {
		t.Errorf("the files are %v, and %d bytes stay reserved", names, k.Memory.Reserved())
	}
}
