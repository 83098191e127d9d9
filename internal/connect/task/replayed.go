package task

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// replayedKey is the header of a record that was put back from a dead-letter queue for one sink. Its value is TOPIC/GROUP.
const replayedKey = "__connect.replayed.for"

// ReplayedFor returns the header that makes all sinks of a topic skip a record, except that with this consumer group.
func ReplayedFor(topic, group string) kgo.RecordHeader {
	return kgo.RecordHeader{Key: replayedKey, Value: []byte(topic + "/" + group)}
}

// IsReplayed reports whether a record has that header.
func IsReplayed(r *kgo.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == replayedKey })
}

// WithoutReplay returns the other headers of a record.
func WithoutReplay(headers []kgo.RecordHeader) []kgo.RecordHeader {
	return slices.DeleteFunc(slices.Clone(headers), func(h kgo.RecordHeader) bool { return h.Key == replayedKey })
}

// claim reports whether a record is for this sink, and removes the header of a replay. In a copy in another topic the header means nothing.
func (s *Sink) claim(r *kgo.Record) bool {
	at := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == replayedKey })
	if at < 0 {
		return true
	}
	topic, group, _ := strings.Cut(string(r.Headers[at].Value), "/")
	r.Headers = slices.Concat(r.Headers[:at], r.Headers[at+1:])
	return topic != r.Topic || group == s.Group
}
