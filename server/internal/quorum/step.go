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

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// The timers and limits of a Step. A follower forgets a leader that has been silent for Timeouts.Fetch. It starts its first
// campaign (an attempt to be elected) after a random part of firstCampaignBackoff, and each further one after about twice as long.
const (
	heartbeatInterval    = 100 * time.Millisecond
	firstCampaignBackoff = 100 * time.Millisecond
	// hungDiskTimeout is how long a write may be pending without any write finishing. After that, a leader transfers its leadership
	// and a follower does not campaign. A disk that needs a second for each fsync is fast enough, because a leader's write needs at
	// most two fsyncs.
	hungDiskTimeout = 4 * time.Second
	// snapshotOfferTimeout is how long a voter may take to fetch a snapshot before the leader offers it again.
	snapshotOfferTimeout = 10 * time.Second
	// keptEntries is how many entries below a snapshot stay in memory, for voters that are a little behind.
	keptEntries = 1000
)

// Message is a Raft message on its way from one voter to another.
type Message = *pb.Message

// StepOptions are the identity and the settings of a Step.
type StepOptions struct {
	NodeID      int32
	DirectoryID kafka.DirectoryID
	// Static are the voters in controller.quorum.voters. They apply as long as the log stores no voters.
	Static Voters
	Rand   *rand.Rand // randomizes the backoff before campaigns
	// Kept is how many entries below a snapshot stay in memory, for voters that are a little behind; 0 means keptEntries.
	Kept        uint64
	Log         *slog.Logger
	PlantedBugs PlantedBugs
	Timeouts    Timeouts
	// Observer is true if the node is not a controller. It then never votes, even if the log lists it as a voter.
	Observer bool
	// Joined is true if the node got its initial metadata from other nodes (Join).
	Joined bool
}

// PlantedBugs is a set of deliberate bugs, which test that the simulator detects them. They take effect only with the
// build tag "planted".
type PlantedBugs uint16

const (
	// RespondsBeforeFsync sends votes and acknowledgements before the state that they promise is durable.
	RespondsBeforeFsync PlantedBugs = 1 << iota
	// ForgetsVotes does not write votes to the disk.
	ForgetsVotes
	// TrustsItsTail treats the whole log as committed after a restart.
	TrustsItsTail
	// KeepsFloors truncates the log without first lowering the durable floor, the offset up to which the log is known to be fsynced.
	KeepsFloors
	// SyncsNothing treats writes as durable without an fsync.
	SyncsNothing
	// HurriesVoters allows a voter change while the previous one is not committed.
	HurriesVoters
	// LeadsHung keeps the leadership while the disk hangs.
	LeadsHung
	// IgnoresHistories treats every node with the same cluster id as a member of this cluster, whatever its history id is.
	IgnoresHistories
	// IgnoresForks assumes that two batches with the same index and term are the same batch.
	IgnoresForks
	// TrustsEmptyVoters counts the vote of an empty disk like any other.
	TrustsEmptyVoters
	// ForgetsElectors counts votes by the current controller.quorum.voters alone, and ignores the voters of earlier elections.
	ForgetsElectors
	// TrustsSnapshots installs any snapshot from a node with the same history id, without checking for divergence.
	TrustsSnapshots
	// FollowsCandidates treats any message of the last leader as a heartbeat, even a pre-vote after it has stepped down.
	FollowsCandidates
	// OmitsBootstrap makes the simulator's leaders leave their bootstrap metadata out of the log.
	OmitsBootstrap
)

// Step is one node's Raft state machine, built around raft.RawNode. It owns no goroutine, clock, disk or socket. The
// caller passes in time and messages, and after one or more inputs calls Output to learn what to write, send and
// apply. Its methods are not safe for concurrent use.
//
// Raft's own clock ticks only on the leader. The Step itself decides when a follower campaigns, using a seeded random source, so
// that a simulation can be repeated exactly.
type Step struct {
	o      StepOptions
	raw    *raft.RawNode
	memory *raft.MemoryStorage // the durable entries since the newest snapshot, and some before it

	voterSets       []votersAtIndex // the successive voter sets in the log; the last one is in effect
	voters          []int32         // the sorted node ids of the voters in effect
	isVoter         bool            // this node has a vote
	conf            *pb.ConfState   // the voters in effect, as Raft's configuration
	static          Voters
	incomingHead    SnapshotHead // of the snapshot that is being passed to Raft
	epochStartIndex uint64       // the index of the first batch of the epoch that this node leads

	now    time.Duration // the monotonic time of the last Tick, on which all times below are based
	wallMs int64
	wake   time.Duration // when the last Output requested the next Tick

	heartbeatAt   time.Duration        // when the leader sends its next heartbeat
	peers         map[uint64]peerState // what this node knows about the others in addition to Raft's progress, by Raft id
	heard         bool                 // the leader has been heard since the last Tick
	heardAt       time.Duration
	leaderKnownAt time.Duration // the last Tick at which a leader was known
	campaignAt    time.Duration // when the next campaign starts if there is no leader
	campaigns     int           // consecutive campaigns, which determine the backoff
	granted       []int32       // the voters that voted for this node in this term

	// reachedBy is the Raft id of the leader whose messages reach this node, until that leader is forgotten. Only that leader is sent
	// acknowledgements. Otherwise a voter that has moved to an address which the leader does not know would fetch and acknowledge the
	// committed batches. It would then appear to be in sync, and an operator might stop another voter.
	reachedBy uint64

	// The state of the additional election checks in election_safety.go.
	electors       []electorsAt // the voters of the last committed election, and of later ones
	round          electionRound
	waitingSince   time.Duration // when the wait for unavailable voters began, as the majority needs empty ones; 0 if not waiting
	firstPreVoteAt time.Duration // when a voter first granted a pre-vote; 0 for never
	hadLeader      bool          // this node has known a leader since it started

	// The state of the checks for divergent logs in history.go.
	history  kafka.UUID
	base     batchMark  // the batch before the first one that is kept in memory
	refused  Leadership // the last leader whose log contradicts this one
	obstacle string
	starts   []EpochStart    // the first batches of the last committed epochs, without a gap; see epoch_starts.go
	logged   map[string]bool // the obstacles that have been logged

	leader        Leadership
	announced     Leadership
	begunEpoch    int32     // the last epoch whose first batch this node has created as leader; proposals may follow that batch
	end           int64     // the offset after the last entry, durable or not
	committed     int64     // the offset after the last batch that was output as committed
	lastCommitted batchMark // that batch

	term, vote  uint64         // as last passed to the store
	writes      []pendingWrite // passed to the store and not durable yet
	writeNumber uint64         // the last value used for Write.Number
	wrote       bool           // a write became durable since the last Tick
	wroteAt     time.Duration  // when a write last became durable, or when a write was passed to the idle store
	handingOver bool           // the disk hangs, and the leadership transfer has been logged
	applies     []pendingApply
	wiped       []uint64        // the voters that lack what they had acknowledged in this term
	install     Message         // the latest snapshot offer, while a snapshot is being fetched
	installing  SnapshotInstall // the snapshot that is being fetched

	// nextFullHandOver is the time before which HandOverForFullDisk does nothing.
	nextFullHandOver time.Duration
	out              Output
}

// peerState holds when another voter last sent a message, and when it was last caught up with the leader's log.
type peerState struct {
	heard, caughtUp time.Duration
	snapshotSince   time.Duration // since when it has been fetching an offered snapshot; 0 if it is not
}

// Output is the work that a Step's inputs have produced, for the caller to carry out. The zero value means that there is none.
type Output struct {
	// Write must be passed to the Store in order. When a write is durable, the caller passes its Number to Persisted.
	Write []Write
	// Send can be sent at once. The Step holds back messages that depend on a write until Persisted is called.
	Send []Message
	// Commit must be passed to the state machine in order, and is already durable on this node. The caller then passes the end
	// offset of the last batch to Applied.
	Commit []Committed
	// Install names a snapshot that must be fetched from another voter into the log's directory. The caller then calls Installed.
	Install *SnapshotInstall
	// Leader is set if the leader or the epoch has changed.
	Leader *Leadership
	// Wake is the latest time at which Tick must be called again.
	Wake time.Duration
}

// Write is a change that the Store must make durable, in this order: the vote, the snapshot, and the entries. The entries replace
// the log from their first offset on.
type Write struct {
	Number    uint64
	Vote      *Vote
	Snapshot  *SnapshotPosition // if set, the log is emptied and restarts after this snapshot
	Entries   []Entry
	Committed int64 // the log is committed at least up to this offset, so a restart may apply that much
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

// SnapshotInstall names a snapshot that this node needs, and the node to fetch it from.
type SnapshotInstall struct {
	From int32
	ID   SnapshotID
}

// SnapshotPosition is a snapshot and the Raft index of its last batch.
type SnapshotPosition struct {
	ID    SnapshotID
	Index uint64
}

// Leadership is an epoch and its leader. A running node (run.go) reports its own leadership only once the first batch of the epoch
// is committed and applied.
type Leadership struct {
	Node  int32 // NoNode while there is no leader
	Epoch int32
}

type pendingWrite struct {
	number uint64
	m      Message // Raft's MsgStorageAppend for this write
}

type pendingApply struct {
	end       int64
	responses []Message
}

// RecoveredState is what the Store has read from the disk at startup, and what a new Step starts from.
type RecoveredState struct {
	Head SnapshotHead // of the newest snapshot
	Vote Vote
	// Snapshot is the newest snapshot, which Entries follow. Applied is the last of the entries that are known to be committed, and
	// that the state machine gets at startup.
	Snapshot SnapshotPosition
	Applied  Entry
	Entries  []Entry
	End      int64 // of the log

	content *snapshotContent
}

// NewStep returns a Step that continues from the state that its Store has recovered.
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
	checkBeats := int(o.Timeouts.Fetch / heartbeatInterval) // the leader checks after this many ticks that a majority responds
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

// Tick advances the time: a leader sends heartbeats, and a follower checks its election timeouts. now comes from the monotonic
// clock, and wallMs is the wall time that is written into batches. Pass all messages that have arrived to Receive first. Otherwise
// a process that was paused would start an election only because it has not read the leader's heartbeats yet.
func (s *Step) Tick(now time.Duration, wallMs int64) {
	s.wallMs = wallMs
	if late := now - s.wake; s.wake > 0 && late > heartbeatInterval { // this process was paused, which must not count against others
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

// diskHangs reports whether a write is pending and the disk has finished none for hungDiskTimeout, plus the amount by which the
// fetch timeout is set above its default.
func (s *Step) diskHangs() bool {
	return len(s.writes) > 0 && !s.wrote && s.now-s.wroteAt >= hungDiskTimeout+s.o.Timeouts.slack() && !s.o.PlantedBugs.has(LeadsHung)
}

// handOverIfHung transfers the leadership if this leader's disk hangs. The other voters can commit entries without it, but this
// node cannot apply them before they are durable here, so clients would wait. If the others have committed nothing beyond this
// disk, none of them would do better, and the leadership stays.
func (s *Step) handOverIfHung() {
	if durable, _ := s.memory.LastIndex(); !s.diskHangs() || s.raw.BasicStatus().HardState.GetCommit() <= durable {
		return
	}
	if !s.handingOver {
		s.handingOver = true
		// Verdict: harmless.
		s.o.Log.Error("the disk of the metadata log hangs; transferring the quorum leadership to another controller. Check the disk",
			logged.MetadataDiskStalled, "for", s.now-s.wroteAt)
	}
	s.Transfer()
}

// fullHandOverPause keeps voters from passing the leadership around quickly when all their disks are full.
const fullHandOverPause = 30 * time.Second

// HandOverForFullDisk transfers the leadership to another voter, because this node has no disk space for metadata. As long as this
// node leads, no ISR and no partition leader can change.
func (s *Step) HandOverForFullDisk() {
	if s.now >= s.nextFullHandOver && s.Transfer() {
		s.nextFullHandOver = s.now + fullHandOverPause
		// Verdict: harmless.
		s.o.Log.Warn("the disk of the metadata log is full; transferring the quorum leadership to another controller. Free some space")
	}
}

// scheduleCampaign sets the time of the next campaign, with a randomized exponential backoff. A sole voter campaigns at once.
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

// awaitElection postpones the next campaign by the election timeout after this node has voted, for itself or for another.
// scheduleCampaign has already allowed for firstCampaignBackoff. A pre-vote needs no such wait: it begins no epoch, so late
// responses to it still count for the next pre-vote.
func (s *Step) awaitElection() { s.campaignAt += s.o.Timeouts.Election - firstCampaignBackoff }

// forgetLeader treats the current leader as failed, and schedules a campaign.
func (s *Step) forgetLeader() {
	if err := s.raw.ForgetLeader(); err != nil {
		s.o.Log.Debug("the leader is not forgotten", "err", err)
	}
	s.campaigns, s.reachedBy = 0, raft.None
	s.scheduleCampaign()
}

// Suspect tells the Step that another node's process has probably exited. If that node is the leader, it is forgotten at once,
// without waiting for the fetch timeout.
func (s *Step) Suspect(node int32) {
	if state, leader, _ := s.state(); state == raft.StateFollower && leader == raftID(node) {
		s.forgetLeader()
	}
}

// Receive processes a Raft message from another voter. It drops messages from another cluster or from a divergent log (history.go),
// and responses from a voter whose disk was replaced.
func (s *Step) Receive(sender Sender, m Message) {
	// The previous message may have elected this node. The empty entry that begins its term must get its LeaderChange
	// batch now, before a message of the next leader can replace the entry. Otherwise the append messages that Raft
	// has created for it would be sent empty.
	if state, _, term := s.state(); state == raft.StateLeader && s.begunEpoch != int32(term) {
		s.processReady()
	}
	from := nodeOf(m.GetFrom())
	// The sender is not checked against the voters, because it may be a voter that this node's log does not list yet.
	if m.GetTo() != raftID(s.o.NodeID) || raft.IsLocalMsg(m.GetType()) {
		return
	}
	// A node whose disk was replaced acknowledges what it fetches under the old voter's node id, and such responses must not count.
	// Requests are accepted, because this node's list of voters may be the outdated one.
	if raft.IsResponseMsg(m.GetType()) && otherDisk(voter(s.latest().voters, from), sender.Directory) {
		return
	}
	if s.alone() && !s.dynamic() { // the sender belongs to another quorum, whose leader would overwrite this log
		// Verdict: harmless.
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
	case pb.MsgTimeoutNow: // the leader is transferring its leadership to this node
		// With an empty log, this node has lost the disk that the leader means. A transfer skips the pre-vote, in which such a node
		// waits for all voters.
		if s.diskHangs() || !s.mayCampaign() || s.logEmpty() {
			return
		}
		// An overdue campaign would abort this election at the next Tick. s.now may be one heartbeat interval old.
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
		s.campaigns = max(s.campaigns, 2) // the candidate may win, so this node backs off for longer
		s.scheduleCampaign()
		s.awaitElection()
	} else if status.RaftState == raft.StateCandidate && before != raft.StateCandidate {
		s.awaitElection()
	}
	// The controller derives the brokers' leases from when the voters last followed this leader. A request for votes shows that its
	// sender follows no leader, so it does not count as contact.
	if kind := m.GetType(); kind != pb.MsgPreVote && kind != pb.MsgVote {
		c := s.peers[m.GetFrom()]
		c.heard = s.now
		s.peers[m.GetFrom()] = c
	}
	if len(m.GetEntries()) > 0 {
		s.processReady() // the entries may change the voters, which matters for the next message
	}
}

// provesLeader reports whether a message shows that this node's leader is still the leader. A leader that has stepped
// down keeps sending pre-votes. If those counted, its followers would never forget it, and Raft ignores all
// candidates as long as it knows a leader.
func (s *Step) provesLeader(m Message) bool {
	_, leader, term := s.state()
	return leader == m.GetFrom() && (fromLeader(m) && m.GetTerm() == term || s.o.PlantedBugs.has(FollowsCandidates))
}

// clampCommit clears the commit index of a heartbeat unless this log has the batch that the index refers to. If this node's disk
// was replaced, the leader still assumes the old content, and sends a commit index beyond the log, on which Raft would panic. The
// log may also have another leader's batch at that index, which must not be committed.
func (s *Step) clampCommit(m Message) Message {
	if _, known := s.markAt(m.GetCommit()); known && !s.hasOtherBatch(m.GetCommit(), m) {
		return m
	}
	return &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term, Context: m.Context, Commit: ptr(uint64(0))}
}

// detectWipedVoter detects a voter that has lost entries which it had acknowledged to this leader. Raft probes a voter's log from
// scratch only under a new leader, so this node transfers the leadership. If no voter can take it, this node steps down, so that it
// can be elected for the next term.
func (s *Step) detectWipedVoter(m Message) {
	state, _, term := s.state()
	if !m.GetReject() || state != raft.StateLeader || m.GetTerm() != term {
		return
	}
	s.raw.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		if id == m.GetFrom() && m.GetRejectHint() < p.Match && m.GetIndex() >= p.Match && !slices.Contains(s.wiped, id) {
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			s.o.Log.Warn("a voter lacks metadata that it had acknowledged: its disk was replaced, or lost fsynced data. It catches up "+
				"from the next quorum leader; check its disk unless it was replaced on purpose", logged.VoterLostMetadata, "node", nodeOf(id))
			s.wiped = append(s.wiped, id)
		}
	})
	if slices.Contains(s.wiped, m.GetFrom()) && !s.Transfer() {
		// Raft has no other way to step down than a message with a higher term.
		s.step(&pb.Message{Type: pb.MsgAppResp.Enum(), From: m.From, To: m.To, Term: ptr(term + 1)})
	}
}

// snapshotOffered handles a leader's MsgSnap. It requests the snapshot file through Output.Install, and keeps the message from Raft
// until the file has been fetched. If this log does not need the snapshot, Raft gets the message at once and responds to it.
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

// Installed reports the end of an Output.Install: the snapshot is now in the Store's directory, or err says why it could not be
// fetched. If another snapshot was offered meanwhile, for example by the next leader, that one is fetched instead.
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
	} // in the remaining cases, the leader will offer a snapshot again if one is needed
}

func (s *Step) step(m Message) {
	if err := s.raw.Step(m); err != nil {
		s.o.Log.Debug("a message is passed over", "type", m.GetType(), "err", err)
	}
}

// retrySnapshots runs on the leader with each heartbeat. It makes Raft offer a snapshot again to voters that did not
// install it in time, and a newer one to voters that installed it after this log had been compacted beyond it. It
// also records which voters are caught up.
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

// Propose appends serialized metadata records as one atomic batch, and returns the offset of the last record. The batch appears in
// Output.Commit if it is committed.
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

// leads reports whether this node is the leader of an epoch, and has created the epoch's first batch.
func (s *Step) leads(epoch int32) bool {
	state, _, term := s.state()
	return state == raft.StateLeader && int32(term) == epoch && s.begunEpoch == epoch
}

// Transfer starts a leadership transfer to the responsive voter with the longest log. It returns false if there is no such voter,
// or if this node is not the leader.
func (s *Step) Transfer() bool {
	if state, _, _ := s.state(); state != raft.StateLeader || s.alone() {
		return false
	}
	to, best := raft.None, uint64(0)
	s.raw.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		// Raft's periodic quorum check clears RecentActive until the next heartbeat responses arrive, so recent messages count too.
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

// Persisted tells the Step that the Write with the given number, and all earlier ones, are durable.
func (s *Step) Persisted(number uint64) {
	for len(s.writes) > 0 && s.writes[0].number <= number {
		m := s.writes[0].m
		clear(s.writes[:1]) // let the garbage collector free the entries
		s.writes, s.wrote = s.writes[1:], true
		s.onDurable(m)
	}
	if s.round.kind == pb.MsgAppResp {
		s.releaseWithheld()
	}
}

// onDurable adds a durable write to Raft's in-memory storage, and delivers the messages that were waiting for it.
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

// Applied tells the Step that the state machine has applied all records below the offset end.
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

// compact drops from memory the entries that the newest snapshot covers, except the last keep of them.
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

// Output returns and clears the work that the inputs since the last call have produced.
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

// acknowledgesFetch reports whether a message acknowledges batches to a leader whose Raft messages do not reach this
// node. Output drops such messages. The batches were fetched, so they are already committed, and the leader would
// mistake this node for a working voter.
func (s *Step) acknowledgesFetch(m Message) bool {
	return m.GetType() == pb.MsgAppResp && !m.GetReject() && m.GetIndex() > 0 && m.GetTo() != s.reachedBy
}

// processReady drains Raft's Ready structs, and converts them into the writes, commits and messages of the next Output.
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
			if len(e.GetData()) == 0 { // a new leader's empty first entry; followers receive it with this batch
				e.Data = s.leaderChange(int32(e.GetTerm()))
				s.epochStartIndex = e.GetIndex()
			}
			s.end = record.Batch(e.GetData()).NextOffset()
		}
		s.trackVoterChanges(ready.Entries)
		var requests []Message // vote requests
		for _, m := range ready.Messages {
			switch m.GetTo() {
			case raft.LocalAppendThread:
				// Hold the vote requests until this node's own vote is durable; Raft would send them concurrently
				// with the write. A node that crashed before the write could then be elected twice in one term, and
				// write two batches with the same index and term.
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

// write converts Raft's MsgStorageAppend into a Write for the Store.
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
		// Entries can be committed when they arrive, as all fetched ones are. The commit offset must be stored with them. Otherwise
		// a leader with a divergent log could replace them after this node restarts.
		if e.GetIndex() <= m.GetCommit() {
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

// commit adds the entries of Raft's MsgStorageApply to Output.Commit.
func (s *Step) commit(m Message) {
	for _, e := range m.GetEntries() {
		s.out.Commit = append(s.out.Commit, Committed{e.GetIndex(), e.GetData()})
		s.noteCommitted(e.GetIndex(), e.GetData())
	}
	s.forgetElectors()
	s.applies = append(s.applies, pendingApply{s.committed, m.GetResponses()})
}

// noteLeaderChange sets Output.Leader if the leader or the epoch has changed since it was last reported.
func (s *Step) noteLeaderChange() {
	_, leader, term := s.state()
	if s.leader = (Leadership{nodeOf(leader), int32(term)}); s.leader != s.announced {
		s.announced = s.leader
		announced := s.leader
		s.out.Leader = &announced
	}
}

// nextWake returns the latest time at which Tick must be called again.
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

// leaderChange returns the batch that stands for the empty entry of a new term: Kafka's LeaderChange control record. It also resets
// the leader's state for the new epoch.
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
	// The record has version 0, without directory ids, because Kafka writes no other version and its tools read no other.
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

// VoterState is what a leader knows about a voter. The times are on the clock that is passed to Tick, and 0 means never.
type VoterState struct {
	ID              int32
	DirectoryID     kafka.DirectoryID // zero if the voters come from controller.quorum.voters
	End             int64             // -1 when it is not known
	Heard, CaughtUp time.Duration
}

// offsetAfter returns the offset after the batch with the given Raft index, or -1 if that batch is no longer in memory.
func (s *Step) offsetAfter(index uint64) int64 {
	if batch, known := s.markAt(index); known {
		return batch.end
	}
	return -1
}
