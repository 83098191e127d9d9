package mirror

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// indexTopic is the compacted topic of a region that says where the records of each origin are in its partitions; see index.go. It is written in
// the transactions of the copies, so that it has no holes.
const indexTopic = "mm2-provenance-index.internal"

// originText names an origin in the key of a block.
func originText(s provenance.Source) string {
	return url.PathEscape(s.Cluster) + "/" + url.PathEscape(s.TopicID)
}

func parseOrigin(text string) (s provenance.Source, err error) {
	cluster, id, is := strings.Cut(text, "/")
	if !is {
		return s, fmt.Errorf("%q is not a valid origin", text)
	}
	if s.Cluster, err = url.PathUnescape(cluster); err == nil {
		s.TopicID, err = url.PathUnescape(id)
	}
	return s, err
}

// origin is whose records a block is about.
type origin struct {
	connect.TopicPartition
	provenance.Source
}

// blocks are the last of each origin, and which of them have changed since they were written.
type blocks struct {
	last    map[origin]*block
	changed map[origin]bool
}

// add notes where a copy is. write gets the blocks that are full.
func (s *blocks) add(tp connect.TopicPartition, o provenance.Origin, down int64, write func(*kgo.Record)) {
	if s.last == nil {
		s.last, s.changed = map[origin]*block{}, map[origin]bool{}
	}
	at := origin{tp, o.Source}
	b := s.last[at]
	if b == nil {
		b = &block{place: place{tp, originText(o.Source)}}
		s.last[at] = b
	}
	if !b.add(o.Epoch, o.Offset, down) {
		if s.changed[at] {
			write(b.record())
		}
		b.runs = nil
		b.add(o.Epoch, o.Offset, down)
	}
	s.changed[at] = true
}

// flush writes the blocks that have changed.
func (s *blocks) flush(write func(*kgo.Record)) {
	for at := range s.changed {
		write(s.last[at].record())
	}
	clear(s.changed)
}

func (b *block) record() *kgo.Record {
	key, value := b.encode()
	return &kgo.Record{Topic: indexTopic, Key: key, Value: value}
}
