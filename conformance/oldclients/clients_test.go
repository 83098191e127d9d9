package oldclients

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// perCodec is how many records are written with each codec.
const perCodec = 200

type client struct {
	library, version, protocol string
	lastCodec                  record.Codec // it has all codecs up to this one
	install                    installer
}

var clients = []client{
	{"Java", "0.10.2.2", "", record.CodecLz4, java},
	{"Java", "0.11.0.3", "", record.CodecLz4, java},
	{"Java", "1.1.1", "", record.CodecLz4, java},
	{"Java", "2.0.1", "", record.CodecLz4, java},
	{"Java", "2.3.1", "", record.CodecZstd, java},
	{"Java", "2.8.2", "", record.CodecZstd, java},
	{"librdkafka", "0.11.6", "", record.CodecLz4, librdkafka},
	{"librdkafka", "0.11.6", "0.9.0", record.CodecLz4, librdkafka},
	{"librdkafka", "1.5.0", "", record.CodecZstd, librdkafka},
	{"kafka-python", "1.4.7", "", record.CodecLz4, kafkaPython},
	{"kafka-python", "2.0.2", "", record.CodecLz4, kafkaPython},
	{"kafka-python", "2.0.2", "0.10.1", record.CodecLz4, kafkaPython},
	{"kafka-python", "2.0.2", "0.9", record.CodecLz4, kafkaPython},
	{"kafka-python", "2.0.2", "0.8.2", record.CodecLz4, kafkaPython},
	{"sarama", "1.26.4", "", record.CodecSnappy, goDriver("sarama")},
	{"sarama", "1.38.1", "", record.CodecLz4, goDriver("sarama")},
	{"kafka-go", "0.3.5", "", record.CodecLz4, goDriver("kafka-go")},
	{"kafka-go", "0.4.38", "", record.CodecLz4, goDriver("kafka-go")},
	{"kafka-node", "5.0.0", "", record.CodecGzip, nodeDriver("kafka-node")},
	{"KafkaJS", "1.15.0", "", record.CodecSnappy, nodeDriver("kafkajs")},
}

var compressions = []kgo.CompressionCodec{
	kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, addr string, options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(addr))...)
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestTheManualListsTheClients(t *testing.T) {
	page, err := os.ReadFile("../../docs/start/limits.md")
	check(t, err)
	for _, c := range clients {
		if !regexp.MustCompile(`(?m)^\| ` + c.library + ` \|.* ` + regexp.QuoteMeta(c.version)).Match(page) {
			t.Errorf("the manual lacks %s %s", c.library, c.version)
		}
	}
}

func TestProduceConsumeAndCommit(t *testing.T) {
	settings := map[string]string{"offsets.topic.num.partitions": "1"}
	var addr string
	if os.Getenv("CLIENT_SERVER") == "kafka" {
		addr = oracle.StartWithZooKeeper(t, "broker-3.9", settings)
	} else {
		addr = node.Start(t, settings).Addr
	}
	for _, c := range clients {
		topic := strings.TrimSuffix(c.library+"-"+c.version+"-"+c.protocol, "-")
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			c.play(t, addr, topic)
		})
	}
}

func (c client) play(t *testing.T, addr, topic string) {
	command := c.install(t, c.version)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	admin := kadm.NewClient(connect(t, addr))
	_, err := admin.CreateTopic(ctx, 1, 1, nil, topic)
	check(t, err)
	var codecs, keys []string
	for codec := range c.lastCodec + 1 {
		codecs = append(codecs, codec.String())
		var records []*kgo.Record
		for i := range perCodec {
			key := fmt.Sprintf("%v-%d", codec, i)
			keys = append(keys, key)
			r := kgo.KeyStringRecord(key, strings.Repeat(key, 20))
			r.Topic, r.Headers = topic, []kgo.RecordHeader{{Key: "from", Value: []byte("a current client")}}
			records = append(records, r)
		}
		check(t, connect(t, addr, kgo.ProducerBatchCompression(compressions[codec])).ProduceSync(ctx, records...).FirstErr())
	}
	total := 2 * len(keys)
	command = slices.Concat(command, []string{addr, topic, strings.Join(codecs, ","), fmt.Sprint(perCodec), fmt.Sprint(total)},
		strings.Fields(c.protocol))
	out, errOut, err := process.Run(2*time.Minute, command[0], command[1:]...)
	printed := strings.Split(strings.TrimSpace(out), "\n")
	if err != nil || len(printed) != total {
		t.Fatalf("%d of %d records were read: %v\n%s", len(printed), total, err, errOut)
	}
	reader := connect(t, addr, kgo.ConsumeTopics(topic))
	for offset := 0; offset < total; {
		fetches := reader.PollRecords(ctx, total-offset)
		check(t, fetches.Err())
		for _, r := range fetches.Records() {
			key := keys[offset%len(keys)]
			want := fmt.Sprintf("%d %s %s", offset, key, strings.Repeat(key, 20))
			stored, codec := fmt.Sprintf("%d %s %s", r.Offset, r.Key, r.Value), record.Codec(r.Attrs.CompressionType())
			if printed[offset] != want || stored != want || !strings.HasPrefix(key, codec.String()) {
				t.Fatalf("want %q\nread %q\nstored with %v: %q", want, printed[offset], codec, stored)
			}
			offset++
		}
	}
	committed, err := admin.FetchOffsets(ctx, topic)
	check(t, err)
	if at, _ := committed.Lookup(topic, 0); at.At != int64(total) {
		t.Errorf("the committed offset is %d, want %d", at.At, total)
	}
}
