package streams

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/streamscommit"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// checkpoint is a committed offset with its metadata. The package streamscommit has the format. The first byte of an entry's name is its type:
//
//	'c'                              the clock of the input; release 0.6.0 wrote the highest time of its task
//	'o'                              the offset; the cuts do not apply if a tool has moved it and kept the metadata
//	'x' | end i64 | last clock i64   the last offset of a cut
//	's' | changelog u32              window size << 8 | kind, of a store that the partition's records reach
//	'w' | topic                      0; the application writes to that topic. Without a topic: it writes to no others
type checkpoint struct {
	offset      int64 // -1 if the group has none
	time, clock int64
	cuts        []cut
	stores      []storeShape
	outputs     []streamscommit.Entry // only `millrace streams reset` reads them
	author      author
}

// author says who has committed an offset.
type author int

const (
	byTool        author = iota // a reset, or nobody
	byOtherWriter               // Kafka Streams, or this package up to 0.5.0: only the time is known
	byThisPackage
)

// storeShape describes a store, so that the next version of the application can tell whether it still has that store.
type storeShape struct {
	changelog uint32 // see changelogHash
	kind      kind
	size      int64
}

// maxShapes keeps the metadata within the 4096 bytes of offset.metadata.max.bytes.
const maxShapes = 100

func (c checkpoint) metadata() string {
	m := streamscommit.Metadata{Time: c.time}
	add := func(name []byte, value int64) {
		m.Entries = append(m.Entries, streamscommit.Entry{Name: name, Value: value})
	}
	add([]byte{'c'}, c.clock)
	if len(c.cuts) > 0 {
		add([]byte{'o'}, c.offset)
	}
	for _, cut := range c.cuts {
		name := binary.BigEndian.AppendUint64([]byte{'x'}, uint64(cut.end))
		add(binary.BigEndian.AppendUint64(name, uint64(cut.last.clock)), cut.last.offset)
	}
	for _, s := range c.stores[:min(len(c.stores), maxShapes)] {
		add(binary.BigEndian.AppendUint32([]byte{'s'}, s.changelog), s.size<<8|int64(s.kind))
	}
	m.Entries = append(m.Entries, c.outputs...)
	return m.String()
}

// outputs returns the topics to which the application writes its results.
func (t *Topology) outputs() streamscommit.Outputs {
	o := streamscommit.Outputs{Complete: true}
	for _, n := range t.where(func(n *node) bool { return n.source == nil && n.topic != "" && !n.internal }) {
		if n.computed {
			o.Complete = false
		} else if !slices.Contains(o.Topics, n.topic) {
			o.Topics = append(o.Topics, n.topic)
		}
	}
	return o
}

// parseCheckpoint reads the metadata of an offset. It ignores what it does not understand, since any tool may commit offsets.
func parseCheckpoint(offset int64, metadata string) checkpoint {
	c := checkpoint{offset: offset, time: -1, clock: -1}
	m, ok := streamscommit.Parse(metadata)
	if !ok || m.ByReset {
		return c
	}
	number := func(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }
	c.time, c.author = m.Time, byOtherWriter
	moved := true
	for _, entry := range m.Entries {
		name, size, value := entry.Name, len(entry.Name), entry.Value
		switch {
		case string(name) == "c":
			c.clock, c.author = value, byThisPackage
		case string(name) == "o":
			moved = value != offset
		case name[0] == 'x' && size == 17 && !moved:
			c.cuts = append(c.cuts, cut{number(name[1:]), rank{number(name[9:]), value}})
		case name[0] == 's' && size == 5:
			c.stores = append(c.stores, storeShape{binary.BigEndian.Uint32(name[1:]), kind(value & 0xff), value >> 8})
		}
	}
	return c
}

// stability says what a request for offsets does about an open transaction that has newer ones.
type stability bool

const (
	lastCommitted stability = false // it returns the older offsets
	stable        stability = true  // it fails with UNSTABLE_OFFSET_COMMIT
)

// checkpoints returns what the application has committed in some partitions, or in all if none is given.
func (i *instance) checkpoints(ctx context.Context, partitions []kafka.TopicPartition, s stability) (map[kafka.TopicPartition]checkpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	request, all := kmsg.NewPtrOffsetFetchRequest(), map[kafka.TopicPartition]checkpoint{}
	request.Group, request.RequireStable = i.config.ApplicationID, bool(s)
	for n, tp := range partitions {
		if n == 0 || partitions[n-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.OffsetFetchRequestTopic{Topic: tp.Topic})
		}
		topic := &request.Topics[len(request.Topics)-1]
		topic.Partitions = append(topic.Partitions, tp.Partition)
		all[tp] = parseCheckpoint(-1, "")
	}
	response, err := request.RequestWith(ctx, i.client)
	if err == nil && response.ErrorCode != kerr.GroupIDNotFound.Code {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("the committed offsets of the group %s: %w", i.config.ApplicationID, err)
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("the committed offset in partition %d of %s: %w", p.Partition, topic.Topic, err)
			}
			if p.Offset >= 0 {
				all[kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = parseCheckpoint(p.Offset, *cmp.Or(p.Metadata, new("")))
			}
		}
	}
	return all, nil
}

// awaitCheckpoints is checkpoints, but waits for open transactions, and for a coordinator that a new cluster has yet to start.
func (i *instance) awaitCheckpoints(ctx context.Context, partitions []kafka.TopicPartition, s stability) (map[kafka.TopicPartition]checkpoint, error) {
	for began, backoff := time.Now(), retry.Between(20*time.Millisecond, time.Second); ; {
		all, err := i.checkpoints(ctx, partitions, s)
		if !errors.Is(err, kerr.UnstableOffsetCommit) && (!kerr.IsRetriable(err) || time.Since(began) > 30*time.Second) {
			return all, err
		}
		if err := backoff.Wait(ctx); err != nil {
			return nil, err
		}
	}
}
