package quorum

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A majority elects safely only if it has a node in common with each majority before it, and that node remembers. In three cases a candidate
// therefore asks for more, and keeps the answers from Raft until it has that:
//
//   - A voter is empty. It may replace a lost disk, and then grants its vote to any log. Its vote counts when all voters agree, or
//     after a wait for those that are away.
//   - The candidate has just started, perhaps on an earlier copy of its disk. It gives the other voters a moment to show that they
//     have more: after its election, their metadata would be another history.
//   - controller.quorum.voters has changed. A majority of the former voters must elect the candidate too, and store its first batch.

const (
	// bootstrapWait is how long empty voters wait for the others before they begin a new history.
	bootstrapWait = 2 * time.Minute
	// recoveryWait is how long a candidate with metadata waits for a voter that may have more. It is well below the default of
	// initial.broker.registration.timeout.ms, after which a node that is starting ends.
	recoveryWait = 10 * time.Second
	// startWait is how long a candidate that has had no leader since its start waits for the others. Its disk may be an earlier copy.
	startWait = 3 * time.Second
	// quietWait is how long such a wait is not worth a line in the log: the nodes of a cluster never start at the same moment.
	quietWait = 3 * time.Second
)

// electionRound holds the consent to one step towards a leadership: the pre-vote, the vote, or the first batch.
type electionRound struct {
	kind      pb.MessageType
	term      uint64
	responses map[int32]roundResponse
}

type roundResponse struct {
	empty bool
	held  Message // nil when Raft has it
}

// electorsAt are the voters that an election at a Raft index had, sorted.
type electorsAt struct {
	index uint64
	ids   []int32
}

// logEmpty reports whether this node has nothing but the snapshot that it was formatted with.
func (s *Step) logEmpty() bool { return s.end == 0 }

// withhold takes a message if it is consent to this node's leadership. Raft gets it from release.
func (s *Step) withhold(sender Sender, m Message) bool {
	state, _, term := s.state()
	switch kind := m.GetType(); {
	case m.GetReject():
		if kind == pb.MsgPreVoteResp {
			s.waitingSince = 0 // that voter has more, and no wait makes up for it
		}
		return false
	case kind == pb.MsgPreVoteResp && state == raft.StatePreCandidate && m.GetTerm() == term+1:
	case kind == pb.MsgPreVoteResp:
		return true // it answers another pre-vote and is dropped: Raft would count it for the present one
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

// releaseWithheld gives Raft the answers of the round, if they suffice.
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

// agrees reports whether a node consents in this round.
func (s *Step) agrees(node int32) bool {
	if node == s.o.NodeID {
		durable, _ := s.memory.LastIndex()
		term, _ := s.memory.Term(durable)
		return s.round.kind != pb.MsgAppResp || term == s.round.term
	}
	_, responded := s.round.responses[node]
	return responded
}

// awaitsNewerVoter reports whether a pre-vote soon after the start lacks a voter. That one may have more, and is then elected meanwhile.
func (s *Step) awaitsNewerVoter() bool {
	if s.hadLeader || s.logEmpty() || s.round.kind != pb.MsgPreVoteResp {
		return false
	}
	if s.firstPreVoteAt == 0 {
		s.firstPreVoteAt = s.now
	}
	return s.now-s.firstPreVoteAt < startWait && slices.ContainsFunc(s.voters, func(id int32) bool { return !s.agrees(id) })
}

// mayCountEmptyVoters reports whether the round can do without its empty voters, or may count them.
func (s *Step) mayCountEmptyVoters() bool {
	// Empty candidates have waited in the pre-vote. If the vote needed all voters too, two candidates would both lose it.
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
		s.noteObstacle(fmt.Sprintf("waiting for the voters %v; start them, or %s begins after %v", absent, then, wait))
	}
	return s.now-s.waitingSince >= wait
}

// formerVoters returns the voters of the last committed election and of those behind it, where the configuration names other voters now.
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

// formerVotersAgree reports whether the round has a majority of each former list, where the present voters include one.
func (s *Step) formerVotersAgree() bool {
	for _, former := range s.formerVoters() {
		if majorityOf(former, func(id int32) bool { return slices.Contains(s.voters, id) }) && !majorityOf(former, s.agrees) {
			s.obstacle = fmt.Sprintf("controller.quorum.voters has changed, and a majority of the former voters %v must agree", former)
			return false
		}
	}
	return true
}

// mayCampaign reports whether the voters of the configuration can elect a leader safely.
func (s *Step) mayCampaign() bool {
	for _, former := range s.formerVoters() {
		if RisksSplitBrain(s.voters, former) {
			s.noteObstacle(fmt.Sprintf("the cluster has the voters %v, but controller.quorum.voters has %v, which could elect a second "+
				"leader; this node does not ask for votes", former, s.voters))
			return false
		}
	}
	return true
}

// RisksSplitBrain reports whether a list of voters leaves out so many of the former ones that both lists can elect a leader, and no majority of
// the former ones can be asked.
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

// forgetElectors drops the elections before the last committed one.
func (s *Step) forgetElectors() {
	for len(s.electors) > 1 && s.electors[1].index <= s.lastCommitted.index {
		s.electors = s.electors[1:]
	}
}
