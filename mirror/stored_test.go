package mirror

import (
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// These tests have records in the formats of release 0.9.0. A mirror continues from them, and a rollback reads what it writes.

func TestTheStoredStateOfAPartition(t *testing.T) {
	const value = `{"topicID":"t1","last":17,"origin":"1/eu/t0/3/16/00","read":[{"cluster":"eu","topicID":"t0","epoch":3,"offset":17}],` +
		`"held":[{"cluster":"eu","topicID":"t0","epoch":3,"offset":16}],"begun":[{"cluster":"asia","topicID":"t2","epoch":-1,"offset":5}],` +
		`"first":{"cluster":"eu","topicID":"t0","epoch":0,"offset":40},"indexed":true,` +
		`"outdated":[{"cluster":"asia","topicID":"t9","epoch":0,"offset":0}],"seen":{"s0":"t0"}}`
	state, topicID, err := decodePartitionState([]byte(value))
	if err != nil {
		t.Fatal(err)
	}
	if got := string(state.encode(topicID)); got != value {
		t.Errorf("got %s, want %s", got, value)
	}
}

// Release 0.10.0 ignores the fields of descent, and drops them when it writes the entry again.
func TestTheStoredDescentOfAnOffset(t *testing.T) {
	const entry = `{"home":"us","lineage":{"cluster":"us","n":1,"split":true},"cluster":"us","at":40,"begun":2,"overlap":{"with":"eu","advanced":true}}`
	var offset reconcile.Offset
	if err := json.Unmarshal([]byte(entry), &offset); err != nil {
		t.Fatal(err)
	}
	if got, _ := json.Marshal(offset); string(got) != entry {
		t.Errorf("got %s, want %s", got, entry)
	}
}

func TestTheStoredEntryOfAnOffset(t *testing.T) {
	const (
		key   = `{"kind":"offset","cluster":"us","topic":"orders","partition":3,"group":"billing","writer":"promote"}`
		entry = `{"epoch":{"n":2,"cluster":"eu"},"home":"eu","reset":true,"cluster":"us","topicID":"t1","at":40,"seen":{"n":2,"cluster":"eu"},` +
			`"intent":{"by":"promote","untilMs":9,"home":"eu","at":50}}`
	)
	topic := newSyncStateTopic(&clusterClients{}, groupsSyncTopic)
	topic.add(&kgo.Record{Key: []byte(key), Value: []byte(`{"revision":7,"entry":` + entry + `}`)})
	about := stateKey{Kind: "offset", Cluster: "us", Topic: "orders", Partition: 3, Group: "billing"}
	var offset reconcile.Offset
	if err := json.Unmarshal(topic.entries[about].Entry, &offset); err != nil || topic.entries[about].Revision != 7 {
		t.Fatalf("read %+v: %v", topic.entries, err)
	}
	if got, _ := json.Marshal(offset); string(got) != entry {
		t.Errorf("got %s, want %s", got, entry)
	}
	if got, _ := json.Marshal(stateRecordKey{about, promoter}); string(got) != key {
		t.Errorf("got %s, want %s", got, key)
	}
}
