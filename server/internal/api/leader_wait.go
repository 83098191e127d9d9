package api

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// leaderWait is for how long the response to Metadata waits for another leader, and leaderPollInterval how often it looks.
const (
	leaderWait         = 500 * time.Millisecond
	leaderPollInterval = 10 * time.Millisecond
)

// awaitLeaders waits while the leader of a requested partition is about to change in c.image, because a client that gets the old leader
// repeats its request only after seconds. Requests for all topics do not wait.
func (c *call) awaitLeaders(request *wire.MetadataRequest) {
	if len(request.Topics) == 0 {
		return
	}
	for begun := time.Now(); c.leaderIsChanging(request) && time.Since(begun) < leaderWait; c.image = c.t.o.Image() {
		select {
		case <-time.After(leaderPollInterval):
		case <-c.Done():
			return
		}
	}
}

// leaderIsChanging reports whether a requested partition is about to get a new leader. It checks for an unresponsive leader first. The
// replicas stop fetching from such a leader only after they have the image that replaces it, so in this order one of the two conditions
// holds until c.image has the new leader.
func (c *call) leaderIsChanging(request *wire.MetadataRequest) bool {
	return c.t.o.Replicas != nil && (c.leaderIsSilent(request) || c.replicasHaveNewerEpoch(request))
}

// replicasHaveNewerEpoch reports whether the replicas have a higher leader epoch for a requested partition than c.image. They get each image
// before requests do, and from then on refuse clients that have the old epoch.
func (c *call) replicasHaveNewerEpoch(request *wire.MetadataRequest) bool {
	applied := c.t.o.Replicas.Image()
	if applied.Offset() <= c.image.Offset() {
		return false
	}
	for _, requested := range request.Topics {
		t := c.requestedTopic(requested)
		if t == nil {
			continue
		}
		newer := applied.TopicByID(t.ID)
		for i, p := range t.Partitions {
			if next := newer.Partition(int32(i)); next != nil && next.LeaderEpoch > p.LeaderEpoch {
				return true
			}
		}
	}
	return false
}

// requestedTopic returns nil if c.image lacks the topic.
func (c *call) requestedTopic(requested wire.MetadataRequestTopics) *metadata.Topic {
	if requested.Name != nil {
		return c.image.Topic(*requested.Name)
	}
	return c.image.TopicByID(requested.TopicID)
}

// leaderIsSilent reports whether a requested partition has a leader that does not respond to this broker. The controller is about to elect
// another.
func (c *call) leaderIsSilent(request *wire.MetadataRequest) bool {
	silent := make(map[int32]bool)
	for _, requested := range request.Topics {
		t := c.requestedTopic(requested)
		if t == nil {
			continue
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 || p.Leader == c.t.o.NodeID {
				continue
			}
			is, known := silent[p.Leader]
			if !known {
				is = c.t.o.Replicas.Unreachable(p.Leader)
				silent[p.Leader] = is
			}
			if is {
				return true
			}
		}
	}
	return false
}
