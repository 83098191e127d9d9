package fulldisk

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Another program fills the disk of the active controller, and takes its reserves too. No follower is removed for its lag within the test.
func TestOneFullDiskOfThreeStopsNoPartition(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	members := oracle.Members(t, 3, map[string]string{"replica.lag.time.max.ms": "100000"})
	var addrs []string
	for _, m := range members {
		must(os.Symlink(disk(t, "size=160m"), m.Dir))
		_, _, err := node.Run(t, "", "storage", "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", m.Properties)
		must(err)
		process.Start(t, "millrace", exec.Command(node.Binary(t), "server", m.Properties))
		addrs = append(addrs, m.Addr)
	}
	oracle.AwaitBrokers(t, addrs, time.Minute)
	client, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))
	must(err)
	defer client.Close()
	const partitions = 6
	admin := kadm.NewClient(client)
	_, err = admin.CreateTopic(t.Context(), partitions, 3, nil, "t")
	must(err)
	writeAll := func(offset int64) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for p := range int32(partitions) {
			r := &kgo.Record{Topic: "t", Partition: p, Value: make([]byte, 20_000)}
			if err := client.ProduceSync(ctx, r).FirstErr(); err != nil || r.Offset != offset {
				t.Fatalf("partition %d: offset %d, %v; want offset %d", p, r.Offset, err, offset)
			}
		}
	}
	writeAll(0)

	ask := kmsg.NewPtrDescribeQuorumRequest()
	ask.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	quorum, err := ask.RequestWith(t.Context(), client)
	must(err)
	dir := members[quorum.Topics[0].Partitions[0].LeaderID-1].Dir
	must(os.Truncate(filepath.Join(dir, "millrace-reserve"), 0))
	must(os.Truncate(filepath.Join(dir, "__cluster_metadata-0", "millrace-quorum-reserve"), 0))
	other := filepath.Join(dir, "another-program.log")
	if err := os.WriteFile(other, make([]byte, 160<<20), 0o644); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill the disk: %v", err)
	}
	writeAll(1)

	must(os.Remove(other))
	testrun.Await(t, time.Minute, "full ISRs", func() bool {
		topics, err := admin.ListTopics(t.Context(), "t")
		return err == nil && !slices.ContainsFunc(topics["t"].Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return len(p.ISR) < 3 })
	})
	writeAll(2)
}
