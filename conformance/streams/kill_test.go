package streams

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/streams"
)

func wordCount(b *streams.Builder) {
	words := streams.FlatMapValues(streams.StreamFrom[string, string](b, "lines"), strings.FieldsSeq)
	streams.GroupBy(words, func(_, word string) string { return word }).Count(streams.Store("counts")).ToStream().To("word-counts")
}

func config(addr, dir string, standbys int, session time.Duration) streams.Config {
	return streams.Config{ApplicationID: "kills", Brokers: []string{addr}, StateDir: dir, Standbys: standbys,
		Client: []kgo.Opt{kgo.SessionTimeout(session), kgo.HeartbeatInterval(session / 6)}}
}

// TestMain runs this binary as an application when it is started as one.
func TestMain(m *testing.M) {
	addr := os.Getenv("STREAMS_APP")
	if addr == "" {
		os.Exit(m.Run())
	}
	define := wordCount
	if os.Getenv("STREAMS_TOPOLOGY") == "archive" {
		define = archive
	}
	session, err := time.ParseDuration(os.Getenv("STREAMS_SESSION"))
	if err == nil {
		err = streams.Run(context.Background(), define, config(addr, os.Getenv("STREAMS_DIR"), 1, session))
	}
	log.Fatal(err)
}

// application is an instance in a process of its own.
type application struct {
	*process.Process
	addr, dir string
	session   time.Duration
	topology  string // the word count if empty
}

func (a *application) start(t *testing.T) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "STREAMS_APP="+a.addr, "STREAMS_DIR="+a.dir, "STREAMS_SESSION="+a.session.String(), "STREAMS_TOPOLOGY="+a.topology)
	a.Process = process.Start(t, "the application", cmd)
}

// partitionsOfNode is how many the topics of startNode have.
const partitionsOfNode = 4

func startNode(t *testing.T) (*node.Node, *kgo.Client) {
	n := node.Start(t, map[string]string{"transaction.state.log.num.partitions": "4", "offsets.topic.num.partitions": "4", "group.min.session.timeout.ms": "1000"})
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	if _, err := kadm.NewClient(client).CreateTopics(t.Context(), partitionsOfNode, 1, nil, "lines", "word-counts"); err != nil {
		t.Fatal(err)
	}
	return n, client
}

// tally is what the results say.
type tally struct {
	t      *testing.T
	client *kgo.Client
	last   map[string]int64
	total  int64
}

func follow(t *testing.T, addr string) *tally {
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("word-counts"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return &tally{t: t, client: client, last: map[string]int64{}}
}

// read takes results for a while. Those of each word must rise by one.
func (c *tally) read(wait time.Duration) {
	ctx, cancel := context.WithTimeout(c.t.Context(), wait)
	defer cancel()
	for ctx.Err() == nil {
		c.client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			n := int64(binary.BigEndian.Uint64(r.Value))
			if n != c.last[string(r.Key)]+1 {
				c.t.Errorf("%s was counted to %d after %d", r.Key, n, c.last[string(r.Key)])
			}
			c.last[string(r.Key)] = n
			c.total++
		})
	}
}

func (c *tally) await(total int64, within time.Duration, meanwhile func()) {
	c.t.Helper()
	for deadline := time.Now().Add(within); c.total < total; meanwhile() {
		if c.read(50 * time.Millisecond); time.Now().After(deadline) {
			c.t.Fatalf("%d results of %d came in %v", c.total, total, within)
		}
	}
}

// TestKills kills instances and the broker while words are counted through a repartition topic: every count is written once,
// and the stores that come back, from the disk and from the changelog, are exact. STREAMS_KILLS says how often.
func TestKills(t *testing.T) {
	kills, seed := number(t, "STREAMS_KILLS", 6), int(testrun.Seed(t))
	t.Logf("STREAMS_KILLS=%d", kills)
	dice := rand.New(rand.NewPCG(uint64(seed), 3))
	n, client := startNode(t)
	results := follow(t, n.Addr)
	apps := []*application{{addr: n.Addr, dir: t.TempDir(), session: 2 * time.Second}, {addr: n.Addr, dir: t.TempDir(), session: 2 * time.Second}, {addr: n.Addr, session: 2 * time.Second}}
	for _, a := range apps {
		a.start(t)
	}
	wanted, total := map[string]int64{}, int64(0)
	write := func(lines int) {
		for range lines {
			var words []string
			for range 1 + dice.IntN(4) {
				word := fmt.Sprint("w", dice.IntN(50))
				words = append(words, word)
				wanted[word]++
				total++
			}
			client.Produce(t.Context(), &kgo.Record{Topic: "lines", Key: fmt.Append(nil, total), Value: []byte(strings.Join(words, " "))}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Errorf("writing a line: %v", err)
				}
			})
		}
	}
	revive := func() {
		for _, a := range apps {
			if a.Exited() {
				a.start(t)
			}
		}
	}
	for range kills {
		write(200)
		if dice.IntN(3) > 0 { // in the middle of work
			results.await(results.total+1, 2*time.Minute, revive)
		}
		results.read(time.Duration(dice.IntN(300)) * time.Millisecond)
		if dice.IntN(5) == 0 {
			n.Kill()
			n.Restart(t)
		} else {
			apps[dice.IntN(len(apps))].Kill()
		}
		revive()
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	results.await(total, 3*time.Minute, revive)
	results.read(time.Second) // does more come?
	if results.total != total {
		t.Errorf("%d results for %d words", results.total, total)
	}
	for _, a := range apps {
		a.Kill()
	}
	for _, dir := range []string{apps[0].dir, apps[1].dir, ""} {
		checkStore(t, config(n.Addr, dir, 0, 2*time.Second), wanted)
	}
}

// checkStore lets one instance have all tasks, and asks for every word.
func checkStore(t *testing.T, c streams.Config, wanted map[string]int64) {
	t.Helper()
	app := streams.New(wordCount, c)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- app.Run(ctx) }()
	deadline := time.Now().Add(time.Minute)
	for word, want := range wanted {
		for {
			w := httptest.NewRecorder()
			app.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/stores/counts?key="+word, nil))
			var got struct{ Value int64 }
			if w.Code == http.StatusOK && json.Unmarshal(w.Body.Bytes(), &got) == nil {
				if got.Value != want {
					t.Errorf("state in %q: %s is %d, want %d", c.StateDir, word, got.Value, want)
				}
				break
			}
			if time.Now().After(deadline) {
				testrun.TimedOut(t, "state in %q: %s: %s", c.StateDir, word, w.Body)
			}
			time.Sleep(10 * time.Millisecond) // the group has no event for others
		}
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
