package quorum

import (
	"context"
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// This file changes the set of voters while the quorum is running (KIP-853). Unless stated otherwise, a method returns when its
// change is committed. The errors carry Kafka's error codes.

// caughtUpWithin is how recently a new voter must have been at the end of the log. A voter that is behind would delay commits.
const caughtUpWithin = 2 * time.Second

// AddVoter makes an observer that is caught up a voter. If wait is false, it returns as soon as the record is in the leader's log.
func (n *Node) AddVoter(ctx context.Context, v Voter, wait bool) error {
	return n.changeVoters(ctx, "adding", 0, wait, func(current Voters) (Voters, error) {
		if voter(current, v.ID) != nil {
			return nil, kafka.DuplicateVoter.Errorf("node %d is already a voter; the voters are %s", v.ID, describe(current))
		}
		o := n.observers[v.ID]
		switch {
		case o == nil || time.Since(o.lastFetch) > caughtUpWithin+n.o.Config.Timeouts.slack():
			return nil, kafka.RequestTimedOut.Errorf("node %d does not follow the metadata log: start it first, with controller.quorum.bootstrap.servers", v.ID)
		case o.directory != v.DirectoryID:
			return nil, kafka.InvalidRequest.Errorf("the metadata directory of node %d is %s, not %s", v.ID, o.directory, v.DirectoryID)
		case time.Since(o.lastCaughtUp) > caughtUpWithin+n.o.Config.Timeouts.slack():
			return nil, kafka.RequestTimedOut.Errorf("node %d is still behind: it has the metadata up to offset %d of %d", v.ID, o.end, n.highWatermark.Load())
		}
		return with(current, v.record()), nil
	})
}

// RemoveVoter removes a node from the voters. A leader may remove itself, and then resigns. The error is POLICY_VIOLATION if fewer
// than minVoters voters would remain.
func (n *Node) RemoveVoter(ctx context.Context, node int32, directory kafka.DirectoryID, minVoters int) error {
	return n.changeVoters(ctx, "removing", 0, true, func(current Voters) (Voters, error) {
		one := voter(current, node)
		switch {
		case one == nil || one.VoterDirectoryID != directory:
			return nil, kafka.VoterNotFound.Errorf("node %d with the directory %s has no vote; the voters are %s", node, directory, describe(current))
		case len(current.Voters) <= minVoters:
			return nil, kafka.PolicyViolation.Errorf("only %d voters would remain", len(current.Voters)-1)
		case len(current.Voters) == 1:
			return nil, kafka.InvalidRequest.Errorf("node %d is the only voter: add another first", node)
		}
		return without(current, node), nil
	})
}

// UpdateVoter updates the endpoints of a voter. It does not wait for the commit.
func (n *Node) UpdateVoter(ctx context.Context, v Voter) error {
	return n.changeVoters(ctx, "updating", 0, false, func(current Voters) (Voters, error) {
		one := voter(current, v.ID)
		if one == nil || one.VoterDirectoryID != v.DirectoryID {
			return nil, kafka.VoterNotFound.Errorf("node %d with the directory %s has no vote", v.ID, v.DirectoryID)
		}
		return with(current, v.record()), nil
	})
}

// UpgradeKRaftVersion raises kraft.version to 1. From then on, the voters are stored in the log instead of the configuration. The
// leader needs the directory id of each voter, so it must have received a message from each.
func (n *Node) UpgradeKRaftVersion(ctx context.Context) error {
	if n.KRaftVersion() >= 1 {
		return nil
	}
	return n.changeVoters(ctx, "", 1, true, func(current Voters) (Voters, error) {
		next := &wire.VotersRecord{}
		for _, v := range current.Voters {
			if v.VoterDirectoryID = n.directories[v.VoterID]; v.VoterID == n.o.NodeID {
				v.VoterDirectoryID = n.o.DirectoryID
			}
			if v.VoterDirectoryID.IsZero() {
				return nil, kafka.InvalidUpdateVersion.Errorf("kraft.version cannot become 1 now: node %d has not been heard of, and the id of its directory is not known", v.VoterID)
			}
			next.Voters = append(next.Voters, v)
		}
		return next, nil
	})
}

// changeVoters appends the set of voters that edit derives from the current one. edit runs with n.mu held. what names the operation
// in errors, and a kraft above 0 also raises kraft.version.
func (n *Node) changeVoters(ctx context.Context, what string, kraft int16, wait bool, edit func(Voters) (Voters, error)) error {
	done := make(chan error, 1)
	n.mu.Lock()
	err := func() error {
		switch {
		case n.failure != nil || !n.accepting || n.stopping:
			return kafka.NotLeaderOrFollower.Errorf("node %d does not lead the metadata quorum", n.o.NodeID)
		case kraft == 0 && n.KRaftVersion() < 1:
			return kafka.UnsupportedVersion.Errorf("%s voters needs kraft.version 1, and it is 0: `kafka-features upgrade --feature kraft.version=1` raises it", what)
		}
		next, err := edit(n.step.latest().voters)
		if err != nil {
			return err
		}
		epoch := n.leader.Epoch
		n.step.wallMs = time.Now().UnixMilli()
		last, err := n.step.ChangeVoters(epoch, kraft, next)
		switch {
		case errors.Is(err, errVotersPending):
			return kafka.RequestTimedOut.Errorf("the last change of the voters is not committed yet: try again")
		case errors.Is(err, errNotLeader):
			return kafka.NotLeaderOrFollower.Errorf("node %d does not lead the metadata quorum any more", n.o.NodeID)
		case err != nil:
			return kafka.InvalidRequest.Errorf("%v", err)
		}
		n.inFlight = append(n.inFlight, &proposal{epoch, last, time.Now(), func(_ int64, err error) { done <- err }})
		return nil
	}()
	n.mu.Unlock()
	if err != nil {
		return err
	}
	n.wakeStepper()
	if !wait {
		return nil
	}
	select {
	case err := <-done:
		if err != nil {
			return kafka.RequestTimedOut.Errorf("the outcome of the voter change is unknown: %v", err)
		}
		return nil
	case <-ctx.Done():
		return kafka.RequestTimedOut.Errorf("the change of the voters was not committed in time; it may still be")
	}
}

// publishVoters makes a new set of voters visible through Node.Voters, and passes it to Options.VotersChanged.
func (n *Node) publishVoters(current Voters) {
	n.latestVoters.Store(current)
	n.mu.Lock()
	n.changed.Broadcast() // a node that has lost its vote must start to fetch
	n.mu.Unlock()
	if n.o.VotersChanged != nil {
		n.o.VotersChanged(current)
	}
}

// Voters returns the latest voters, whether that change is committed or not.
func (n *Node) Voters() Voters { return n.latestVoters.Load() }

// Directory returns the id of this node's metadata directory.
func (n *Node) Directory() kafka.DirectoryID { return n.o.DirectoryID }

// DirectoryOf returns the directory id that a voter is required to have, or zero if any directory is accepted.
func (n *Node) DirectoryOf(node int32) kafka.DirectoryID {
	if v := voter(n.latestVoters.Load(), node); v != nil {
		return v.VoterDirectoryID
	}
	return kafka.DirectoryID{}
}
