package metadata

import (
	"maps"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestShareEndsAreStoredInParts(t *testing.T) {
	stored := func(parts ...string) ShareEnds {
		d := NewDelta(Empty())
		for n, part := range parts {
			r := &wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), ResourceName: NotesBroker, Name: ShareEndsNote("g", n), Value: &part}
			if err := d.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		return d.Apply(1, 1, 0).ShareEnds("g")
	}
	if got := stored(" AAAAAAAAAAAAAAAAAAAAAQ:1", "2,-1 "); len(got) != 1 || !slices.Equal(got[kafka.TopicID{15: 1}], []int64{12, -1}) {
		t.Errorf("the first format is read as %v", got)
	}
	if stored() != nil || stored(" AAAAAAAAAAAAAAAAAAAAAQ:x") != nil || stored(ShareEnds{}.Parts()...) == nil {
		t.Error("a cluster without topics is confused with unknown end offsets")
	}
	large := ShareEnds{{15: 1}: slices.Repeat([]int64{1 << 40}, 5000), {15: 2}: {0}}
	if parts := large.Parts(); len(parts) != 3 || !maps.EqualFunc(stored(parts...), large, slices.Equal) {
		t.Errorf("the %d parts are read differently", len(parts))
	}
}
