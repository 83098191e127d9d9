package mirror_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// The test writes the copies and the bookkeeping itself, as a mirror that was killed or is faulty leaves them. The source has the
// records 0 to 2499. Whatever the index says, the counts are the same.
func TestVerifyCountsByContent(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	type stretch struct{ from, to int64 } // of the source's records; those from 2500 on are not in it
	indexes := map[string]func(topic string, copies []stretch) []*kgo.Record{
		"none": func(string, []stretch) []*kgo.Record { return nil },
		"right": func(topic string, copies []stretch) (blocks []*kgo.Record) {
			down := int64(0)
			for _, c := range copies {
				if c.from < 2500 {
					blocks = append(blocks, mirror.IndexRecord(topic, c.from, down, c.to-c.from))
				}
				down += c.to - c.from
			}
			return blocks
		},
		"wrong": func(topic string, _ []stretch) []*kgo.Record {
			return []*kgo.Record{mirror.IndexRecord(topic, 0, 7, 1900)}
		},
	}
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	b.CreateTopic("mm2-offsets.A.internal", 1)
	b.CreateTopic("mm2-offset-index.A.internal", 1)
	r := &mirror.Runner{Layout: layout(t, a, b, "A->B.enabled=true"), Client: plain}
	now := time.Now()
	records := func(topic string, stretches ...stretch) (out []*kgo.Record) {
		for _, s := range stretches {
			for n := s.from; n < s.to; n++ { // two in a row are alike
				out = append(out, &kgo.Record{Topic: topic, Value: fmt.Append(nil, n/2), Timestamp: now})
			}
		}
		return out
	}
	for _, c := range []struct {
		name        string
		copies      []stretch
		position    int64
		targetStart int64
		want        string
	}{
		{"behind", []stretch{{0, 2100}}, 1999, 0, "2100 compared, 0 twice, 0 of others, 0 missing"},
		{"again", []stretch{{0, 1300}, {0, 1100}, {900, 2500}}, 2499, 0, "2500 compared, 1500 twice, 0 of others, 0 missing"},
		{"hole", []stretch{{0, 1200}, {1100, 1200}, {1300, 2500}}, 2499, 0, "2500 compared, 100 twice, 0 of others, 100 missing"},
		{"short", []stretch{{0, 1950}}, 1979, 0, "1980 compared, 0 twice, 0 of others, 30 missing"},
		{"others", []stretch{{0, 2500}, {3000, 3010}}, 2499, 0, "2500 compared, 0 twice, 10 of others, 0 missing"},
		{"trimmed", []stretch{{0, 2200}, {2210, 2500}}, 2499, 500, "2000 compared, 0 twice, 0 of others, 10 missing"},
	} {
		for kind, index := range indexes {
			topic := c.name + "-" + kind
			a.CreateTopic(topic, 1)
			b.CreateTopic("A."+topic, 1)
			produce(t, a, records(topic, stretch{0, 2500})...)
			produce(t, b, append(append(records("A."+topic, c.copies...), index(topic, c.copies)...), &kgo.Record{
				Topic: "mm2-offsets.A.internal", Value: fmt.Appendf(nil, `{"offset":%d}`, c.position),
				Key: fmt.Appendf(nil, `["MirrorSourceConnector",{"cluster":"A","partition":0,"topic":%q}]`, topic)})...)
			trim(t, b, "A."+topic, c.targetStart)
			flows, err := r.Verify(t.Context(), topic)
			if err != nil || flows[0].Err != nil {
				t.Fatalf("%s: %+v %v", topic, flows, err)
			}
			v, missing := flows[0], int64(0)
			for _, d := range v.Differences {
				missing += d.Source - d.Target
			}
			got := fmt.Sprintf("%d compared, %d twice, %d of others, %d missing", v.Records, v.Twice, v.Unplaced, missing)
			if got != c.want {
				t.Errorf("%s: %s, want %s", topic, got, c.want)
			}
		}
	}
	if flows, err := r.Verify(t.Context(), "behind-right", "misspelt"); err != nil || flows[0].Err == nil {
		t.Errorf("a topic that was not compared passes: %+v %v", flows, err)
	}
}
