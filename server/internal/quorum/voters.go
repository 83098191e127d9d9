package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Voters is the set of nodes that vote on the metadata, as the log stores it (KIP-853). It is immutable: a change makes a new set.
// Voters from controller.quorum.voters have no directories, and are not in the log (kraft.version 0).
type Voters = *wire.VotersRecord

// VotersOf returns a set of the given voters, sorted by node id.
func VotersOf(all ...Voter) Voters {
	r := &wire.VotersRecord{}
	for _, v := range all {
		r.Voters = append(r.Voters, v.record())
	}
	slices.SortFunc(r.Voters, func(a, b wire.VotersRecordVoters) int { return int(a.VoterID) - int(b.VoterID) })
	return r
}

func (v Voter) record() wire.VotersRecordVoters {
	one := wire.VotersRecordVoters{VoterID: v.ID, VoterDirectoryID: v.DirectoryID}
	one.KraftVersionFeature.MaxSupportedVersion = 1
	for _, e := range v.Endpoints {
		one.Endpoints = append(one.Endpoints, wire.VotersRecordEndpoints{Name: e.Name, Host: e.Host, Port: e.Port})
	}
	return one
}

// voter returns the entry of a node in a set of voters, or nil if the node is not a voter.
func voter(all Voters, node int32) *wire.VotersRecordVoters {
	if all != nil {
		for i := range all.Voters {
			if all.Voters[i].VoterID == node {
				return &all.Voters[i]
			}
		}
	}
	return nil
}

// with returns the voters with one added, or replaced if its node is already a voter.
func with(all Voters, v wire.VotersRecordVoters) Voters {
	next := without(all, v.VoterID)
	next.Voters = append(next.Voters, v)
	slices.SortFunc(next.Voters, func(a, b wire.VotersRecordVoters) int { return int(a.VoterID) - int(b.VoterID) })
	return next
}

func without(all Voters, node int32) Voters {
	next := &wire.VotersRecord{Version: all.Version}
	for _, v := range all.Voters {
		if v.VoterID != node {
			next.Voters = append(next.Voters, v)
		}
	}
	return next
}

// describe formats a set of voters for error messages.
func describe(all Voters) string {
	names := make([]string, len(all.Voters))
	for i, v := range all.Voters {
		names[i] = fmt.Sprintf("%d", v.VoterID)
		if !v.VoterDirectoryID.IsZero() {
			names[i] += " (" + v.VoterDirectoryID.String() + ")"
		}
	}
	return strings.Join(names, ", ")
}

// votersAtIndex is a set of voters, and the Raft index from which it is in effect.
type votersAtIndex struct {
	index  uint64
	voters Voters
}

// The errors of Step.ChangeVoters.
var (
	errVotersPending = errors.New("the previous voter change, or the leader's first record of this epoch, is not committed yet")
	errManyVoters    = errors.New("only one voter can be added or removed at a time")
)

// Raft ids that belong to no node.
const (
	replacedDiskBit  uint64 = 1 << 40 // added to this node's Raft id to denote a voter with its node id whose vote it may not use
	placeholderVoter uint64 = 1 << 62 // stands in as the only voter if no voter is known
)

// formerDisk reports whether a voter has this node's id but another directory id. The disk was then replaced, and the votes and
// entries on it are lost. alone says that v is the only voter, in which case this node counts as v whatever its directory is. That
// exception does not apply to a node that got its metadata from others (Join), because its snapshot may predate the addition of
// further voters.
func (s *Step) formerDisk(v *wire.VotersRecordVoters, alone bool) bool {
	return v.VoterID == s.o.NodeID && otherDisk(v, s.o.DirectoryID) && (!alone || s.o.Joined)
}

// otherDisk reports whether a voter's directory id and the given one are both known and differ.
func otherDisk(v *wire.VotersRecordVoters, directory kafka.DirectoryID) bool {
	return v != nil && !v.VoterDirectoryID.IsZero() && !directory.IsZero() && v.VoterDirectoryID != directory
}

// peerID returns the Raft id of a voter. If the voter is this node's former disk, or this node is configured as an observer, the id
// differs from this node's own, so that this node does not use that vote.
func (s *Step) peerID(v *wire.VotersRecordVoters, alone bool) uint64 {
	if s.formerDisk(v, alone) || v.VoterID == s.o.NodeID && s.o.Observer {
		return raftID(v.VoterID) | replacedDiskBit
	}
	return raftID(v.VoterID)
}

// confState converts a set of voters to Raft's configuration. A node without a vote lists itself as a learner, so that Raft accepts
// committed entries for it.
func (s *Step) confState(voters Voters) *pb.ConfState {
	conf := &pb.ConfState{}
	for i := range voters.Voters {
		conf.Voters = append(conf.Voters, s.peerID(&voters.Voters[i], len(voters.Voters) == 1))
	}
	if len(conf.Voters) == 0 {
		conf.Voters = append(conf.Voters, placeholderVoter)
	}
	if me := raftID(s.o.NodeID); !slices.Contains(conf.Voters, me) {
		conf.Learners = append(conf.Learners, me)
	}
	return conf
}

// latest returns the voters in effect: the last set in the log, whether it is committed or not.
func (s *Step) latest() votersAtIndex { return s.voterSets[len(s.voterSets)-1] }

// dynamic reports whether the voters in effect come from the log instead of controller.quorum.voters.
func (s *Step) dynamic() bool { return s.latest().voters != s.static }

// needsJointConfig reports whether the latest voter change removes this node, and is not applied yet. Until then, the node keeps
// its vote in a joint configuration, which needs a majority of both the new and the previous voters. Its log may be the longest, so
// the others may be unable to elect a leader without it.
func (s *Step) needsJointConfig(conf *pb.ConfState, applied uint64) bool {
	me := raftID(s.o.NodeID)
	return len(s.voterSets) > 1 && !slices.Contains(conf.Voters, me) && applied < s.latest().index &&
		slices.Contains(s.confState(s.voterSets[len(s.voterSets)-2].voters).Voters, me)
}

// applyLatestVoters makes the last voter set in the log Raft's configuration. As in Kafka and in the Raft paper, a set takes effect
// as soon as its batch is in the log, before it is committed. So a node need not know the commit index to know which nodes may
// elect it. A truncation restores the previous voters.
func (s *Step) applyLatestVoters() {
	conf, me := s.confState(s.latest().voters), raftID(s.o.NodeID)
	change := func(transition pb.ConfChangeTransition, t pb.ConfChangeType, id uint64) {
		s.conf = s.raw.ApplyConfChange(&pb.ConfChangeV2{Transition: &transition, Changes: []*pb.ConfChangeSingle{{Type: &t, NodeId: &id}}})
	}
	joint := s.needsJointConfig(conf, s.raw.BasicStatus().Applied)
	if len(s.conf.VotersOutgoing) > 0 {
		if joint {
			return
		}
		s.Transfer() // the next line makes a leader without a vote step down
		s.conf = s.raw.ApplyConfChange(&pb.ConfChangeV2{})
	}
	before := s.conf.Voters
	for _, id := range conf.Voters {
		if !slices.Contains(before, id) {
			change(pb.ConfChangeTransitionAuto, pb.ConfChangeAddNode, id)
		}
	}
	for _, id := range before {
		switch {
		case slices.Contains(conf.Voters, id):
		case id != me:
			change(pb.ConfChangeTransitionAuto, pb.ConfChangeRemoveNode, id)
		}
	}
	switch { // this node is removed last, because a joint configuration allows no further change
	case slices.Contains(conf.Voters, me) || !slices.Contains(before, me):
	case joint:
		change(pb.ConfChangeTransitionJointExplicit, pb.ConfChangeAddLearnerNode, me)
	default:
		change(pb.ConfChangeTransitionAuto, pb.ConfChangeAddLearnerNode, me)
	}
	s.refreshVoterIDs()
}

// refreshVoterIDs recomputes s.voters and s.isVoter after the voters in effect have changed.
func (s *Step) refreshVoterIDs() {
	alone := s.alone()
	s.voters = s.voters[:0:0]
	for _, v := range s.latest().voters.Voters {
		s.voters = append(s.voters, v.VoterID)
	}
	slices.Sort(s.voters)
	me := raftID(s.o.NodeID)
	s.isVoter = slices.Contains(s.conf.Voters, me) || slices.Contains(s.conf.VotersOutgoing, me)
	if s.alone() != alone { // a sole voter uses a different campaign schedule
		s.campaigns = 0
		s.scheduleCampaign()
	}
}

// trackVoterChanges records the voter changes in newly appended entries, and forgets those in the entries that they replace.
func (s *Step) trackVoterChanges(entries []*pb.Entry) {
	if len(entries) == 0 {
		return
	}
	before, first := s.latest(), entries[0].GetIndex()
	for len(s.voterSets) > 1 && s.latest().index >= first {
		s.voterSets = s.voterSets[:len(s.voterSets)-1]
	}
	for len(s.electors) > 1 && s.electors[len(s.electors)-1].index >= first {
		s.electors = s.electors[:len(s.electors)-1]
	}
	for _, e := range entries {
		if err := s.noteVoters(Entry{e.GetIndex(), e.GetData()}); err != nil {
			s.o.Log.Debug("a control record cannot be read", "err", err) // the node stops when it applies the record
		}
	}
	if s.latest() != before {
		s.applyLatestVoters()
	}
}

// noteVoters records the new voter set or the voters of an election, if an entry is a control batch that has them.
func (s *Step) noteVoters(e Entry) error {
	var named SnapshotHead
	if err := named.Apply(e.Batch); err != nil {
		return err
	}
	if named.Voters != nil {
		s.voterSets = append(s.voterSets, votersAtIndex{e.Index, named.Voters})
	}
	if named.Electors != nil {
		s.electors = append(s.electors, electorsAt{e.Index, named.Electors})
	}
	return nil
}

// votersCommitted reports whether the voters in effect are committed, and also the first batch of the epoch that this node leads.
// Before that, another voter change could create two majorities without a node in common.
func (s *Step) votersCommitted() bool {
	commit := s.raw.BasicStatus().HardState.GetCommit()
	return commit >= s.epochStartIndex && commit >= s.latest().index
}

// ChangeVoters appends a new set of voters, and returns the offset of that record. One voter may be added, removed or updated. If
// kraft is above 0, the batch also raises kraft.version to that level.
func (s *Step) ChangeVoters(epoch int32, kraft int16, next Voters) (last int64, err error) {
	if !s.leads(epoch) {
		return -1, errNotLeader
	}
	if !s.o.PlantedBugs.has(HurriesVoters) && !s.votersCommitted() {
		return -1, errVotersPending
	}
	now, then := s.confState(s.latest().voters).Voters, s.confState(next).Voters
	differ := 0
	for _, id := range append(slices.Clone(now), then...) {
		if slices.Contains(now, id) != slices.Contains(then, id) {
			differ++
		}
	}
	if differ > 1 || len(next.Voters) == 0 {
		return -1, errManyVoters
	}
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch, o.Control = s.end, epoch, true
	b := record.NewBuilder(o)
	if kraft > 0 {
		b.Append(record.ControlRecord(record.ControlKRaftVersion, (&wire.KRaftVersionRecord{KraftVersion: kraft}).AppendTo(nil, 0), s.wallMs))
	}
	b.Append(record.ControlRecord(record.ControlVoters, next.AppendTo(nil, 0), s.wallMs))
	n := int64(b.Count())
	if err := s.raw.Propose(b.Build(nil)); err != nil {
		return -1, fmt.Errorf("%w: %v", errNotLeader, err)
	}
	s.end += n
	last = s.end - 1
	s.processReady()
	return last, nil
}

// MustFetch reports whether this node must fetch committed batches, because no leader sends them to it. That is true of an
// observer. It is also true of a voter that has had no leader for so long that it may have been removed without knowing it. Such a
// voter keeps fetching until a Raft message of the leader reaches it.
func (s *Step) MustFetch() bool {
	state, leader, _ := s.state()
	switch {
	case state == raft.StateLeader:
		return false
	case !s.isVoter:
		return true
	case leader == raft.None:
		return s.now-s.leaderKnownAt >= leaderlessFetchDelay
	}
	return leader != s.reachedBy
}

// leaderlessFetchDelay is how long a voter must be without a leader before it starts to fetch like an observer.
const leaderlessFetchDelay = 2 * time.Second

// NextFetch returns the next request of an observer, which is for the batches after the last committed one.
func (s *Step) NextFetch() Fetch {
	return Fetch{Node: s.o.NodeID, Directory: s.o.DirectoryID, History: s.history,
		Offset: s.committed, LastEpoch: int32(s.lastCommitted.term), LastTimestamp: s.lastCommitted.timestamp}
}

// Fetched passes committed batches that were fetched from the leader to Raft, as an append message. They must begin at the offset of
// NextFetch. A fetch without batches counts as a heartbeat.
func (s *Step) Fetched(leader Leadership, batches []record.Batch) {
	state, _, term := s.state()
	if state == raft.StateLeader || leader.Node == kafka.NoNode || len(batches) > 0 && batches[0].BaseOffset() != s.committed {
		return
	}
	m := &pb.Message{Type: pb.MsgApp.Enum(), From: ptr(raftID(leader.Node)), To: ptr(raftID(s.o.NodeID)), Term: ptr(max(term, uint64(leader.Epoch))),
		Index: ptr(s.lastCommitted.index), LogTerm: ptr(s.lastCommitted.term), Commit: ptr(s.lastCommitted.index + uint64(len(batches)))}
	for i, b := range batches {
		m.Entries = append(m.Entries, &pb.Entry{Index: ptr(s.lastCommitted.index + 1 + uint64(i)), Term: ptr(uint64(b.LeaderEpoch())), Data: b})
	}
	if s.fromOtherHistory(Sender{}, m) {
		return
	}
	s.heard = true
	s.step(m)
	s.processReady()
}

// FetchedSnapshot passes a snapshot that was fetched into the Store's directory to Raft. An observer fetches one if the leader's
// log starts after the end of its own.
func (s *Step) FetchedSnapshot(leader Leadership, p SnapshotPosition, head SnapshotHead) {
	state, _, term := s.state()
	if state == raft.StateLeader || p.ID.end <= s.committed {
		return
	}
	s.restore(&pb.Message{Type: pb.MsgSnap.Enum(), From: ptr(raftID(leader.Node)), To: ptr(raftID(s.o.NodeID)), Term: ptr(max(term, uint64(leader.Epoch))),
		Snapshot: &pb.Snapshot{Data: p.ID.data(), Metadata: &pb.SnapshotMetadata{Index: ptr(p.Index), Term: ptr(uint64(p.ID.epoch))}}}, head)
}

// restore passes the MsgSnap for a snapshot that is already in the Store's directory to Raft, unless the snapshot diverges from this
// node's log.
func (s *Step) restore(m Message, head SnapshotHead) {
	m.Vote = ptr(uint64(head.Timestamp))
	if s.fromOtherHistory(Sender{}, m) {
		return
	}
	s.incomingHead = head
	s.incomingHead.Voters = cmp.Or(head.Voters, s.static)
	if head.Electors == nil { // an earlier release wrote the snapshot
		s.incomingHead.Electors = s.electors[0].ids
	}
	m.Snapshot.Metadata.ConfState = s.confState(s.incomingHead.Voters)
	s.heard = true
	s.step(m)
	s.processReady()
}
