package registry_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/serde"
)

func TestARecordOutlivesChangesOfItsReferences(t *testing.T) {
	t.Parallel()
	r := openSerde(t)
	register := func(subject, text string, references ...sr.SchemaReference) int {
		id, err := r.ID(t.Context(), subject, sr.Schema{Schema: text, References: references})
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	const list, value = `{"type":"array","items":"State"}`, `["PAID"]`
	latest := sr.SchemaReference{Name: "State", Subject: "state", Version: -1}
	register("state", `{"type":"enum","name":"State","symbols":["PAID"]}`)
	id := register("list", list, latest)
	if again := register("list", list, latest); again != id {
		t.Errorf("one schema has the ids %d and %d", id, again)
	}
	record, err := r.EncodeJSON(t.Context(), id, []byte(value))
	if err != nil {
		t.Fatal(err)
	}
	read := func(after string) {
		if got, err := serde.With(r.Client()).DecodeJSON(t.Context(), record); err != nil || string(got) != value {
			t.Errorf("after %s, the record is %s, %v", after, got, err)
		}
	}
	register("state", `{"type":"enum","name":"State","symbols":["OPEN","PAID"]}`)
	read("a new version")
	if register("list", list, latest) == id {
		t.Error("two encodings share an id")
	}
	for _, subject := range []string{"list", "state"} {
		if _, err := r.Client().DeleteSubject(t.Context(), subject, sr.SoftDelete); err != nil {
			t.Fatal(err)
		}
		read("the deletion of " + subject)
	}
}

// fetchGate delays the records that a client has fetched while it is locked.
type fetchGate struct{ sync.Mutex }

func (g *fetchGate) OnFetchRecordBuffered(*kgo.Record) {
	g.Lock()
	defer g.Unlock()
}

func TestALaggingFollowerDoesNotDenyASchema(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	var gate fetchGate
	leader := start(t, c, nil)
	follower := start(t, c, func(cfg *registry.Config) {
		cfg.Follower, cfg.Timeout = true, time.Second
		cfg.Kafka = append(cfg.Kafka, kgo.WithHooks(&gate))
	})
	gate.Lock()
	release := sync.OnceFunc(gate.Unlock)
	defer release()
	leader.registered(t, "s", body(1))
	for _, path := range []string{"/schemas/ids/1", "/subjects/s/versions/1"} {
		if status, answer := follower.do(t, "GET", path, ""); status != 500 {
			t.Errorf("%s: %d %s", path, status, answer)
		}
	}
	release()
	for path, want := range map[string]int{"/schemas/ids/1": 200, "/schemas/ids/2": 404} {
		testrun.Await(t, time.Minute, path, func() bool {
			status, _ := follower.do(t, "GET", path, "")
			return status == want
		})
	}
}

// Compaction keeps the last record of a key, and a crash may keep any prefix of a write.
func TestRecordsOfDeletionsSurviveCompactionAndCrashes(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	i := start(t, c, func(cfg *registry.Config) { cfg.Compatibility = "NONE" })
	i.registered(t, "s", body(1))
	i.registered(t, "s", body(2))
	i.do(t, "DELETE", "/subjects/s/versions/2", "")
	i.do(t, "DELETE", "/subjects/s", "")
	i.registered(t, "s", body(1))
	var log string
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const tombstone = `"version":1,"magic":1}=` + "\n"
	for client := c.Client(kgo.ConsumeTopics("_schemas")); !strings.Contains(log, tombstone) && ctx.Err() == nil; {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { log += string(r.Key) + "=" + string(r.Value) + "\n" })
	}
	before, _, _ := strings.Cut(log, tombstone)
	if !strings.Contains(before, `"version":3,"id":1`) {
		t.Errorf("id 1 loses its old version before it has the new one:\n%s", log)
	}
	if !strings.Contains(before, `={"subject":"s","version":2}`) {
		t.Errorf("the deletion of the subject does not cover all versions:\n%s", log)
	}
}
