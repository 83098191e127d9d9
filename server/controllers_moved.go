package server

import (
	"context"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// searchEvery is how often a node without a leader looks for voters that have moved. An ordinary election takes less.
const searchEvery = 2 * time.Second

// followMoves lets a quorum elect a leader after most of its voters have got new addresses at once.
//
// With kraft.version 1 the metadata log stores the addresses, and only a leader can change them. So a node without a leader asks who
// listens at the addresses of its configuration. It calls a voter that it finds there at the address which that voter advertises,
// until announce has stored it. The cluster id, the node id and the directory id must all match, so the set of voters never changes.
func (c *controllers) followMoves(ctx context.Context, n *node) {
	for retry.Sleep(ctx, searchEvery) == nil {
		if leader, _ := n.quorum.Leader(); leader != kafka.NoNode || n.quorum.KRaftVersion() < 1 {
			continue
		}
		for _, f := range c.queryBootstrapPeers(ctx, n, len(c.configured)) {
			if f != nil && f.ID != n.nodeID && len(f.Endpoints) > 0 && f.DirectoryID == n.quorum.DirectoryOf(f.ID) {
				c.noteAddress(f.Voter)
			}
		}
	}
}

// noteAddress takes the address that a voter advertises now.
func (c *controllers) noteAddress(v quorum.Voter) {
	preferred := slices.IndexFunc(v.Endpoints, func(e quorum.VoterEndpoint) bool { return e.Name == c.s.cfg.ControllerListener })
	e := v.Endpoints[max(preferred, 0)]
	address := peer.Endpoint{Host: e.Host, Port: int(e.Port)}
	before, _ := c.at(v.ID)
	if address == before {
		return
	}
	c.s.log.Info("a voter of the metadata quorum has a new address", "node", v.ID, "from", before, "to", address)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.moved[v.ID] = address
}
