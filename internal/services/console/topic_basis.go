package console

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/scan"
)

// The records of a topic are counted up to these sizes. Of a larger topic the pages show the number of offsets, as an upper bound.
const (
	maxCountedBytes   = 4 << 20
	maxCountedOffsets = 100_000
)

// countRecords reads a small topic, because transaction markers, aborted records and compacted records have offsets too.
// It returns nil if the number is unknown, which includes a topic with an open transaction.
func (c *Console) countRecords(ctx context.Context, t kadm.TopicDetail, v *topicView) *int64 {
	switch {
	case v.Records == nil || *v.Records > maxCountedOffsets || v.Size != nil && *v.Size > maxCountedBytes:
		return nil
	case *v.Records == 0:
		return v.Records
	}
	topic := &scan.Topic{Client: c.client, Detail: t, Committed: true}
	stable, err := topic.Offsets(ctx, t.Partitions.Numbers(), scan.Latest)
	if err != nil {
		return nil
	}
	var ranges []scan.Range
	for _, p := range v.PartitionList {
		if stable[p.Partition] < *p.End {
			return nil
		}
		ranges = append(ranges, scan.Range{Partition: p.Partition, From: *p.Start, To: *p.End})
	}
	var records int64
	s := topic.Scan(ranges, scan.Budget{Time: time.Second, Bytes: 2 * maxCountedBytes}.Start())
	err = s.Run(ctx, func(*scan.Record) error {
		records++
		return nil
	})
	if err != nil || len(s.Problems) > 0 {
		return nil
	}
	return &records
}

// topicIdentity tells a topic from a later one of its name, and from itself with more partitions.
type topicIdentity struct {
	ID         *string
	Partitions int
	Ends       []*int64
}

func (v *topicView) basis(ends []*int64) basis {
	return basis{what: "The topic " + v.Name, shown: v, fixed: topicIdentity{v.ID, v.Partitions, ends}}
}

func (c *Console) topicBasis(r *call) (basis, error) {
	v, err := c.describeTopic(r)
	if err != nil {
		return basis{}, err
	}
	return v.basis(nil), nil
}

// deletionBasis includes the ends of the partitions, unless growing=true says that the user knows that records are arriving.
func (c *Console) deletionBasis(r *call) (basis, error) {
	v, err := c.describeTopic(r)
	if err != nil {
		return basis{}, err
	}
	var ends []*int64
	if r.URL.Query().Get("growing") != "true" {
		for _, p := range v.PartitionList {
			ends = append(ends, p.End)
		}
	}
	return v.basis(ends), nil
}

// purgeBasis leaves the ends of the partitions out, because the purge names those of its preview.
func (c *Console) purgeBasis(r *call) (basis, error) {
	v, err := c.describeTopic(r)
	if err != nil {
		return basis{}, err
	}
	policy, _ := topics.PolicyOf(r.ctx, c.client, v.Name) // a purge needs no permission to read the settings
	if err := policy.CheckTrim(); err != nil {
		return basis{}, err
	}
	if i := slices.IndexFunc(v.PartitionList, func(p partitionLine) bool { return p.End == nil }); i >= 0 {
		return basis{}, errNoLeader.with("The end of partition %d is unknown, because its leader does not answer.", v.PartitionList[i].Partition)
	}
	return v.basis(nil), nil
}
