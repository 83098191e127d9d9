package fulldisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/socket"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// TestDiskFillsUnderLoad: somebody else fills the disk to the last byte while clients write, and gives it free, again and
// again. Nothing that was acknowledged is lost, nothing goes offline, and writing resumes each time.
func TestDiskFillsUnderLoad(t *testing.T) {
	dir := disk(t, "size=192m") // all that the clients write has room, and the journal beside it
	n := node.Format(t, map[string]string{"log.dirs": filepath.Join(dir, "data"), "log.reserve.bytes": "2097152",
		"log.segment.delete.delay.ms": "1", "log.flush.offset.checkpoint.interval.ms": "100", "replica.high.watermark.checkpoint.interval.ms": "100"})
	n.Restart(t)
	c := dial(t, n)
	const topics = 8
	var acked [topics]atomic.Int64
	stop := make(chan struct{})
	var all sync.WaitGroup
	for i := range topics {
		topic := fmt.Sprint("t", i)
		if code := c.create(topic); code != kafka.None {
			t.Fatalf("create %s: %v", topic, code)
		}
		size := 100 << (i % 4 * 3) // 100 bytes to 50 KB
		all.Go(func() {
			s, err := socket.Dial(n.Addr, 10*time.Second)
			if err != nil {
				t.Error(err)
				return
			}
			defer s.Close()
			for sent := 0; sent < 6<<20; {
				select {
				case <-stop:
					return
				default:
				}
				b := record.NewBuilder(record.NewBuilderOptions())
				b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, size)})
				request := wire.NewProduceRequest()
				request.Acks, request.TimeoutMs = -1, 30_000
				request.TopicData = []wire.ProduceRequestTopicData{{Name: topic, PartitionData: []wire.ProduceRequestPartitionData{{Records: b.Build(nil)}}}}
				response := wire.NewProduceResponse()
				if err := s.Call(request, response, 12, time.Minute); err != nil {
					t.Errorf("%s: %v", topic, err)
					return
				}
				if response.Responses[0].PartitionResponses[0].ErrorCode == kafka.None {
					acked[i].Add(1)
					sent += size
				} else {
					time.Sleep(10 * time.Millisecond)
				}
			}
		})
	}
	hog := filepath.Join(dir, "hog")
	for range 6 {
		time.Sleep(700 * time.Millisecond)
		f, err := os.Create(hog)
		if err != nil {
			t.Fatal(err)
		}
		for until := time.Now().Add(1500 * time.Millisecond); time.Now().Before(until); {
			if _, err := f.Write(make([]byte, 64<<10)); err != nil {
				if !errors.Is(err, syscall.ENOSPC) {
					t.Fatal(err)
				}
				time.Sleep(time.Millisecond)
			}
		}
		f.Close()
		os.Remove(hog)
		eventually(t, "writing resumes", func() bool { return c.write("t0") == kafka.None })
		acked[0].Add(1)
	}
	close(stop)
	all.Wait()
	for round := range 2 {
		for i := range topics {
			if got, want := c.count(fmt.Sprint("t", i)), acked[i].Load(); got < want {
				t.Errorf("round %d, t%d: %d records of %d that were acknowledged", round, i, got, want)
			}
		}
		n.Kill()
		n.Restart(t)
		c = dial(t, n)
	}
	if t.Failed() {
		t.Log(n.Output())
	}
}
