package nodetest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// tieredSite has one broker, which stores closed segments in a directory and deletes them locally at once.
func tieredSite(t *testing.T, store string, options ...kafkatest.Option) *site {
	return newSite(t, 1, append(options, kafkatest.Property("remote.log.storage.system.enable", "true"),
		kafkatest.Property("rsm.config.storage.backend.class", "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage"),
		kafkatest.Property("rsm.config.storage.root", store), kafkatest.Property("remote.log.manager.task.interval.ms", "20"),
		kafkatest.Property("log.retention.check.interval.ms", "20"), kafkatest.Property("log.initial.task.delay.ms", "0"),
		kafkatest.Property("log.local.retention.ms", "1"))...)
}

func (s *site) hasLocalStart(topic string, want int64) {
	s.t.Helper()
	s.until("the local start of "+topic, fmt.Sprint(want), func() string {
		starts, _ := s.admin.ListLocalLogStartOffsets(s.t.Context(), topic)
		return fmt.Sprint(starts[topic][0].Offset)
	})
}

// verifies waits until a comparison with the source finds so many equal records, and these differences.
func (s *site) verifies(link *links.Link, want string) {
	s.t.Helper()
	s.until("the comparison", want, func() (got string) {
		each := func(v links.Verified) { got = fmt.Sprint(v.Records, v.Differences) }
		if _, err := link.Verify(s.t.Context(), []string{"orders"}, each, nil); err != nil {
			return err.Error()
		}
		return got
	})
}

// tieredPair returns a tiered copy of a tiered topic. Both clusters use one store, which alone has the first two of three records.
func tieredPair(t *testing.T) (source, here *site, link *links.Link, store string) {
	store = t.TempDir()
	source, here = tieredSite(t, store), tieredSite(t, store)
	source.CreateTopic("orders", 1)
	here.link(source, "link.topics=orders", "link.tiered=true")
	for _, values := range [][]string{{"a", "b"}, {"c"}} {
		source.write("orders", 0, values...)
		here.catchesUp(source, "orders")
		here.until("the stored records", "true", func() string {
			stored, _ := here.admin.ListLatestRemoteOffsets(t.Context(), "orders")
			ends, _ := here.admin.ListEndOffsets(t.Context(), "orders")
			return fmt.Sprint(stored["orders"][0].Offset > 0 && stored["orders"][0].Offset == ends["orders"][0].Offset-1)
		})
	}
	here.hasLocalStart("orders", 2)
	link, err := links.Open(t.Context(), here.client, "far")
	if err != nil {
		t.Fatal(err)
	}
	return source, here, link, store
}

func TestATieredCopyIsVerifiedRestartedAndPromoted(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here, link, store := tieredPair(t)
	source.must(ofTopic, "orders", "remote.storage.enable=true")
	source.hasLocalStart("orders", 3)
	here.verifies(link, "3 []")

	earlier, _ := filepath.Glob(filepath.Join(store, "*", "orders-*", "0.copy", "*", "*.log"))
	here.must(ofTopic, "orders", "link.restart=true")
	here.until("objects of the earlier copy", "false", func() string {
		now, _ := filepath.Glob(filepath.Join(store, "*", "orders-*", "0.copy", "*", "*.log"))
		return fmt.Sprint(len(earlier) == 0 || slices.Contains(now, earlier[0]))
	})
	here.catchesUp(source, "orders")
	here.verifies(link, "3 []")

	here.until("the promotion", "<nil>", func() string {
		_, err := link.Promote(t.Context(), links.Choice{Topics: []string{"orders"}}, time.Minute, func([]links.Finding) {})
		return fmt.Sprint(err)
	})
	here.write("orders", 0, "d")
	here.hasLocalStart("orders", 5)
	here.Restart()
	here.reads("orders", 0, "0=a 1=b 2=c 4=d")
	source.reads("orders", 0, "0=a 1=b 2=c")
	here.until("the way back", "true", func() string {
		_, err := link.PlanBack(t.Context(), []string{"orders"})
		return fmt.Sprint(strings.Contains(fmt.Sprint(err), "is tiered"))
	})
}

func TestTheChecksNameWhatATieredCopyLacks(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here, link, store := tieredPair(t)
	source.must(ofTopic, "orders", "cleanup.policy=compact")
	here.until("a finding that blocks", "true", func() string {
		findings, _ := link.Verify(t.Context(), nil, func(links.Verified) {}, nil)
		return fmt.Sprint(slices.ContainsFunc(findings, func(f links.Finding) bool {
			return f.Blocks && strings.Contains(f.Text, "cannot have the source's settings")
		}))
	})

	source.must(ofTopic, "orders", "cleanup.policy=delete")
	here.StopNode(1)
	places, _ := filepath.Glob(filepath.Join(store, "*", "orders-*", "0.copy"))
	if len(places) != 1 || os.RemoveAll(places[0]) != nil {
		t.Fatalf("the copy is in %v", places)
	}
	here.StartNode(1)
	here.verifies(link, "1 [partition 0, offsets 0 to 1: the records are only at the source]")
	here.plans(links.Choice{}, false, "lacks the first 2 records")
	var done *links.Promotion
	here.until("the forced promotion", "<nil>", func() string {
		var err error
		done, err = link.Promote(t.Context(), links.Choice{Force: true}, 0, nil)
		return fmt.Sprint(err)
	})
	late := mentions(done.Findings, "the source cannot be asked") || mentions(done.Findings, "it is not known where")
	if !late && !mentions(done.Findings, "lacks the first 2 records") { // it waits only seconds for either side
		t.Errorf("the forced promotion names %v", done.Findings)
	}
}

func TestACopyWithAHoleIsNotPromoted(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	_, here, _, store := tieredPair(t)
	here.StopNode(1)
	logs, _ := filepath.Glob(filepath.Join(store, "*", "orders-*", "0.copy", "*", "00000000000000000000.*.log"))
	if len(logs) != 1 || os.Remove(logs[0]) != nil {
		t.Fatalf("the first segment is %v", logs)
	}
	here.StartNode(1)
	here.plans(links.Choice{}, false, "object storage lacks")
}
