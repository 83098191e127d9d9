package sql

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/clickstream"
	"github.com/millrace-io/millrace/conformance/files"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Five stored views follow ten days of events on three workers. Each round kills a worker while events arrive, and deletes the events that
// all views have read. In the end, each view must equal DuckDB's answer over a copy of all events. EVENTS, PROFILES and KILLS are the sizes.
//
// The views and the workers have their default settings, except that the group gives up on a worker after seconds, not after five minutes.
func TestFiveJobsEqualDuckDBAfterKills(t *testing.T) {
	testrun.NeedsLong(t)
	events, profiles, kills := setting(t, "EVENTS", 5_000_000), setting(t, "PROFILES", 200_000), setting(t, "KILLS", 50)
	python, dir, seed := files.Python(t), t.TempDir(), testrun.Seed(t)
	m, dice := up(t), rand.New(rand.NewPCG(seed, 1))
	client := must(kgo.NewClient(kgo.SeedBrokers(m.kafka), kgo.MaxBufferedRecords(100_000)))(t)
	defer client.Close()

	const history = 10 * 24 * time.Hour
	g := must(clickstream.NewGenerator(t.Context(), client, seed, profiles, time.Now().Add(-history), history/time.Duration(events)))(t)
	eventsCopy, profilesCopy := createBuffered(t, dir, "events.csv"), createBuffered(t, dir, "profiles.csv")
	g.EventsCopy, g.ProfilesCopy = eventsCopy, profilesCopy
	must(0, g.WriteProfiles(t.Context()))(t)
	round := events / (kills + 1)
	must(0, g.WriteEvents(t.Context(), events-kills*round))(t)

	f := fiveJobs{t, kadm.NewClient(client), []*connectWorker{m.newWorker(t, "workers"), m.newWorker(t, "workers"), m.newWorker(t, "workers")}}
	for _, job := range clickstream.Jobs {
		node.Await(t, "the creation of "+job.Name, func() error {
			return f.workers[0].call(t.Context(), http.MethodPut, "/connectors/"+job.Name+"/config", job.Props(), new(struct{}))
		})
	}
	f.trim(f.await(g.Written()))
	for range kills {
		victim, before := f.busyWorker(dice), 1+dice.IntN(round)
		must(0, g.WriteEvents(t.Context(), before))(t)
		time.Sleep(time.Duration(dice.Int64N(int64(2 * view.IncrementalEvery)))) // so the kill meets each phase of a step
		victim.Kill()
		victim.start(t)
		// The other views go on with the rest. Once each is past the kill, the next round can meet them all at work.
		killedAt := g.Written()
		must(0, g.WriteEvents(t.Context(), round-before))(t)
		f.trim(f.await(min(killedAt+1, g.Written())))
	}
	f.trim(f.await(events))

	for _, job := range clickstream.Jobs {
		rows := createBuffered(t, dir, job.Name+".json")
		must(0, job.EachRow(t.Context(), m.kafka, func(row []byte) {
			_, _ = rows.Write(row) // Flush has the error
			_ = rows.WriteByte('\n')
		}))(t)
		must(0, rows.Flush())(t)
	}
	must(0, eventsCopy.Flush())(t)
	must(0, profilesCopy.Flush())(t)
	out, errOut, err := process.Run(20*time.Minute, python, "testdata/five_jobs.py", dir)
	if t.Log(out); err != nil {
		t.Errorf("%v\n%s", err, errOut)
	}
}

func createBuffered(t *testing.T, dir, name string) *bufio.Writer {
	file := must(os.Create(filepath.Join(dir, name)))(t)
	t.Cleanup(func() { file.Close() })
	return bufio.NewWriterSize(file, 1<<20)
}

// call sends a request to the worker's REST API, and decodes the response.
func (w *connectWorker) call(ctx context.Context, method, path string, body map[string]string, into any) error {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // strings cannot fail
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, w.url+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if text, err = io.ReadAll(response.Body); err != nil || response.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s %s %v", method, path, response.Status, text, err)
	}
	return json.Unmarshal(text, into)
}

// fiveJobs is the workers that run the jobs.
type fiveJobs struct {
	t       *testing.T
	admin   *kadm.Client
	workers []*connectWorker
}

func (f fiveJobs) get(ctx context.Context, path string, into any) error {
	return f.workers[0].call(ctx, http.MethodGet, path, nil, into)
}

// busyWorker returns the worker that runs the task of a random job.
func (f fiveJobs) busyWorker(dice *rand.Rand) (found *connectWorker) {
	job := clickstream.Jobs[dice.IntN(len(clickstream.Jobs))]
	node.Await(f.t, "the task of "+job.Name, func() error {
		var status struct {
			State  string
			Worker string `json:"worker_id"`
		}
		err := f.get(f.t.Context(), "/connectors/"+job.Name+"/tasks/0/status", &status)
		for _, found = range f.workers {
			if status.State == "RUNNING" && found.url == "http://"+status.Worker {
				return nil
			}
		}
		return fmt.Errorf("its status is %+v, %v", status, err)
	})
	return found
}

// await waits until each view has read so many events. It returns, by partition, the offset up to which all have read.
func (f fiveJobs) await(events int) map[int32]int64 {
	lowest := make(map[int32]int64)
	for partition := range int32(clickstream.Partitions) {
		lowest[partition] = math.MaxInt64
	}
	for _, job := range clickstream.Jobs {
		for deadline, last := time.Now().Add(5*time.Minute), int64(0); ; time.Sleep(250 * time.Millisecond) {
			read, err := job.Read(f.t.Context(), f.get)
			var sum int64
			for _, offset := range read {
				sum += offset
			}
			if sum >= int64(events) {
				for partition := range lowest {
					lowest[partition] = min(lowest[partition], read[partition])
				}
				break
			}
			if sum > last {
				deadline, last = time.Now().Add(5*time.Minute), sum
			}
			var status view.Status
			if v, _ := view.Parse(job.Props()); err == nil {
				status, err = v.Status(f.t.Context(), f.get)
			}
			if status.State == "blocked" || status.State == "failed" || time.Now().After(deadline) {
				f.t.Fatalf("%s is %s after %d of %d events: %q, %v", job.Name, status.State, sum, events, status.Problems, err)
			}
		}
	}
	return lowest
}

// trim deletes the events before some offsets, as retention would.
func (f fiveJobs) trim(before map[int32]int64) {
	var offsets kadm.Offsets
	for partition, offset := range before {
		offsets.AddOffset(clickstream.Events, partition, offset, -1)
	}
	must(0, must(f.admin.DeleteRecords(f.t.Context(), offsets))(f.t).Error())(f.t)
}
