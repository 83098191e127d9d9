package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
)

// In provenance mode (active-active replication), one goroutine for each source fetches records while a single writer commits them to the
// target. This file is the fetching side. It splits each poll into chunks of similar size, so that a queue with a fixed number of slots
// bounds the memory.

// The queue has queueSlots slots, each of which stands for chunkBytes of records.
const (
	chunkBytes = 256 << 10
	queueSlots = 96
	// recordOverhead is the memory that a record and its copy need in addition to their keys, values and headers.
	recordOverhead = 500
)

// fetchedChunk is a part of the result of one poll of a source.
type fetchedChunk struct {
	from    *sourceFlow
	records []*kgo.Record
	errors  []kgo.FetchError
	bytes   int
}

// chunksOf splits the result of a poll into chunks, each of which takes one slot of the queue. A record that is larger than a slot is
// followed by empty chunks, which occupy the further slots that it needs.
func chunksOf(from *sourceFlow, polled live.Polled) (all []fetchedChunk) {
	if len(polled.Errors) > 0 {
		all = append(all, fetchedChunk{from: from, errors: polled.Errors})
	}
	records := polled.Fetches.Records()
	first, size := 0, 0
	for i, r := range records {
		size += recordOverhead + len(r.Key) + len(r.Value)
		for _, h := range r.Headers {
			size += len(h.Key) + len(h.Value)
		}
		if size < chunkBytes && i < len(records)-1 {
			continue
		}
		all = append(all, fetchedChunk{from: from, records: records[first : i+1], bytes: size})
		for range size/chunkBytes - 1 {
			all = append(all, fetchedChunk{from: from})
		}
		first, size = i+1, 0
	}
	return all
}

// read fetches the records of a source and sends them to the queue, until ctx ends or a topic is recreated or gets more partitions.
func (c *provenanceCopier) read(ctx context.Context, source *sourceFlow, to chan<- fetchedChunk) error {
	gate := source.flow.gate(source.reader)
	for ctx.Err() == nil {
		polled := gate.Poll(ctx, 10_000)
		for _, n := range polled.Notices {
			if n.Kind == live.Replaced || n.Kind == live.Grown {
				// Verdict: harmless.
				c.log.Warn(n.String(), "from", source.alias)
				return errRestartCopying
			}
			if errors.Is(n.Err, kerr.SaslAuthenticationFailed) {
				// Verdict: harmless.
				c.log.Warn(n.String(), "from", source.alias)
			}
		}
		for _, fetch := range polled.Fetches {
			for _, t := range fetch.Topics { // the records of a recreated topic would get the old topic's id as their origin
				if id := kadm.TopicID(t.TopicID); id != (kadm.TopicID{}) && id != source.topics[t.Topic].ID {
					return fmt.Errorf("the topic %s of %s was deleted and created again", t.Topic, source.alias)
				}
			}
		}
		polled.Errors = slices.DeleteFunc(polled.Errors, func(e kgo.FetchError) bool { return kerr.IsRetriable(e.Err) })
		for _, a := range chunksOf(source, polled) {
			select {
			case to <- a:
			case <-ctx.Done():
				return nil
			}
		}
	}
	return nil
}
