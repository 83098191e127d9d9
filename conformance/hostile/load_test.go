package hostile

import (
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/conformance/socket"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// TestMoreLoadThanMemory: two thousand producers that send batches of 100 KB to 1 MB and never wait for an answer, to a node that
// was given 256 MiB. It takes no more than 300, and makes all of them wait rather than send one away for good.
func TestMoreLoadThanMemory(t *testing.T) {
	const (
		producers  = 2000
		partitions = 16
		most       = 300 << 20
		lasting    = 12 * time.Second
		mostSent   = 4 << 30
	)
	v := &victim{t: t, http: process.FreeAddr(t)}
	v.Node = &node.Node{Addr: process.FreeAddr(t)}
	v.Process = process.Start(t, "millrace", exec.Command(node.Binary(t), "up", "--memory", "256MiB", "--data-dir", t.TempDir(),
		"--listen", v.Addr, "--http", v.http, "--registry", "127.0.0.1:0", "--connect", "127.0.0.1:0"))
	v.AwaitPort(t, v.Addr, 30*time.Second)
	v.create("load", partitions)
	b := v.watch()

	var frames [partitions][]byte // of one size for each partition
	for p := range frames {
		codec := []record.Codec{record.CodecNone, record.CodecZstd, record.CodecNone, record.CodecLz4}[p%4]
		frames[p] = socket.Frame(produce("load", int32(p), records(noise(100_000+p*900_000/(partitions-1)), codec)), 12, 1)
	}
	var sent, written, refused, lost atomic.Int64
	producer := func(c *socket.Conn, frame []byte) error {
		go func() {
			for sent.Load() < mostSent {
				n, err := c.Write(frame)
				if sent.Add(int64(n)); err != nil {
					return
				}
			}
		}()
		for {
			answer, err := c.ReadFrame()
			if err != nil {
				return err
			}
			_, body, err := wire.ParseResponseHeader(answer, wire.KeyProduce, 12)
			response := wire.NewProduceResponse()
			if err == nil {
				err = wire.Decode(response, 12, body)
			}
			if err != nil {
				return err
			}
			switch code := response.Responses[0].PartitionResponses[0].ErrorCode; {
			case code == kafka.None:
				written.Add(1)
			case code.Retriable():
				refused.Add(1)
			default:
				t.Errorf("a producer was refused with %v", code)
			}
		}
	}
	next := atomic.Int64{}
	v.attack(producers, lasting, func(c *socket.Conn, over <-chan struct{}) {
		// Else the kernel's memory would run out, not the node's.
		c.Conn.(interface{ SetWriteBuffer(int) error }).SetWriteBuffer(64 << 10)
		err := producer(c, frames[next.Add(1)%partitions])
		select {
		case <-over:
		default:
			if lost.Add(1) == 1 {
				t.Logf("a producer lost its connection: %v", err)
			}
		}
	})
	b.served(30 * time.Second)
	u := v.usage()
	t.Logf("%d MiB at the most (idle %d MiB); of %d MiB sent %d batches were written and %d refused, and %d connections lost", u.peak>>20, v.idle.rss>>20, sent.Load()>>20, written.Load(), refused.Load(), lost.Load())
	if u.peak > most {
		t.Errorf("the process came to %d MiB, want at most %d", u.peak>>20, most>>20)
	}
	if written.Load() == 0 || lost.Load() > producers/20 {
		t.Errorf("%d batches were written, and %d of %d producers lost their connection", written.Load(), lost.Load(), producers)
	}
}
