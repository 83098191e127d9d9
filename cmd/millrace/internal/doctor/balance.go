package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/balance"
	"github.com/millrace-io/millrace/internal/client/moves"
	"github.com/millrace-io/millrace/kafka"
)

// balancing judges the balancer of a cluster that has one, and several brokers.
func balancing(ctx context.Context, c *command.Cluster, releases map[string][]int32) []finding {
	s, err := moves.Read(ctx, c.Client)
	if err != nil || !s.Supported || len(s.Brokers) < 2 {
		return nil
	}
	suggested := fmt.Sprintf("`%s cluster balance", c.From.Called)
	switch {
	case s.Blocked > 0 && len(s.Waiting) > 0:
		text := fmt.Sprintf("%s blocked; %s waits: %s", command.Plural(int64(s.Blocked), "move"), cluster.PartitionOf(s.Waiting[0]), s.Waiting[0].Why)
		return []finding{{isRisky, "balance", text, suggested + "` lists them"}}
	case s.Mode == balance.Off.String():
		return []finding{{isRisky, "balance", "balancing is off: new brokers stay empty, and full disks are not relieved",
			suggested + " --plan` shows how even the cluster is, and " + suggested + " --mode needed` turns it on"}}
	case s.Note != "" && (len(releases) > 1 || !strings.HasPrefix(s.Note, "the controller waits")): // that wait is brief otherwise
		return []finding{{isRisky, "balance", s.Note, suggested + "` shows what waits"}}
	}
	return []finding{{Level: isFine, About: "balance", Text: fmt.Sprintf("balancing is on (%s)", s.Mode)}}
}

// releases returns the brokers that are up, by their version.
func releases(ctx context.Context, c *command.Cluster) map[string][]int32 {
	nodes, _ := moves.Nodes(ctx, c.Client) // other findings report a cluster that does not answer
	releases := make(map[string][]int32)
	for _, n := range nodes {
		if n.Broker && !n.Fenced {
			version := cmp.Or(n.Version, "an older release")
			releases[version] = append(releases[version], n.ID)
		}
	}
	return releases
}

// judgeReleases reports an upgrade that has not been finished.
func judgeReleases(releases map[string][]int32, called string) []finding {
	if len(releases) < 2 {
		return nil
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(releases)) {
		parts = append(parts, fmt.Sprintf("%s on %v", version, releases[version]))
	}
	text := "the brokers run different releases, and new features wait for the oldest: " + strings.Join(parts, ", ")
	return []finding{{isRisky, "releases", text, fmt.Sprintf("`%s cluster roll` finishes an upgrade", called)}}
}

// judgeLostVotes reports controllers that run on a new disk without a vote.
func judgeLostVotes(s *cluster.Status, called, address string) (findings []finding) {
	for _, n := range s.Nodes {
		if n.LostVote != "" {
			text := fmt.Sprintf("node %d has a new disk and no vote, so the metadata quorum counts it as lost", n.ID)
			findings = append(findings, finding{isBroken, "controllers", text, n.VoteAdvice(cluster.QuorumTool(called, address))})
		}
	}
	return findings
}

// judgeVoters reports dead voters that leave the quorum without a margin, where it would have one without them.
func judgeVoters(q cluster.QuorumState, called, address string) (findings []finding) {
	dead := slices.DeleteFunc(slices.Clone(q.CurrentVoters), func(v cluster.VoterState) bool {
		heard, _ := cluster.Following(q, v.ReplicaID)
		return heard
	})
	voters := len(q.CurrentVoters)
	if alive := voters - len(dead); q.LeaderID < 0 || alive < 3 || alive-1 > voters/2 {
		return nil
	}
	for _, v := range dead {
		if slices.ContainsFunc(q.Observers, func(o cluster.VoterState) bool { return o.ReplicaID == v.ReplicaID }) {
			continue // it runs on another disk: see judgeLostVotes
		}
		advice := fmt.Sprintf("start node %d", v.ReplicaID)
		if directory := kafka.UUID(v.ReplicaDirectoryID); !directory.IsZero() { // else the voters are those of controller.quorum.voters
			advice += fmt.Sprintf(", or if it has left for good: %s kafka-metadata-quorum --bootstrap-server %s remove-controller --controller-id %d --controller-directory-id %s",
				called, command.Quoted(address), v.ReplicaID, directory)
		}
		text := fmt.Sprintf("node %d is down but still votes: with %d of %d voters up, the next lost node stops the cluster", v.ReplicaID, voters-len(dead), voters)
		findings = append(findings, finding{isRisky, "controllers", text, advice})
	}
	return findings
}
