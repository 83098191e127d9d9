package health

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Hole is a range of offsets of a tiered partition that object storage lacks. To is the first offset that can be read again.
type Hole struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to"`
}

func (h Hole) compare(o Hole) int {
	return cmp.Or(cmp.Compare(h.Topic, o.Topic), cmp.Compare(h.Partition, o.Partition), cmp.Compare(h.From, o.From))
}

// addHoles adds the holes that a broker names in a private tag.
func (s *Status) addHoles(response *kmsg.DescribeLogDirsResponse) {
	var tagged wire.DescribeLogDirsResponse
	if wire.Decode(&tagged, response.GetVersion(), response.AppendTo(nil)) != nil { // version 0 has no tags
		return
	}
	for _, h := range tagged.TierHoles {
		s.TierHoles = append(s.TierHoles, Hole{h.Topic, h.Partition, h.From, h.To})
	}
}
