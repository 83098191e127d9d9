package registry_test

import (
	"encoding/json"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
)

func body(n int) string {
	b, _ := json.Marshal(map[string]string{"schema": fmt.Sprintf(`{"type":"fixed","name":"F%d","size":1}`, n)})
	return string(b)
}

// registered registers a schema at an instance, again until somebody leads, and returns its id.
func (i *instance) registered(t *testing.T, subject, body string) int {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		status, answer := i.do(t, "POST", "/subjects/"+subject+"/versions", body)
		if status == 200 {
			var made struct{ ID int }
			if err := json.Unmarshal([]byte(answer), &made); err != nil {
				t.Fatal(err)
			}
			return made.ID
		}
		if status < 500 {
			t.Fatalf("status %d: %s", status, answer)
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "status %d: %s", status, answer)
		}
	}
}

// Every instance takes every request, one of them writes, and ids are given once, also while the leader changes.
func TestSeveralInstances(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	all := make([]*instance, 3)
	for n := range all {
		all[n] = start(t, c, func(cfg *registry.Config) { cfg.SessionTimeout = 6 * time.Second })
	}
	const each = 20
	ids := make([]map[int]string, len(all))
	var done sync.WaitGroup
	for n, i := range all {
		ids[n] = make(map[int]string)
		done.Go(func() {
			for k := range each {
				ids[n][i.registered(t, fmt.Sprintf("own-%d-%d", n, k), body(n*each+k))] = fmt.Sprint(n, k)
				if got := i.registered(t, fmt.Sprintf("common-%d", n), body(1_000_000)); k > 0 && ids[n][-1] != fmt.Sprint(got) {
					t.Errorf("the common schema has the ids %s and %d", ids[n][-1], got)
				} else {
					ids[n][-1] = fmt.Sprint(got)
				}
				// What an instance has taken it knows at once, whoever wrote it.
				if status, answer := i.do(t, "GET", fmt.Sprintf("/subjects/own-%d-%d/versions/1", n, k), ""); status != 200 {
					t.Errorf("status %d: %s", status, answer)
				}
			}
		})
	}
	done.Wait()
	seen, common := make(map[int]bool), ids[0][-1]
	for n := range ids {
		if ids[n][-1] != common {
			t.Errorf("instances gave the common schema the ids %s and %s", common, ids[n][-1])
		}
		delete(ids[n], -1)
		for id := range ids[n] {
			if seen[id] {
				t.Errorf("the id %d was given twice", id)
			}
			seen[id] = true
		}
	}
	if len(seen) != len(all)*each {
		t.Errorf("%d schemas have %d ids", len(all)*each, len(seen))
	}
	for n := range all[:2] { // until the last is alone, and leads
		all[n].stop()
		if id := all[2].registered(t, fmt.Sprintf("after-%d", n), body(2_000_000+n)); seen[id] {
			t.Errorf("the id %d was given again after a leader had left", id)
		} else {
			seen[id] = true
		}
	}
}
