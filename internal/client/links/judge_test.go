package links

import (
	"testing"

	"github.com/millrace-io/millrace/internal/wire"
)

func TestEqualEndsAreEnoughOnlyIfTheLogsWereCompared(t *testing.T) {
	for name, c := range map[string]struct {
		here   Partition
		blocks bool
	}{
		"it runs":                     {Partition{State: Copying, End: new(int64(5)), SourceEnd: new(int64(5))}, false},
		"the source has not answered": {Partition{State: Copying, End: new(int64(5))}, true},
		"it is being cut":             {Partition{State: Waiting, End: new(int64(5)), SourceEnd: new(int64(5))}, true},
		"both logs are empty":         {Partition{State: Copying, End: new(int64(0))}, false},
	} {
		theirs := []wire.DescribeConfigsResponseSourcePartitions{{EndOffset: *c.here.End, StableOffset: *c.here.End}}
		source := &sourceView{topics: map[string]*sourceTopic{"t": {SourcePartitions: theirs}}}
		var all findings
		judgeEnds(&all, localTopic{name: "t"}, Topic{Partitions: []Partition{c.here}}, source, source)
		if blocks := len(all) == 1 && all[0].Blocks; blocks != c.blocks {
			t.Errorf("%s: found %+v", name, all)
		}
	}
}
