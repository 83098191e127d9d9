package worker_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// counter is a source whose tasks count, each from 0 on, and notes where they run.
type counter struct {
	mu       sync.Mutex
	running  map[string]int // by task: how many at once
	maxTasks int
}

func (c *counter) class() connect.Source {
	limit := connect.Optional("limit", int64(1<<62), "Where to stop.")
	number := connect.Optional("number", 0, "Of the task.")
	return connect.Source{
		Class: "com.example.Counter", Version: "1", Config: connect.ConfigDef{limit, number},
		Plan: func(_ context.Context, conf connect.Config, maxTasks int) (tasks []connect.Config, err error) {
			for i := range maxTasks {
				tasks = append(tasks, conf.With("number", strconv.Itoa(i)))
			}
			return tasks, nil
		},
		Open: func(_ context.Context, conf connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
			id := fmt.Sprint(t.Connector, "-", t.Task)
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.running == nil {
				c.running = map[string]int{}
			}
			c.running[id]++
			c.maxTasks = max(c.maxTasks, c.running[id])
			from := t.Partition(connect.Fields{"task": t.Task})
			return &counterTask{c, id, from, from.Stored().Int("next"), limit.Get(conf), t.Connector}, nil
		},
		ExactlyOnce: func(connect.Config) bool { return true },
	}
}

// ended reports whether each task was closed as often as it was opened.
func (c *counter) ended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.running {
		if n != 0 {
			return false
		}
	}
	return true
}

type counterTask struct {
	c           *counter
	id          string
	from        *connect.Partition
	next, limit int64
	topic       string
}

func (t *counterTask) Poll(context.Context) (out []connect.SourceRecord, err error) {
	for range 10 {
		if t.next >= t.limit {
			return out, io.EOF
		}
		r := connect.SourceRecord{From: t.from, At: connect.Fields{"next": t.next + 1}}
		r.Topic, r.Value = t.topic, connect.String(fmt.Sprint(t.id, " ", t.next))
		out = append(out, r)
		t.next++
	}
	return out, io.EOF
}

func (t *counterTask) Close() error {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	t.c.running[t.id]--
	return nil
}

func shared(more ...string) map[string]string {
	props := map[string]string{
		"group.id": "workers", "config.storage.topic": "connect-configs", "offset.storage.topic": "connect-offsets", "status.storage.topic": "connect-status",
		"config.storage.replication.factor": "1", "offset.storage.replication.factor": "1", "status.storage.replication.factor": "1",
		"offset.storage.partitions": "3", "status.storage.partitions": "2", "scheduled.rebalance.max.delay.ms": "0",
		"session.timeout.ms": "6000", "heartbeat.interval.ms": "100", "rebalance.timeout.ms": "10000",
	}
	for i := 0; i < len(more); i += 2 {
		props[more[i]] = more[i+1]
	}
	return props
}

type status struct {
	Connector struct {
		State  string
		Worker string `json:"worker_id"`
	}
	Tasks []struct {
		ID     int
		State  string
		Worker string `json:"worker_id"`
		Trace  string
	}
}

func (n *node) status(name string) (s status) {
	if code, text := n.call("GET", "/connectors/"+name+"/status", ""); code == 200 {
		json.Unmarshal([]byte(text), &s)
	}
	return s
}

// spread returns how many tasks run, by worker.
func spread(s status) map[string]int {
	by := map[string]int{}
	for _, t := range s.Tasks {
		if t.State == "RUNNING" {
			by[t.Worker]++
		}
	}
	return by
}

func TestWorkersShareTasksAndTakeThemOver(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	var count counter
	nodes := []*node{start(t, c, shared(), count.class())}
	nodes[0].put("numbers", map[string]string{"connector.class": "Counter", "tasks.max": "6", "limit": "100"})
	await(t, "six tasks", func() bool { return spread(nodes[0].status("numbers"))[nodes[0].url[7:]] == 6 })
	for range 2 {
		nodes = append(nodes, start(t, c, shared(), count.class()))
	}
	even := func(workers int) func() bool {
		return func() bool {
			by := spread(nodes[0].status("numbers"))
			for _, n := range by {
				if n != 6/workers {
					return false
				}
			}
			return len(by) == workers
		}
	}
	await(t, "two tasks for each of three workers", even(3))

	// Any worker takes requests: those that do not lead forward them.
	dir := t.TempDir()
	out := filepath.Join(dir, "out")
	for i, n := range nodes {
		n.put(fmt.Sprint("sink", i), map[string]string{"connector.class": "FileStreamSink", "topics": "numbers", "file": out + strconv.Itoa(i)})
	}
	for i := range nodes {
		await(t, "the last number of each task", func() bool { // a task that moves may repeat numbers, so lines cannot be counted
			last := map[string]bool{}
			for line := range strings.Lines(read(out + strconv.Itoa(i))) {
				if strings.HasSuffix(line, " 99\n") {
					last[line] = true
				}
			}
			return len(last) == 6
		})
	}
	nodes[2].Close()
	await(t, "the tasks of a worker that left", even(2))
	if code, text := nodes[1].call("DELETE", "/connectors/numbers", ""); code != 204 {
		t.Errorf("DELETE: %d %s", code, text)
	}
	await(t, "the end of the statuses", func() bool { return len(nodes[0].status("numbers").Tasks) == 0 })
	await(t, "the end of the tasks", count.ended) // the statuses go with the configuration, before the tasks have stopped
	count.mu.Lock()
	defer count.mu.Unlock()
	if count.maxTasks > 1 {
		t.Errorf("a task ran %d times at once", count.maxTasks)
	}
	for i := range nodes {
		seen := map[string]bool{}
		for line := range strings.Lines(read(out + strconv.Itoa(i))) {
			seen[line] = true
		}
		if len(seen) != 600 {
			t.Errorf("%d different numbers", len(seen))
		}
	}
}

// A source with exactly-once writes each number once, while the broker goes away, a worker comes and the tasks are replaced.
func TestExactlyOnceSource(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	var count counter
	props := shared("exactly.once.source.support", "enabled")
	first := start(t, c, props, count.class())
	const limit = 300
	config := map[string]string{"connector.class": "Counter", "tasks.max": "2", "limit": strconv.Itoa(limit), "exactly.once.support": "required", "transaction.boundary": "poll"}
	first.put("numbers", config)
	await(t, "two tasks", func() bool { return len(spread(first.status("numbers"))) == 1 })
	c.Restart() // Crash forgets what was acknowledged after it took its picture of the disk, and tasks write all the time
	start(t, c, props, count.class())
	config["tasks.max"] = "3" // the producers of the old tasks are fenced
	first.put("numbers", config)

	client := c.Client(kgo.ConsumeTopics("numbers"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	next := map[string]int{}
	total := 0
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for total < 3*limit {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			_, explained := first.call("GET", "/connectors/numbers/explain", "")
			testrun.TimedOut(t, "%d of %d numbers came: %v\n%s", total, 3*limit, next, explained)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			var task string
			var n int
			fmt.Sscan(string(r.Value), &task, &n)
			if n != next[task] {
				t.Errorf("%s: %d came, want %d", task, n, next[task])
			}
			next[task] = n + 1
			total++
		})
	}
}

// Configurations that follow each other closely end with the tasks, and the statuses, of the last.
func TestTasksFollowTheConfiguration(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	n := start(t, c, shared())
	for range 4 {
		n.put("words", map[string]string{"connector.class": "FileStreamSink", "topics": "words", "tasks.max": "2", "file": filepath.Join(t.TempDir(), "out")})
		await(t, "two tasks", func() bool { s := n.status("words"); return len(s.Tasks) == 2 && spread(s)[n.url[7:]] == 2 })
		n.call("PATCH", "/connectors/words/config", `{"tasks.max":"1","errors.tolerance":"all"}`)
		n.call("PATCH", "/connectors/words/config", `{"errors.tolerance":null}`)
		await(t, "one task", func() bool { s := n.status("words"); return len(s.Tasks) == 1 && spread(s)[n.url[7:]] == 1 })
	}
}
