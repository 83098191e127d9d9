package server

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

const autoJoinKey = "controller.quorum.auto.join.enable"

const (
	// voteTimeout is how long startup waits for this controller to add itself to the voters. Meanwhile the request is repeated every
	// joinEvery.
	voteTimeout = 15 * time.Second
	joinEvery   = 100 * time.Millisecond
)

// seeksVote reports whether this controller is configured to add itself to the voters, and is not a voter yet.
func (s *instance) seeksVote(n *node) bool {
	return s.cfg.values.bool(autoJoinKey) && !n.retiring.Load() && n.quorum.KRaftVersion() >= 1 &&
		n.quorum.DirectoryOf(s.cfg.NodeID) != n.dirs.metadata
}

// lostVote returns a message if the voter set has this controller's node id with another directory id, and "" otherwise.
func (s *instance) lostVote(n *node) string {
	voting := n.quorum.DirectoryOf(s.cfg.NodeID)
	if !s.cfg.Controller || voting.IsZero() || voting == n.dirs.metadata || n.quorum.Alone() {
		return ""
	}
	return fmt.Sprintf("this controller has no vote in the metadata quorum: its metadata log directory was replaced, and the voter set "+
		"still has the previous directory id %s", voting)
}

// awaitVote delays startup until the controller has added itself to the voters. A script that replaces one node after another continues
// when the node is ready, and a second replaced disk without a vote would cost three voters their majority permanently.
func (s *instance) awaitVote(ctx context.Context, n *node) {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	for s.seeksVote(n) && ctx.Err() == nil {
		s.at("this controller gives itself a vote in the metadata quorum")
		time.Sleep(joinEvery / 10)
	}
	if lost := s.lostVote(n); lost != "" {
		// Verdict: harmless.
		s.log.Warn(lost + ". The quorum tolerates one failure fewer. Replace no other controller until `millrace cluster status` shows " +
			"this controller as a voter")
	}
}

// join asks the leader for the next step that makes this controller a voter (KIP-853): first to remove the voter entry of the node's
// previous disk, then to add the current one. A refused request is repeated with the next announcement.
func (c *controllers) join(ctx context.Context, n *node) {
	leader, _ := n.quorum.Leader()
	if leader == kafka.NoNode || leader == c.s.cfg.NodeID {
		return
	}
	var request wire.Message
	switch voting := n.quorum.DirectoryOf(c.s.cfg.NodeID); {
	case voting == n.dirs.metadata:
		return
	case voting.IsZero():
		add := wire.NewAddRaftVoterRequest()
		add.ClusterID, add.TimeoutMs, add.AckWhenCommitted = &c.s.clusterID, int32(announceEvery.Milliseconds()), false
		add.VoterID, add.VoterDirectoryID = c.s.cfg.NodeID, n.dirs.metadata
		for _, e := range c.s.endpoints(true) {
			add.Listeners = append(add.Listeners, wire.AddRaftVoterRequestListeners{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		request = add
	case n.broker != nil && n.broker.Epoch() < 0:
		return // until the broker is registered, the vote may be that of a process that still runs with this id
	default:
		remove := wire.NewRemoveRaftVoterRequest()
		remove.ClusterID, remove.VoterID, remove.VoterDirectoryID = &c.s.clusterID, c.s.cfg.NodeID, voting
		request = remove
	}
	ctx, cancel := context.WithTimeout(ctx, announceEvery)
	defer cancel()
	response, err := n.controllers.Call(ctx, leader, laneOf(request), request)
	code, message := kafka.None, (*string)(nil)
	switch r := response.(type) {
	case *wire.AddRaftVoterResponse:
		code, message = r.ErrorCode, r.ErrorMessage
	case *wire.RemoveRaftVoterResponse:
		code, message = r.ErrorCode, r.ErrorMessage
	}
	if code != kafka.None {
		err = errorOf(code, message)
	}
	if err != nil {
		if now := err.Error(); now != c.refused {
			c.refused = now
			c.s.log.Info("this controller could not join the voters of the metadata quorum; will retry", "err", err)
		}
		return
	}
	if _, added := request.(*wire.AddRaftVoterRequest); added {
		c.s.log.Info("this controller has joined the voters of the metadata quorum")
	} else {
		c.s.log.Info("removed the previous directory id of this controller from the voters of the metadata quorum, because its disk was " +
			"replaced")
	}
}
