package crash

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/socket"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

const ballastPartitions = 24

func createBallast(c *socket.Conn) error {
	configs := map[string]string{"segment.bytes": "1048576", "retention.bytes": "1", "file.delete.delay.ms": "100"}
	return create(c, "ballast", ballastPartitions, configs)
}

// writeBallast sends two megabytes through the journal of each log directory. For the next second the node then holds small appends in
// memory, which the writers alone do not bring about.
func writeBallast(t *testing.T, c *socket.Conn) {
	b := record.NewBuilder(record.NewBuilderOptions())
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, 30<<10)})
	batch, topic := b.Build(nil), wire.ProduceRequestTopicData{Name: "ballast"}
	for p := range int32(ballastPartitions) {
		topic.PartitionData = append(topic.PartitionData, wire.ProduceRequestPartitionData{Index: p, Records: batch})
	}
	request := wire.NewProduceRequest()
	request.Acks, request.TimeoutMs, request.TopicData = -1, 30_000, []wire.ProduceRequestTopicData{topic}
	for range 10 {
		response := wire.NewProduceResponse()
		if err := c.Call(request, response, 12, time.Minute); err != nil {
			t.Fatal(err)
		}
		for _, p := range response.Responses[0].PartitionResponses {
			if p.ErrorCode != kafka.None {
				t.Fatalf("partition %d of the ballast: %v", p.Index, p.ErrorCode)
			}
		}
	}
}
