package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestStatusAndDoctorNameWhatObjectStorageLacks(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	s := newShell(t, kafkatest.Property("remote.log.storage.system.enable", "true"), kafkatest.Property("rsm.config.storage.root", store),
		kafkatest.Property("remote.log.manager.task.interval.ms", "20"), kafkatest.Property("log.retention.check.interval.ms", "20"),
		kafkatest.Property("log.initial.task.delay.ms", "0"))
	s.cluster.CreateTopic("t", 1, "remote.storage.enable", "true", "internal.segment.bytes", "1000", "local.retention.ms", "1")
	for range 4 { // a segment each
		s.run(strings.Repeat("x", 600)+"\n", "produce", "t", "-X", "compression.type=none")
	}
	detail, err := scan.Describe(t.Context(), s.cluster.Client(), "t")
	if err != nil {
		t.Fatal(err)
	}
	topic := &scan.Topic{Client: s.cluster.Client(), Detail: detail}
	testrun.Await(t, time.Minute, "the old records leave the disk", func() bool {
		tiered, _ := topic.Tiered(t.Context(), 0, 2)
		return tiered
	})
	s.cluster.StopNode(1)
	segments, _ := filepath.Glob(filepath.Join(store, "*", "t-*", "0", "*.log"))
	if err := os.Remove(segments[1]); err != nil {
		t.Fatal(err)
	}
	s.cluster.StartNode(1)
	s.until(`Missing in object storage:\nTOPIC.*\nt +0 +1 +1\n`, "cluster", "status")
	s.until(`error +partitions .*\[tier.hole topic/t/partition/0`, "doctor")
}
