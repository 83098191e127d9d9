package client

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// ProducerConfig is what the properties of a producer say, with Kafka's defaults.
type ProducerConfig struct {
	BatchSize       int           // batch.size: bytes of a batch; a larger record is sent alone
	RequestSize     int           // max.request.size: bytes of a record, and of a request
	BufferMemory    int           // buffer.memory: bytes of records that are not acknowledged
	Linger          time.Duration // linger.ms: how long a record waits for others of its batch
	RequestTimeout  time.Duration // request.timeout.ms
	DeliveryTimeout time.Duration // delivery.timeout.ms; 0 is no bound
	MaxBlock        time.Duration // max.block.ms: how long a record waits for a topic or for memory; 0 is no bound
	Backoff         time.Duration // retry.backoff.ms
	Retries         int           // retries: how often a batch that a broker refused is sent again
	InFlight        int           // max.in.flight.requests.per.connection
	Acks            kgo.Acks      // acks
	Unacknowledged  bool          // acks=0
	Idempotent      bool          // enable.idempotence
	Codec           record.Codec  // compression.type
	Level           int           // of the codec
	RoundRobin      bool          // partitioner.class=…RoundRobinPartitioner
	IgnoreKeys      bool          // partitioner.ignore.keys
}

// ProducerConfig reads the properties of a producer: each is valid, or refused by its name.
func (p Properties) ProducerConfig() (c ProducerConfig, err error) {
	if err := p.RefuseClasses(); err != nil {
		return c, err
	}
	if id := p["transactional.id"]; id != "" {
		return c, fmt.Errorf("transactional.id is %q, and cannot be set here: leave it out", id)
	}
	v := values{Properties: p}
	size := func(key string, otherwise int64) int { return int(v.number(key, 0, math.MaxInt32, otherwise)) }
	c = ProducerConfig{
		BatchSize: size("batch.size", 16384), RequestSize: size("max.request.size", 1<<20), BufferMemory: int(v.number("buffer.memory", 0, math.MaxInt, 32<<20)),
		Linger: v.duration("linger.ms", 5*time.Millisecond), RequestTimeout: v.duration("request.timeout.ms", 30*time.Second),
		DeliveryTimeout: v.duration("delivery.timeout.ms", 2*time.Minute), MaxBlock: v.duration("max.block.ms", time.Minute),
		Backoff: max(v.duration("retry.backoff.ms", 100*time.Millisecond), time.Millisecond),
		Retries: size("retries", math.MaxInt32), InFlight: int(v.number("max.in.flight.requests.per.connection", 1, math.MaxInt32, 5)),
		IgnoreKeys: v.yes("partitioner.ignore.keys", false),
	}
	v.acknowledgements(&c)
	v.partitioner(&c)
	v.codec(&c)
	return c, v.err
}

// acknowledgements reads acks and enable.idempotence. A producer is idempotent where the other properties allow it, as Kafka's is.
func (v *values) acknowledgements(c *ProducerConfig) {
	acks := v.word("acks", "all", "-1", "1", "0")
	switch acks {
	case "1":
		c.Acks = kgo.LeaderAck()
	case "0":
		c.Acks, c.Unacknowledged = kgo.NoAck(), true
	default:
		c.Acks, acks = kgo.AllISRAcks(), "all"
	}
	wanted := v.yes("enable.idempotence", true)
	c.Idempotent = wanted && acks == "all" && c.InFlight <= 5 && c.Retries > 0
	if wanted && !c.Idempotent && v.Properties["enable.idempotence"] != "" {
		v.fail(fmt.Errorf("enable.idempotence needs acks=all, which is %s, retries above 0 and max.in.flight.requests.per.connection up to 5", acks))
	}
}

// partitioner reads partitioner.class.
func (v *values) partitioner(c *ProducerConfig) {
	class := v.Properties["partitioner.class"]
	switch class[strings.LastIndexByte(class, '.')+1:] {
	case "", "null", "DefaultPartitioner": // Kafka had a class for what is now its default
	case "RoundRobinPartitioner":
		c.RoundRobin = true
	case "UniformStickyPartitioner":
		c.IgnoreKeys = true
	default:
		v.fail(fmt.Errorf("partitioner.class is %q; this client has RoundRobinPartitioner, and Kafka's default where the property is left out", class))
	}
}

// codecLevels are the minimum and the maximum level of the codecs that have levels (KIP-390).
var codecLevels = map[record.Codec][2]int64{record.CodecGzip: {-1, 9}, record.CodecLz4: {1, 17}, record.CodecZstd: {-131072, 22}}

// codec reads compression.type and the level of that codec.
func (v *values) codec(c *ProducerConfig) {
	name := v.word("compression.type", "none", "gzip", "snappy", "lz4", "zstd")
	c.Codec, _ = record.ParseCodec(name)
	c.Level = record.LevelDefault
	key := "compression." + name + ".level"
	if levels, has := codecLevels[c.Codec]; has && v.Properties[key] != "" {
		if c.Level = int(v.number(key, levels[0], levels[1], 0)); c.Codec == record.CodecGzip && c.Level == 0 {
			v.fail(fmt.Errorf("%s is 0; it is from 1 to 9, or -1", key))
		}
	}
}

// RefuseClasses refuses Java classes that would change the records.
func (p Properties) RefuseClasses() error {
	if classes := strings.TrimSpace(p["interceptor.classes"]); classes != "" && !p.monitored() {
		return fmt.Errorf("interceptor.classes is %q; this client runs no Java classes: leave it out", classes)
	}
	return nil
}

// monitored reports whether the interceptors are Confluent's, which count records and change none.
func (p Properties) monitored() bool {
	for class := range strings.SplitSeq(p["interceptor.classes"], ",") {
		if !strings.HasPrefix(strings.TrimSpace(class), "io.confluent.monitoring.clients.interceptor.Monitoring") {
			return false
		}
	}
	return true
}

// Writer translates the properties of a producer, on top of Options, for a program that writes with kgo and may choose partitions (see Chosen). One
// request at a time keeps the order of records where idempotence does not.
func (p Properties) Writer() ([]kgo.Opt, error) {
	c, err := p.Over(Properties{"max.in.flight.requests.per.connection": "1"}).ProducerConfig()
	if err != nil {
		return nil, err
	}
	options := append(c.options(c.RequestSize), kgo.RecordPartitioner(Chosen(c.Partitioner())))
	if !c.Idempotent {
		options = append(options, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(c.Acks), kgo.MaxProduceRequestsInflightPerBroker(c.InFlight))
	}
	return options, nil
}

// Transactional is Writer for a producer that writes in transactions, by the id that transactional.id names. A batch has batch.size bytes, and more
// for a value of the given size.
func (p Properties) Transactional(size int) ([]kgo.Opt, error) {
	plain := maps.Clone(p)
	delete(plain, "transactional.id")
	c, err := plain.ProducerConfig()
	if err != nil {
		return nil, err
	}
	if !c.Idempotent {
		return nil, errors.New("transactions need acks=all and enable.idempotence")
	}
	v := values{Properties: p}
	const around = 512 // bytes of a batch and a record in addition to the value
	options := append(c.options(min(max(c.BatchSize, size+around), c.RequestSize)), kgo.TransactionalID(p["transactional.id"]),
		kgo.TransactionTimeout(v.duration("transaction.timeout.ms", time.Minute)))
	return options, v.err
}

// options returns those of kgo, whose batches have up to batch bytes.
func (c ProducerConfig) options(batch int) []kgo.Opt {
	codec := map[record.Codec]kgo.CompressionCodec{record.CodecNone: kgo.NoCompression(), record.CodecGzip: kgo.GzipCompression(), record.CodecSnappy: kgo.SnappyCompression(),
		record.CodecLz4: kgo.Lz4Compression(), record.CodecZstd: kgo.ZstdCompression()}[c.Codec]
	if c.Level != record.LevelDefault {
		codec = codec.WithLevel(c.Level)
	}
	batch = min(max(batch, 512), 1<<29) // what kgo takes
	options := []kgo.Opt{
		kgo.ProducerLinger(min(c.Linger, time.Minute)), kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(int32(batch)),
		kgo.BrokerMaxWriteBytes(int32(max(2*batch, 100<<20))), kgo.ProduceRequestTimeout(max(c.RequestTimeout, 100*time.Millisecond)),
		kgo.MaxBufferedBytes(c.BufferMemory), kgo.MaxBufferedRecords(1 << 20), // a record costs memory in addition to its bytes
		kgo.RecordPartitioner(c.Partitioner()),
	}
	if c.DeliveryTimeout > 0 && c.DeliveryTimeout < forever {
		options = append(options, kgo.WithHooks(deliveryTimeout(c.DeliveryTimeout)))
	}
	return options
}

// Partitioner returns what partitioner.class and partitioner.ignore.keys choose.
func (c ProducerConfig) Partitioner() kgo.Partitioner {
	switch {
	case c.RoundRobin:
		return kgo.RoundRobinPartitioner()
	case c.IgnoreKeys:
		return kgo.StickyPartitioner()
	}
	return kgo.StickyKeyPartitioner(nil)
}
