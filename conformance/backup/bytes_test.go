package backup_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// rawLog returns the batches of a partition, as its leader sends them.
func rawLog(t *testing.T, client *kgo.Client, topic string, partition int32) (log []byte) {
	described := must(kadm.NewClient(client).ListTopics(t.Context(), topic))[topic]
	request, asked := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	asked.Partition, asked.PartitionMaxBytes = partition, 8<<20
	for {
		request.Topics = []kmsg.FetchRequestTopic{{TopicID: described.ID, Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
		answer := must(request.RequestWith(t.Context(), client)).Topics[0].Partitions[0]
		check(kerr.ErrorForCode(answer.ErrorCode))
		if len(answer.RecordBatches) == 0 {
			return log
		}
		for rest := answer.RecordBatches; len(rest) > 0; {
			h, after, err := record.Split(rest)
			check(err)
			log, rest, asked.FetchOffset = append(log, rest[:h.Length]...), after, h.NextOffset()
		}
	}
}

func TestTwentyKillsOfARestoreChangeNoByte(t *testing.T) {
	testrun.NeedsLong(t)
	const kills, topic = 20, "bulk-0"
	data := bulk{1, 600 << 20}
	source, target, dir := data.source(t), node.Start(t, small), t.TempDir()
	millrace(t, "", "backup run --once "+dir+" -b "+source.Addr)
	command, copied := "backup restore --from "+dir+" -b "+target.Addr, int64(0)
	for kill := 1; kill <= kills; kill++ {
		running := background(t, command+" --rate 10MiB")
		data.await(t, target, copied+1)
		running.Kill()
		if kill%5 == 0 {
			target.Kill()
			target.Restart(t)
		}
		copied = data.await(t, target, copied+1)
		if t.Logf("kill %d: %d of %d records", kill, copied, data.records()); copied >= data.records() {
			t.Fatal("the copy was complete before this kill")
		}
	}
	if out := millrace(t, "", command); !strings.Contains(out, "continues an unfinished restore") {
		t.Errorf("the last run printed\n%s", out)
	}
	old, restored := must(kgo.NewClient(plain(source.Addr)...)), must(kgo.NewClient(plain(target.Addr)...))
	defer old.Close()
	defer restored.Close()
	for p := range int32(bulkPartitions) {
		want := rawLog(t, old, topic, p)
		rest, same := bytes.CutPrefix(rawLog(t, restored, topic, p), want)
		if !same || len(want) < data.bytes/bulkPartitions {
			t.Fatalf("partition %d differs from the %d bytes of the source", p, len(want))
		}
		if h, after, err := record.Split(rest); len(rest) > 0 && (err != nil || len(after) > 0 || h.Count > 0 && !h.Control()) {
			t.Fatalf("partition %d goes on with more than the marker of the promotion: %+v", p, h)
		}
	}
}
