package metadata

import (
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
)

// A share group starts where its topics ended at its first configuration. The group's topics are unknown then, so the end offsets of all
// topics are stored, as notes (NotesBroker), until the group has subscribed. The text has an entry for each topic:
//
//	" TOPIC_ID:OFFSET,OFFSET,…"    an offset for each partition; -1 if it is unknown
//
// A note holds at most 32,767 bytes, so the text is cut into numbered parts. The key of a note is millrace.share.ends.v1.NUMBER.GROUP.

// ShareEndsKey begins the keys with which a broker sets the parts of a group at the controller, and those of the notes.
const ShareEndsKey = "millrace.share.ends.v1."

// ShareEndsNote returns the key of the note with a part of a group's end offsets.
func ShareEndsNote(group string, part int) string {
	return ShareEndsKey + strconv.Itoa(part) + "." + group
}

// ShareEnds are the end offsets of partitions, by their topics. An unknown one is kafka.NoOffset.
type ShareEnds map[kafka.TopicID][]int64

// Parts returns the values of the notes. There is at least one.
func (e ShareEnds) Parts() (parts []string) {
	var text []byte
	for id, offsets := range e {
		text = append(append(text, ' '), id.String()...)
		separator := byte(':')
		for _, offset := range offsets {
			text = strconv.AppendInt(append(text, separator), offset, 10)
			separator = ','
		}
	}
	for part := range slices.Chunk(append(text, ' '), math.MaxInt16) {
		parts = append(parts, string(part))
	}
	return parts
}

// ShareEndsNotes returns the keys and values of the notes with a group's end offsets, in order.
func (i *Image) ShareEndsNotes(group string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		notes := i.Config(kafka.ResourceBroker, NotesBroker)
		for part := 0; ; part++ {
			key := ShareEndsNote(group, part)
			if value, stored := notes[key]; !stored || !yield(key, value) {
				return
			}
		}
	}
}

// HasShareEnds reports whether the end offsets of a group's first configuration are stored.
func (i *Image) HasShareEnds(group string) bool {
	_, stored := i.Config(kafka.ResourceBroker, NotesBroker)[ShareEndsNote(group, 0)]
	return stored
}

// ShareEnds returns where the partitions ended at a share group's first configuration, or nil if that is not stored. It lacks the topics
// and partitions that were created later.
func (i *Image) ShareEnds(group string) ShareEnds {
	if !i.HasShareEnds(group) {
		return nil
	}
	var text strings.Builder
	for _, part := range i.ShareEndsNotes(group) {
		text.WriteString(part)
	}
	ends := ShareEnds{}
	for entry := range strings.FieldsSeq(text.String()) {
		topic, offsets, _ := strings.Cut(entry, ":")
		id, err := kafka.ParseUUID(topic)
		if err != nil {
			return nil
		}
		for field := range strings.SplitSeq(offsets, ",") {
			offset, err := strconv.ParseInt(field, 10, 64)
			if err != nil || offset < kafka.NoOffset {
				return nil
			}
			ends[id] = append(ends[id], offset)
		}
	}
	return ends
}
