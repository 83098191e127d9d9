package registry_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
)

// A record of a former term comes right after a new one has begun, before the new leader has looked at it. Compaction would keep this record
// and not the one that holds, so the new leader writes the key again: also when it led the former term itself, and had given the record up.
func TestALateRecordIsRepairedAsATermBegins(t *testing.T) {
	for _, own := range []bool{false, true} {
		written, late, err := registry.ClaimBesideALateRecord(t.Context(), kafkatest.Start(t).KafkaOpts(), own)
		if err != nil {
			t.Fatal(err)
		}
		if len(written) != 2 || written[1] != late {
			t.Errorf("the new leader (the same instance: %t) wrote %q, want the key %s again", own, written, late)
		}
	}
}

func TestARepairThatTimesOutIsRepeated(t *testing.T) {
	r, err := registry.New(registry.Config{Kafka: kafkatest.Start(t).KafkaOpts(), URL: "http://127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	if late, last, err := r.RepairAfterATimeout(t.Context(), 1); err != nil || last != late {
		t.Errorf("the leader wrote %s last (%v), want the key %s again", last, err, late)
	}
}

func TestARepairKeepsItsProgress(t *testing.T) {
	r, err := registry.New(registry.Config{Kafka: kafkatest.Start(t).KafkaOpts(), URL: "http://127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	if unrepaired, err := r.RepairInShortAttempts(t.Context()); unrepaired > 0 || err != nil {
		t.Errorf("%d keys are not repaired: %v", unrepaired, err)
	}
}

func TestARepairThatIsTooLargeStopsNoOther(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("_schemas", 1, "cleanup.policy", "compact", "max.message.bytes", "1000")
	r, err := registry.New(registry.Config{Kafka: c.KafkaOpts(), URL: "http://127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	if late, last, err := r.RepairAfterATimeout(t.Context(), 100_000, 1); err != nil || last != late {
		t.Errorf("the leader wrote %s last (%v), want the key %s again", last, err, late)
	}
}

func TestEachChangeOfAFailedBatchIsAnswered(t *testing.T) {
	r, err := registry.New(registry.Config{Kafka: kafkatest.Start(t).KafkaOpts(), URL: "http://127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	if answered, err := r.WriteAroundARefusedRecord(t.Context()); answered != 3 {
		t.Errorf("%d of 3 changes got an answer: %v", answered, err)
	}
}
