package linkproto

import (
	"fmt"
	"strings"
)

// ShareOffsets says that a share group reads a topic at the source. Brokers report it as a note, which older commands print as it is.
// Its text cannot change, and is true of a group that link.groups does not match.
type ShareOffsets struct{ Group, Topic string }

const shareOffsetsNote = "the share group %q reads %q at the source, and a link copies neither its offsets nor its settings"

func (s ShareOffsets) String() string { return fmt.Sprintf(shareOffsetsNote, s.Group, s.Topic) }

// ParseShareOffsets is the inverse of String. It returns false for any other note.
func ParseShareOffsets(note string) (s ShareOffsets, ok bool) {
	_, err := fmt.Sscanf(note, shareOffsetsNote, &s.Group, &s.Topic)
	return s, err == nil
}

// OwnGroupKey begins the settings in which a link remembers that a share group has had members in both clusters at once. The id of a copy,
// a dot and the group's name follow. The value tells apart the periods in which the topic was a copy.
const OwnGroupKey = "link.own.group."

// The texts in the note of a group whose settings are not known to be the source's.
const (
	GroupConfigsDiffer  = "its settings differ from the source's"
	GroupConfigsUnknown = "its settings are not checked"
)

// LacksGroupConfigs reports whether the note of a group says that it may lack settings that it has at the source.
func LacksGroupConfigs(note string) bool {
	return strings.Contains(note, GroupConfigsDiffer) || strings.Contains(note, GroupConfigsUnknown)
}
