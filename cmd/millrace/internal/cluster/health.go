package cluster

import (
	"context"
	"io"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/health"
)

// Status is the state of a cluster's nodes and partitions.
type Status health.Status

type (
	statusNode      = health.Node
	statusPartition = health.Partition
	QuorumState     = health.Quorum
)

const silence = health.Silence

func DescribeQuorum(ctx context.Context, cl *command.Cluster) (QuorumState, error) {
	return health.DescribeQuorum(ctx, cl.Client, 2*health.DefaultTimeout)
}

// statusOf returns the status of a report, which says in its own words how old stale metadata is.
func statusOf(w io.Writer, report *health.Report) *Status {
	s := Status(*report.Status)
	switch {
	case s.Stale == "":
	case s.AsOf != nil:
		s.Stale += "; leaders and replicas are the state of " + Clock(s.AsOf)
	default:
		s.Stale += "; leaders and replicas are the last known state"
	}
	return &s
}
