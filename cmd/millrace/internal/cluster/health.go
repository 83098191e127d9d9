package cluster

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/health"
	"github.com/millrace-io/millrace/internal/retry"
)

// Status is the health of a cluster, as `cluster status --json` prints it.
type Status health.Status

type (
	statusNode      = health.Node
	statusPartition = health.Partition
	QuorumState     = health.Quorum
)

const (
	NodeFenced, NodeDown = health.Fenced, health.Down
	silence              = health.Silence
)

func DescribeQuorum(ctx context.Context, cl *command.Cluster) (QuorumState, error) {
	return health.DescribeQuorum(ctx, cl.Client, 2*ReachTime)
}

// electionTime is how long the quorum may be without a leader before that is reported: an election is no fault.
const electionTime = 4 * time.Second

// mayBeElecting reports whether the quorum lacks its leader, and is not known to have lacked it for long.
func mayBeElecting(s *health.Status) bool {
	return s.Stale != "" && (s.AsOf == nil || time.Since(*s.AsOf) < electionTime)
}

// ReadStatus asks the cluster. If only the quorum cannot be described, it returns the rest together with the error.
func ReadStatus(ctx context.Context, cl *command.Cluster) (*Status, error) {
	metadata, err := cl.Admin.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	s, err := health.Read(ctx, cl.Client, metadata, ReachTime)
	for begun := time.Now(); err == nil && mayBeElecting(s) && time.Since(begun) < electionTime; {
		if retry.Sleep(ctx, electionTime/20) != nil {
			return nil, ctx.Err()
		}
		s, err = health.Read(ctx, cl.Client, metadata, ReachTime)
	}
	switch {
	case s == nil || s.Stale == "":
	case s.AsOf != nil:
		s.Stale += "; leaders and replicas are the state of " + Clock(s.AsOf)
	default:
		s.Stale += "; leaders and replicas are the last known state"
	}
	return (*Status)(s), err
}
