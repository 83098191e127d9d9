package lines

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func format(t testing.TB, settings ...string) *Format {
	t.Helper()
	props := map[string]string{"topic": "t", "ecs": "disabled"}
	for pair := range slices.Chunk(settings, 2) {
		props[pair[0]] = pair[1]
	}
	c, err := slices.Concat(EventKeys, TextKeys).Parse(props)
	if err != nil {
		t.Fatal(err)
	}
	tasks, _ := Plan(t.Context(), c, 1)
	f, err := NewTextFormat(tasks[0])
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// read returns the records of a text that arrives in pieces of a size; 0: as a datagram.
func read(f *Format, text string, size int) (records []connect.SourceRecord) {
	b := f.NewBatch()
	b.Spill = func() { records = b.Take(records) }
	r, o := b.NewReader(), f.Origin(Field{ECS: "[host][name]", Value: "h"})
	if size == 0 {
		r.Whole(o, []byte(text), false)
	} else {
		used := r.Begin(o, []byte(text))
		for end := used; end < len(text); {
			end = min(end+size, len(text))
			used += r.Lines([]byte(text[used:end]), end == len(text))
		}
		r.Flush()
	}
	return b.Take(records)
}

var common = regexp.MustCompile(`,?"@timestamp":"2[^"]*Z","@version":"1"`)

// brief returns the events without the fields that all have.
func brief(records []connect.SourceRecord) string {
	var all []string
	for _, r := range records {
		all = append(all, strings.Replace(common.ReplaceAllString(r.Value.Str(), ""), "{,", "{", 1))
	}
	return strings.Join(all, " ")
}

func TestEvents(t *testing.T) {
	for _, c := range []struct {
		settings   string
		size       int
		text, want string
	}{
		{"", 1, "a\r\n\nb\rc\xff", "{\"message\":\"a\"} {\"message\":\"\"} {\"message\":\"b\\rc\uFFFD\"}"},
		{"codec=plain", 0, "a\nb\n", `{"message":"a\nb\n"}`},
		{"charset=iso-8859-1", 3, "\xe9\x80", "{\"message\":\"é\u0080\"}"},
		{"charset=UTF-16BE", 1, "\xd8\x3d\xde\x00\x00\n\x0a\x00", "{\"message\":\"😀\"} {\"message\":\"\u0a00\"}"},
		{`multiline.pattern=^\s`, 2, " a\nb\n c\nd", `{"message":" a"} {"message":"b\n c","tags":["multiline"]} {"message":"d"}`},
		{`multiline.pattern=\\$ multiline.what=next multiline.tag=`, 9, "a\\\nb\nc\n", `{"message":"a\\\nb"} {"message":"c"}`},
		{"multiline.pattern=^%{INT} multiline.negate=true multiline.max.lines=2", 9, "1\na\nb\n2",
			`{"message":"1\na","tags":["multiline","multiline_codec_max_lines_reached"]} {"message":"b"} {"message":"2"}`},
		{"multiline.pattern=x multiline.max.bytes=4", 9, "ax\nbx", `{"message":"ax","tags":["multiline_codec_max_bytes_reached"]} {"message":"bx"}`},
		{"codec=json", 5, "{ \"n\" : 18446744073709551615 }\n\n[{\"a\":1.10},{}]\n[1]\n{",
			`{"n":18446744073709551615} {"a":1.10} {} {"message":"[1]","tags":["_jsonparsefailure"]} {"message":"{","tags":["_jsonparsefailure"]}`},
		{"codec=json", 0, "{\n\"a\": 1\n}\n", `{"a":1}`},
		{"codec=json", 0, "{\"a\":1}\n{\"a\":2}", `{"a":1} {"a":2}`},
		{"codec=json", 0, "{\n\"a\"\n}", `{"message":"{\n\"a\"\n}","tags":["_jsonparsefailure"]}`},
		{"codec=json ecs=v8", 0, `{"host":{"ip":"i"}}`, `{"host":{"ip":"i","name":"h"},"event":{"original":"{\"host\":{\"ip\":\"i\"}}"}}`},
		{"codec=json ecs=v8", 0, `[{"host":"own"}]`, `{"host":"own"}`},
		{"codec=json type=t tags=a,b", 0, `[{"type":"own","tags":["b" ]},{"t\u0061gs":"c"},{"tags":null}]`,
			`{"type":"own","tags":["b","a"]} {"t\u0061gs":["c","a","b"],"type":"t"} {"tags":["a","b"],"type":"t"}`},
		{"codec=json add.field.a=x add.field.[b][c]=y", 0, `[{"a":1,"b":{"c":[2]}},{"b":3}]`, `{"a":[1,"x"],"b":{"c":[2,"y"]}} {"b":3,"a":"x"}`},
	} {
		var settings []string
		for setting := range strings.FieldsSeq(c.settings) {
			settings = append(settings, strings.SplitN(setting, "=", 2)...)
		}
		if got := brief(read(format(t, settings...), c.text, c.size)); got != c.want {
			t.Errorf("%s: %q gives\n%s, want\n%s", c.settings, c.text, got, c.want)
		}
	}
}

func TestTransformsAndOtherConvertersGetObjects(t *testing.T) {
	for _, setting := range [][]string{{"transforms", "a"}, {"value.converter", "JsonConverter"}} {
		value := read(format(t, setting...), "a", 1)[0].Value
		if message, _ := value.Field("message"); value.Type() != connect.TypeMap || message.Str() != "a" {
			t.Errorf("%v: %v", setting, value)
		}
	}
}

func TestAllocationsDoNotGrowWithTheLines(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector makes the matcher's sync.Pool drop values
	f := format(t, "ecs", "v8", "tags", "a", "add.field.b", "c", "multiline.pattern", "^ ")
	b, text := f.NewBatch(), []byte(strings.Repeat("a line\n more\n", 300))
	r := b.NewReader()
	r.Begin(f.Origin(), nil)
	if n := testing.AllocsPerRun(10, func() { r.Lines(text, false); b.Take(nil) }); n > 100 {
		t.Errorf("300 events take %v allocations", n)
	}
}

// Each event is a JSON object within the limit, and no text is lost, however the bytes arrive.
func FuzzEvents(f *testing.F) {
	f.Add("a\r\n b\n{\"tags\":[\"x\"],\"host\":{},\"a\":[]}\n[{\"message\":\"\\\"\"}]", uint8(3), uint8(2))
	f.Add("\xff\xfea\x00\n\x00", uint8(1), uint8(0))
	f.Add("a\n b", uint8(0), uint8(1))
	f.Add(strings.Repeat("\x01é", 2000), uint8(200), uint8(1))
	var formats []*Format
	for _, more := range [][]string{{"codec", "line"}, {"multiline.pattern", "^ "}, {"codec", "json"}, {"charset", "UTF-16BE"}} {
		formats = append(formats, format(f, append(more, "ecs", "v8", "max.event.bytes", "4096", "tags", "x", "add.field.a", "b")...))
	}
	f.Fuzz(func(t *testing.T, text string, size, which uint8) {
		which %= uint8(len(formats))
		var all strings.Builder
		for _, r := range read(formats[which], text, int(size)) {
			var event struct{ Message any }
			if err := connect.CheckJSON([]byte(r.Value.Str())); err != nil || len(r.Value.Str()) > 4096 {
				t.Fatalf("%q: %v", r.Value.Str(), err)
			}
			json.Unmarshal([]byte(r.Value.Str()), &event)
			fmt.Fprint(&all, event.Message)
		}
		plain := strings.NewReplacer("\r", "", "\n", "")
		if _, mark := inUTF8.marked([]byte(text)); which < 2 && mark == 0 && plain.Replace(all.String()) != plain.Replace(string([]rune(text))) {
			t.Errorf("%q became %q", text, all.String())
		}
	})
}

func BenchmarkLines(b *testing.B) {
	const line = `203.0.113.9 - - [22/Apr/2024:11:31:10 +0200] "GET /shop/cart?id=17 HTTP/1.1" 200 5120 "https://example.com/" "Mozilla/5.0 (X11; Linux x86_64)"` + "\n"
	f := format(b, "ecs", "v8")
	batch, text := f.NewBatch(), []byte(strings.Repeat(line, 200))
	r := batch.NewReader()
	r.Begin(f.Origin(Field{ECS: "[log][file][path]", Value: "/var/log/nginx/access.log"}), nil)
	b.SetBytes(int64(len(text)))
	b.ReportAllocs()
	for b.Loop() {
		r.Lines(text, false)
		batch.Take(nil)
	}
}
