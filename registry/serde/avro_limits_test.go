package serde

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// doubling returns a schema whose default doubles at each level.
func doubling(levels int) string {
	schema := `{"type":"record","name":"T0","fields":[{"name":"x","type":"string","default":"abc"}]}`
	for i := range levels {
		schema = fmt.Sprintf(`{"type":"record","name":"T%d","fields":[{"name":"a","type":%s,"default":{}},
			{"name":"b","type":"T%d","default":{}}]}`, i+1, schema, i)
	}
	return schema
}

func TestAvroDefaultsThatDoubleAtEachLevelAreRefused(t *testing.T) {
	for levels, refused := range map[int]bool{8: false, 20: true} {
		if _, err := avroOf(doubling(levels), nil); (err != nil) != refused {
			t.Errorf("%d levels: %v", levels, err)
		}
	}
}

func TestAvroValuesThatGrowAreChargedBeforeTheyAreDecoded(t *testing.T) {
	const count, big = 100, `{"type":"bytes","logicalType":"big-decimal"}`
	const wide = `{"type":"bytes","logicalType":"decimal","precision":16384,"scale":16384}`
	for _, c := range []struct{ items, binary, json string }{
		{items: big, binary: "\x0a\x02\x01\x80\x80\x02"},
		{items: wide, binary: "\x02\x01"},
		{items: big, json: `"\u0002\u0001\u0080\u0080\u0002"`},
		{items: wide, json: `"\u0001"`},
		{items: `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`, json: "1e20000"},
		{items: doubling(9), json: "{}"},
	} {
		codec, err := avroOf(`{"type":"array","items":`+c.items+`}`, nil)
		if err != nil {
			t.Fatal(err)
		}
		account, cost := &work.Account{Bytes: 1 << 20}, codec.(*avroCodec).json.Footprint()
		if c.json != "" {
			cost.ReserveJSON(account, []byte("["+strings.Repeat(c.json+",", count)+c.json+"]"))
		} else {
			plain(codec).toJSON(account, nil, append(binary.AppendVarint(nil, count), strings.Repeat(c.binary, count)+"\x00"...))
		}
		if account.Err() == nil {
			t.Errorf("%.80s %q: only %d bytes are charged", c.items, c.binary+c.json, account.Used())
		}
	}
}

func TestAnAvroNameMeansTheTypeOfItsOwnNamespace(t *testing.T) {
	codec, err := avroOf(`{"type":"record","name":"R","namespace":"a","fields":[
		{"name":"a","type":{"type":"record","name":"Item","fields":[{"name":"v","type":{"type":"int","logicalType":"date"}}]}},
		{"name":"b","type":{"type":"record","name":"Item","namespace":"b","fields":[{"name":"v","type":"string"}]}},
		{"name":"c","type":"Item"}]}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	text, err := plain(codec).toJSON(new(work.Account), nil, []byte("\x02\x02x\x02"))
	if want := `{"a":{"v":"1970-01-02"},"b":{"v":"x"},"c":{"v":"1970-01-02"}}`; string(text) != want {
		t.Errorf("%s, %v", text, err)
	}
}

func avroOf(text string, references []format.Source) (codec, error) {
	parsed, err := avroformat.Parse(text, references, avroformat.Options{})
	if err != nil {
		return nil, err
	}
	return newAvro(parsed)
}
