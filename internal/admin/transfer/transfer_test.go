package transfer

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestCellsStayTextInASpreadsheet(t *testing.T) {
	for text, want := range map[string]string{
		"tea": "tea", "": `""`, "42": "42", "-7": "-7", "0": "0", "7f3a-11": "7f3a-11", "a,\"b\"\n": "\"a,\"\"b\"\"\n\"",
		"=1+1": "'=1+1", "@a": "'@a", "+49 30": "'+49 30", "-a": "'-a", "\t=1": "\"'\t=1\"",
		"007": "'007", "1.10": "'1.10", "-1.10": "'-1.10", "1e5": "'1e5", "1-2": "'1-2", "12345678901234567890": "'12345678901234567890",
		"\xff": `\xff`, "a\x00": `\x6100`,
	} {
		var out bytes.Buffer
		f := NewCSV(&out, func(r *scan.Record) record.Record { return r.Record })
		if err := f.Write(t.Context(), &scan.Record{Record: record.Record{Offset: 3, Value: []byte(text)}}); err != nil {
			t.Fatal(err)
		}
		if err := f.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if want := "partition,offset,time,key,value,headers\n0,3,1970-01-01T00:00:00.000Z,," + want + ",\n"; out.String() != want {
			t.Errorf("%q is written as %q, want %q", text, &out, want)
		}
	}
}

func TestChosenRecordsThatLieFarApartAreReadApart(t *testing.T) {
	s := Selection{
		Ranges: []scan.Range{{Partition: 0, From: 2, To: 1e9}, {Partition: 1, To: 10}},
		Chosen: []Position{{0, 5e8}, {1, 4}, {0, 9}, {0, 7}, {0, 9}, {0, 1}, {1, 10}, {2, 0}},
	}
	if got, want := fmt.Sprint(s.passes()), "[[{0 7 10} {1 4 5}] [{0 500000000 500000001}]]"; got != want {
		t.Errorf("the passes are %s, want %s", got, want)
	}
}

func FuzzLetter(f *testing.F) {
	f.Add("0", "17")
	f.Add("-1", "1/2")
	f.Fuzz(func(t *testing.T, partition, offset string) {
		l, is := ParseLetter([]record.RecordHeader{
			{Key: []byte("__dlq.errors.topic"), Value: []byte("t")},
			{Key: []byte("__dlq.errors.partition"), Value: []byte(partition)},
			{Key: []byte("__dlq.errors.offset"), Value: []byte(offset)},
		})
		again, err := ParsePositions([]string{l.Origin().String()})
		if is && (err != nil || again[0] != l.Origin() || l.Offset+1 <= 0) {
			t.Errorf("%q and %q are %v, and then %v, %v", partition, offset, l.Origin(), again, err)
		}
	})
}
