package hostile

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// crowdVariable says, in the environment of this test's own binary, that it is a crowd: so many connections to an
// address that do nothing, until its standard input ends.
const crowdVariable = "MILLRACE_HOSTILE_CROWD"

func TestMain(m *testing.M) {
	if addr := os.Getenv(crowdVariable); addr != "" {
		beCrowd(addr)
		return
	}
	os.Exit(m.Run())
}

func beCrowd(addr string) {
	n, _ := strconv.Atoi(os.Args[len(os.Args)-1])
	conns := make([]net.Conn, n)
	var all sync.WaitGroup
	for worker := range 16 {
		all.Go(func() {
			for i := worker; i < n; i += 16 {
				c, err := net.Dial("tcp", addr)
				if err != nil {
					fmt.Println("failed:", err)
					os.Exit(1)
				}
				conns[i] = c
			}
		})
	}
	all.Wait()
	fmt.Println("connected")
	io.Copy(io.Discard, os.Stdin)
}

// crowd has a process of its own open connections, and returns what ends it.
func (v *victim) crowd(n int) (leave func()) {
	v.t.Helper()
	cmd := exec.Command(os.Args[0], strconv.Itoa(n))
	cmd.Env = append(os.Environ(), crowdVariable+"="+v.Addr)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, err := cmd.StdinPipe()
	if err != nil {
		v.t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		v.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		v.t.Fatal(err)
	}
	leave = sync.OnceFunc(func() {
		in.Close()
		cmd.Wait()
	})
	v.t.Cleanup(leave)
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "connected\n" {
		v.t.Fatalf("the crowd: %s", line)
	}
	return leave
}

// idleBytes is the most user memory that an idle connection may take.
const idleBytes = 16 << 10

// TestIdleConnections: ten thousand connections that do nothing.
func TestIdleConnections(t *testing.T) {
	const crowd = 10_000
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil || limit.Max < 3*crowd/2 {
		t.Fatalf("%d connections need half as many descriptors more; the limit is %d (ulimit -n)", crowd, limit.Max)
	}
	v := start(t, nil)
	b := v.watch()
	leave := v.crowd(crowd)
	v.eventually("all connections there", func() bool { return v.metric("kafka_server_socketservermetrics_connection_count") >= crowd })
	each := (v.usage().rss - v.idle.rss) / crowd
	t.Logf("%d idle connections take %d bytes each", crowd, each)
	if each > idleBytes {
		t.Errorf("an idle connection takes %d bytes, want at most %d", each, idleBytes)
	}
	b.served(5 * time.Second)
	leave()
	v.over("ten thousand idle connections")
}

// TestConnectionsOpenedAndDropped: thousands that come and go, some of them in the middle of a request.
func TestConnectionsOpenedAndDropped(t *testing.T) {
	v := start(t, nil)
	b := v.watch()
	var all sync.WaitGroup
	for worker := range 8 {
		all.Go(func() {
			for i := range 1000 {
				c, err := net.Dial("tcp", v.Addr)
				if err != nil {
					t.Error(err)
					return
				}
				switch (worker + i) % 4 {
				case 1:
					c.Write([]byte{0, 0})
				case 2:
					c.Write([]byte{0, 0, 1, 0, 0, 18})
				case 3:
					c.(*net.TCPConn).SetLinger(0) // a reset
				}
				c.Close()
			}
		})
	}
	all.Wait()
	b.served(5 * time.Second)
	v.over("eight thousand connections opened and dropped")
}

// TestMoreConnectionsThanDescriptors: who keeps more connections than the node may have files open takes none of those that
// the logs need. A client that was there before writes to logs whose files are not open yet.
func TestMoreConnectionsThanDescriptors(t *testing.T) {
	const descriptors, partitions = 400, 100
	v := &victim{t: t, http: process.FreeAddr(t)}
	v.Node = node.Format(t, map[string]string{"http.listeners": "http://" + v.http, "log.reserve.bytes": "1048576", "replica.high.watermark.checkpoint.interval.ms": "100"})
	v.Process = process.Start(t, "millrace", exec.Command("sh", "-c", fmt.Sprintf(`ulimit -n %d; exec "$0" "$@"`, descriptors), node.Binary(t), "server", v.Properties))
	v.AwaitPort(t, v.Addr, 30*time.Second)
	v.create("t", partitions)
	c := v.dial()
	leave := v.crowd(2 * descriptors)
	defer leave()
	for range descriptors {
		h, err := net.Dial("tcp", v.http)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
	}
	for round := range 3 {
		time.Sleep(500 * time.Millisecond) // checkpoints are written, too
		for p := range int32(partitions) {
			response := wire.NewProduceResponse()
			if err := c.Call(produce("t", p, records([]byte("x"), record.CodecNone)), response, 12, 20*time.Second); err != nil {
				t.Fatalf("round %d, partition %d: %v\n%s", round, p, err, v.Output())
			}
			if code := response.Responses[0].PartitionResponses[0].ErrorCode; code != kafka.None {
				t.Fatalf("round %d, partition %d: %v\n%s", round, p, code, v.Output())
			}
		}
	}
}
