package pipeline

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
)

func newTransform(t *testing.T, props map[string]string) connect.Transform {
	t.Helper()
	c, err := Transform.Config.Parse(props)
	if err != nil {
		t.Fatal(err)
	}
	made, err := Transform.New(c)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func recordAt(offset int64, v connect.Datum) *connect.Record {
	return &connect.Record{Topic: "web", Value: v, Time: time.Unix(1781524800, 0), Mark: connect.NewMark(&connect.TopicPartition{Topic: "web"}, offset)}
}

func TestRecordsGetDocumentIndexAndHeaders(t *testing.T) {
	made := newTransform(t, map[string]string{"ecs": "disabled", "pipeline": `
		filter { mutate { add_field => { "[@metadata][id]" => "id-%{message}" } } }
		output { elasticsearch { index => "%{message}-%{+YYYY}" document_id => "%{[@metadata][id]}" } }`})
	object, _ := connect.ParseJSON([]byte(`{"message": "c"}`))
	values := []connect.Datum{connect.String("a"), connect.Bytes([]byte(`"b"`)), {Value: object}, connect.Free(map[string]any{"message": "d"})}
	var records []*connect.Record
	for i, v := range values {
		r := recordAt(int64(i), v)
		r.Headers = []connect.Header{{Key: "elastic.action", Value: connect.String("delete")}, {Key: "trace", Value: connect.String("t")}}
		if keep, err := made.Apply(r); !keep || err != nil {
			t.Fatal(keep, err)
		}
		records = append(records, r)
	}
	for i, r := range records { // later records have not changed earlier ones
		name := string(rune('a' + i))
		message, _ := r.Value.Field("message")
		document, _ := r.Value.Encoded()
		got := r.Topic + " " + message.Str()
		for _, h := range r.Headers {
			got += " " + h.Key + "=" + h.Value.Str()
		}
		want := fmt.Sprintf("%s-2026 %[1]s trace=t elastic.id=id-%[1]s elastic.action=index", name)
		if got != want || strings.Contains(string(document), "id-") {
			t.Errorf("%s %s, want %s", got, document, want)
		}
	}
	if keep, err := made.Apply(recordAt(9, connect.Datum{})); !keep || err != nil {
		t.Error("a record without a value:", keep, err)
	}
}

func TestFailuresAreCountedAndRejected(t *testing.T) {
	made := newTransform(t, map[string]string{"pipeline.name": "web.conf", "failures": "reject", "pipeline": `filter {
		if [message] == "" { drop {} }
		grok { match => { message => "%{INT}" } }
		json { source => "message" tag_on_failure => [] }
	}`})
	var got []string
	for i, line := range []string{"1", "x", ""} {
		got = append(got, fmt.Sprint(made.Apply(recordAt(int64(i), connect.String(line)))))
	}
	if want := "[true <nil> false grok at web.conf:3 did not match false <nil>]"; fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
	want := map[string]int64{
		"events": 3, "dropped": 1, "grok at web.conf:3": 2, "grok at web.conf:3 failed": 1, "json at web.conf:4": 2, "json at web.conf:4 failed": 2,
	}
	if counts := made.(connect.Counter).Counts(); !maps.Equal(counts, want) {
		t.Error(counts)
	}
}

func TestSettingsReachThePipeline(t *testing.T) {
	r := recordAt(0, connect.String(`"200"`))
	_, err := newTransform(t, map[string]string{
		"codec": "plain", "ecs": "disabled", "timezone": "+02:00", "config.support_escapes": "true", "directory": "testdata/files", "output": "2",
		"pipeline": `filter {
			mutate { gsub => ["message", "\"", ""] add_field => { t => "2026\t10" } }
			translate { source => "message" dictionary_path => "words.csv" }
			date { match => ["t", "yyyy	HH"] remove_field => "t" }
		} output { stdout {} kafka { topic_id => "parsed" message_key => "%{message}" } }`,
	}).Apply(r)
	document, _ := r.Value.Encoded()
	want := `parsed 200 {"@timestamp":"2026-01-01T08:00:00.000Z","@version":"1","message":"200","translation":"ok"}`
	if got := r.Topic + " " + r.Key.Str() + " " + string(document); err != nil || got != want {
		t.Errorf("%s, %v", got, err)
	}
}

func TestValidationRefusesWithThePosition(t *testing.T) {
	for text, want := range map[string]string{
		"filter {\n ruby {} }":                                             "line 2:2: ruby: Millrace runs no Ruby.",
		"input { stdin {} }":                                               "line 1:9: stdin: A transform has no inputs.",
		`filter { geoip { source => "[a][ip]" } }`:                         "no.mmdb does not exist",
		`filter { cidr { network_path => "../event.txt" } }`:               "is outside the directories",
		`filter { grok { patterns_dir => ".." } }`:                         "is outside the directories",
		"filter {" + strings.Repeat(" ", MaxText) + "}":                    "the limit is 524288",
		"filter { if " + strings.Repeat("(", 1000):                         "nested more than 100",
		"filter { if [a]" + strings.Repeat(" or [a]", 2*maxOperators):      "more than 10000 operators",
		"\ufefffilter {\r\n  cidr { network_path => 'networks.txt' }\r\n}": "",
	} {
		dir := (&Settings{}).resolve("testdata/files")
		found := In([]string{dir}).Config.Review(map[string]string{"pipeline": text, "directory": dir, "geoip.database": "no.mmdb"})
		if want == "" && found != nil || want != "" && (len(found) != 1 || !found[0].Refused || !strings.Contains(found[0].Message, want)) {
			t.Errorf("%.60q: %v, want %s", text, found, want)
		}
	}
}

func TestWhatIsRandomRepeatsForTheSameRecord(t *testing.T) {
	const text = `filter { drop { percentage => 25 } uuid { target => "a" }
		fingerprint { method => "UUID" target => "b" } uuid { target => "message" } }`
	first, second := newTransform(t, map[string]string{"pipeline": text}), newTransform(t, map[string]string{"pipeline": text})
	form, ids := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-5[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`), map[string]bool{}
	for offset := range int64(1000) {
		r, again := recordAt(offset, connect.String("x")), recordAt(offset, connect.String("x"))
		keep, _ := first.Apply(r)
		if keptAgain, _ := second.Apply(again); keep != keptAgain || !r.Value.Equal(again.Value.Value) {
			t.Fatalf("%v, and then %v", r.Value, again.Value)
		}
		for _, name := range []string{"a", "b", "message"} {
			if id, _ := r.Value.Field(name); form.MatchString(id.Str()) {
				ids[id.Str()] = true
			}
		}
	}
	if len(ids) < 2*700 || len(ids) > 2*800 {
		t.Errorf("%d different ids, want two for each of about 750 events", len(ids))
	}
}

func TestTheCodecJSONBoundsWhatItSplits(t *testing.T) {
	array := func(n int) string { return "[" + strings.Repeat("{},", n-1) + "{}]" }
	grows := `filter { mutate { add_field => { "a" => "` + strings.Repeat("x", 10_000) + `" } } }`
	for _, c := range []struct{ text, value, want string }{
		{"filter {}", array(maxParts), ""},
		{"filter {}", array(maxParts + 1), "at most 10000 can be split"},
		{grows, array(maxParts), "events have more than"},
		{`filter { if [n] < 2 { drop {} } }`, `[{"n":3},{}]`, "event 2 of the record"},
	} {
		config, err := Transform.Config.Parse(map[string]string{"pipeline": c.text, "codec": "json"})
		if err != nil {
			t.Fatal(err)
		}
		transform, err := Transform.New(config)
		if err != nil {
			t.Fatal(err)
		}
		r := connect.Record{Value: connect.String(c.value)}
		_, err = transform.Apply(&r)
		if c.want == "" && len(r.Parts) != maxParts || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%.40s: %d parts and the error %v, want %q", c.text, len(r.Parts), err, c.want)
		}
		transform.(io.Closer).Close()
	}
}
