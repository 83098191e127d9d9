package task

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
)

// KeySchemas durably stores a digest of the key schema of each topic. Otherwise a schema change could go unnoticed: 1. a sink reads a part of its
// backlog, 2. it restarts, 3. it sees only keys with the new schema, and does not notice that they are in other partitions. The same store holds
// the entries of withheld_stored.go and renamed.go.
type KeySchemas interface {
	Load(name string) (digest string)
	Store(ctx context.Context, name, digest string) error
}

// checkKeySchema reports a new schema for the keys of change events, as after int to bigint. The bytes of a key include its schema or the
// schema's id, so the row moves to another partition, and its new records have no order with the old ones.
func (r *sink) checkKeySchema(ctx context.Context, m connect.Mark, s *connect.Schema) {
	const maxRemembered = 16
	if r.KeySchemas == nil || s == nil || s.Name() != "Key" && !strings.HasSuffix(s.Name(), ".Key") {
		return
	}
	name := m.Origin() + " " + s.Name() // tables with different keys may share a topic
	topic, digest, seen := m.TopicPartition().Topic, keyDigest(s), r.keys[name]
	if len(seen) >= maxRemembered || slices.Contains(seen, digest) {
		return
	}
	r.keys[name] = append(seen, digest)
	ctx, cancel := context.WithTimeout(ctx, storeOverdue)
	defer cancel()
	if count, err := (sinkHost{r}).PartitionCount(ctx, topic); err == nil && count == 1 {
		return
	}
	stored := r.KeySchemas.Load(name)
	if len(seen) > 0 || stored != "" && stored != digest {
		// Verdict: elsewhere: Kafka has deleted the records, or their producer has changed or left out something.
		r.Losses.Report(connect.Loss{Subject: topic, Cause: "key schema", Text: fmt.Sprintf("The schema of the keys of %s has changed "+
			"(record %s), which moves rows to other partitions. The sink may have applied their changes out of order. "+
			"For a JDBC sink, run `millrace capture verify --repair`; otherwise compare the copy with its source.", topic, m)})
	}
	_, err := r.Losses.Flush(ctx)
	if err == nil && stored != digest {
		err = r.KeySchemas.Store(ctx, name, digest)
	}
	if err != nil && r.stop.Err() == nil {
		// Verdict: harmless.
		r.Log.Warn("cannot store the key schema of a topic, so the sink may not detect a later change of the key; check that the worker "+
			"can write to its internal topics", "topic", topic, "err", err)
	}
}

// keyDigest is a hash of the fields. Digests are stored. A header's logical types do not change the bytes of a key.
func keyDigest(s *connect.Schema) string {
	type key struct{}
	return s.Cached(key{}, func() any {
		var parts []string
		for _, f := range s.Fields() {
			parts = append(parts, f.Name+":"+convert.WithoutSupplement(f.Schema).JSON())
		}
		return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(strings.Join(parts, ","))))
	}).(string)
}
