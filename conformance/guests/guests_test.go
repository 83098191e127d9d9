package guests

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	memory     = "512MiB" // of up
	memoryMost = 1 << 30  // that the process may take; the kernel would end it
	slowest    = time.Second
)

// up is a node with its guests.
type up struct {
	*process.Process
	t                                         *testing.T
	kafka, node, registry, rest, connect, web string
}

// start runs up, as an argument of the wrapper command if there is one.
func start(t *testing.T, wrapper ...string) *up {
	t.Helper()
	u := &up{t: t, kafka: process.FreeAddr(t), node: process.FreeAddr(t), registry: process.FreeAddr(t), rest: process.FreeAddr(t), connect: process.FreeAddr(t), web: process.FreeAddr(t)}
	command := append(wrapper, node.Binary(t), "up", "--data-dir", t.TempDir(), "--memory", memory, "--listen", u.kafka, "--http", u.node,
		"--registry", u.registry, "--rest-proxy", u.rest, "--connect", u.connect, "--console", u.web)
	u.Process = process.Start(t, "millrace up", exec.Command(command[0], command[1:]...))
	u.AwaitOutput(t, node.Ready, time.Minute)
	u.watch()
	return u
}

var anonymous = regexp.MustCompile(`RssAnon:\s+(\d+)`)

// watch fails the test when the process takes more memory than it may have.
func (u *up) watch() {
	var most atomic.Int64
	every(u.t, 5*time.Millisecond, func() {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", u.Pid()))
		if found := anonymous.FindSubmatch(status); found != nil {
			kilobytes, _ := strconv.ParseInt(string(found[1]), 10, 64)
			if n := kilobytes << 10; n > most.Load() {
				most.Store(n)
			}
		}
	})
	u.t.Cleanup(func() {
		if n := most.Load(); n > memoryMost {
			u.t.Errorf("the process took %d MiB of memory", n>>20)
		} else {
			u.t.Logf("the process took %d MiB of memory at most", n>>20)
		}
		if u.Exited() {
			u.t.Error("the process has ended")
		}
	})
}

// every calls f again and again until the test ends.
func every(t *testing.T, pause time.Duration, f func()) {
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			f()
			select {
			case <-time.After(pause):
			case <-stop:
				return
			}
		}
	}()
	t.Cleanup(func() { close(stop); <-done })
}

// work writes and reads records until the test ends, and asks whether the node is well. Each must be quick, and every acknowledged record comes.
func (u *up) work() {
	u.t.Helper()
	producer, err := kgo.NewClient(kgo.SeedBrokers(u.kafka), kgo.DefaultProduceTopic("steady"), kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0))
	if err != nil {
		u.t.Fatal(err)
	}
	if err := producer.ProduceSync(u.t.Context(), kgo.StringRecord("0")).FirstErr(); err != nil {
		u.t.Fatal(err)
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(u.kafka), kgo.ConsumeTopics("steady"), kgo.ConsumerGroup("steady"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		u.t.Fatal(err)
	}
	u.t.Cleanup(producer.Close)
	u.t.Cleanup(consumer.Close)
	written, read := 0, 0
	readAll := func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		for read <= written {
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if string(r.Value) != fmt.Sprint(read) {
					u.t.Errorf("record %s comes where %d should", r.Value, read)
				}
				read++
			})
			if ctx.Err() != nil {
				return fmt.Errorf("the acknowledged record %d is missing", read)
			}
		}
		return nil
	}
	if err := readAll(); err != nil {
		u.t.Fatal(err)
	}
	u.quick("writing a record and reading it", func() error {
		produced := make(chan error, 1) // no context ends the wait for a record that was sent to a node that has ended
		producer.Produce(context.Background(), kgo.StringRecord(fmt.Sprint(written+1)), func(_ *kgo.Record, err error) { produced <- err })
		select {
		case err := <-produced:
			if err != nil {
				return err
			}
		case <-time.After(time.Minute):
			return errors.New("a record is not acknowledged within a minute")
		}
		written++
		return readAll()
	})
	health := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	u.quick("/healthz", func() error {
		answer, err := health.Get("http://" + u.node + "/healthz")
		if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
			return fmt.Errorf("%w: %w", errLate, err)
		}
		if err != nil {
			return err
		}
		answer.Body.Close()
		if answer.StatusCode != 200 {
			return fmt.Errorf("it is %d", answer.StatusCode)
		}
		return nil
	})
}

// errLate marks a probe that was cut off. While others wait for its place, it has 20 ms of real time.
var errLate = errors.New("the server closed the connection before its answer")

// quick does something every few milliseconds until the test ends, and fails where the 99th percentile is slow.
func (u *up) quick(what string, do func() error) {
	var took []time.Duration
	var failure error
	u.t.Cleanup(func() {
		slices.Sort(took)
		p99 := took[len(took)*99/100]
		u.t.Logf("%s: %d times, p50 %v, p99 %v, at most %v", what, len(took), took[len(took)/2], p99, took[len(took)-1])
		switch {
		case failure != nil && !errors.Is(failure, errLate):
			u.t.Errorf("%s: %v", what, failure)
		case failure != nil:
			testrun.TimedOut(u.t, "%s: %v", what, failure)
		case p99 > slowest:
			testrun.TimedOut(u.t, "%s: p99 %v", what, p99)
		}
	})
	every(u.t, 10*time.Millisecond, func() {
		began := time.Now()
		if err := do(); err != nil && failure == nil {
			failure = err
		}
		took = append(took, time.Since(began))
	})
}

// half sends a request without the last byte of its body, and leaves it there.
func half(t *testing.T, address, path string, body []byte) {
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Error(err)
		return
	}
	t.Cleanup(func() { c.Close() })
	c.SetWriteDeadline(time.Now().Add(20 * time.Second))
	fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", path, len(body))
	c.Write(body[1:]) // an error: the server has refused it
}

// all does something n times at once.
func all(n int, do func(i int)) {
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { do(i) })
	}
	running.Wait()
}

func post(t *testing.T, url string, body any) (int, string) {
	t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := (&http.Client{Timeout: 2 * time.Minute}).Post(url, "application/json", bytes.NewReader(text))
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	said, _ := io.ReadAll(io.LimitReader(answer.Body, 300))
	return answer.StatusCode, string(said)
}

func TestUnfinishedRequests(t *testing.T) {
	u := start(t)
	u.work()
	body := bytes.Repeat([]byte{' '}, 10<<20-1000)
	all(112, func(int) { half(t, u.connect, "/connectors", body) })
	all(100, func(int) { half(t, u.registry, "/subjects/s/versions", body) })
	all(100, func(int) { half(t, u.rest, "/topics/t", body) })
}

func TestSlowReaders(t *testing.T) {
	u := start(t)
	u.work()
	schema := `{"type":"record","name":"R","doc":"` + strings.Repeat("x", 9<<20) + `","fields":[]}`
	if code, said := post(t, "http://"+u.registry+"/subjects/s/versions", map[string]string{"schema": schema}); code != 200 {
		t.Fatalf("the schema: %d %s", code, said)
	}
	all(250, func(int) {
		c, err := net.Dial("tcp", u.registry)
		if err != nil {
			t.Error(err)
			return
		}
		t.Cleanup(func() { c.Close() })
		fmt.Fprint(c, "GET /schemas/ids/1 HTTP/1.1\r\nHost: localhost\r\n\r\n")
		c.SetReadDeadline(time.Now().Add(10 * time.Second))
		io.ReadFull(c, make([]byte, 100)) // and no more
	})
}

func TestIdleConnections(t *testing.T) {
	u := start(t)
	u.work()
	for _, address := range []string{u.registry, u.rest, u.connect, u.web, u.node} {
		all(1000, func(int) {
			c, err := net.Dial("tcp", address)
			if err != nil {
				t.Error(err)
				return
			}
			t.Cleanup(func() { c.Close() })
			fmt.Fprint(c, "GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n")
		})
	}
}

// A schema that takes long to compare keeps no other one waiting.
func TestLargeSchemas(t *testing.T) {
	u := start(t)
	u.work()
	union := func(prefix string) map[string]string {
		var records []string
		for i := range 1000 {
			records = append(records, fmt.Sprintf(`{"type":"record","name":"%s%d","fields":[{"name":"f%d","type":"int"}]}`, prefix, i, i))
		}
		return map[string]string{"schema": "[" + strings.Join(records, ",") + "]"}
	}
	nested := func(leaf string) map[string]string {
		text := leaf
		for len(text) < 80<<10 { // the registry refuses much larger ones unread
			text = `{"anyOf":[` + text + "," + text + `]}`
		}
		return map[string]string{"schemaType": "JSON", "schema": text}
	}
	url := "http://" + u.registry + "/subjects/"
	for subject, schema := range map[string]map[string]string{"union": union("A"), "nested": nested(`{"type":"string"}`)} {
		if code, said := post(t, url+subject+"/versions", schema); code != 200 {
			t.Errorf("%s: %d %s", subject, code, said)
		}
	}
	var comparing sync.WaitGroup
	comparing.Go(func() { post(t, url+"union/versions", union("B")) })
	comparing.Go(func() { post(t, url+"nested/versions", nested(`{"type":"integer"}`)) })
	var longest time.Duration
	for i := range 50 {
		began := time.Now()
		code, said := post(t, url+fmt.Sprintf("small-%d/versions", i), map[string]string{"schema": `"string"`})
		if code != 200 {
			t.Errorf("a small schema beside large ones: %d %s", code, said)
		}
		longest = max(longest, time.Since(began))
	}
	comparing.Wait()
	if longest > 2*time.Second {
		testrun.TimedOut(t, "a small schema beside large ones took %v", longest)
	}
}
