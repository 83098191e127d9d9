package oldclients

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

const (
	replayPartitions = 4
	replayRecords    = 2000 // of each partition
)

// Each consumer asks for the whole topic at once, so that together they ask for 25 times the budget.
func TestManyReplaysStayWithinTheBudget(t *testing.T) {
	const consumers, budgetMiB = 200, 64
	n := node.Start(t, map[string]string{"memory.budget.bytes": fmt.Sprint(budgetMiB << 20)})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	_, err := kadm.NewClient(connect(t, n.Addr)).CreateTopic(ctx, replayPartitions, 1, nil, "replay")
	check(t, err)
	for p, codec := range [replayPartitions]record.Codec{record.CodecNone, record.CodecNone, record.CodecNone, record.CodecLz4} {
		var records []*kgo.Record
		for i := range replayRecords {
			records = append(records, &kgo.Record{Topic: "replay", Partition: int32(p), Value: fmt.Appendf(nil, "%c%1000d", p, i)})
		}
		producer := connect(t, n.Addr, kgo.ProducerBatchCompression(compressions[codec]), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		check(t, producer.ProduceSync(ctx, records...).FirstErr())
	}
	before := memoryMiB(t, n.Pid(), "VmRSS:")
	var all sync.WaitGroup
	for i := range consumers {
		all.Go(func() {
			if err := replay(ctx, n.Addr, int16(i%4)); err != nil {
				t.Errorf("consumer %d: %v", i, err)
			}
		})
	}
	all.Wait()
	peak := memoryMiB(t, n.Pid(), "VmHWM:")
	t.Logf("the node had %d MiB, and %d MiB at its peak", before, peak)
	if peak-before > budgetMiB*3/2 { // package budget allows half of its limit as garbage
		t.Errorf("the node has grown by %d MiB with a budget of %d MiB", peak-before, budgetMiB)
	}
}

func memoryMiB(t *testing.T, pid int, field string) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	check(t, err)
	_, value, _ := strings.Cut(string(status), field)
	var kiB int
	_, err = fmt.Sscan(value, &kiB)
	check(t, err)
	return kiB >> 10
}

// replay reads every record once, and in order.
func replay(ctx context.Context, addr string, version int16) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	asked := make([]wire.FetchRequestPartitions, replayPartitions)
	for p := range asked {
		asked[p] = wire.FetchRequestPartitions{Partition: int32(p), PartitionMaxBytes: 50 << 20}
	}
	request := wire.NewFetchRequest()
	request.Topics = []wire.FetchRequestTopics{{Topic: "replay", Partitions: asked}}
	var d record.Decompressor
	for left := replayPartitions * replayRecords; left > 0; {
		response, err := fetch(conn, request, version)
		if err != nil {
			return err
		}
		for p, got := range response.Responses[0].Partitions {
			if got.ErrorCode != kafka.None {
				return got.ErrorCode
			}
			for set := got.Records; len(set) > 0; {
				h, rest, err := record.SplitChecked(set)
				if err != nil {
					return err
				}
				for r, err := range record.Message(set[:h.Length]).Records(&d) {
					if err != nil || r.Offset != asked[p].FetchOffset || r.Value[0] != byte(p) {
						return fmt.Errorf("partition %d has a wrong record for offset %d: %v", p, asked[p].FetchOffset, err)
					}
					asked[p].FetchOffset++
					left--
				}
				set = rest
			}
		}
	}
	return nil
}

func fetch(conn net.Conn, request *wire.FetchRequest, version int16) (*wire.FetchResponse, error) {
	frame := wire.AppendRequestHeader(wire.BeginFrame(nil), wire.RequestHeader{Key: wire.KeyFetch, Version: version})
	frame = request.AppendTo(frame, version)
	wire.EndFrame(frame, 0)
	if _, err := conn.Write(frame); err != nil {
		return nil, err
	}
	var head struct{ Size, CorrelationID int32 }
	if err := binary.Read(conn, binary.BigEndian, &head); err != nil {
		return nil, err
	}
	body := make([]byte, head.Size-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, err
	}
	response := wire.NewFetchResponse()
	return response, wire.Decode(response, version, body)
}
