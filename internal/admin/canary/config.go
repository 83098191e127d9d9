package canary

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client"
)

// Config describes a test. Numbers and durations are positive unless a field says otherwise.
type Config struct {
	Properties client.Properties // for the producers and consumers
	Options    []kgo.Opt         // connect a client to the cluster

	Prefix       string // of the topics, the group and the transactional id
	Partitions   int32  // of each topic; 0 for two per broker
	Replicas     int16  // or topics.Default
	TopicConfigs map[string]string
	Retention    time.Duration
	Transactions bool // adds a second topic
	Keep         bool // leaves the topics and the group in the cluster

	Rate            int // records per second, in all topics together
	RecordSize      int32
	LargeRecordSize int32 // of one record in largeRecordInterval; 0 for none

	Duration        time.Duration // 0 for no end
	Timeout         time.Duration // for the start, and for each step of the final check
	OutageThreshold time.Duration

	// Notify receives a sentence for the start, each outage, and the first violations. It must not call the Test.
	Notify func(string)
}

const (
	largeRecordInterval = 1000
	defaultBatchBytes   = 1_000_000
	batchOverheadBytes  = 1024
)

func (c *Config) maxRecordSize() int { return int(max(c.RecordSize, c.LargeRecordSize)) }

func (c *Config) maxBatchBytes() int {
	return max(defaultBatchBytes, c.maxRecordSize()+batchOverheadBytes)
}

// maxAge leaves a quarter of the retention for the difference between the clocks of this machine and the brokers.
func (c *Config) maxAge() time.Duration { return c.Retention / 4 * 3 }

func (c *Config) rereadInterval() time.Duration { return c.Retention / 6 }

// topicConfigs overrides those defaults of the brokers that would delete records early.
func (c *Config) topicConfigs() map[string]string {
	retention := strconv.FormatInt(c.Retention.Milliseconds(), 10)
	configs := map[string]string{"cleanup.policy": "delete", "retention.bytes": "-1", "retention.ms": retention, "segment.ms": retention}
	if size := c.maxBatchBytes(); size > defaultBatchBytes {
		configs["max.message.bytes"] = strconv.Itoa(size)
	}
	maps.Copy(configs, c.TopicConfigs)
	return configs
}

// clientOptions has the options for each role of a client.
type clientOptions struct{ producer, transactional, consumer []kgo.Opt }

func (c *Config) clientOptions(transactionalID string) (clientOptions, error) {
	p := c.Properties.Over(client.Properties{
		"delivery.timeout.ms":       "0",
		"max.request.size":          strconv.Itoa(c.maxBatchBytes()),
		"max.partition.fetch.bytes": "262144",
	})
	p = client.Properties{"isolation.level": "read_committed", "auto.offset.reset": "earliest", "allow.auto.create.topics": "false"}.Over(p)
	switch config, err := p.ProducerConfig(); {
	case err != nil:
		return clientOptions{}, err
	case !config.Idempotent:
		return clientOptions{}, errors.New("the test needs acks=all and enable.idempotence, without which loss and duplicates are allowed")
	case min(config.RequestSize, config.BufferMemory) < c.maxRecordSize()+batchOverheadBytes:
		return clientOptions{}, fmt.Errorf("max.request.size or buffer.memory is too small for records of %d bytes", c.maxRecordSize())
	}
	producer, producerErr := p.Writer()
	transactional, transactionalErr := client.Properties{"transactional.id": transactionalID}.Over(p).Transactional(c.maxRecordSize())
	consumer, consumerErr := p.Consumer()

	base := slices.Concat(c.Options, []kgo.Opt{kgo.AlwaysRetryEOF(), kgo.DisableClientMetrics()})
	writing := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1)}
	return clientOptions{
		producer:      slices.Concat(base, producer, writing),
		transactional: slices.Concat(base, transactional, writing),
		consumer:      slices.Concat(base, consumer),
	}, errors.Join(producerErr, transactionalErr, consumerErr)
}
