package streams_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/streams"
)

func TestTheStoreOfADrillIsNotUsedAfterAFailover(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	active, standby := cluster(t, 1), kafkatest.Start(t)
	dirs := map[*kafkatest.Cluster]string{active: t.TempDir(), standby: t.TempDir()}
	succeeds := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// process counts the words of a line and then a new word, and returns the last count of tea.
	process := func(c *kafkatest.Cluster, line, last string) (tea int64) {
		_, stop := launch(t, c, wordCount, streams.Config{StateDir: dirs[c]})
		defer stop()
		succeeds(c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "lines", Value: []byte(line + " " + last)}).First())
		read(t, c, "word-counts", func(r *kgo.Record) bool {
			if string(r.Key) == "tea" {
				tea = count(r)
			}
			return string(r.Key) == last
		})
		return tea
	}
	process(active, "tea", "first")
	settings := map[string]string{"bootstrap.servers": active.Addrs()[0], "link.topics": ".*", "link.groups": ".*", "link.standby": "true"}
	link, err := links.Create(t.Context(), standby.Client(), "active", settings, false)
	succeeds(nil, err)
	succeeds(link.Refresh(t.Context()))
	succeeds(link.Promote(t.Context(), links.Choice{}, time.Minute, nil))
	process(standby, "tea tea", "drill")
	process(active, "a b c d e f g h", "second") // the changelog grows beyond the position of the drill's store
	succeeds(link.Back(t.Context(), nil, 100))
	succeeds(link.Promote(t.Context(), links.Choice{}, time.Minute, nil))
	if got := process(standby, "tea", "third"); got != 2 {
		t.Errorf("tea is counted %d times, want 2", got)
	}
}
