package s3

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/avro/ocf"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

var (
	idField  = connect.Field{Name: "id", Schema: connect.Int64Schema}
	oldOrder = connect.StructOf("my-shop.Order", idField)
	newOrder = connect.StructOf("my-shop.Order", idField, connect.Field{Name: "note", Schema: connect.StringSchema.Optional()})
)

func order(s *connect.Schema, id int, more ...connect.Value) connect.SinkRecord {
	value := connect.Struct(s, append([]connect.Value{connect.Int64Value(int64(id))}, more...)...)
	return connect.SinkRecord{Record: connect.Record{Topic: "a", Key: connect.String("k"), Value: value}}
}

// rowsOf returns a line for each file: its name and its rows.
func rowsOf(t *testing.T, bucket *s3mock.Bucket) (text string) {
	t.Helper()
	names, _ := bucket.List()
	for _, name := range names {
		var read func(any) error
		if content := strings.NewReader(bucket.Files[name]); path.Ext(name) == ".parquet" {
			read = parquet.NewReader(content).Read
		} else if r, err := ocf.NewReader(content); err == nil {
			read = r.Decode
		} else {
			t.Fatal(err)
		}
		text += path.Base(name)
		for {
			var row any
			if err := read(&row); err == io.EOF {
				break
			} else if err != nil {
				t.Fatal(name, err)
			}
			text += fmt.Sprint(" ", row)
		}
		text += "\n"
	}
	return strings.ReplaceAll(text, "map[", "[")
}

func eachSchemaFormat(t *testing.T, test func(t *testing.T, class, ending string)) {
	t.Run("parquet", func(t *testing.T) { test(t, parquetFormat, ".snappy.parquet") })
	t.Run("avro", func(t *testing.T) { test(t, avroFormat, ".avro") })
}

func TestAChangeOfSchema(t *testing.T) {
	eachSchemaFormat(t, func(t *testing.T, class, ending string) {
		for mode, want := range map[string]string{
			"NONE":     "a+0+0 [id:0]\na+0+1 [id:1 note:x]\na+0+2 [id:2] [id:3]\n",
			"BACKWARD": "a+0+0 [id:0]\na+0+1 [id:1 note:x] [id:2 note:<nil>]\na+0+3 [id:3] [id:4]\n",
		} {
			f := s3mock.New(t)
			k := connecttest.NewSink(t, Sink,
				settings(f, "format.class", class, "schema.compatibility", mode, "flush.size", "2", "filename.offset.zero.pad.width", "0"))
			k.Put(order(oldOrder, 0), order(newOrder, 1, connect.StringValue("x")), order(oldOrder, 2), order(oldOrder, 3), order(oldOrder, 4))
			if got := strings.ReplaceAll(rowsOf(t, f), ending, ""); got != want {
				t.Errorf("%s:\n%s", mode, got)
			}
		}
	})
}

func TestSchemasThatAvroCannotTakeAsTheyAre(t *testing.T) {
	one := connect.Int64Value(1)
	pairs := connect.Datum{Schema: connect.MapOf(connect.Int64Schema, connect.Int64Schema), Value: connect.MapValue()}
	small := connect.Datum{Schema: connect.Decimal(5).WithParam("connect.decimal.precision", "3"), Value: connect.BytesValue([]byte{1})}
	for want, d := range map[string][2]connect.Datum{
		"[a:[id:1] b:[id:1 note:<nil>]]": {connect.Struct(oldOrder, one), connect.Struct(newOrder, one)},
		"[a:[] b:[]]":                    {pairs, pairs},
		"[a:1/100000 b:1/100000]":        {small, small},
	} {
		f := s3mock.New(t)
		k := connecttest.NewSink(t, Sink, settings(f, "format.class", avroFormat, "flush.size", "1"))
		s := connect.StructOf("Row", connect.Field{Name: "a", Schema: d[0].Schema}, connect.Field{Name: "b", Schema: d[1].Schema})
		k.Put(connect.SinkRecord{Record: connect.Record{Topic: "a", Value: connect.Struct(s, d[0].Value, d[1].Value)}})
		if got := rowsOf(t, f); !strings.Contains(got, want) {
			t.Errorf("%s, want %s; refused: %v", got, want, k.Rejected())
		}
	}
}

func TestAProjectionLosesNothing(t *testing.T) {
	one := connect.Int64Value(1)
	for _, test := range []struct {
		v        connect.Value
		from, to *connect.Schema
		ok       bool
	}{
		{one, connect.Int64Schema, connect.Int64Schema.Optional(), true},
		{one, connect.Int64Schema, connect.TimestampSchema, false},
		{connect.Value{}, connect.Int64Schema.Optional(), connect.Int64Schema.WithDefault(one), false},
		{connect.BytesValue([]byte{1}), connect.Decimal(1), connect.Decimal(2), false},
		{connect.ArrayValue(connect.StructValue(oldOrder, one)), connect.ArrayOf(oldOrder), connect.ArrayOf(newOrder), true},
		{connect.ArrayValue(connect.StructValue(newOrder, one)), connect.ArrayOf(newOrder), connect.ArrayOf(oldOrder), false},
	} {
		if v, ok := project(test.v, test.from, test.to); ok != test.ok || ok && test.to.Check(v) != nil {
			t.Errorf("%s to %s: %s, %v", test.from, test.to, v, ok)
		}
	}
}

func TestCrashesDoNotChangeFilesWithSchemas(t *testing.T) {
	testrun.NeedsWhole(t)
	eachSchemaFormat(t, func(t *testing.T, class, _ string) {
		for seed := range uint64(6) {
			r, calm, rough := rand.New(rand.NewPCG(seed, 0)), s3mock.New(t), s3mock.New(t)
			requests := 0
			rough.Fail = func(*http.Request) (int, string) {
				if requests++; requests%17 == 0 {
					return http.StatusServiceUnavailable, "SlowDown"
				}
				return 0, ""
			}
			more := []string{"format.class", class, "schema.compatibility", []string{"NONE", "FULL"}[seed%2], "flush.bytes", "30"}
			twin, k := connecttest.NewSink(t, Sink, settings(calm, more...)), connecttest.NewSink(t, Sink, settings(rough, more...))
			for id := range 30 {
				record := order([]*connect.Schema{oldOrder, newOrder}[r.IntN(2)], id)
				twin.Put(record)
				k.Put(record)
				if event := r.IntN(4); event == 0 {
					k.Commit()
				} else if event == 1 {
					k.Crash()
				}
			}
			k.Put()
			if got, want := rowsOf(t, rough), rowsOf(t, calm); got != want || strings.Count(got, "id:") < 28 {
				t.Fatalf("seed %d:\n%s\nwant\n%s", seed, got, want)
			}
		}
	})
}

func TestKeysHeadersAndBadRecordsWithSchemas(t *testing.T) {
	eachSchemaFormat(t, func(t *testing.T, class, ending string) {
		f := s3mock.New(t)
		k := connecttest.NewSink(t, Sink, settings(f, "format.class", class, "flush.size", "2", "filename.offset.zero.pad.width", "0",
			"store.kafka.keys", "true", "keys.format.class", class, "store.kafka.headers", "true", "headers.format.class", class))
		first, free, keyless := order(newOrder, 0), order(newOrder, 1), order(newOrder, 2)
		first.Headers, free.Value, keyless.Key = []connect.Header{{Key: "h", Value: connect.Int32(5)}}, connect.Free(1), connect.Datum{}
		k.Put(first, free, keyless, order(newOrder, 3, connect.BoolValue(true)), order(newOrder, 4))
		got := strings.NewReplacer(ending, "", "[key:k]", "k").Replace(rowsOf(t, f))
		for _, rejected := range k.Rejected() {
			got += rejected.Err.Error()
		}
		for _, want := range []string{"a+0+0 [id:0 note:<nil>] [id:4 note:<nil>]\n", "a+0+0.keys k k\n",
			"a+0+0.headers [headers:[[key:h value:5]]] [headers:[]]\n", "set value.converter", "has no key", "note: a value of type boolean"} {
			if !strings.Contains(got, want) {
				t.Errorf("%s\nlacks %s", got, want)
			}
		}
	})
}

func TestLargeFilesWithSchemasGoInParts(t *testing.T) {
	eachSchemaFormat(t, func(t *testing.T, class, _ string) {
		f, long := s3mock.New(t), connect.StringValue(strings.Repeat("x", 3<<20))
		k := connecttest.NewSink(t, Sink, settings(f, "format.class", class, "parquet.codec", "none", "s3.part.size", "5242880"))
		if k.Put(order(newOrder, 0, long), order(newOrder, 1, long)); len(f.Uploads) != 1 {
			t.Error("the first part stayed in memory")
		}
		k.Put(order(newOrder, 2))
		if _, content := f.List(); strings.Count(rowsOf(t, f), "x") != 6<<20 || len(content) > 7<<20 {
			t.Errorf("the file of %d bytes does not have the two texts once", len(content))
		}
	})
}
