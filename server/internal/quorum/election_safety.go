package quorum

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A Raft election is safe only if its majority shares a node with every earlier majority, and that node still has its state. In three
// cases a candidate therefore requires more than a simple majority, and withholds the responses from Raft until it has enough:
//
//   - A voter has an empty log. Its disk may replace a lost one, and it would then vote for any candidate. Its vote counts only if
//     all voters agree, or after a wait for those that are unavailable.
//   - The candidate has just started, possibly on an older copy of its disk. It waits briefly for the other voters to show that
//     they have more records, because after its election their logs would diverge from its own.
//   - controller.quorum.voters has changed. A majority of the former voters must also elect the candidate, and store its first batch.

const (
	// bootstrapWait is how long voters with empty logs wait for the other voters before they start a new cluster.
	bootstrapWait = 2 * time.Minute
	// recoveryWait is how long a candidate with metadata waits for a voter that may have more. It is well below the default of
	// initial.broker.registration.timeout.ms, after which a starting node exits.
	recoveryWait = 10 * time.Second
	// startWait is how long a candidate that has had no leader since it started waits for all voters. Its disk may be an older copy.
	startWait = 3 * time.Second
	// quietWait is how long a wait for other voters goes unlogged, because the nodes of a cluster never start at the same moment.
	quietWait = 3 * time.Second
)

// electionRound collects the positive responses, by node id, to one phase of becoming the leader: the pre-vote, the vote, or the
// append of the epoch's first batch. kind is the message type of those responses.
type electionRound struct {
	kind      pb.MessageType
	term      uint64
	responses map[int32]roundResponse
}

// roundResponse is one voter's positive response in an electionRound.
type roundResponse struct {
	empty bool    // the voter's log is empty
	held  Message // the withheld message; nil once it has been passed to Raft
}

// electorsAt holds the sorted ids of the nodes that were the voters in one election. index is the Raft index of its LeaderChange
// batch, or of the snapshot that covers that batch.
type electorsAt struct {
	index uint64
	ids   []int32
}

// logEmpty reports whether this node has nothing but the snapshot that it was formatted with.
func (s *Step) logEmpty() bool { return s.end == 0 }

// withhold keeps a message from Raft if it supports this node's election, because Raft would accept a simple majority of such
// messages. It reports whether it kept the message. The message is stored in the current electionRound, and releaseWithheld passes
// it to Raft later.
func (s *Step) withhold(sender Sender, m Message) bool {
	state, _, term := s.state()
	switch kind := m.GetType(); {
	case m.GetReject():
		if kind == pb.MsgPreVoteResp {
			s.waitingSince = 0 // that voter has a longer log, and no amount of waiting makes up for it
		}
		return false
	case kind == pb.MsgPreVoteResp && state == raft.StatePreCandidate && m.GetTerm() == term+1:
	case kind == pb.MsgPreVoteResp:
		return true // drop the response to another pre-vote, which Raft would count for the current one
	case kind == pb.MsgVoteResp && state == raft.StateCandidate && m.GetTerm() == term:
	case kind == pb.MsgAppResp && state == raft.StateLeader && m.GetTerm() == term && m.GetIndex() >= s.epochStartIndex && s.votersChanged():
	default:
		return false
	}
	if s.round.kind != m.GetType() || s.round.term != m.GetTerm() || s.round.responses == nil {
		s.round = electionRound{m.GetType(), m.GetTerm(), make(map[int32]roundResponse)}
	}
	s.round.responses[nodeOf(m.GetFrom())] = roundResponse{sender.Empty, m}
	return true
}

// releaseWithheld passes the withheld responses of the current electionRound to Raft, once it is safe to count them: the former
// voters agree if controller.quorum.voters has changed, the votes of empty logs may count, and no voter that may have a longer log
// is still awaited.
func (s *Step) releaseWithheld() {
	if len(s.round.responses) == 0 || !s.formerVotersAgree() || !s.mayCountEmptyVoters() || s.awaitsNewerVoter() {
		return
	}
	var nodes []int32
	for id, a := range s.round.responses {
		if a.held != nil {
			nodes = append(nodes, id)
		}
	}
	slices.Sort(nodes)
	for _, id := range nodes {
		a := s.round.responses[id]
		s.round.responses[id] = roundResponse{empty: a.empty}
		s.step(a.held)
	}
	if s.round.kind == pb.MsgAppResp && !s.votersChanged() {
		s.round = electionRound{}
	}
}

// agrees reports whether a node has responded positively in the current electionRound. This node always agrees with its own election,
// but counts for the first batch only once that batch is durable here.
func (s *Step) agrees(node int32) bool {
	if node == s.o.NodeID {
		durable, _ := s.memory.LastIndex()
		term, _ := s.memory.Term(durable)
		return s.round.kind != pb.MsgAppResp || term == s.round.term
	}
	_, responded := s.round.responses[node]
	return responded
}

// awaitsNewerVoter reports whether a pre-vote soon after this node's start must still wait for a voter that has not agreed. That
// voter may have a longer log, and the wait gives it time to be elected instead.
func (s *Step) awaitsNewerVoter() bool {
	if s.hadLeader || s.logEmpty() || s.round.kind != pb.MsgPreVoteResp {
		return false
	}
	if s.firstPreVoteAt == 0 {
		s.firstPreVoteAt = s.now
	}
	return s.now-s.firstPreVoteAt < startWait && slices.ContainsFunc(s.voters, func(id int32) bool { return !s.agrees(id) })
}

// mayCountEmptyVoters reports whether the current electionRound may proceed although voters with empty logs may be part of it. It
// may if it has a majority without them, if all voters agree, or if it has waited long enough for the missing voters.
func (s *Step) mayCountEmptyVoters() bool {
	// A candidate with an empty log has already waited for the other voters in the pre-vote. If the vote needed all voters too, two
	// competing candidates would both lose.
	if s.round.kind == pb.MsgAppResp || s.round.kind == pb.MsgVoteResp && s.logEmpty() || s.o.PlantedBugs.has(TrustsEmptyVoters) {
		return true
	}
	var absent []int32
	empty := 0
	for _, id := range s.voters {
		if !s.agrees(id) {
			absent = append(absent, id)
		} else if s.logEmpty() || s.round.responses[id].empty {
			empty++
		}
	}
	agreed, half := len(s.voters)-len(absent), len(s.voters)/2
	switch {
	case empty == 0 || len(absent) == 0 || agreed-empty > half:
		return true
	case agreed <= half:
		return false
	case s.waitingSince == 0:
		s.waitingSince = s.now
	}
	wait, then := recoveryWait, "an election that counts the vote of a controller with an empty disk"
	if s.logEmpty() {
		wait, then = bootstrapWait, "a new cluster, which lacks any metadata that they have,"
	}
	if s.now-s.waitingSince >= quietWait {
		// Verdict: harmless.
		s.noteObstacle(fmt.Sprintf("waiting for the voters %v; start them, or %s begins after %v", absent, then, wait))
	}
	return s.now-s.waitingSince >= wait
}

// formerVoters returns the voter lists that differ from controller.quorum.voters, among those of the last committed election and of
// later elections. It returns nothing if the voters are stored in the log.
func (s *Step) formerVoters() (lists [][]int32) {
	if s.dynamic() || s.o.PlantedBugs.has(ForgetsElectors) {
		return nil
	}
	for _, e := range s.electors {
		if len(e.ids) > 0 && !slices.Equal(e.ids, s.voters) {
			lists = append(lists, e.ids)
		}
	}
	return lists
}

func (s *Step) votersChanged() bool { return len(s.formerVoters()) > 0 }

// formerVotersAgree reports whether the current electionRound has a majority of each former voter list. A list is skipped if the
// current voters do not include a majority of it.
func (s *Step) formerVotersAgree() bool {
	for _, former := range s.formerVoters() {
		if majorityOf(former, func(id int32) bool { return slices.Contains(s.voters, id) }) && !majorityOf(former, s.agrees) {
			s.obstacle = fmt.Sprintf("controller.quorum.voters has changed, and a majority of the former voters %v must agree", former)
			return false
		}
	}
	return true
}

// mayCampaign reports whether this node may start an election. It must not if controller.quorum.voters differs so much from the
// former voters that both sets could elect a leader.
func (s *Step) mayCampaign() bool {
	for _, former := range s.formerVoters() {
		if RisksSplitBrain(s.voters, former) {
			// Verdict: harmless.
			s.noteObstacle(fmt.Sprintf("the cluster has the voters %v, but controller.quorum.voters has %v, which could elect a second "+
				"leader; this node does not ask for votes", former, s.voters))
			return false
		}
	}
	return true
}

// RisksSplitBrain reports whether a new list of voters omits so many of the former voters that both lists could elect a leader
// independently, and the new list does not contain a majority of the former voters that could approve the change.
func RisksSplitBrain(voters, former []int32) bool {
	kept := func(id int32) bool { return slices.Contains(voters, id) }
	all := len(voters)
	for _, id := range former {
		if !kept(id) {
			all++
		}
	}
	return len(voters) > 0 && len(former) > 0 && !majorityOf(former, kept) && len(voters)/2+1+len(former)/2+1 <= all
}

func majorityOf(nodes []int32, counts func(node int32) bool) bool {
	n := 0
	for _, id := range nodes {
		if counts(id) {
			n++
		}
	}
	return n > len(nodes)/2
}

// forgetElectors drops the voter lists of the elections that precede the last committed one.
func (s *Step) forgetElectors() {
	for len(s.electors) > 1 && s.electors[1].index <= s.lastCommitted.index {
		s.electors = s.electors[1:]
	}
}
