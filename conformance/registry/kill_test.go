package registry

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// instance is a registry in a process of its own.
type instance struct {
	*process.Process
	addr, file string
}

func (i *instance) start(t *testing.T) {
	t.Helper()
	i.Process = process.Start(t, "registry", exec.Command(node.Binary(t), "registry", i.file))
	i.AwaitPort(t, i.addr, 30*time.Second)
}

// ask sends a request. An error is one of an instance that is away.
func ask(method, url string, body any, into any) (int, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return 0, err
	}
	request, err := http.NewRequest(method, url, bytes.NewReader(text))
	if err != nil {
		return 0, err
	}
	request.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	client := http.Client{Timeout: 20 * time.Second}
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	if response.StatusCode == http.StatusOK && into != nil {
		return response.StatusCode, json.Unmarshal(answer, into)
	}
	return response.StatusCode, nil
}

// Two instances register without a pause while one after the other is killed. What was acknowledged is there in the end,
// and no id was given twice.
func TestKilledWhileItRegisters(t *testing.T) {
	kafka := node.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "0"})
	both := make([]*instance, 2)
	for n := range both {
		i := &instance{addr: process.FreeAddr(t), file: filepath.Join(t.TempDir(), "registry.properties")}
		text := fmt.Sprintf("listeners=http://%s\nhost.name=127.0.0.1\nkafkastore.bootstrap.servers=%s\nkafkagroup.session.timeout.ms=6000\nkafkastore.topic.replication.factor=1\n", i.addr, kafka.Addr)
		if err := os.WriteFile(i.file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		i.start(t)
		both[n] = i
	}
	var mu sync.Mutex
	acknowledged := make(map[string]int) // subject -> id
	stop, wrote := make(chan struct{}), make(chan struct{}, 1)
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-stop:
					return
				default:
				}
				subject := fmt.Sprintf("s-%d-%d", w, n)
				var made struct{ ID int }
				status, err := ask("POST", fmt.Sprintf("http://%s/subjects/%s/versions", both[(w+n)%2].addr, subject), map[string]string{"schema": fmt.Sprintf(`{"type":"fixed","name":"F%d_%d","size":1}`, w, n)}, &made)
				if err != nil || status != http.StatusOK {
					time.Sleep(10 * time.Millisecond) // an instance that is away answers at once
					continue
				}
				mu.Lock()
				acknowledged[subject] = made.ID
				mu.Unlock()
				select {
				case wrote <- struct{}{}:
				default:
				}
			}
		})
	}
	r := rand.New(rand.NewPCG(17, 3))
	for k := range number(t, "REGISTRY_KILLS", 4) {
		for range 20 + r.IntN(60) { // in the middle of the work
			select {
			case <-wrote:
			case <-time.After(60 * time.Second):
				testrun.TimedOut(t, "no schema was registered for a minute")
			}
		}
		both[k%2].Kill()
		both[k%2].start(t)
	}
	close(stop)
	writers.Wait()
	owner := make(map[int]string)
	for subject, id := range acknowledged {
		if other, twice := owner[id]; twice {
			t.Errorf("the id %d was given to %s and %s", id, other, subject)
		}
		owner[id] = subject
		var found struct{ ID int }
		if status, err := ask("GET", fmt.Sprintf("http://%s/subjects/%s/versions/1", both[0].addr, subject), nil, &found); err != nil || status != http.StatusOK || found.ID != id {
			t.Errorf("%s was acknowledged with the id %d; now: status %d, id %d, %v", subject, id, status, found.ID, err)
		}
	}
	t.Logf("%d schemas were acknowledged", len(acknowledged))
	if len(acknowledged) < 50 {
		t.Errorf("only %d schemas were registered", len(acknowledged))
	}
}
