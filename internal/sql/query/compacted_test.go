package query_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestATableKeepsARowThatIsCompactedWhileTheQueryRuns(t *testing.T) {
	m := start(t, kafkatest.Property("log.cleaner.backoff.ms", "20"))
	m.write("first", "0")
	m.CreateTopic("t", 1, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0")
	put := func(key, value string) { m.produce(&kgo.Record{Topic: "t", Key: []byte(key), Value: []byte(value)}) }
	put("a", "old")
	put("b", "kept")
	q, err := query.Prepare(t.Context(), m.Config, "select value from first union all select value from table(t) where key < 'c'")
	if err != nil {
		t.Fatal(err)
	}
	// The query has found the ends of both topics when it has read the first.
	replace := sync.OnceFunc(func() {
		put("a", "new")
		testrun.Await(t, time.Minute, "compaction", func() bool {
			put("z", "rolls the segment")
			return m.outcome("select count(*) from t where value = 'old'") == "[[0]]"
		})
	})
	var rows []string
	a, err := q.Stream(t.Context(), func(row query.Row) error {
		rows = append(rows, fmt.Sprint(row))
		return nil
	}, func() error {
		replace()
		return nil
	})
	if err != nil || len(a.Incomplete) > 0 || fmt.Sprint(rows) != "[[0] [kept] [new]]" {
		t.Errorf("got %v, %+v, %v", rows, a, err)
	}
}
