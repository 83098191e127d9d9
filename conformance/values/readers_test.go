package values

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/registry/format"
)

// arrivals has what a reader has got, by the name of the sample.
type arrivals map[string]arrival

// A reader reads topics without a connector.
type reader struct {
	name  string
	takes func(*source) bool
	read  func(t *testing.T, r *rig, src *source) arrivals
}

func anySource(*source) bool     { return true }
func ofPeer(src *source) bool    { return !src.captured }
func ofCapture(src *source) bool { return src.captured }

var readers = []reader{
	{"python", func(src *source) bool { return src.encoding == avro || src.hasRegistry() && !src.captured }, readWithPeer},
	{"consume", anySource, func(t *testing.T, r *rig, src *source) arrivals { return r.consume(t, src, "%v") }},
	{"consume-key", ofPeer, func(t *testing.T, r *rig, src *source) arrivals { return r.consume(t, src, "%k") }},
	{"sql", ofPeer, func(t *testing.T, r *rig, src *source) arrivals { return r.selectFrom(t, src, "") }},
	{"sql", ofCapture, func(t *testing.T, r *rig, src *source) arrivals { return r.selectFrom(t, src, "after.") }},
	{"sql-key", ofPeer, func(t *testing.T, r *rig, src *source) arrivals { return r.selectFrom(t, src, "key.") }},
	{"proxy", ofPeer, readWithProxy},
}

// fieldOf returns the field v of a record, a change event, or a record with its Connect schema.
func fieldOf(record *format.Node) arrival {
	for _, name := range []string{"payload", "after"} {
		if inner := record.Get(name); inner != nil {
			record = inner
		}
	}
	return arrival{value: record.Get("v")}
}

// poll returns the first record of each topic.
func (r *rig) poll(t *testing.T, topics []string) map[string]*kgo.Record {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker), kgo.ConsumeTopics(topics...))
	check(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	records := map[string]*kgo.Record{}
	for len(records) < len(topics) {
		fetches := client.PollFetches(ctx)
		check(t, fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { records[record.Topic] = record })
	}
	return records
}

func readWithPeer(t *testing.T, r *rig, src *source) arrivals {
	got, records := arrivals{}, r.poll(t, src.topics(src.samples))
	for _, s := range src.samples {
		schema, _ := src.record(s)
		topic := src.topic(s)
		record, err := r.python.ask(pythonRequest{Operation: "deserialize", Language: src.encoding.name, Topic: topic, Schema: schema,
			Data: records[topic].Value})
		if got[s.name] = fieldOf(record); err != nil { // a record that the peer cannot read is wrong, not refused
			got[s.name] = arrival{value: textNode(err.Error())}
		}
	}
	return got
}

func (r *rig) consume(t *testing.T, src *source, part string) arrivals {
	args := []string{"consume", "-b", r.broker, "--registry", r.registry, "--format", `%t ` + part + `\n`}
	out, said, err := node.Run(t, "", append(args, src.topics(src.samples)...)...)
	if err != nil {
		t.Fatalf("consume: %v\n%s", err, said)
	}
	got := arrivals{}
	for line := range strings.Lines(out) {
		topic, text, _ := strings.Cut(line, " ")
		s := src.samples[slices.Index(src.topics(src.samples), topic)]
		a := fieldOf(parse(t, text))
		if a.value == nil && src.encoding == protobuf && (s.literal == "" || s.literal == "false") { // its JSON leaves a default out
			a.value = textNode(s.literal)
		}
		got[s.name] = a
	}
	return got
}

// selectFrom runs a query for each sample. The command stops at the first that fails, so it is run again for the rest.
func (r *rig) selectFrom(t *testing.T, src *source, prefix string) arrivals {
	got := arrivals{}
	for rest := src.samples; len(rest) > 0; {
		var script strings.Builder
		for _, s := range rest {
			fmt.Fprintf(&script, "select %sid as id, %[1]sv as v from %q;\n", prefix, src.topic(s))
		}
		out, said, err := node.Run(t, script.String(), "sql", "-b", r.broker, "--registry", r.registry, "-o", "json")
		for line := range strings.Lines(out) {
			if row := parse(t, line); len(rest) > 0 && member(row, "id") == rest[0].name {
				got[rest[0].name], rest = fieldOf(row), rest[1:]
			}
		}
		if len(rest) > 0 && err == nil {
			t.Fatalf("SQL has no row and no error for %s: %s%s", src.topic(rest[0]), out, said)
		}
		if len(rest) > 0 {
			got[rest[0].name], rest = arrival{refusal: said + err.Error()}, rest[1:]
		}
	}
	return got
}

func readWithProxy(t *testing.T, r *rig, src *source) arrivals {
	const v2 = "application/vnd.kafka.v2+json"
	language := src.encoding.name
	if !src.hasRegistry() {
		language = "json"
	}
	group := r.proxy + "/consumers/" + src.name
	instance := group + "/instances/a"
	mustCall(t, "POST", group, v2, fmt.Sprintf(`{"name":"a","format":%q,"auto.offset.reset":"earliest"}`, language))
	var partitions []string
	for _, topic := range src.topics(src.samples) {
		partitions = append(partitions, fmt.Sprintf(`{"topic":%q,"partition":0}`, topic))
	}
	mustCall(t, "POST", instance+"/assignments", v2, `{"partitions":[`+strings.Join(partitions, ",")+"]}")
	got := arrivals{}
	testrun.Await(t, timeout, "the records of the REST proxy", func() bool {
		for _, record := range mustCall(t, "GET", instance+"/records", "application/vnd.kafka."+language+".v2+json", "").Items {
			got[strings.TrimPrefix(record.Get("topic").Text, src.name+"_")] = fieldOf(record.Get("value"))
		}
		return len(got) == len(src.samples)
	})
	mustCall(t, "DELETE", instance, v2, "")
	return got
}
