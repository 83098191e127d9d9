package view_test

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view"
)

// repeat writes a value so many times.
func (s *stage) repeat(topic, value string, count int) {
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: []byte(value)}
	}
	s.produce(records...)
}

func TestAViewKeepsItsInferredTypesOverARestart(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1, "retention.ms", "-1")
	s.repeat("t", `{"at":"2026-01-05T08:00:00.5Z"}`, 1)
	s.repeat("t", `{"at":"2026-01-05T08:00:00Z"}`, 1)
	const rows, statement = "select n, last from table(v)", "select count(*) as n, max(at) as last from t where at <> '0'"
	s.put(s.spec("v", statement, "n int", "last text"))
	s.awaitRows(rows, "[[2 2026-01-05T08:00:00.5Z]]")
	s.awaitRefreshes("v", 1)

	// A new sample would make the field a text of other strings, whose order is that of their bytes.
	s.worker.Close()
	s.repeat("t", `{"at":"0"}`, 110)
	s.repeat("t", `{"at":"2026-01-01T00:00:00Z"}`, 1)
	s.startWorker()
	s.put(s.spec("v", statement, "n int", "last text"))
	s.awaitRows(rows, "[[3 2026-01-05T08:00:00.5Z]]")
	s.awaitRefreshes("v", 1) // a refresh that has not found the records of the one before it yet writes them again

	s.refuses("v", "offset 113 of partition 0 of t: at: the number 7 does not fit the type text", func() { s.repeat("t", `{"at":7}`, 1) })
	s.put(s.spec("v", "select count(*) as n, max(at::text) as last from t where at::text <> '0'", "n int", "last text"))
	s.awaitRows(rows, "[[4 7]]")
}

func TestAFieldThatAppearsAfterInputHasExpiredNeedsNoNewState(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1)
	s.send("t", `{"k":1,"coupon":null}`, `{"k":1}`)
	spec := s.stored("v", "select k, count(*) as n, max(coupon) as coupon from stream(t) group by 1", "k bigint", "n bigint", "coupon text")
	s.put(spec)
	s.awaitCurrent(spec)
	s.trim("t", 2)
	s.stop("v")
	s.send("t", `{"k":1,"coupon":"spring"}`)
	s.resume("v")
	s.awaitRows("select n, coupon from table(v)", "[[3 spring]]")
}

func TestARecordWithoutTheKeyOfItsGroupIsRejected(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1)
	s.send("t", `{"k":1}`)
	spec := s.stored("v", "select k, count(*) as n from stream(t) group by 1", "k bigint", "n bigint")
	s.put(spec)
	s.awaitCurrent(spec)
	s.produce(&kgo.Record{Topic: "t", Key: []byte("tombstone")})
	s.send("t", `{"other":1}`, `{"k":1}`)
	s.awaitBlocked(spec, "offset 1 of partition 0 of t: the key column k is null")
	spec.Rejects = "bad"
	s.put(spec)
	s.awaitRows("select k, n from table(v)", "[[1 2]]")
	s.expect("select count(*) from stream(bad)", "[[2]]")
}

// offsetOf0100 is the source offset of a view as release 0.10.0 stores it.
const offsetOf0100 = `{"at_ms":1767225600000,"deleted":0,"end:t":111,"id:t":"x","memory":1,"memory_limit":1,"read":111,"rows":2,"took_ms":1,"topic_id":"y","written":2}`

func TestAViewWithoutInferredTypesKeepsRunningIfTheyWouldStopIt(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1, "retention.ms", "-1")
	s.cluster.CreateTopic("v", 1)
	s.repeat("t", `{"code":5,"day":"2026-01-05"}`, 1)
	s.repeat("t", `{"code":"a","day":"2026-01-05"}`, 110)
	stored := must(view.LastRefresh(t.Context(), func(_ context.Context, _ string, into any) error {
		return json.Unmarshal([]byte(`{"offsets":[{"offset":`+offsetOf0100+`}]}`), into)
	}, "v"))
	for statement, refusal := range map[string]string{
		"select count(*) as n from t group by code":                                          "does not fit the type text",
		"select count(*) as n from t where day - day < interval '1 day' group by code::text": "integer cannot be compared with interval",
	} {
		v := must(view.Parse(s.spec("v", statement, "n int").Props()))
		if _, err := v.Compare(t.Context(), s.cfg, nil); !strings.Contains(fmt.Sprint(err), refusal) {
			t.Errorf("%s, as a new view: %v", statement, err)
		}
		if d, err := v.Compare(t.Context(), s.cfg, stored); err != nil || d.Rows != 2 {
			t.Errorf("%s: %+v, %v", statement, d, err)
		}
	}
}

func TestAViewWithoutInferredTypesKeepsRunningAtALaterRecordOfAnotherType(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1, "retention.ms", "-1")
	s.repeat("t", `{"code":5}`, 2)
	spec := s.spec("v", "select count(*) as n from t where code = '5'", "n int")
	s.put(spec)
	s.awaitRefreshes("v", 1)

	ok := func(status int, answer string) string {
		t.Helper()
		if status >= 300 {
			t.Fatal(answer)
		}
		return answer
	}
	s.stop("v") // a task that is still stopping would store its offset again
	withoutTypes := regexp.MustCompile(`"types":"(\\.|[^"\\])*",?`).ReplaceAllString(ok(s.call("GET", "/connectors/v/offsets", "")), "")
	ok(s.call("PATCH", "/connectors/v/offsets", withoutTypes))
	ok(s.call("PUT", "/connectors/v/resume", ""))
	s.awaitRefreshes("v", 1)

	s.repeat("t", `{"code":"5"}`, 1)
	s.awaitRows("select n from table(v)", "[[3]]")
}
