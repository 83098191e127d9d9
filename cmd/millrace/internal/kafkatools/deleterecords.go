package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
)

func runDeleteRecords(c *tool.Call) error {
	o := tool.NewOptions("Advances the log start offset of partitions, which deletes the records below it.",
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server(s) to use for bootstrapping",
			Help: "REQUIRED: The bootstrap brokers."},
		tool.Option{Name: "offset-json-file", Kind: tool.Text, Label: "Offset json file path", Help: `REQUIRED: A JSON file with the first offset that stays in each partition: {"partitions": [{"topic": "foo", "partition": 1, "offset": 1}], "version":1}`},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "command config property file path", Help: "A client properties file."},
	)
	v, err := o.Read(c.Args, "bootstrap-server", "offset-json-file")
	if err != nil {
		return err
	}
	name := v.Get("offset-json-file")
	if _, err := os.Stat(name); err != nil {
		return fmt.Errorf("Unable to read file %s", name)
	}
	data, err := textfile.Read(name)
	if err != nil {
		return err
	}
	offsets, err := parseDeletions(data)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	admin, err := c.Admin(v)
	if err != nil {
		return err
	}
	defer admin.Close()

	c.Printf("Executing records delete operation\n")
	c.Stdout.Flush()
	ends := deleteRecords(c, admin.Raw, offsets)
	c.Printf("Records delete operation completed:\n")
	for _, tp := range slices.SortedFunc(maps.Keys(ends), groups.Compare) {
		if end := ends[tp]; end.err != nil {
			c.Printf("partition: %s-%d\terror: %s\n", tp.Topic, tp.Partition, kafkaerr.Java(end.err))
		} else {
			c.Printf("partition: %s-%d\tlow_watermark: %d\n", tp.Topic, tp.Partition, end.lowWatermark)
		}
	}
	return nil
}

// deletion is the result of deleting the records of a partition.
type deletion struct {
	lowWatermark int64
	err          error
}

// deleteRecords sends the request to the leaders of all partitions, and returns the result for each. A failure of one partition, or a missing
// one, does not affect the others.
func deleteRecords(ctx context.Context, client *kgo.Client, offsets kadm.Offsets) map[kafka.TopicPartition]deletion {
	request := kmsg.NewPtrDeleteRecordsRequest()
	request.TimeoutMillis = 30_000
	ends := make(map[kafka.TopicPartition]deletion)
	for name, partitions := range offsets {
		topic := kmsg.DeleteRecordsRequestTopic{Topic: name}
		for number, offset := range partitions {
			partition := kmsg.DeleteRecordsRequestTopicPartition{Partition: number, Offset: offset.At}
			topic.Partitions = append(topic.Partitions, partition)
			ends[kafka.TopicPartition{Topic: name, Partition: number}] = deletion{err: errors.New("no broker answered for it")}
		}
		request.Topics = append(request.Topics, topic)
	}
	for _, shard := range client.RequestSharded(ctx, request) {
		if shard.Err != nil {
			for _, topic := range shard.Req.(*kmsg.DeleteRecordsRequest).Topics {
				for _, p := range topic.Partitions {
					ends[kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = deletion{err: shard.Err}
				}
			}
			continue
		}
		for _, topic := range shard.Resp.(*kmsg.DeleteRecordsResponse).Topics {
			for _, p := range topic.Partitions {
				ends[kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = deletion{p.LowWatermark, kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	return ends
}

// parseDeletions reads the offset file of kafka-delete-records, version 1:
//
//	{"partitions": [{"topic": "foo", "partition": 1, "offset": 1}], "version": 1}
func parseDeletions(data string) (kadm.Offsets, error) {
	var file struct {
		Version    *textfile.Int64
		Partitions *[]struct {
			Topic     *string
			Partition *textfile.Int32
			Offset    *textfile.Int64
		}
	}
	if err := textfile.JSON(data, &file); err != nil {
		return nil, fmt.Errorf("The input string is not a valid JSON (%w)", err)
	}
	if file.Version != nil && *file.Version != 1 {
		return nil, fmt.Errorf("Not supported version field value %d", *file.Version)
	}
	if file.Partitions == nil {
		return nil, fmt.Errorf("Missing partitions field")
	}
	offsets := make(kadm.Offsets)
	var twice []kafka.TopicPartition
	for i, p := range *file.Partitions {
		if p.Topic == nil || p.Partition == nil || p.Offset == nil {
			return nil, fmt.Errorf("entry %d of partitions needs a topic, a partition and an offset", i)
		}
		tp := kafka.TopicPartition{Topic: *p.Topic, Partition: int32(*p.Partition)}
		if _, ok := offsets.Lookup(tp.Topic, tp.Partition); ok && !slices.Contains(twice, tp) {
			twice = append(twice, tp)
		}
		offsets.AddOffset(tp.Topic, tp.Partition, int64(*p.Offset), -1)
	}
	if len(twice) > 0 {
		return nil, fmt.Errorf("Offset json file contains duplicate topic partitions: %s", joinPartitions(twice))
	}
	return offsets, nil
}
