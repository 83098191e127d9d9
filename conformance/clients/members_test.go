package clients

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	confluent "github.com/confluentinc/confluent-kafka-go/v2/kafka"
	segmentio "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/process"
)

// position is where a record is in its topic.
type position struct {
	partition int32
	offset    int64
}

// member joins the group that has the name of a topic, reads at least n records, commits them and leaves.
type member func(ctx context.Context, addr, topic string, n int) ([]position, error)

// members has one for each client, by its name.
func members(t *testing.T) map[string]member {
	return map[string]member{
		"franz-go": franzMember, "sarama": saramaMember, "kafka-go": segmentioMember, "confluent-kafka-go": confluentMember, "kcat": kcatMember,
		"java":             javaDriver(func() string { return oracle.ClassPath(t, "broker") }).member,
		"confluent-kafka":  pythonDriver("confluent").member,
		"aiokafka":         pythonDriver("aiokafka").member,
		"kafkajs":          nodeDriver("kafkajs").member,
		"kafka-python-2.0": pythonDriver("kafkapython20").member,
	}
}

func franzMember(ctx context.Context, addr, topic string, n int) (read []position, err error) {
	c, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for len(read) < n {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return read, err
		}
		fetches.EachRecord(func(r *kgo.Record) { read = append(read, position{r.Partition, r.Offset}) })
	}
	return read, c.CommitUncommittedOffsets(ctx)
}

// saramaClaims passes on the records of a member.
type saramaClaims struct {
	saramaGroup
	read chan position
}

func (c saramaClaims) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		s.MarkMessage(m, "")
		c.read <- position{m.Partition, m.Offset}
	}
	return nil
}

func saramaMember(ctx context.Context, addr, topic string, n int) (read []position, err error) {
	config := saramaConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup([]string{addr}, topic, config)
	if err != nil {
		return nil, err
	}
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	claims := saramaClaims{read: make(chan position)}
	go func() {
		defer close(claims.read)
		for err == nil && ctx.Err() == nil {
			err = group.Consume(ctx, []string{topic}, claims) // it commits at the end
		}
	}()
	for p := range claims.read {
		if read = append(read, p); len(read) == n {
			enough()
		}
	}
	return read, errors.Join(err, group.Close())
}

func segmentioMember(ctx context.Context, addr, topic string, n int) (read []position, err error) {
	r := segmentio.NewReader(segmentio.ReaderConfig{Brokers: []string{addr}, GroupID: topic, Topic: topic, MaxWait: time.Second})
	defer r.Close()
	for len(read) < n {
		m, err := r.ReadMessage(ctx) // which commits it
		if err != nil {
			return read, err
		}
		read = append(read, position{int32(m.Partition), m.Offset})
	}
	return read, nil
}

func confluentMember(_ context.Context, addr, topic string, n int) (read []position, err error) {
	c, err := confluent.NewConsumer(&confluent.ConfigMap{"bootstrap.servers": addr, "group.id": topic, "auto.offset.reset": "earliest",
		"enable.auto.commit": false})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := c.Subscribe(topic, nil); err != nil {
		return nil, err
	}
	for len(read) < n {
		m, err := c.ReadMessage(visitBound)
		if err != nil {
			return read, err
		}
		read = append(read, position{m.TopicPartition.Partition, int64(m.TopicPartition.Offset)})
	}
	_, err = c.Commit()
	return read, err
}

func kcatMember(_ context.Context, addr, topic string, n int) (read []position, err error) {
	out, errOut, err := process.Run(visitBound, "kcat", "-b", addr, "-X", "auto.offset.reset=earliest", "-c", strconv.Itoa(n),
		"-f", "%p %o\n", "-G", topic, topic)
	for line := range strings.Lines(out) {
		var p position
		if _, err := fmt.Sscan(line, &p.partition, &p.offset); err != nil {
			return read, fmt.Errorf("kcat printed %q: %w", line, err)
		}
		read = append(read, p)
	}
	return read, must(out, errOut, err)
}

func (d *driver) member(_ context.Context, addr, topic string, n int) (read []position, err error) {
	line, err := d.line("member", addr, "group="+topic, "topic="+topic, "protocol=classic", "assignor=range", "session=45000",
		"heartbeat=1000", "instance=", "workers=1")
	if err != nil {
		return nil, err
	}
	input, leave := io.Pipe()
	err = process.Pipe(visitBound, input, func(out io.Reader) error {
		defer leave.Close()
		next, committed := make(map[int32]int64), make(map[int32]int64)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var p position
			var at int64
			var event string
			switch fmt.Sscan(lines.Text(), &at, &event, &p.partition, &p.offset); event {
			case "read":
				read, next[p.partition] = append(read, p), p.offset+1
			case "committed":
				committed[p.partition] = p.offset
			}
			if len(read) >= n && maps.Equal(next, committed) {
				leave.Close()
			}
		}
		return nil
	}, line[0], line[1:]...)
	return read, err
}
