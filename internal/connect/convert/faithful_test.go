package convert

import (
	"errors"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/work"
)

func TestAHeaderKeepsItsNumbersAndNulls(t *testing.T) {
	c := withSchema(t, Simple, "", nil)
	for _, text := range []string{
		`[1000,null]`, `{"a":0.5,"b":null}`, `[16777217,0.5]`, `[9007199254740993,0.5]`, `[0.1,0.123456789012]`, `18446744073709551615`,
	} {
		d, err := c.Decode("t", nil, []byte(text))
		if got, _ := c.Encode(nil, "t", nil, d); err != nil || string(got) != text {
			t.Errorf("%s became %s: %v", text, got, err)
		}
	}
}

func avroRecord(name, fields string) string {
	return `{"type":"record","name":"` + name + `","fields":[` + fields + `]}`
}

func TestADefaultOfAvroBelongsToItsField(t *testing.T) {
	writer := withSchema(t, JSON, "", map[string]string{"schemas.enable": "false"})
	inner := avroRecord("M", `{"name":"b","default":{"c":1},"type":`+avroRecord("I", `{"name":"c","type":"int"}`)+`}`)
	for _, test := range []struct{ fields, record, want string }{
		{`{"name":"a","type":{"type":"enum","name":"E","symbols":["NEW","PAID"]},"default":"NEW"},{"name":"b","type":["null","E"],"default":null}`,
			"\x02\x00", `{"a":"PAID","b":null}`},
		{`{"name":"a","type":{"type":"int","connect.type":"int8"},"default":1}`, "\x04", `{"a":2}`},
		{`{"name":"a","default":{},"type":` + inner + `}`, "\x04", `{"a":{"b":{"c":2}}}`},
	} {
		d, err := withSchema(t, Avro, avroRecord("R", test.fields), nil).Decode("t", nil, []byte(firstID+test.record))
		if got, _ := writer.Encode(nil, "t", nil, d); err != nil || string(got) != test.want {
			t.Errorf("%s became %s: %v", test.want, got, err)
		}
	}
}

func TestTheSchemasOfAHeaderAreCharged(t *testing.T) {
	pools := work.Process()
	pools.Records = work.NewPool(1<<20, nil)
	defer work.SetProcess(pools)()
	tree := "1"
	for range 14 {
		tree = "{" + tree + ":" + tree + "}"
	}
	_, err := withSchema(t, Simple, "", nil).Decode("t", nil, []byte(strings.Repeat("[", 80)+tree+strings.Repeat("]", 80)))
	if _, exhausted := errors.AsType[*work.Exhausted](err); !exhausted || pools.Records.Used() != 0 {
		t.Errorf("%v, with %d bytes taken", err, pools.Records.Used())
	}
}

func TestWhatASchemaRepeatsTakesLittleMemory(t *testing.T) {
	long, symbols := strings.Repeat("a", 500_000), "["+numbered(3000, `"S%d",`)+`"x"]`
	item := avroRecord("I", `{"name":"b","type":"string","default":"`+long+`"}`)
	maps := strings.Repeat(`{"type":"map","keys":{"type":"string"},"values":`, 300) + `{"type":"int8"}` + strings.Repeat("}", 299)
	deep := `{"` + long + `":` + strings.Repeat(`{"a":`, 299) + "1" + strings.Repeat("}", 300)
	for name, c := range map[string]struct {
		class          connect.ConverterClass
		schema, record string
		refused        bool
	}{
		"defaults": {Avro, avroRecord("R", `{"name":"a","type":{"type":"array","items":`+item+`},"default":`+list("{}", 300)+`}`),
			firstID + "\x00", true},
		"keys":              {JSON, "", enveloped(maps+"}", "["+deep+"]"), false},
		"keys of a default": {JSON, "", enveloped(maps+`,"default":`+deep+"}", "[]"), false},
		"Avro's enum":       {Avro, `{"type":"enum","name":"E","symbols":` + symbols + "}", firstID + "\x00", false},
		"JSON's enum":       {JSONSchema, `{"enum":` + symbols + "}", firstID + `"x"`, false},
		"Protobuf's enum": {Protobuf, `syntax = "proto3"; message O { E e = 1; } enum E { Z = 0;` + numbered(3000, "S%d = %[1]d;") + "}",
			firstID + "\x00", false},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := withSchema(t, c.class, c.schema, nil).Decode("t", nil, []byte(c.record))
		runtime.ReadMemStats(&after)
		mib := (after.TotalAlloc - before.TotalAlloc) >> 20
		t.Logf("%s: %d MiB", name, mib)
		if mib > 100 || (err != nil) != c.refused {
			t.Errorf("%s: %.200v", name, err)
		}
	}
}
