package replicas

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/replication"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

const logDir = "/logs"

// node is a broker. m is nil while it is down.
type node struct {
	w          *world
	id         int32
	disk       *vfs.Mem
	m          *replica.Manager
	generation int // counts starts and ends: what was begun in another one is void

	incarnation   kafka.UUID
	epoch         int64 // of the registration, -1 before it
	image         *metadata.Image
	lease         metadata.Lease
	renewsAt      time.Duration // when the heartbeat after the last grant of a lease is due
	deafUntil     time.Duration // no image arrives before
	downUntil     time.Duration // it does not start before
	updatePending bool          // it is on its way to the newest image
	offline       []kafka.DirectoryID
	assigns       []assign
	assigning     bool
	fetching      map[int32]bool
	tailer        tailer

	// file is the one that the broker was started with, nextFile the one for its next start.
	file, nextFile file
	tier           *tier.Tier
	// stopping is true from the start of a controlled shutdown, and leaving once the heartbeats ask for it. abrupt says that the
	// followers may lack records then.
	stopping, leaving, abrupt bool
	// objections are those of the last heartbeat.
	objections []wire.BrokerHeartbeatRequestObjections

	// had is how far each log was committed when the broker emptied it, until it is in sync again (copies.go).
	had [partitions]int64
	// lackedBefore is the leader epoch that has ended its last shortfall (outside_model.go).
	lackedBefore [partitions]int32

	// full is true while another program fills its disk (inside_model.go).
	full     bool
	recovery recoveryState

	// responseTime is what a slow network link adds to each fetch response from or to the broker. harmed is true once a lasting fault has hit the
	// broker or one of its links (lasting.go).
	responseTime time.Duration
	harmed       bool

	// lastRelease is true while the broker registers and reports as one of 0.10.0 does.
	lastRelease bool
	// wantsFence is true while it asks to be fenced, as one with a stalled disk does.
	wantsFence bool

	// after is the state of the disk after a power failure in the middle of an event.
	after *vfs.Mem
}

type assign struct {
	replica kafka.TopicIDPartition
	dir     kafka.DirectoryID
}

func (n *node) dir() replica.Dir {
	return replica.Dir{Path: logDir, ID: kafka.DirectoryID{0: byte(n.id), 15: 200}}
}

// start runs the broker on its disk as it is.
func (n *node) start() {
	if n.m != nil {
		return
	}
	w := n.w
	if w.now < n.downUntil {
		w.after(n.downUntil-w.now, n.start)
		return
	}
	n.generation++
	n.lastRelease = n.lastRelease || w.LastRelease
	if w.mix != nil && w.mix.mixedReleases {
		n.lastRelease = w.one(3)
	}
	n.epoch, n.image, n.updatePending, n.offline, n.assigns, n.assigning, n.fetching = -1, nil, false, nil, nil, false, map[int32]bool{}
	n.lease, n.renewsAt = metadata.Lease{}, 0
	n.file, n.stopping, n.leaving, n.abrupt = n.nextFile, false, false, false
	n.incarnation = kafka.UUID{0: byte(n.id), 1: byte(n.generation), 2: byte(n.generation >> 8), 15: 9}
	o := replica.Options{NodeID: n.id, Peers: unused{}, FS: n.disk, Dirs: []replica.Dir{n.dir()}, Cluster: n,
		TopicConfig: n.settings, Broker: n.brokerConfig()}
	if w.link != nil {
		o.Sources = w.link
		n.later(time.Millisecond, n.copy)
	}
	if w.mix != nil {
		n.equip(&o)
	}
	// In two incarnations of three a broker is under load: its logs hold their tails, and its journal is drained often.
	loaded, journalBytes := (n.generation+int(n.id))%3 != 0, int64(0)
	if loaded {
		o.Budget, o.Broker.ReserveBytes, journalBytes = budget.New(64<<20), 64<<10, 16<<10
	}
	n.limitDisk()
	n.checkJournal()
	n.m = replica.New(o)
	now := func() time.Duration { return w.now }
	sleep := func(d time.Duration) { w.run(w.now + d) }
	after := func(d time.Duration, f func()) {
		if d == 0 { // a sync takes its time, and so does whatever waits for a processor
			d = w.between(50*time.Microsecond, 4*time.Millisecond)
		}
		n.later(d, func() { w.workers.run(f) })
	}
	n.m.Simulate(&replica.Simulation{
		Now: now, Begun: firstMoment, Bugs: w.Broken, RunVerifyJob: w.examine, Sleep: sleep, After: after, Skipped: n.skipped,
		UnderLoad: loaded, JournalBytes: journalBytes, Volume: n.drawVolume(), Delayed: func() { w.report.Delayed++ },
		ScheduleOpening: n.scheduleOpening,
	})
	w.note("broker %d starts", n.id)
	n.recovery = recovering
	err := n.m.Load(context.Background(), nil)
	if n.recovery == outOfSpace {
		w.note("broker %d lacks the space to recover its logs", n.id)
		n.kill()
		return
	}
	n.recovery = recovered
	if err != nil {
		w.fail("node %d does not start: %v", n.id, err)
		return
	}
	n.later(w.between(time.Millisecond, 30*time.Millisecond), n.beat)
}

// checkJournal requires that the journal fits its segments, and that no log contradicts it. No event replaces a single log, and a
// flipped bit makes no other copy.
func (n *node) checkJournal() {
	if journal, err := logdir.InspectJournal(n.disk, logDir); err != nil {
		n.w.fail("the journal of node %d cannot be read: %v", n.id, err)
	} else if len(journal.Mismatched) > 0 {
		n.w.fail("the journal of node %d does not fit %s", n.id, journal.Mismatched[0])
	} else if len(journal.Contradicted) > 0 {
		n.w.fail("logs of node %d contradict its journal: %v", n.id, journal.Contradicted)
	}
}

// crash ends the broker, and starts it again on what is left of its disk.
func (n *node) crash(after *vfs.Mem) {
	n.after = nil
	if n.m == nil {
		return
	}
	n.disk.SetSyncHook(nil)
	if n.m.Dirs()[0].BufferedBytes > 0 {
		n.w.report.LostTails++
	}
	n.end()
	n.disk = after
	n.w.report.Crashes++
	n.w.note("broker %d crashes", n.id)
	n.w.after(n.w.between(10*time.Millisecond, 2500*time.Millisecond), n.start)
}

// end gives the broker up.
func (n *node) end() {
	if n.m != nil {
		n.m.AwaitIdle()
		n.m, n.generation = nil, n.generation+1
	}
	if n.tier != nil {
		n.tier.Close()
		n.tier = nil
	}
}

// losePower cuts the power behind one of the next syncs; at once for 0.
func (n *node) losePower(syncs int) {
	if n.m == nil || n.after != nil {
		return
	}
	options := vfs.CrashOptions{Rand: rand.New(rand.NewPCG(n.w.rng.Uint64(), 5))}
	if syncs == 0 {
		n.after = n.disk.PowerOff(options)
		return
	}
	disk := n.disk
	disk.SetSyncHook(func(string) {
		if syncs--; syncs == 0 {
			n.after = disk.PowerOff(options)
		}
	})
}

// later has something done unless the broker has ended by then.
func (n *node) later(d time.Duration, do func()) {
	generation := n.generation
	n.w.after(d, func() {
		if n.generation == generation {
			do()
		}
	})
}

// beat sends a registration, or a heartbeat. An answer may be lost.
func (n *node) beat() {
	w := n.w
	next := min(n.heartbeatInterval(), 200*time.Millisecond) // a broker retries soon, and reports new metadata while it is fenced
	defer func() {
		if n.m != nil {
			n.later(next, n.beat)
		}
	}()
	if w.lost(n.id, 0) {
		return
	}
	if n.epoch < 0 {
		r := &wire.BrokerRegistrationRequest{BrokerID: n.id, ClusterID: w.id, IncarnationID: n.incarnation,
			PreviousBrokerEpoch: n.m.RegistrationEpoch(), LogDirs: []kafka.DirectoryID{n.dir().ID},
			Listeners: []wire.BrokerRegistrationRequestListeners{{Name: "PLAINTEXT", Host: "h", Port: 9092}}}
		for _, name := range []string{"metadata.version", "eligible.leader.replicas.version"} {
			f := metadata.ServedFeatures()[name]
			r.Features = append(r.Features, wire.BrokerRegistrationRequestFeatures{Name: name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
		}
		r.Features = append(r.Features,
			wire.BrokerRegistrationRequestFeatures{Name: metadata.MillraceFeature, MaxSupportedVersion: n.level()})
		r.Distrusted = n.m.RegistersDistrusted()
		if r.Distrusted && (n.lastRelease || w.Bug == ElectsLatestEpoch) {
			r.Distrusted, r.PreviousBrokerEpoch = w.Bug != ElectsLatestEpoch, replication.UntrustedBrokerEpoch
		}
		r.Stamps = metadata.ConvertStamps[wire.BrokerRegistrationRequestStamps](n.m.Stamps())
		response, err := w.head.call(r)
		if err != nil || response.(*wire.BrokerRegistrationResponse).ErrorCode != kafka.None || w.lost(0, n.id) {
			return
		}
		n.epoch, next = response.(*wire.BrokerRegistrationResponse).BrokerEpoch, 5*time.Millisecond
		n.m.SetBrokerEpoch(n.epoch)
		n.scheduleUpdate()
		return
	}
	r := &wire.BrokerHeartbeatRequest{BrokerID: n.id, BrokerEpoch: n.epoch, CurrentMetadataOffset: -1, OfflineLogDirs: n.offline}
	r.WantShutDown, r.WantFence = n.leaving, n.wantsFence
	if n.image != nil {
		r.CurrentMetadataOffset = n.image.Offset()
	}
	n.m.FillHeartbeat(r)
	n.objections = r.Objections
	if n.lastRelease {
		r.WitnessLogs = nil
	}
	response, offset, err := w.head.decide(nil, r)
	if err != nil {
		return
	}
	heartbeat := response.(*wire.BrokerHeartbeatResponse)
	if heartbeat.ErrorCode == kafka.StaleBrokerEpoch {
		n.epoch = -1
	}
	if heartbeat.ShouldShutDown {
		n.kill()
		return
	}
	if heartbeat.WantsLoad && n.image != nil {
		n.report()
	}
	if n.image != nil && !w.disconnected[[2]int32{0, n.id}] {
		n.m.HandOver(heartbeat.HandOvers)
		n.probe(heartbeat.Probe)
		n.m.TakeStarts(heartbeat.LogStarts)
	}
	if w.Bug == LeasesWithoutMetadata {
		offset = -1
	}
	switch now := w.head.clock(); {
	case w.disconnected[[2]int32{0, n.id}] || w.chaos && w.side.IntN(60) == 0: // the response is lost
	case heartbeat.IsFenced:
		n.lease.EndBy(now)
	default:
		term := time.Duration(heartbeat.LeaseMs) * time.Millisecond
		n.lease.Grant(now, term, offset)
		next = metadata.RenewAfter(n.heartbeatInterval(), term)
		n.renewsAt = w.now + next
	}
}

// level returns the level of metadata.MillraceFeature with which the broker registers.
func (n *node) level() int16 {
	if n.lastRelease {
		return metadata.MinPeerLevel
	}
	return metadata.OwnLevel
}

// probe is replica.Manager.Probe.
func (n *node) probe(ids []int32) {
	for _, id := range ids {
		if to := n.w.nodes[id-1]; to != n && to.m != nil && to.image != nil && !n.w.lost(n.id, id) {
			r := wire.NewFetchRequest()
			r.ReplicaID, r.ReplicaState.ReplicaID, r.SessionEpoch = n.id, n.id, -1
			to.serve(r)
		}
	}
}

var _ replica.Lease = (*node)(nil)

// Current implements replica.Lease.
func (n *node) Current() bool {
	return n.w.Bug == KeepsLease || n.w.head.clock().Before(n.lease.Until())
}

// LongestTerm implements replica.Lease.
func (n *node) LongestTerm() time.Duration { return n.lease.LongestTerm() }

// scheduleUpdate has the newest image come to the broker in a while.
func (n *node) scheduleUpdate() {
	if n.m == nil || n.updatePending {
		return
	}
	n.updatePending = true
	late := n.w.between(200*time.Microsecond, 30*time.Millisecond)
	if n.w.chaos && n.w.one(4) {
		late = n.w.between(30*time.Millisecond, time.Second)
	}
	n.later(late, n.publish)
}

func (n *node) publish() {
	n.updatePending = false
	newest := n.w.head.image
	if n.w.disconnected[[2]int32{0, n.id}] || n.w.disconnected[[2]int32{n.id, 0}] || n.w.now < n.deafUntil {
		n.updatePending = true
		n.later(50*time.Millisecond, n.publish)
		return
	}
	if n.epoch < 0 && n.image == nil || newest.Offset() < n.epoch {
		return
	}
	before := n.image
	if n.image = newest; before == nil {
		before = metadata.Empty()
	}
	n.m.Apply(newest, metadata.Between(before, newest))
	n.m.AwaitIdle()
	n.lease.Applied(newest.Offset())
	if n.w.mix != nil {
		n.learned()
	}
	n.follow()
}

// follow has the broker fetch from all that lead something here.
func (n *node) follow() {
	for _, leader := range n.m.FollowedLeaders() {
		if !n.fetching[leader] {
			n.fetching[leader] = true
			n.later(n.w.between(50*time.Microsecond, time.Millisecond), func() { n.fetch(leader) })
		}
	}
}

// fetch sends one request to a leader, and the next one when that is answered or lost.
func (n *node) fetch(leader int32) {
	w := n.w
	r := n.m.NextFetch(leader)
	if r == nil {
		n.fetching[leader] = false
		return
	}
	again := func(response *wire.FetchResponse, err error, pause time.Duration) {
		n.sometimesUnloadLogs()
		n.takeFetch(leader, response, err)
		n.later(pause, func() { n.fetch(leader) })
	}
	to := w.nodes[leader-1]
	transfer := max(n.responseTime, to.responseTime)
	if transfer == 0 && w.one(20) { // it has got another partition, and does not wait for the answer
		n.m.AbandonFetch(leader)
		n.later(w.between(50*time.Microsecond, 4*time.Millisecond), func() { n.fetch(leader) })
		again = func(*wire.FetchResponse, error, time.Duration) {}
	}
	silence := func() {
		n.later(w.between(50*time.Millisecond, 400*time.Millisecond), func() { again(nil, kafka.NetworkException, w.between(time.Millisecond, 50*time.Millisecond)) })
	}
	if w.lost(n.id, leader) || to.m == nil {
		silence()
		return
	}
	generation, own := to.generation, n.generation
	w.after(w.between(50*time.Microsecond, 2*time.Millisecond), func() {
		if n.generation != own {
			return
		}
		if to.generation != generation || to.m == nil {
			n.later(0, silence)
			return
		}
		response, records := to.serve(r)
		if w.lost(leader, n.id) {
			n.later(0, silence)
			return
		}
		pause := w.between(2*time.Millisecond, 20*time.Millisecond) // the leader would have parked it
		if records {
			pause = w.between(50*time.Microsecond, 5*time.Millisecond)
		}
		if w.chaos && w.one(30) {
			pause = w.between(20*time.Millisecond, 500*time.Millisecond)
		}
		n.later(transfer+w.between(50*time.Microsecond, 2*time.Millisecond), func() { again(response, nil, pause) })
	})
}

// serve answers the fetch of another broker, as api does.
func (n *node) serve(r *wire.FetchRequest) (response *wire.FetchResponse, records bool) {
	f := &replica.FetchRequest{Version: 18, ReplicaID: r.ReplicaState.ReplicaID, ReplicaEpoch: r.ReplicaState.ReplicaEpoch, MinBytes: r.MinBytes, MaxBytes: r.MaxBytes, SessionID: r.SessionID, SessionEpoch: r.SessionEpoch}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			f.Partitions = append(f.Partitions, replica.FetchPartition{Topic: n.m.TopicNameByID(t.TopicID), TopicID: t.TopicID, Partition: p.Partition, CurrentLeaderEpoch: p.CurrentLeaderEpoch,
				FetchOffset: p.FetchOffset, LastFetchedEpoch: p.LastFetchedEpoch, LogStartOffset: p.LogStartOffset, MaxBytes: p.PartitionMaxBytes,
				HighWatermark: p.HighWatermark, FlushedOffset: p.FlushedOffset, MustFlush: p.MustFlush})
		}
	}
	for _, t := range r.ForgottenTopicsData {
		for _, p := range t.Partitions {
			f.Forgotten = append(f.Forgotten, replica.FetchForgotten{TopicID: t.TopicID, Partition: p})
		}
	}
	f.Done, f.ClientID = func(*replica.FetchRequest) {}, linkproto.ClientID(linkName)
	n.m.Fetch(f)
	response = wire.NewFetchResponse()
	response.ErrorCode, response.SessionID = kafka.CodeOf(f.Err), f.ResponseSessionID
	for i := range f.Responses {
		x := &f.Responses[i]
		a := wire.NewFetchResponsePartitions()
		a.PartitionIndex, a.ErrorCode, a.HighWatermark, a.LogStartOffset = x.Partition, kafka.CodeOf(x.Err), x.HighWatermark, x.LogStartOffset
		a.DivergingEpoch.Epoch, a.DivergingEpoch.EndOffset = x.Diverging.Epoch, x.Diverging.Offset
		a.FlushAwaited, a.Basis, a.Doubt = x.FlushAwaited, x.Basis, x.DivergenceHint
		a.Records = take(x)
		records = records || len(a.Records) > 0
		response.Responses = append(response.Responses, wire.FetchResponseResponses{TopicID: x.TopicID, Partitions: []wire.FetchResponsePartitions{a}})
	}
	return response, records
}

// take copies what a fetch has found of a partition, and gives the range up.
func take(x *replica.FetchedPartition) []byte {
	if x.Slice.Range == nil {
		return nil
	}
	defer x.Slice.Range.Release()
	b := make([]byte, x.Slice.Range.Len())
	if _, err := x.Slice.Range.ReadAt(b, 0); err != nil {
		return nil
	}
	return b
}

// AssignDirectory implements replica.Cluster.
func (n *node) AssignDirectory(at kafka.TopicIDPartition, dir kafka.DirectoryID) {
	n.assigns = append(slices.DeleteFunc(n.assigns, func(a assign) bool { return a.replica == at }), assign{at, dir})
	if !n.assigning {
		n.assigning = true
		n.later(n.w.between(time.Millisecond, 20*time.Millisecond), n.sendAssign)
	}
}

func (n *node) sendAssign() {
	if len(n.assigns) == 0 {
		n.assigning = false
		return
	}
	defer n.later(n.w.between(time.Millisecond, 40*time.Millisecond), n.sendAssign)
	a := n.assigns[0]
	r := &wire.AssignReplicasToDirsRequest{BrokerID: n.id, BrokerEpoch: n.epoch, Directories: []wire.AssignReplicasToDirsRequestDirectories{{ID: a.dir,
		Topics: []wire.AssignReplicasToDirsRequestTopics{{TopicID: a.replica.TopicID, Partitions: []wire.AssignReplicasToDirsRequestPartitions{{PartitionIndex: a.replica.Partition}}}}}}}
	if n.w.lost(n.id, 0) {
		return
	}
	response, err := n.w.head.call(r)
	if err == nil && response.(*wire.AssignReplicasToDirsResponse).ErrorCode == kafka.None && !n.w.lost(0, n.id) {
		n.assigns = slices.DeleteFunc(n.assigns, func(b assign) bool { return a == b })
	}
}

// AlterPartition implements replica.Cluster.
func (n *node) AlterPartition(_ context.Context, r *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
	if n.w.lost(n.id, 0) {
		return nil, kafka.NetworkException
	}
	r.HandsOver = n.handsOver()
	if n.w.link != nil {
		n.w.link.onAlterPartition(n, r)
	}
	message, err := n.w.head.call(r)
	if err != nil {
		return nil, kafka.NetworkException
	}
	response := message.(*wire.AlterPartitionResponse)
	n.noteResignations(r, response)
	if n.w.lost(0, n.id) {
		return nil, kafka.NetworkException
	}
	return response, nil
}

func (n *node) noteResignations(r *wire.AlterPartitionRequest, response *wire.AlterPartitionResponse) {
	for i, t := range response.Topics {
		for j, p := range t.Partitions {
			if r.Topics[i].Partitions[j].Unreachable && p.ErrorCode == kafka.NewLeaderElected {
				n.w.report.Resignations++
				n.w.note("broker %d resigns as the leader of partition %d", n.id, p.PartitionIndex)
			}
		}
	}
}

// DirFailed implements replica.Cluster.
func (n *node) DirFailed(_ replica.Dir, _ int, cause error) {
	if n.recovery == recovering && n.hasExhaustedDisk(cause) {
		n.recovery = outOfSpace
	} else if n.after == nil {
		n.w.fail("the disk of node %d is well, and it says: %v", n.id, cause)
	}
}

// SyncStalled implements replica.Cluster.
func (n *node) SyncStalled(replica.Dir, time.Duration) {}

// SyncResumed implements replica.Cluster.
func (n *node) SyncResumed(replica.Dir, time.Duration) {}

// unused says to a manager that it has peers. The simulator carries their requests.
type unused struct{}

func (unused) Fetch(context.Context, int32, int, int, *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	return nil, nil, kafka.NetworkException
}

// handsOver reports whether the broker hands its partitions over before it stops, and before a reassignment removes it.
func (n *node) handsOver() bool { return n.w.Bug != HandsNothingOver }
