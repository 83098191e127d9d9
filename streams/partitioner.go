package streams

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Partitioner returns the partition of an encoded key, from 0 to partitions-1. It never gets a null key, and several goroutines may
// call it at once.
type Partitioner func(key []byte, partitions int) int

// Murmur2 is the default partitioner: that of Kafka's Java client and of franz-go.
func Murmur2(key []byte, partitions int) int {
	return murmur2.Partition(&kgo.Record{Key: append([]byte{}, key...)}, partitions)
}

// murmur2 keeps state only for null keys, which it never gets. franz-go does not export the hash itself.
var murmur2 = kgo.StickyKeyPartitioner(nil).ForTopic("")

// CRC32 is the default partitioner of librdkafka, and so of confluent-kafka-go, confluent-kafka-python and kcat.
func CRC32(key []byte, partitions int) int { return int(crc32.ChecksumIEEE(key) % uint32(partitions)) }

// FNV1a is the default partitioner of Sarama, and the Hash balancer of kafka-go.
func FNV1a(key []byte, partitions int) int {
	return kgo.SaramaCompatHasher(func(key []byte) uint32 {
		h := fnv.New32a()
		h.Write(key)
		return h.Sum32()
	})(key, partitions)
}

// PartitionBy names the partitioner of a topic. For a source it says how the producers place the keys; queries, and the repartition
// topics that are joined with the source, then follow it. For To it places the results.
func PartitionBy(p Partitioner) Option { return func(o *options) { o.partitioner = &p } }

func (o options) partitionerOrNil() Partitioner {
	if o.partitioner == nil {
		return nil
	}
	return *o.partitioner
}

// place returns the partition of a key, by Murmur2 if p is nil. After a panic it returns -1, which the callers report.
func (p Partitioner) place(key []byte, partitions int32) (partition int32) {
	if p == nil {
		p = Murmur2
	}
	defer func() {
		if recover() != nil {
			partition = -1
		}
	}()
	return int32(p(key, int(partitions)))
}

// agrees reports whether two partitioners place some sample keys alike. Go cannot compare functions.
func (p Partitioner) agrees(other Partitioner) bool {
	for n := range 32 {
		if key := fmt.Appendf(nil, "%08d", n); p.place(key, 60) != other.place(key, 60) {
			return false
		}
	}
	return true
}

// sharePartitioners gives a partitioner to all nodes that must agree on it: co-partitioned sources, and the sinks of one topic.
func (t *Topology) sharePartitioners() error {
	for _, n := range t.where(func(n *node) bool { return n.partitioner != nil }) {
		peers := t.where(func(sink *node) bool { return sink.source == nil && sink.topic == n.topic })
		if n.source != nil {
			peers = t.copartitioned(n)
		}
		for _, peer := range peers {
			if peer.partitioner != nil && !peer.partitioner.agrees(n.partitioner) {
				return fmt.Errorf("topics %s (%s) and %s (%s) must be co-partitioned, but have different partitioners: "+
					"name the same one, or put Repartition behind one of the sources", n.topic, n.name, peer.topic, peer.name)
			}
			peer.partitioner = n.partitioner
		}
	}
	return nil
}

// keylessRun is how many bytes of results without a key go to one partition in a row, as with batch.size of Kafka's producer.
const keylessRun = 16 << 10

// partitioner places the results for a topic. Record.Partition has the partition, or -1 less the bytes of the window at the key's end.
func (i *instance) partitioner(topic string) func(*kgo.Record, int) int {
	var hasher kgo.PartitionerHasher
	for _, n := range i.top.nodes {
		if n.partitioner != nil && (n.internal || n.source == nil) && i.name(n.topic, n.internal) == topic {
			hasher = func(key []byte, partitions int) int { return int(n.partitioner.place(key, int32(partitions))) }
		}
	}
	byKey, plain := kgo.StickyKeyPartitioner(hasher).ForTopic(topic), new(kgo.Record)
	keyless := uint64(rand.Uint32())
	return func(r *kgo.Record, n int) int { // kgo makes one call at a time for a topic
		switch {
		case r.Partition >= 0:
			return int(r.Partition)
		case r.Key == nil:
			keyless += uint64(min(len(r.Value)+recordOverhead, keylessRun))
			return int(keyless / keylessRun % uint64(n))
		}
		plain.Key = r.Key[:len(r.Key)+1+int(r.Partition)]
		return byKey.Partition(plain, n)
	}
}

// checkedKeys is how many keys of a partition checkPlacement looks at, at most once a second.
const checkedKeys = 32

// checkPlacement warns if fetched keys are not in the partition where joins and queries look for them.
func (w *worker) checkPlacement(in *input) {
	partitions := w.partitions[in.topic]
	if in.node.internal || partitions < 2 || len(w.shapes[in.topic]) == 0 || len(in.records) == 0 || time.Since(in.checked) < time.Second {
		return
	}
	in.checked = time.Now()
	records, window := in.records[max(0, len(in.records)-checkedKeys):], in.node.windowBytes()
	misplaced := func(p Partitioner) int {
		return slices.IndexFunc(records, func(r *kgo.Record) bool {
			return len(r.Key) > window && p.place(r.Key[:len(r.Key)-window], partitions) != in.partition
		})
	}
	at := misplaced(in.node.partitioner)
	if at < 0 {
		return
	}
	var fitting []string
	for name, p := range map[string]Partitioner{"streams.Murmur2": Murmur2, "streams.CRC32": CRC32, "streams.FNV1a": FNV1a} {
		if misplaced(p) < 0 {
			fitting = append(fitting, name)
		}
	}
	slices.Sort(fitting)
	w.app.counts.misplaced.Add(1)
	// Verdict: elsewhere: The producer, an upstream task or an operator has broken the order, the partitioning or the changelog.
	w.app.warn(in.topic, "streams: a record is in a different partition than this application's partitioner computes for its key, so "+
		"joins and queries can miss the record. Set the producer's partitioner with streams.PartitionBy (guess lists the partitioners "+
		"that fit the records), or add Repartition",
		"topic", in.topic, "partition", in.partition, "offset", records[at].Offset, "guess", cmp.Or(strings.Join(fitting, " or "), "none"))
}
