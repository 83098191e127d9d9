package cli_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// A leader that waits for object storage answers without records. A quota makes it do so for long.
func TestReadersWaitForObjectStorage(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, kafkatest.Property("remote.log.storage.system.enable", "true"), kafkatest.Property("rsm.config.storage.root", t.TempDir()),
		kafkatest.Property("remote.log.manager.task.interval.ms", "20"), kafkatest.Property("log.retention.check.interval.ms", "20"),
		kafkatest.Property("log.initial.task.delay.ms", "0"), kafkatest.Property("remote.log.manager.fetch.max.bytes.per.second", "1"))
	s.cluster.CreateTopic("t", 1, "remote.storage.enable", "true", "internal.segment.bytes", "1000", "local.retention.ms", "1")
	for range 10 {
		s.run(strings.Repeat("x", 600)+"\n", "produce", "t", "-X", "compression.type=none")
	}
	topic := &scan.Topic{Client: s.cluster.Client()}
	var err error
	if topic.Detail, err = scan.Describe(t.Context(), topic.Client, "t"); err != nil {
		t.Fatal(err)
	}
	testrun.Await(t, time.Minute, "the old records leave the disk", func() bool {
		tiered, _ := topic.Tiered(t.Context(), 0, 8)
		return tiered
	})

	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	var out strings.Builder
	root := cli.Root()
	root.SetArgs([]string{"consume", "t", "-b", s.cluster.Addrs()[0]})
	root.SetOut(&out)
	root.SetErr(io.Discard)
	if err := root.ExecuteContext(ctx); ctx.Err() == nil && strings.Count(out.String(), "\n") < 10 {
		t.Errorf("consume ended after %d of 10 records: %v", strings.Count(out.String(), "\n"), err)
	}

	// SQL and the console's search take an empty first chunk for the end of the records.
	chunks, err := topic.Fetch(t.Context(), []scan.PartitionRequest{{Offset: 7, Bytes: scan.MinChunk}})
	if err != nil || len(chunks) != 1 || chunks[0].First && len(chunks[0].Batches) == 0 {
		t.Errorf("%+v, %v", chunks, err)
	}
}
