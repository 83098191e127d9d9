package s3

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

func rowWith(d connect.Datum) connect.Datum {
	return connect.Struct(connect.StructOf("Row", connect.Field{Name: "v", Schema: d.Schema}), d.Value)
}

func TestEachTypeOfTimeSelectsItsDay(t *testing.T) {
	day := time.Date(2026, 6, 15, 0, 0, 0, 0, time.UTC)
	for row := range logical.All() {
		if row.Kind != logical.Date && row.Kind != logical.Timestamp {
			continue
		}
		d := connect.String(string(row.AppendISO(nil, day)))
		if row.Carrier != logical.String {
			n, _, _ := row.Count(day)
			d = map[logical.Carrier]connect.Datum{logical.Int32: connect.Int32(int32(n)), logical.Int64: connect.Int64(n)}[row.Carrier]
		} else if !row.Zoned {
			d = connect.String(d.Str() + "Z")
		}
		d.Schema = d.Schema.WithLogicalType(row.Name)
		bucket := s3mock.New(t)
		s := connecttest.NewSink(t, Sink, settings(bucket, "flush.size", "1", "partitioner.class", dailyPartitioner, "timezone", "UTC",
			"timestamp.extractor", "RecordField", "timestamp.field", "v"))
		s.Put(connect.SinkRecord{Record: connect.Record{Topic: "a", Value: rowWith(d)}})
		if names, _ := bucket.List(); len(names) != 1 || !strings.Contains(names[0], "/year=2026/month=06/day=15/") {
			t.Errorf("%s: %q, %v", row.Name, names, s.Rejected())
		}
	}
}

func TestDigitsThatAFileDrops(t *testing.T) {
	fine := connect.Datum{Schema: connect.TimestampSchema, Value: connect.Int64Value(1).WithSubMillis(time.Microsecond)}
	nanos := connect.String("2026-06-15T10:00:00.123456789Z")
	nanos.Schema = nanos.Schema.Named(logical.ZonedTimestamp.Name)
	long := connect.Datum{Schema: connect.Float64Schema, Value: connect.NumberValue([]byte("1234567890123456.78"))}
	for _, c := range []struct {
		class string
		d     connect.Datum
		lost  bool
	}{
		{jsonFormat, fine, true}, {avroFormat, fine, true}, {parquetFormat, fine, true},
		{jsonFormat, nanos, false}, {avroFormat, nanos, false}, {parquetFormat, nanos, true},
		{jsonFormat, long, false}, {avroFormat, long, true}, {parquetFormat, long, true},
		{parquetFormat, connect.Datum{Schema: fine.Schema, Value: fine.Rounded()}, false},
	} {
		bucket := s3mock.New(t)
		props := settings(bucket, "flush.size", "1", "format.class", c.class, "store.kafka.keys", "true", "keys.format.class", c.class)
		s := connecttest.NewSink(t, Sink, props)
		s.Put(connect.SinkRecord{Record: connect.Record{Topic: "a", Key: connect.String("k"), Value: rowWith(c.d)}})
		if names, _ := bucket.List(); len(names) != 2 || (len(s.Losses()) == 1) != c.lost {
			t.Errorf("%s in %s: the files %q, with %v", c.d.Schema, c.class, names, s.Losses())
		}
		keyed := connect.SinkRecord{Record: connect.Record{Topic: "a", Key: rowWith(c.d), Value: rowWith(c.d)}}
		if !c.lost {
			s.Put(keyed)
		} else if err := s.Err(keyed); !strings.Contains(err.Error(), "v in the key") {
			t.Errorf("%s in a key in %s: %v", c.d.Schema, c.class, err)
		}
		if len(s.Rejected()) > 0 {
			t.Error(s.Rejected())
		}
	}
}

func TestInvalidUTF8FailsTheTaskOfParquetAndJSONFiles(t *testing.T) {
	bucket := s3mock.New(t)
	record := connect.SinkRecord{Record: connect.Record{Topic: "a", Value: rowWith(connect.String("a\xff"))}}
	for _, class := range []string{parquetFormat, jsonFormat} {
		s := connecttest.NewSink(t, Sink, settings(bucket, "flush.size", "1", "format.class", class))
		err := s.Err(record)
		if names, _ := bucket.List(); err == nil || !strings.Contains(err.Error(), "not valid UTF-8") || len(names)+len(s.Rejected()) > 0 {
			t.Errorf("%s: %v, with the files %q and the rejected records %v", class, err, names, s.Rejected())
		} else if !strings.Contains(err.Error(), "key.converter.converter.encoding.errors=replace") {
			t.Errorf("%s: the error has no remedy for keys: %v", class, err)
		}
	}
	connecttest.NewSink(t, Sink, settings(bucket, "flush.size", "1", "format.class", avroFormat)).Put(record)
	if names, _ := bucket.List(); len(names) != 1 {
		t.Errorf("AvroFormat has written %q", names)
	}
}
