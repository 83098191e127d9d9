package backup_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// shortSession lets the group of a closed instance become empty soon. Kafka Streams does not leave its group.
const shortSession = "session.timeout.ms=6000 heartbeat.interval.ms=1000"

// The application "count" gets a release that counts every word as frequent-0. "twin" reads the same input, and never does.
func TestTheRecipeUndoesABadReleaseOfKafkaStreams(t *testing.T) {
	source, dir, garbageFor := node.Start(t, small), t.TempDir(), time.Duration(0)
	if testrun.Long() {
		garbageFor = time.Minute
	}
	at := " -b " + source.Addr
	admin := must(kadm.NewOptClient(plain(source.Addr)...))
	defer admin.Close()
	commits := func(what string) {
		t.Helper()
		sum := func() (n int64) {
			offsets, _ := admin.FetchOffsets(t.Context(), "count") // an error counts as no progress
			for _, o := range offsets["lines"] {
				n += o.At
			}
			return n
		}
		goal := sum() + 10
		testrun.Await(t, patience, what, func() bool { return sum() >= goal })
	}
	millrace(t, "", fmt.Sprintf("topic create twin.words --partitions %d%s", linePartitions, at))
	w := startWordCount(t, source.Addr, 100*time.Millisecond, shortSession)
	w.run(t, "twin", "twin words")
	background(t, "backup run --every 1s "+dir+at)
	commits("commits of the good release")
	awaitPoint(t, dir)
	before := time.Now()

	w.stop(t, "source")
	w.run(t, "bad", "count garbage "+shortSession)
	commits("commits of the bad release")
	time.Sleep(garbageFor)
	w.stop(t, "bad")
	testrun.Await(t, patience, "an empty group", func() bool {
		described, err := admin.DescribeGroups(t.Context(), "count")
		return err == nil && described["count"].State == "Empty"
	})

	restore := fmt.Sprintf("backup restore --groups count --at %d --from %s%s", before.UnixMilli(), dir, at)
	if _, errs, err := node.Run(t, "", strings.Fields(restore)...); err == nil || !strings.Contains(errs, "count-words-changelog") {
		t.Errorf("the offsets went back without the state: %v\n%s", err, errs)
	}
	millrace(t, "", "topic delete --yes count.words count-words-changelog count-words-repartition"+at)
	t.Log(millrace(t, "", restore+" count.words count-.*"))
	w.start(t, "mended", shortSession) // with an empty state directory
	commits("commits of the mended release")
	w.stopFeed()
	w.finish(t, "mended", source.Addr, format.Exact, time.Now())

	output := func(topic string) map[string][]string {
		counts := map[string][]string{}
		key := func(r *kgo.Record) []byte { return r.Key }
		add := func(word string, r *kgo.Record) { counts[word] = append(counts[word], string(r.Value)) }
		plain(source.Addr).readWords(t, topic, key, add)
		return counts
	}
	got, want := output("count.words"), output("twin.words")
	if len(want) == 0 || !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("the output has %d words, and differs from that without the bad release, which has %d", len(got), len(want))
	}
	t.Logf("compared the counts of %d words", len(want))
}
