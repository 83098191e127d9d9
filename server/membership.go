package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

const growthAdvice = "To add controllers, raise kraft.version to 1, start them with controller.quorum.bootstrap.servers in place of " +
	"controller.quorum.voters, and run `add-controller`. To begin a new cluster, give each node empty directories"

// checkMembership refuses to start a node whose roles or voters contradict the quorum that its stored metadata comes from. The cluster id
// cannot reveal that, because it stays when the settings change, and many clusters have the default id of a container image. It is called
// before the node votes or fetches.
func (s *instance) checkMembership(ctx context.Context, n *node) error {
	stored := n.quorum.Membership()
	has := "the metadata in " + s.cfg.MetadataLogDir + " has this node as its only controller"
	switch {
	case stored.Alone && !s.cfg.Controller:
		return fmt.Errorf("%s, but process.roles lacks that role. Add it; a broker of other controllers needs empty directories", has)
	case !s.cfg.Controller:
		return s.checkFormerVoter(ctx, n)
	case stored.Alone && len(s.cfg.Voters) > 1 && (!stored.Dynamic || n.leadersVoters(ctx, s.cfg.voterIDs()) != nil):
		// A dynamic quorum may have shrunk to this node, so only another leader shows that there are two clusters.
		return fmt.Errorf("%s, but controller.quorum.voters names others. To keep the data, start it alone as before. %s", has, growthAdvice)
	case stored.Alone && max(len(s.cfg.Voters), len(s.cfg.ControllerServers)) > 1:
		// Verdict: harmless.
		s.log.Warn(has+", but the configuration names several controllers. This node continues as a quorum of one. To add the other "+
			"controllers, start them on new, empty directories and run `add-controller`. A controller that has already run alone "+
			"remains a separate cluster", logged.QuorumOfOne)
	case stored.Dynamic:
		s.warnOfUnusedVoters(n.quorum.Voters())
	default:
		return s.checkStaticVoters(ctx, n, stored.IDs)
	}
	return nil
}

// checkStaticVoters compares controller.quorum.voters with the voters of the last election, or else with those of a running leader.
func (s *instance) checkStaticVoters(ctx context.Context, n *node, known []int32) error {
	configured := s.cfg.voterIDs()
	if len(configured) == 0 && n.quorum.Alone() {
		configured = []int32{s.cfg.NodeID}
	}
	if len(known) == 0 || outvote(configured, known) || quorum.RisksSplitBrain(configured, known) {
		// The voters may have changed while this node was away.
		if running := n.leadersVoters(ctx, configured); running != nil {
			known = running
		}
	}
	switch {
	case len(known) == 0 || slices.Equal(known, configured):
	case outvote(configured, known):
		return fmt.Errorf("the cluster has the voters %v, but controller.quorum.voters has %v, and the new ones could elect a second "+
			"leader. Set the cluster's voters, and give other nodes only the role broker. %s", known, configured, growthAdvice)
	case len(s.cfg.Voters) == 0 && n.quorum.Alone():
		return fmt.Errorf("the cluster has the voters %v, but controller.quorum.voters is not set, so this node would elect itself. "+
			"Set it again, and keep it until this node has run with kraft.version 1", known)
	case quorum.RisksSplitBrain(configured, known):
		return fmt.Errorf("the cluster has the voters %v, but controller.quorum.voters has %v, and those that it leaves out could elect a "+
			"second leader. Set the cluster's voters, and then remove one at a time", known, configured)
	case len(configured) > 0:
		// Verdict: harmless.
		s.log.Warn("controller.quorum.voters differs from the cluster's voters. The next quorum election needs a majority of the "+
			"configured voters and a majority of the cluster's voters. Set the same value on all controllers", logged.VotersDiffer,
			"configured", configured, "cluster", known)
	case !slices.Contains(known, s.cfg.NodeID):
		// Verdict: harmless.
		s.log.Warn("this controller has no vote, and controller.quorum.voters cannot make it a voter of an existing quorum. "+growthAdvice,
			logged.ControllerWithoutVote, "voters", known)
	}
	return nil
}

// outvote reports whether the configured voters have a majority without any of the known ones.
func outvote(configured, known []int32) bool {
	added := slices.DeleteFunc(slices.Clone(configured), func(id int32) bool { return slices.Contains(known, id) })
	return len(added) > len(configured)/2
}

// checkFormerVoter refuses a broker on whose vote the quorum still counts. Only the leader can tell: the vote may have been removed
// while this node was stopped.
func (s *instance) checkFormerVoter(ctx context.Context, n *node) error {
	if n.quorum.DirectoryOf(s.cfg.NodeID) != n.dirs.metadata {
		return nil
	}
	problem := fmt.Errorf("node %d is a voter of the metadata quorum, but process.roles lacks controller, so the quorum misses its vote. "+
		"Add that role, or run `kafka-metadata-quorum remove-controller --controller-id %[1]d --controller-directory-id %s`",
		s.cfg.NodeID, n.dirs.metadata)
	n.others.changed(n, n.quorum.Voters()) // for their addresses
	voters := n.leadersVoters(ctx, n.quorum.Membership().IDs)
	if slices.Contains(voters, s.cfg.NodeID) {
		return problem
	}
	if voters == nil {
		// Verdict: harmless.
		s.log.Warn("no quorum leader answers; according to the local metadata log, "+problem.Error(), logged.QuorumLeaderSilent)
	}
	return nil
}

// warnOfUnusedVoters warns if controller.quorum.voters differs from several voters that the log stores.
func (s *instance) warnOfUnusedVoters(stored quorum.Voters) {
	var addresses []string
	differ := len(stored.Voters) != len(s.cfg.Voters)
	for _, v := range stored.Voters {
		configured := false
		for _, e := range v.Endpoints {
			addresses = append(addresses, fmt.Sprintf("%d@%s:%d", v.VoterID, e.Host, e.Port))
			configured = configured || slices.Contains(s.cfg.Voters, Voter{ID: v.VoterID, Host: e.Host, Port: int(e.Port)})
		}
		differ = differ || !configured
	}
	if differ && len(s.cfg.Voters) > 0 && len(stored.Voters) > 1 {
		// Verdict: harmless.
		s.log.Warn("controller.quorum.voters does not change the voters of a dynamic quorum, which are "+strings.Join(addresses, ",")+
			"; a majority of them must be reachable at those or the configured addresses. Change the voters with `add-controller` "+
			"and `remove-controller`", logged.VotersSettingIgnored)
	}
}

// voterIDs returns the sorted ids of controller.quorum.voters.
func (c *Config) voterIDs() (ids []int32) {
	for _, v := range c.Voters {
		ids = append(ids, v.ID)
	}
	slices.Sort(ids)
	return ids
}

// leaderWithin bounds how long a controller that hangs delays the start of another node.
const leaderWithin = time.Second

// leadersVoters returns the voters of another node that leads a quorum, or nil if none of these nodes says that it does.
func (n *node) leadersVoters(ctx context.Context, among []int32) (voters []int32) {
	ctx, cancel := context.WithTimeout(ctx, leaderWithin)
	defer cancel()
	var first sync.Once
	var wg sync.WaitGroup
	for _, id := range among {
		if id == n.nodeID {
			continue
		}
		wg.Go(func() {
			q, err := quorum.DescribeAt(ctx, n.callController, id)
			if err == nil && (q.LeaderID == id || slices.Equal(quorum.VoterIDs(q), []int32{id})) { // the only voter is about to lead
				first.Do(func() { voters = quorum.VoterIDs(q) })
				cancel()
			}
		})
	}
	wg.Wait()
	return voters
}

func (n *node) callController(ctx context.Context, id int32, request wire.Message) (wire.Message, error) {
	return n.controllers.Call(ctx, id, laneOf(request), request)
}
