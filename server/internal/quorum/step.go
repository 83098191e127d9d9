package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
)

// The timers of an election. A leader that is silent for Timeouts.Fetch is forgotten; the first campaign follows after a random part
// of firstCampaignBackoff, and each later one after about twice as long.
const (
	heartbeatInterval    = 100 * time.Millisecond
	firstCampaignBackoff = 100 * time.Millisecond
	// hungDiskTimeout is how long the disk may finish no write while one is waiting. After that a leader hands over to another voter, and a voter
	// does not campaign. A disk that takes a second for each sync is fast enough: one write of a leader takes two syncs at most.
	hungDiskTimeout = 4 * time.Second
	// snapshotOfferTimeout is how long a voter may take to fetch a snapshot before it is offered again.
	snapshotOfferTimeout = 10 * time.Second
	// keptEntries is how many entries below a snapshot stay in memory, for voters that are a little behind.
	keptEntries = 1000
)

// Message is a Raft message on its way from one voter to another.
type Message = *pb.Message

// StepOptions say whose part of Raft a Step is.
type StepOptions struct {
	NodeID      int32
	DirectoryID kafka.DirectoryID
	// Static are the voters of the configuration; they count while the log names none.
	Static Voters
	Rand   *rand.Rand // draws the pauses before campaigns
	// Kept is how many entries below a snapshot stay in memory, for voters that are a little behind; 0 means keptEntries.
	Kept        uint64
	Log         *slog.Logger
	PlantedBugs PlantedBugs
	Timeouts    Timeouts
	// Observer says that the node is no controller, and does not vote even if the log names it.
	Observer bool
	// Joined says that the node got its metadata from others.
	Joined bool
}

// PlantedBugs are rules that are broken on purpose, for the simulator to find it.
type PlantedBugs uint16

const (
	// RespondsBeforeFsync sends votes and acknowledgements before what they promise is durable.
	RespondsBeforeFsync PlantedBugs = 1 << iota
	// ForgetsVotes writes no vote.
	ForgetsVotes
	// TrustsItsTail takes the whole log for committed at a start.
	TrustsItsTail
	// KeepsFloors lowers no floor before a log is cut.
	KeepsFloors
	// SyncsNothing treats writes as durable without a sync.
	SyncsNothing
	// HurriesVoters changes the voters while the change before is not committed.
	HurriesVoters
	// LeadsHung keeps the leadership while the disk hangs.
	LeadsHung
	// IgnoresHistories takes a node with the same cluster id for one of this cluster.
	IgnoresHistories
	// IgnoresForks takes two batches with the same index and term for the same batch.
	IgnoresForks
	// TrustsEmptyVoters counts the vote of an empty disk like any other.
	TrustsEmptyVoters
	// ForgetsElectors counts votes by the configuration alone.
	ForgetsElectors
	// TrustsSnapshots takes any snapshot that has the id of the history.
	TrustsSnapshots
	// FollowsCandidates takes any message of the last leader for a heartbeat.
	FollowsCandidates
	// OmitsBootstrap has the simulator's leaders keep their bootstrap metadata out of the log.
	OmitsBootstrap
)

// Step is one voter's part of Raft. It owns no goroutine, clock, disk or socket: time and messages are arguments, and what is to
// be done comes out of Output, which the caller takes after one or more inputs. Its methods are not safe for concurrent use.
//
// Only a leader's Raft clock runs. When a follower campaigns is decided here, from a seeded source, so that a run can be
// repeated.
type Step struct {
	o      StepOptions
	raw    *raft.RawNode
	memory *raft.MemoryStorage // the log since the newest snapshot, as far as it is durable

	voterSets       []votersAtIndex // the voters that the log names, one after the other; those in force are the last
	voters          []int32         // the nodes of those in force
	isVoter         bool            // this node is one of them
	conf            *pb.ConfState   // the same voters as Raft has them
	static          Voters
	incomingHead    SnapshotHead // of a snapshot on its way to Raft
	epochStartIndex uint64       // the index of the first batch of the epoch that this node leads

	now    time.Duration
	wallMs int64
	wake   time.Duration // when Tick was asked for

	heartbeatAt   time.Duration        // of a leader
	peers         map[uint64]peerState // what a leader knows of the others beside Raft
	heard         bool                 // of the leader or a better candidate, since the last Tick
	heardAt       time.Duration
	leaderKnownAt time.Duration // when the leader was last known
	campaignAt    time.Duration // while there is no leader
	campaigns     int           // in a row
	granted       []int32       // the voters that voted for this node in this term

	// reachedBy is the leader that sends to this node, until it is forgotten. Without it: 1. a voter moves to an address that the leader
	// does not know, 2. it fetches and acknowledges what is committed, 3. it seems in sync, and another voter is stopped.
	reachedBy uint64

	// See election_safety.go.
	electors       []electorsAt // of the last committed election, and of those behind it
	round          electionRound
	waitingSince   time.Duration // for voters that are away, with a majority that needs empty ones; 0 for not
	firstPreVoteAt time.Duration // when a voter first granted a pre-vote; 0 for never
	hadLeader      bool          // since the start

	// See history.go.
	history  kafka.UUID
	base     batchMark  // the batch before the first one that is kept in memory
	refused  Leadership // the last leader whose log contradicts this one
	obstacle string
	starts   []EpochStart    // of the last committed epochs, without a gap; see epoch_starts.go
	logged   map[string]bool // obstacles

	leader        Leadership
	announced     Leadership
	begunEpoch    int32 // the epoch whose first batch this node made as its leader; proposals follow it
	end           int64 // the offset after the last entry, durable or not
	committed     int64 // the offset after the last batch that was handed on, which is:
	lastCommitted batchMark

	term, vote  uint64 // as last given to the store
	writes      []pendingWrite
	writeNumber uint64
	wrote       bool          // a write became durable since the last Tick
	wroteAt     time.Duration // when that was last, or when the first of those that wait was given to the store
	handingOver bool          // the disk hangs, and another voter was asked to lead
	applies     []pendingApply
	wiped       []uint64        // the voters that lack what they had acknowledged in this term
	install     Message         // a snapshot that was offered, while one is being fetched
	installing  SnapshotInstall // which is this one

	// nextFullHandOver is the time before which HandOverForFullDisk does nothing.
	nextFullHandOver time.Duration
	out              Output
}

// peerState is when another voter last sent a message, and when it was last caught up.
type peerState struct {
	heard, caughtUp time.Duration
	snapshotSince   time.Duration // when it was sent to a snapshot; 0 for not
}

// Output is what an input brought about. The zero value is nothing.
type Output struct {
	// Write goes to the store, in order; its number goes to Persisted when it is durable.
	Write []Write
	// Send leaves at once: what must be durable first is kept until Persisted.
	Send []Message
	// Commit is for the state machine, in order; the end of the last batch goes to Applied. It is durable here.
	Commit []Committed
	// Install names a snapshot to fetch from a voter and to put beside the log; Installed says that it is done.
	Install *SnapshotInstall
	// Leader is set when it changed.
	Leader *Leadership
	// Wake is when Tick wants to be called at the latest.
	Wake time.Duration
}

// Write is something to make durable: first the vote, then what replaces the log from its first batch on.
type Write struct {
	Number    uint64
	Vote      *Vote
	Snapshot  *SnapshotPosition // the log begins anew behind it
	Entries   []Entry
	Committed int64 // at least so far; a start may give the state machine that much
}

// empty reports whether there is nothing to write.
func (w *Write) empty() bool { return w.Vote == nil && w.Snapshot == nil && len(w.Entries) == 0 }

// Vote is a term and the candidate that this voter votes for in it, NoNode without a vote.
type Vote struct {
	Epoch int32
	For   int32
}

// Entry is a batch of the log and its Raft index.
type Entry struct {
	Index uint64
	Batch record.Batch
}

// Committed is an entry that will never change.
type Committed = Entry

// SnapshotInstall is a snapshot that this voter needs, and the node that has it.
type SnapshotInstall struct {
	From int32
	ID   SnapshotID
}

// SnapshotPosition is a snapshot and the Raft index of its last batch.
type SnapshotPosition struct {
	ID    SnapshotID
	Index uint64
}

// Leadership is the leader of an epoch. This node's own leadership is reported when the epoch's first batch is committed; see Node.
type Leadership struct {
	Node  int32 // NoNode while there is no leader
	Epoch int32
}

type pendingWrite struct {
	number uint64
	m      Message // its MsgStorageAppend
}

type pendingApply struct {
	end       int64
	responses []Message
}

// RecoveredState is what a voter begins with: what its store read at its start.
type RecoveredState struct {
	Head SnapshotHead // of the newest snapshot
	Vote Vote
	// Snapshot is where the entries begin, Applied the last entry that the state machine has.
	Snapshot SnapshotPosition
	Applied  Entry
	Entries  []Entry
	End      int64 // of the log

	content *snapshotContent
}

// NewStep makes a voter of what its store found.
func NewStep(o StepOptions, found RecoveredState) (*Step, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.Timeouts = o.Timeouts.Effective()
	s := &Step{o: o, memory: raft.NewMemoryStorage(), static: o.Static, end: found.End, begunEpoch: -1, peers: make(map[uint64]peerState),
		leader: Leadership{kafka.NoNode, found.Vote.Epoch}, committed: found.Snapshot.ID.end}
	s.announced, s.refused = s.leader, Leadership{kafka.NoNode, kafka.NoEpoch}
	if s.static == nil {
		s.static = &wire.VotersRecord{}
	}
	s.voterSets = []votersAtIndex{{found.Snapshot.Index, cmp.Or(found.Head.Voters, s.static)}}
	s.electors = []electorsAt{{found.Snapshot.Index, found.Head.Electors}}
	for _, e := range found.Entries {
		if err := s.noteVoters(e); err != nil {
			return nil, err
		}
	}
	applied := found.Snapshot.Index
	s.base = snapshotMark(found.Snapshot, found.Head)
	s.lastCommitted, s.starts = s.base, found.Head.EpochStarts
	for _, e := range found.Entries {
		if e.Index <= found.Applied.Index {
			applied = e.Index
			s.noteCommitted(e.Index, e.Batch)
		}
	}
	s.forgetElectors()
	if s.conf = s.confState(s.latest().voters); s.needsJointConfig(s.conf, applied) {
		s.conf.Learners, s.conf.LearnersNext = nil, s.conf.Learners
		s.conf.VotersOutgoing = s.confState(s.voterSets[len(s.voterSets)-2].voters).Voters
	}
	snapshot := &pb.Snapshot{Data: found.Snapshot.ID.data(), Metadata: &pb.SnapshotMetadata{ConfState: s.conf, Index: ptr(found.Snapshot.Index), Term: ptr(uint64(max(found.Snapshot.ID.epoch, 0)))}}
	if err := s.memory.ApplySnapshot(snapshot); err != nil {
		return nil, err
	}
	entries := make([]*pb.Entry, len(found.Entries))
	for i, e := range found.Entries {
		entries[i] = &pb.Entry{Index: ptr(e.Index), Term: ptr(uint64(e.Batch.LeaderEpoch())), Data: e.Batch}
	}
	if err := s.memory.Append(entries); err != nil {
		return nil, err
	}
	s.term = uint64(max(found.Vote.Epoch, 0))
	if found.Vote.For >= 0 {
		s.vote = raftID(found.Vote.For)
	}
	if err := s.memory.SetHardState(&pb.HardState{Term: ptr(s.term), Vote: ptr(s.vote), Commit: ptr(applied)}); err != nil {
		return nil, err
	}
	checkBeats := int(o.Timeouts.Fetch / heartbeatInterval) // after so many a leader looks whether a majority answers
	var err error
	s.raw, err = raft.NewRawNode(&raft.Config{ID: raftID(o.NodeID), ElectionTick: checkBeats, HeartbeatTick: 1, Storage: s.memory, Applied: applied,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256, MaxUncommittedEntriesSize: math.MaxInt64, MaxCommittedSizePerReady: 8 << 20,
		AsyncStorageWrites: true, CheckQuorum: true, PreVote: true, StepDownOnRemoval: true, DisableProposalForwarding: true, Logger: quietLogger{o.Log}})
	if err != nil {
		return nil, err
	}
	s.scheduleCampaign()
	s.refreshVoterIDs()
	return s, nil
}

// alone reports whether this node is the only voter.
func (s *Step) alone() bool { return len(s.voters) == 1 && s.voters[0] == s.o.NodeID && s.isVoter }

func (s *Step) state() (state raft.StateType, leader, term uint64) {
	status := s.raw.BasicStatus()
	return status.RaftState, status.Lead, status.HardState.GetTerm()
}

// Tick checks for nodes that have been silent. now comes from the monotonic clock; wallMs is the wall time that is written into
// batches. Pass all messages that have arrived to Receive first: then a process that was paused calls no election because of
// heartbeats that it has not read.
func (s *Step) Tick(now time.Duration, wallMs int64) {
	s.wallMs = wallMs
	if late := now - s.wake; s.wake > 0 && late > heartbeatInterval { // it was asleep, and has no right to call others silent
		s.heardAt += late
		s.campaignAt += late
		s.wroteAt += late
	}
	s.now = now
	if s.heard {
		s.heard, s.heardAt = false, now
	}
	if s.wrote {
		s.wrote, s.wroteAt, s.handingOver = false, now, false
	}
	state, leader, _ := s.state()
	if leader != raft.None {
		s.leaderKnownAt, s.waitingSince, s.obstacle = now, 0, ""
		s.hadLeader = true
	}
	switch {
	case state == raft.StateLeader:
		if now >= s.heartbeatAt {
			s.heartbeatAt = now + heartbeatInterval
			s.raw.Tick()
			s.retrySnapshots()
			s.handOverIfHung()
		}
	case !s.isVoter: // an observer learns from its fetches that the leader is gone
	case leader != raft.None:
		if now-s.heardAt >= s.o.Timeouts.Fetch {
			s.forgetLeader()
		}
	case s.alone() && state != raft.StateFollower && len(s.writes) > 0: // it wins as soon as its own vote is durable
		s.campaignAt = now + heartbeatInterval
	case now >= s.campaignAt:
		s.campaigns++
		s.scheduleCampaign()
		s.granted, s.round = nil, electionRound{}
		if s.diskHangs() || !s.mayCampaign() {
			return
		}
		if err := s.raw.Campaign(); err != nil {
			s.o.Log.Debug("no campaign", "err", err)
		}
	}
}

// diskHangs reports whether the disk has finished no write for too long.
func (s *Step) diskHangs() bool {
	return len(s.writes) > 0 && !s.wrote && s.now-s.wroteAt >= hungDiskTimeout+s.o.Timeouts.slack() && !s.o.PlantedBugs.has(LeadsHung)
}

// handOverIfHung transfers the leadership while this leader's disk hangs, since entries that the others have committed wait here, and so do
// their clients. If the others have committed nothing beyond this disk, none of them would do better.
func (s *Step) handOverIfHung() {
	if durable, _ := s.memory.LastIndex(); !s.diskHangs() || s.raw.BasicStatus().HardState.GetCommit() <= durable {
		return
	}
	if !s.handingOver {
		s.handingOver = true
		s.o.Log.Error("the disk of the metadata log hangs; transferring the quorum leadership to another controller. Check the disk",
			"for", s.now-s.wroteAt)
	}
	s.Transfer()
}

// fullHandOverPause keeps voters from passing the leadership around quickly when all their disks are full.
const fullHandOverPause = 30 * time.Second

// HandOverForFullDisk asks another voter to lead, because this one has no space for metadata. Until then no ISR and no leader can change.
func (s *Step) HandOverForFullDisk() {
	if s.now >= s.nextFullHandOver && s.Transfer() {
		s.nextFullHandOver = s.now + fullHandOverPause
		s.o.Log.Warn("the disk of the metadata log is full; transferring the quorum leadership to another controller. Free some space")
	}
}

// scheduleCampaign sets the time of the next campaign.
func (s *Step) scheduleCampaign() {
	if s.alone() {
		if s.campaignAt = s.now; s.campaigns > 0 {
			s.campaignAt += heartbeatInterval
		}
		return
	}
	within := min(firstCampaignBackoff<<min(s.campaigns, 24), s.o.Timeouts.Backoff)
	s.campaignAt = s.now + time.Duration(s.o.Rand.Int64N(int64(within)))
	if s.campaigns > 0 {
		s.campaignAt += within / 2
	}
}

// awaitElection postpones the next campaign after this node has voted, for itself or another. relax has allowed firstCampaignBackoff already.
// A pre-vote needs no such wait: it begins no epoch, so its late answers count for the next one.
func (s *Step) awaitElection() { s.campaignAt += s.o.Timeouts.Election - firstCampaignBackoff }

// forgetLeader takes the leader for gone.
func (s *Step) forgetLeader() {
	if err := s.raw.ForgetLeader(); err != nil {
		s.o.Log.Debug("the leader is not forgotten", "err", err)
	}
	s.campaigns, s.reachedBy = 0, raft.None
	s.scheduleCampaign()
}

// Suspect says that the process of a node is gone: if it led, its silence is not waited for.
func (s *Step) Suspect(node int32) {
	if state, leader, _ := s.state(); state == raft.StateFollower && leader == raftID(node) {
		s.forgetLeader()
	}
}

// Receive takes a message of another voter.
func (s *Step) Receive(sender Sender, m Message) {
	// The message before may have elected this node. Its first entry needs its batch before the next leader's can replace it, or the
	// messages that Raft has made of it would leave empty.
	if state, _, term := s.state(); state == raft.StateLeader && s.begunEpoch != int32(term) {
		s.processReady()
	}
	from := nodeOf(m.GetFrom())
	// It may be a voter that this node's log does not name yet.
	if m.GetTo() != raftID(s.o.NodeID) || raft.IsLocalMsg(m.GetType()) {
		return
	}
	// A disk that has replaced a voter's acknowledges what it fetches, under the same node id. Requests pass: this log may be the older one.
	if raft.IsResponseMsg(m.GetType()) && otherDisk(voter(s.latest().voters, from), sender.Directory) {
		return
	}
	if s.alone() && !s.dynamic() { // the sender is of another quorum, whose leader would overwrite this log
		s.noteObstacle(fmt.Sprintf("this node is its cluster's only voter, and ignores a node with other controller.quorum.voters: node %d", from))
		return
	}
	if s.fromOtherHistory(sender, m) {
		return
	}
	switch m.GetType() {
	case pb.MsgSnap:
		s.snapshotOffered(m)
		return
	case pb.MsgHeartbeat:
		m = s.clampCommit(m)
	case pb.MsgTimeoutNow: // the leader hands over
		if s.diskHangs() || !s.mayCampaign() {
			return
		}
		// An overdue campaign would end this election at the next tick. The last tick may be a beat ago.
		s.campaignAt = s.now + heartbeatInterval + firstCampaignBackoff
	case pb.MsgAppResp:
		s.detectWipedVoter(m)
	case pb.MsgVoteResp:
		if !m.GetReject() {
			s.granted = append(s.granted, from)
		}
	}
	before, _, _ := s.state()
	if s.withhold(sender, m) {
		s.releaseWithheld()
	} else if err := s.raw.Step(m); err != nil {
		s.o.Log.Debug("a message of another voter is passed over", "type", m.GetType(), "from", from, "err", err)
		return
	}
	if s.provesLeader(m) {
		s.heard, s.campaigns, s.reachedBy = true, 0, m.GetFrom()
	}
	if status := s.raw.BasicStatus(); m.GetType() == pb.MsgVote && status.HardState.GetVote() == m.GetFrom() {
		s.campaigns = max(s.campaigns, 2) // it may win: the next campaign of this node is not at once
		s.scheduleCampaign()
		s.awaitElection()
	} else if status.RaftState == raft.StateCandidate && before != raft.StateCandidate {
		s.awaitElection()
	}
	if kind := m.GetType(); kind != pb.MsgPreVote && kind != pb.MsgVote { // leases count from heard, and a candidate follows no leader
		c := s.peers[m.GetFrom()]
		c.heard = s.now
		s.peers[m.GetFrom()] = c
	}
	if len(m.GetEntries()) > 0 {
		s.processReady() // they may change the voters, which matters for the next message
	}
}

// provesLeader reports whether a message shows that this node's leader is still in office. One that has stepped down keeps sending
// pre-votes. If those counted, its followers would never forget it, and Raft ignores all candidates while it knows a leader.
func (s *Step) provesLeader(m Message) bool {
	_, leader, term := s.state()
	return leader == m.GetFrom() && (fromLeader(m) && m.GetTerm() == term || s.o.PlantedBugs.has(FollowsCandidates))
}

// clampCommit has a heartbeat commit nothing unless this log has the batch that it names. A leader claims so much of a voter whose disk was
// replaced: it knows the old content, and Raft would stop the process. What the log has may be another leader's then.
func (s *Step) clampCommit(m Message) Message {
	if _, known := s.markAt(m.GetCommit()); known && !s.hasOtherBatch(m.GetCommit(), m) {
		return m
	}
	return &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term, Context: m.Context, Commit: ptr(uint64(0))}
}

// detectWipedVoter detects a voter that has lost entries that it acknowledged to this leader. Only a new leader probes a voter's log from the
// start, so the leadership is transferred. If no voter can take it, this node resigns, and is elected for the next term.
func (s *Step) detectWipedVoter(m Message) {
	state, _, term := s.state()
	if !m.GetReject() || state != raft.StateLeader || m.GetTerm() != term {
		return
	}
	s.raw.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		if id == m.GetFrom() && m.GetRejectHint() < p.Match && m.GetIndex() >= p.Match && !slices.Contains(s.wiped, id) {
			s.o.Log.Warn("a voter lacks metadata that it had acknowledged: its disk was replaced, or lost fsynced data. It catches up "+
				"from the next quorum leader; check its disk unless it was replaced on purpose", "node", nodeOf(id))
			s.wiped = append(s.wiped, id)
		}
	})
	if slices.Contains(s.wiped, m.GetFrom()) && !s.Transfer() {
		s.step(&pb.Message{Type: pb.MsgAppResp.Enum(), From: m.From, To: m.To, Term: ptr(term + 1)}) // Raft has no other way to resign
	}
}

// snapshotOffered keeps the message until the snapshot file is fetched. Raft answers the offer of a snapshot that this log does not
// need.
func (s *Step) snapshotOffered(m Message) {
	id, ok := parseSnapshotData(m.GetSnapshot().GetData())
	if !ok {
		return
	}
	if _, _, term := s.state(); m.GetTerm() >= term {
		s.heard, s.reachedBy = true, m.GetFrom()
	}
	if id.end <= s.committed {
		s.step(m)
		return
	}
	if s.install == nil {
		s.fetchOffered(SnapshotInstall{From: nodeOf(m.GetFrom()), ID: id})
	}
	s.install = m
}

func (s *Step) fetchOffered(i SnapshotInstall) { s.installing, s.out.Install = i, &i }

// Installed ends an Install: the snapshot lies in the store's directory, or could not be fetched. Where another one was offered
// meanwhile, as by the next leader, that is fetched instead.
func (s *Step) Installed(id SnapshotID, head SnapshotHead, err error) {
	m := s.install
	s.install = nil
	if m == nil {
		return
	}
	offered := SnapshotInstall{From: nodeOf(m.GetFrom())}
	offered.ID, _ = parseSnapshotData(m.GetSnapshot().GetData())
	switch {
	case err == nil && offered.ID == id:
		s.restore(m, head)
	case errors.As(err, new(historyError)) && offered == s.installing:
		s.refuseLeader(m)
	case offered != s.installing && offered.ID.end > s.committed:
		s.install = m
		s.fetchOffered(offered)
	} // else it is offered again
}

func (s *Step) step(m Message) {
	if err := s.raw.Step(m); err != nil {
		s.o.Log.Debug("a message is passed over", "type", m.GetType(), "err", err)
	}
}

// retrySnapshots offers a snapshot again to voters that did not take it in time, and a newer one to those that took it when this log
// already began behind it.
func (s *Step) retrySnapshots() {
	s.raw.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		c := s.peers[id]
		switch {
		case p.State != stateSnapshot:
			c.snapshotSince = 0
		case p.Match >= p.PendingSnapshot:
			c.snapshotSince = 0
			s.raw.ReportSnapshot(id, raft.SnapshotFinish)
		case c.snapshotSince == 0:
			c.snapshotSince = s.now
		case s.now-c.snapshotSince >= snapshotOfferTimeout:
			c.snapshotSince = 0
			s.raw.ReportSnapshot(id, raft.SnapshotFailure)
		}
		if last, _ := s.memory.LastIndex(); p.Match >= last {
			c.caughtUp = s.now
		}
		s.peers[id] = c
	})
}

// errNotLeader is the error of a proposal to a voter that does not lead the epoch.
var errNotLeader = errors.New("not the leader of this epoch")

// Propose appends framed records as one atomic batch and returns the offset of the last one. Whether it is committed is seen
// in Output.Commit.
func (s *Step) Propose(epoch int32, records [][]byte) (last int64, err error) {
	if !s.leads(epoch) {
		return -1, errNotLeader
	}
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch = s.end, epoch
	b := record.NewBuilder(o)
	for _, value := range records {
		b.Append(record.Record{Timestamp: s.wallMs, Value: value})
	}
	if b.Len() > maxBatch {
		return -1, kafka.RecordListTooLarge.Errorf("%d metadata records of %d bytes do not fit into one batch of %d", len(records), b.Len(), maxBatch)
	}
	if err := s.raw.Propose(b.Build(nil)); err != nil {
		return -1, fmt.Errorf("%w: %v", errNotLeader, err)
	}
	s.end += int64(len(records))
	return s.end - 1, nil
}

// leads reports whether this node leads an epoch and has begun it.
func (s *Step) leads(epoch int32) bool {
	state, _, term := s.state()
	return state == raft.StateLeader && int32(term) == epoch && s.begunEpoch == epoch
}

// Transfer hands leadership to another voter that is up to date, before a clean stop. It reports whether there is one.
func (s *Step) Transfer() bool {
	if state, _, _ := s.state(); state != raft.StateLeader || s.alone() {
		return false
	}
	to, best := raft.None, uint64(0)
	s.raw.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		// Each check of the quorum clears RecentActive, until the answers to that heartbeat arrive.
		active := p.RecentActive || s.now-s.peers[id].heard <= 2*heartbeatInterval
		if id != raftID(s.o.NodeID) && !slices.Contains(s.wiped, id) && active && p.Match > best {
			to, best = id, p.Match
		}
	})
	if to != raft.None {
		s.raw.TransferLeader(to)
	}
	return to != raft.None
}

// Persisted says that a write and all before it are durable.
func (s *Step) Persisted(number uint64) {
	for len(s.writes) > 0 && s.writes[0].number <= number {
		m := s.writes[0].m
		clear(s.writes[:1]) // or the array would keep the entries
		s.writes, s.wrote = s.writes[1:], true
		s.onDurable(m)
	}
	if s.round.kind == pb.MsgAppResp {
		s.releaseWithheld()
	}
}

// onDurable applies what has become durable, and releases the messages that waited for it.
func (s *Step) onDurable(m Message) {
	if snapshot := m.GetSnapshot(); !raft.IsEmptySnap(snapshot) {
		if err := s.memory.ApplySnapshot(snapshot); err != nil {
			s.o.Log.Debug("a snapshot is passed over", "err", err)
		}
	}
	if err := s.memory.Append(m.GetEntries()); err != nil {
		panic("quorum: " + err.Error()) // MemoryStorage has no errors there
	}
	s.deliver(m.GetResponses())
}

func (s *Step) deliver(messages []Message) {
	for _, r := range messages {
		if r.GetTo() == raftID(s.o.NodeID) {
			s.step(r)
		} else {
			s.out.Send = append(s.out.Send, r)
		}
	}
}

// Applied says that the state machine has everything below an offset.
func (s *Step) Applied(end int64) {
	for len(s.applies) > 0 && s.applies[0].end <= end {
		responses := s.applies[0].responses
		clear(s.applies[:1])
		s.applies = s.applies[1:]
		s.deliver(responses)
	}
	if len(s.conf.VotersOutgoing) > 0 {
		s.applyLatestVoters()
	}
}

// Snapshotted reports that a snapshot was written. Entries below it are dropped from memory, except the most recent ones.
func (s *Step) Snapshotted(p SnapshotPosition) {
	if first, _ := s.memory.FirstIndex(); p.Index < first-1 {
		return
	}
	if _, err := s.memory.CreateSnapshot(p.Index, nil, p.ID.data()); err != nil && !errors.Is(err, raft.ErrSnapOutOfDate) {
		s.o.Log.Debug("a snapshot is not taken over", "err", err)
		return
	}
	s.compact(cmp.Or(s.o.Kept, keptEntries))
}

// compact forgets entries that are covered by the newest snapshot.
func (s *Step) compact(keep uint64) {
	var to uint64
	if snapshot, err := s.memory.Snapshot(); err == nil {
		to = snapshot.GetMetadata().GetIndex()
	}
	if to > keep {
		if base, known := s.markAt(to - keep); known {
			s.base = base
		}
		if err := s.memory.Compact(to - keep); err != nil && !errors.Is(err, raft.ErrCompacted) {
			s.o.Log.Debug("entries are not forgotten", "err", err)
		}
	}
}

// Output returns what is to be done after the inputs since the last call.
func (s *Step) Output() Output {
	s.processReady()
	s.noteLeaderChange()
	out := s.out
	s.out = Output{}
	out.Send = slices.DeleteFunc(out.Send, s.acknowledgesFetch)
	for _, m := range out.Send {
		s.attachTimestamp(m)
	}
	s.wake = s.nextWake()
	out.Wake = s.wake
	return out
}

// acknowledgesFetch reports whether a message acknowledges batches to a leader that does not send to this node. They are committed
// already, and the leader would take the node for a working voter.
func (s *Step) acknowledgesFetch(m Message) bool {
	return m.GetType() == pb.MsgAppResp && !m.GetReject() && m.GetIndex() > 0 && m.GetTo() != s.reachedBy
}

// processReady takes over what Raft wants done.
func (s *Step) processReady() {
	for s.raw.HasReady() {
		ready := s.raw.Ready()
		s.writeNumber++
		if !raft.IsEmptySnap(ready.Snapshot) {
			index := ready.Snapshot.GetMetadata().GetIndex()
			s.voterSets, s.electors = []votersAtIndex{{index, s.incomingHead.Voters}}, []electorsAt{{index, s.incomingHead.Electors}}
			s.conf = s.confState(s.incomingHead.Voters)
			s.refreshVoterIDs()
		}
		for _, e := range ready.Entries {
			if len(e.GetData()) == 0 { // the entry that begins a term; only a leader makes one, and its batch goes to all
				e.Data = s.leaderChange(int32(e.GetTerm()))
				s.epochStartIndex = e.GetIndex()
			}
			s.end = record.Batch(e.GetData()).NextOffset()
		}
		s.trackVoterChanges(ready.Entries)
		var requests []Message // for votes
		for _, m := range ready.Messages {
			switch m.GetTo() {
			case raft.LocalAppendThread:
				// Raft sends these beside the write of this node's own vote. A node that ended before the write could then be elected twice
				// in one term, and give an index a second batch of that term.
				m.Responses = append(m.Responses, requests...)
				s.write(m)
			case raft.LocalApplyThread:
				s.commit(m)
			default:
				if m.GetType() == pb.MsgVote {
					requests = append(requests, m)
					continue
				}
				s.out.Send = append(s.out.Send, m)
			}
		}
	}
}

// write makes a Write of Raft's message to its storage.
func (s *Step) write(m Message) {
	w := Write{Number: s.writeNumber, Committed: s.committed}
	if m.Term != nil && (m.GetTerm() != s.term || m.GetVote() != s.vote) {
		s.term, s.vote = m.GetTerm(), m.GetVote()
		w.Vote = &Vote{Epoch: int32(s.term), For: nodeOf(s.vote)}
	}
	if snapshot := m.GetSnapshot(); !raft.IsEmptySnap(snapshot) {
		id, _ := parseSnapshotData(snapshot.GetData())
		w.Snapshot = &SnapshotPosition{ID: id, Index: snapshot.GetMetadata().GetIndex()}
		s.end, s.committed = id.end, id.end
		s.base = snapshotMark(*w.Snapshot, s.incomingHead)
		s.lastCommitted, s.starts = s.base, s.incomingHead.EpochStarts
		if n := len(m.GetEntries()); n > 0 {
			s.end = record.Batch(m.GetEntries()[n-1].GetData()).NextOffset()
		}
	}
	for _, e := range m.GetEntries() {
		w.Entries = append(w.Entries, Entry{e.GetIndex(), e.GetData()})
		if e.GetIndex() <= m.GetCommit() { // as all that an observer fetches. After a start, another history could else replace it
			w.Committed = record.Batch(e.GetData()).NextOffset()
		}
	}
	if w.empty() && len(s.writes) == 0 {
		s.onDurable(m)
		return
	}
	if s.o.PlantedBugs.has(RespondsBeforeFsync) {
		for _, r := range m.GetResponses() {
			if r.GetTo() != raftID(s.o.NodeID) {
				s.out.Send = append(s.out.Send, r)
			}
		}
	}
	if len(s.writes) == 0 {
		s.wroteAt = s.now
	}
	s.writes = append(s.writes, pendingWrite{w.Number, m})
	s.out.Write = append(s.out.Write, w)
}

// commit hands entries to the state machine.
func (s *Step) commit(m Message) {
	for _, e := range m.GetEntries() {
		s.out.Commit = append(s.out.Commit, Committed{e.GetIndex(), e.GetData()})
		s.noteCommitted(e.GetIndex(), e.GetData())
	}
	s.forgetElectors()
	s.applies = append(s.applies, pendingApply{s.committed, m.GetResponses()})
}

// noteLeaderChange notes a change of leadership.
func (s *Step) noteLeaderChange() {
	_, leader, term := s.state()
	if s.leader = (Leadership{nodeOf(leader), int32(term)}); s.leader != s.announced {
		s.announced = s.leader
		told := s.leader
		s.out.Leader = &told
	}
}

func (s *Step) nextWake() time.Duration {
	switch state, leader, _ := s.state(); {
	case state == raft.StateLeader && s.alone():
		return s.now + time.Hour // there is no other node to send heartbeats to
	case state == raft.StateLeader:
		return max(s.heartbeatAt, s.now)
	case !s.isVoter:
		return s.now + time.Hour
	case leader != raft.None:
		if s.heard {
			return s.now + s.o.Timeouts.Fetch
		}
		return s.heardAt + s.o.Timeouts.Fetch
	}
	return s.campaignAt
}

// leaderChange is the batch that represents the empty entry of a new term: Kafka's control record that names the leader.
func (s *Step) leaderChange(epoch int32) record.Batch {
	m := wire.LeaderChangeMessage{LeaderID: s.o.NodeID}
	for _, id := range s.voters {
		m.Voters = append(m.Voters, wire.LeaderChangeMessageVoters{VoterID: id})
	}
	granted := append([]int32{s.o.NodeID}, s.granted...)
	slices.Sort(granted)
	for _, id := range slices.Compact(granted) {
		m.GrantingVoters = append(m.GrantingVoters, wire.LeaderChangeMessageGrantingVoters{VoterID: id})
	}
	s.begunEpoch, s.heartbeatAt, s.wiped = epoch, s.now+heartbeatInterval, nil
	// Version 0, which names no directories: Kafka writes no other, and its tools read no other.
	return record.Batch(record.AppendControl(nil, s.end, epoch, record.ControlLeaderChange, m.AppendTo(nil, 0), s.wallMs))
}

// End is the offset that the next record will get if this node leads.
func (s *Step) End() int64 { return s.end }

// Voters returns the state of each voter. Only a leader knows the progress of the others.
func (s *Step) Voters() []VoterState {
	all := make([]VoterState, len(s.voters))
	matched := make(map[uint64]uint64)
	if state, _, _ := s.state(); state == raft.StateLeader {
		s.raw.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) { matched[id] = p.Match })
	}
	for i, id := range s.voters {
		all[i] = VoterState{ID: id, DirectoryID: voter(s.latest().voters, id).VoterDirectoryID, End: -1}
		if id == s.o.NodeID {
			all[i].End = s.end
		} else if match, ok := matched[raftID(id)]; ok {
			c := s.peers[raftID(id)]
			all[i].End, all[i].Heard, all[i].CaughtUp = s.offsetAfter(match), c.heard, c.caughtUp
		}
	}
	return all
}

// VoterState is what a leader knows of a voter. Times are those of Tick; 0 means never.
type VoterState struct {
	ID              int32
	DirectoryID     kafka.DirectoryID // zero where the configuration names the voters
	End             int64             // -1 when it is not known
	Heard, CaughtUp time.Duration
}

// offsetAfter returns the offset after the batch of an index; -1 for one that is forgotten.
func (s *Step) offsetAfter(index uint64) int64 {
	if batch, known := s.markAt(index); known {
		return batch.end
	}
	return -1
}
