package nodetest_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// TestManyPartitionsAreLedAgain: topics of three replicas are created, a broker is killed, and every partition has a leader that lives.
// PARTITIONS=3000 runs it at a larger size.
func TestManyPartitionsAreLedAgain(t *testing.T) {
	t.Parallel()
	partitions := times("PARTITIONS", 90)
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"))
	client := c.Client(kgo.RetryTimeout(time.Minute))
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis = 60_000
	for left := partitions; left > 0; left -= 30 {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "t"+string(rune('A'+left/30%26))+string(rune('A'+left/780)), int32(min(left, 30)), -1
		request.Topics = append(request.Topics, topic)
	}
	begun := time.Now()
	response, err := request.RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range response.Topics {
		if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
			t.Fatalf("create %s: %v", topic.Topic, err)
		}
	}
	created := time.Since(begun)
	// led returns how many partitions have a leader that is not the killed one, and how many have all replicas in sync, as a broker sees it.
	led := func(killed int32) (leaders, whole int) {
		all := kmsg.NewPtrMetadataRequest()
		response, err := all.RequestWith(t.Context(), client)
		if err != nil {
			return 0, 0
		}
		for _, topic := range response.Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode == 0 && p.Leader > 0 && p.Leader != killed {
					leaders++
				}
				if len(p.ISR) == 3 {
					whole++
				}
			}
		}
		return leaders, whole
	}
	for begun := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		if leaders, whole := led(0); leaders == partitions && whole == partitions {
			break
		} else if time.Since(begun) > time.Minute {
			testrun.TimedOut(t, "of %d partitions %d have a leader, and %d all replicas", partitions, leaders, whole)
		}
	}
	const killed = 2
	begun = time.Now()
	c.KillNode(killed)
	for {
		if leaders, _ := led(killed); leaders == partitions {
			break
		} else if time.Since(begun) > time.Minute {
			testrun.TimedOut(t, "%d of %d partitions have a leader", leaders, partitions)
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Logf("%d partitions of 3 replicas: created in %v, all led %v after a broker was killed", partitions, created.Round(time.Millisecond), time.Since(begun).Round(time.Millisecond))
}
