package controller

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/planted"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// Liveness: Kafka's own defaults, 2 s and 9 s, cannot give a fast failover.
const (
	defaultSessionTimeoutMs    = 2000
	defaultHeartbeatIntervalMs = 250
	// defaultSuspectTimeout is the patience with a broker whose connection was closed.
	defaultSuspectTimeout = 500 * time.Millisecond
	// minLeaderSilence is how long a controller is silent at least before the quorum elects another one. Leases rest on it, so it does not
	// follow this node's setting: another voter may have a lower one.
	minLeaderSilence = quorum.MinFetchTimeout
)

// registerBroker begins an incarnation of a broker: it gets an epoch (the offset of its record) and is fenced
// until its heartbeats show that it knows of its own registration (KIP-631).
//
// What the incarnation before it led is taken from it here. Whether it keeps its seat among the in-sync
// replicas: after a clean stop, which it proves with the epoch it had, always; after a crash in topics of class
// disk, when the replica's directory is still there and the broker does not name it as one that may lack its tail, as after a change
// of the class; otherwise not. A directory from an earlier moment keeps no seat (restored_dirs.go).
func (v *view) registerBroker(r *wire.BrokerRegistrationRequest, version int16) (decision, error) {
	fail := func(err error) (decision, error) {
		v.log.Warn("the controller rejected a broker registration; the broker cannot join until its configuration is corrected or its "+
			"previous process has stopped", "broker", r.BrokerID, "reason", err)
		return respond(&wire.BrokerRegistrationResponse{ErrorCode: kafka.CodeOf(err), BrokerEpoch: -1})
	}
	if r.ClusterID != v.clusterID {
		return fail(kafka.InconsistentClusterID.Errorf("its cluster is %s, this is %s", r.ClusterID, v.clusterID))
	}
	old := v.image.Broker(r.BrokerID)
	if old != nil && old.Incarnation != r.IncarnationID && v.sessions.valid(r.BrokerID, v.now, v.sessionTimeout) &&
		// The broker of the controller's own node cannot still run when a new one starts beside a controller that
		// never heard of it: they are one process.
		(r.BrokerID != v.nodeID || v.sessions[r.BrokerID].heard) &&
		// One that is alive makes itself heard to a new controller soon. After a power cut of all, none of the old ones does.
		(v.sessions[r.BrokerID].heard || v.now.Sub(v.sessions[r.BrokerID].lastContact) < v.suspectTimeout) {
		if s := v.sessions[r.BrokerID]; !s.heard { // as after a stop of the whole cluster: nothing to warn of
			v.log.Info("delaying a broker's registration, because its previous process may still be running", "broker", r.BrokerID)
			return decision{
				response:       &wire.BrokerRegistrationResponse{ErrorCode: kafka.DuplicateBrokerRegistration, BrokerEpoch: -1},
				updateSessions: func() { s.replaced = true },
			}, nil
		}
		return fail(kafka.DuplicateBrokerRegistration.Errorf("another process serves as broker %d", r.BrokerID))
	}
	if err := v.checkRegistration(r, version); err != nil {
		return fail(err)
	}
	registration := &wire.RegisterBrokerRecord{
		BrokerID: r.BrokerID, IncarnationID: r.IncarnationID, Rack: r.Rack, Fenced: true,
		LogDirs: slices.SortedFunc(slices.Values(r.LogDirs), compareIDs),
		Stamps:  metadata.ConvertStamps[wire.RegisterBrokerRecordStamps](r.Stamps),
	}
	for _, l := range r.Listeners {
		registration.EndPoints = append(registration.EndPoints, wire.RegisterBrokerRecordEndPoints(l))
	}
	for _, f := range r.Features {
		registration.Features = append(registration.Features, wire.RegisterBrokerRecordFeatures(f))
	}
	var records []record
	switch {
	case old != nil && old.Incarnation == r.IncarnationID:
		// The answer to its first try was lost, or a disk that hung answers again: the same incarnation keeps its epoch and its state.
		registration.BrokerEpoch, registration.Fenced, registration.InControlledShutdown = old.Epoch, old.Fenced, old.InControlledShutdown
		registration.Stamps = metadata.ConvertStamps[wire.RegisterBrokerRecordStamps](old.Stamps)
		records = v.directoriesReturned(old, r.LogDirs)
	default: // also of a broker that was unregistered: its replicas are still assigned, and it may come back with other disks
		records = v.endIncarnation(old, r)
	}
	if old == nil || old.Incarnation != r.IncarnationID {
		registration.BrokerEpoch = v.nextOffset + int64(len(records)) // its own offset
	}
	records = append(records, record{registration, v.registerVersion()})
	records = append(records, v.skipProducerIDs(old, r, registration.BrokerEpoch)...)
	if old == nil {
		records = append(records, v.newBrokerRecords(r.BrokerID)...)
	}
	return decision{
		records:  records,
		response: &wire.BrokerRegistrationResponse{BrokerEpoch: registration.BrokerEpoch},
		updateSessions: func() {
			if old == nil || old.Incarnation != r.IncarnationID {
				v.sessions.forget(r.BrokerID)
			}
		},
	}, nil
}

// checkRegistration holds a registration against the rules of its form and the finalized features.
func (v *view) checkRegistration(r *wire.BrokerRegistrationRequest, version int16) error {
	invalid := kafka.InvalidRegistration.Errorf
	if len(r.Listeners) == 0 {
		return invalid("it has no listener")
	}
	for _, l := range r.Listeners {
		if l.SecurityProtocol < 0 || l.SecurityProtocol > 3 {
			return invalid("listener %s has the unknown security protocol %d", l.Name, l.SecurityProtocol)
		}
	}
	if version >= 2 && v.image.MetadataVersion() >= versionDirectories {
		if len(r.LogDirs) == 0 {
			return invalid("it has no log directory")
		}
		for i, dir := range r.LogDirs {
			switch {
			case kafka.IsReservedDirectory(dir):
				return invalid("the directory id %s is reserved", dir)
			case slices.Contains(r.LogDirs[:i], dir):
				return invalid("it names the directory %s twice", dir)
			}
			for b := range v.image.Brokers() {
				if b.ID != r.BrokerID && slices.Contains(b.LogDirs, dir) {
					return invalid("the directory %s belongs to broker %d", dir, b.ID)
				}
			}
		}
	}
	ranges := make(map[string]metadata.FeatureRange)
	for _, f := range r.Features {
		ranges[f.Name] = metadata.FeatureRange{Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion}
	}
	if _, ok := ranges[featureMetadata]; !ok {
		return invalid("it does not say which levels of %s it supports", featureMetadata)
	}
	for name, level := range sorted(v.image.Features()) {
		if name == featureKRaft {
			continue
		}
		if f, ok := ranges[name]; !ok && level > 0 || ok && (level < f.Min || level > f.Max) {
			return kafka.UnsupportedVersion.Errorf("it does not support level %d of %s", level, name)
		}
	}
	return v.checkSyncingBroker(ranges[metadata.LinkFeature])
}

// endIncarnation takes from a broker what its last incarnation had: its leaderships, and, where its tail may be
// lost, its seats. old is nil when the broker is not registered.
func (v *view) endIncarnation(old *metadata.Broker, r *wire.BrokerRegistrationRequest) []record {
	id, clean := r.BrokerID, old != nil && r.PreviousBrokerEpoch == old.Epoch
	mayLackTail := make(map[kafka.TopicIDPartition]bool)
	for _, t := range r.Tailless {
		for _, p := range t.Partitions {
			mayLackTail[kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p}] = true
		}
	}
	restored := v.restoredDirs(old, r)
	return v.changePartitionsOf(id, func(c *partitionChange, rules topicRules) bool {
		dir, known := c.Directory(id)
		placed := known && !kafka.IsReservedDirectory(dir)
		switch {
		case placed && !slices.Contains(r.LogDirs, dir):
			c.markLost(id, lostLog)
		case len(c.Replicas) > 1 && len(restored) > 0 && (!placed || slices.Contains(restored, dir)):
			c.markLost(id, lostRecent)
		case !clean && (rules.cache || mayLackTail[kafka.TopicIDPartition{TopicID: c.topic, Partition: c.partition}]):
			c.markLost(id, lostTail)
		}
		c.mayLead = v.mayLeadAssuming(c.Partition, id, kafka.NoNode)
		return c.Leader == id || c.loss != lostNothing && electable(c.Partition, id) || c.losesLastKnown(id) && slices.Contains(c.LastKnownELR, id)
	})
}

// heartbeat keeps a broker's session and moves it between fenced, unfenced and shutting down (KIP-631).
func (v *view) heartbeat(r *wire.BrokerHeartbeatRequest) (decision, error) {
	if err := v.checkEpoch(r.BrokerID, r.BrokerEpoch); err != nil {
		return respond(&wire.BrokerHeartbeatResponse{ErrorCode: kafka.CodeOf(err), IsFenced: true})
	}
	b := v.image.Broker(r.BrokerID)
	v.sessions.storeLogReports(r)
	caughtUp := r.CurrentMetadataOffset >= b.Epoch
	fenced, leaving, mayStop := b.Fenced, b.InControlledShutdown, false
	var records []record
	registration := &wire.BrokerRegistrationChangeRecord{}
	registration.SetDefaults()
	registration.BrokerID, registration.BrokerEpoch = b.ID, b.Epoch
	changed := false

	wantFence := r.WantFence
	if offline := v.newlyOffline(b, r.OfflineLogDirs); len(offline) > 0 {
		working := slices.DeleteFunc(slices.Clone(b.LogDirs), func(d kafka.DirectoryID) bool { return slices.Contains(offline, d) })
		if len(working) == 0 {
			wantFence = true // it can serve nothing, and a registration cannot say that there is no directory
		} else {
			registration.LogDirs, changed = working, true
			records = append(records, v.directoriesFailed(b, offline)...)
		}
	}
	if r.CordonedLogDirs != nil && v.image.MetadataVersion() >= versionCordoned {
		cordoned := slices.SortedFunc(slices.Values(r.CordonedLogDirs), compareIDs)
		if !slices.Equal(cordoned, b.CordonedDirs) && (len(cordoned) > 0 || len(b.CordonedDirs) > 0) {
			registration.CordonedLogDirs = append([]kafka.DirectoryID{}, cordoned...)
			changed = true
		}
	}
	switch {
	case b.Fenced && r.WantShutDown, !b.Fenced && wantFence && r.WantShutDown:
		mayStop = true
		if !b.Fenced {
			records = append(records, v.fence(b.ID).records...)
		}
		fenced, leaving = true, false
	case b.Fenced:
		if !wantFence && caughtUp {
			fenced = false
			records = append(records, v.unfence(b, r.OfflineLogDirs)...)
		}
	case wantFence:
		fenced, leaving = true, false
		records = append(records, v.fence(b.ID).records...)
	case b.InControlledShutdown || r.WantShutDown:
		if b.InControlledShutdown {
			mayStop = !v.leads(b.ID) && v.sessions.othersSawShutdown(v.image, b.ID)
		} else {
			// A broker may stop at once if it leads nothing, or if no other broker could take over.
			mayStop = !v.leads(b.ID) || v.isOnlyUnfenced(b.ID)
		}
		if mayStop {
			fenced, leaving = true, false
			records = append(records, v.fence(b.ID).records...)
		} else if !b.InControlledShutdown {
			leaving = true
			registration.InControlledShutdown = 1
			changed = true
			records = append(records, v.removeFromISRs(b.ID)...)
		}
	}
	if changed {
		records = slices.Insert(records, 0, record{registration, v.registrationChangeVersion()})
	}
	response := &wire.BrokerHeartbeatResponse{IsCaughtUp: caughtUp, IsFenced: fenced, ShouldShutDown: mayStop}
	if len(records) == 0 && !fenced { // two changes of one partition cannot be decided on one image
		records = slices.Concat(v.deposeLeaders(r), v.raiseEpochs(r), v.electLongest(r, response))
	}
	entered := leaving && !b.InControlledShutdown
	return decision{
		records:  records,
		response: response,
		updateSessions: func() {
			if mayStop || fenced && !b.Fenced {
				v.sessions.forget(b.ID)
				return
			}
			s := v.sessions.touch(b.ID, v.now)
			s.metadataOffset = r.CurrentMetadataOffset
			s.colocated = b.ID == v.nodeID
			s.unreachable = r.Unreachable
			if entered {
				s.shutdownOffset = v.nextOffset + int64(len(records)) - 1
			}
		},
	}, nil
}

// unregisterBroker forgets a broker; its replicas stay assigned, out of sync.
func (v *view) unregisterBroker(r *wire.UnregisterBrokerRequest) (decision, error) {
	b := v.image.Broker(r.BrokerID)
	if b == nil {
		err := kafka.BrokerIDNotRegistered.Errorf("broker %d is not registered", r.BrokerID)
		return respond(&wire.UnregisterBrokerResponse{ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err)})
	}
	records := v.removeFromISRs(b.ID)
	records = append(records, record{&wire.UnregisterBrokerRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch}, 0})
	records = append(records, v.removedBrokerRecords(b.ID)...)
	return decision{records: records, response: &wire.UnregisterBrokerResponse{}, updateSessions: func() { v.sessions.forget(b.ID) }}, nil
}

// fence takes a broker out of service: it leads nothing and is in sync nowhere.
func (v *view) fence(id int32) decision {
	records := append(v.removeFromISRs(id), v.saveStamps(id)...)
	return decision{records: append(records, record{&wire.FenceBrokerRecord{ID: id, Epoch: v.image.Broker(id).Epoch}, 0})}
}

// removeFromISRs gives the leaderships of a broker away and takes it out of every ISR.
func (v *view) removeFromISRs(id int32) []record {
	return v.changePartitionsOf(id, func(c *partitionChange, _ topicRules) bool {
		if !slices.Contains(c.ISR, id) && c.Leader != id {
			return false
		}
		c.isr = notNil(without(slices.Clone(c.ISR), id))
		c.mayLead = v.mayLeadAssuming(c.Partition, id, kafka.NoNode)
		return true
	})
}

// unfence puts a broker into service. Partitions without a leader that it can lead get it; those that name it
// as their leader already (a controller died between taking them away and giving them back) get a new epoch,
// so that no incarnation ever appends in the epoch of the one before. Its replicas in directories that are offline lead nothing.
func (v *view) unfence(b *metadata.Broker, offline []kafka.DirectoryID) []record {
	records := v.changePartitionsOf(b.ID, func(c *partitionChange, _ topicRules) bool {
		if dir, known := c.Directory(b.ID); known && slices.Contains(offline, dir) {
			return false
		}
		c.mayLead = v.mayLeadAssuming(c.Partition, kafka.NoNode, b.ID)
		c.bumpEpoch = c.Leader == b.ID
		return c.Leader == kafka.NoNode || c.bumpEpoch
	})
	// The record that lets it serve is the last, so that it is not seen before all its epochs.
	return append(records, record{&wire.UnfenceBrokerRecord{ID: b.ID, Epoch: b.Epoch}, 0})
}

// changePartitionsOf makes the records for the partitions with a replica on a broker. want completes the change of
// one partition and says whether it is wanted.
func (v *view) changePartitionsOf(broker int32, want func(c *partitionChange, rules topicRules) bool) []record {
	var records []record
	var topic *metadata.Topic
	var rules topicRules
	elr, version := v.elr(), v.partitionVersion()
	for tp := range v.index.partitions(broker) {
		if topic == nil || topic.ID != tp.TopicID {
			topic = v.image.TopicByID(tp.TopicID)
			rules = v.rules(topic.Name)
		}
		c := partitionChange{Partition: topic.Partition(tp.Partition), topic: tp.TopicID, partition: tp.Partition,
			minISR: rules.minISR, elr: elr, version: version, recovery: -1, lastResort: v.lastResort}
		if rules.unclean {
			c.election, c.mayElectAdding = electUnclean, planted.Enabled && v.electsAddingReplicas
		}
		if !want(&c, rules) {
			continue
		}
		if r, changed := c.record(); changed {
			records = append(records, r)
		}
	}
	return records
}

// mayLeadAssuming judges replicas as they will be when one broker is gone and another is there; NoNode for neither.
func (v *view) mayLeadAssuming(p *metadata.Partition, down, up int32) func(int32) bool {
	return func(id int32) bool {
		if id == down || id != up && !v.active(id) {
			return false
		}
		dir, ok := p.Directory(id)
		return !ok || v.online(id, dir)
	}
}

// online reports whether a broker can serve a replica in a directory. A replica that has none yet can be served.
func (v *view) online(id int32, dir kafka.DirectoryID) bool {
	b := v.image.Broker(id)
	if b == nil || dir == kafka.LostDirectory {
		return false
	}
	return dir == kafka.MigratingDirectory || dir == kafka.UnassignedDirectory || len(b.LogDirs) == 0 || slices.Contains(b.LogDirs, dir)
}

// leads reports whether a broker leads a partition.
func (v *view) leads(id int32) bool {
	for tp := range v.index.partitions(id) {
		if v.image.Partition(tp.TopicID, tp.Partition).Leader == id {
			return true
		}
	}
	return false
}

// isOnlyUnfenced reports whether no other broker serves.
func (v *view) isOnlyUnfenced(id int32) bool {
	for b := range v.image.Brokers() {
		if b.ID != id && !b.Fenced {
			return false
		}
	}
	return true
}

// activationRecords is what a new controller writes first.
func (v *view) activationRecords() []record {
	var records []record
	for b := range v.image.Brokers() {
		if !b.Fenced {
			continue
		}
		// A controller that died in the middle of a long change may have left a fenced broker as a leader.
		records = append(records, v.changePartitionsOf(b.ID, func(c *partitionChange, _ topicRules) bool {
			c.mayLead = v.mayLeadAssuming(c.Partition, b.ID, kafka.NoNode)
			return c.Leader == b.ID
		})...)
	}
	return slices.Concat(records, v.minISRForELR(), v.initialMode())
}

// sessions records when each broker was last heard. A broker without an entry has no session: it has registered and sent no heartbeat yet, or
// it is fenced and silent.
type sessions map[int32]*session

type session struct {
	heard bool // false: taken over from the controller before, nothing came yet
	// replaced says that a new process of the broker waits for the end of this session.
	replaced bool
	// colocated says that the broker lives in the controller's own process, and has been heard there. Its silence means
	// that this process is starved, never that the broker is dead while its judge lives: no silence ends the session.
	colocated         bool
	lastContact       time.Time
	extension         time.Duration // how much of the silence since then does not count (extendSessionsWithoutQuorum)
	heartbeatInterval time.Duration // about the time from one heartbeat to the next; some come early
	earlyDeadline     time.Time     // of a suspect; zero for others
	metadataOffset    int64         // of the metadata that the broker has applied
	shutdownOffset    int64         // offset of the records that began its controlled shutdown, 0 for none
	// inheritedAt is when this controller took the session over from the previous one; zero if the session began here.
	inheritedAt time.Time
	// runningAt is when a heartbeat last showed this controller that the broker runs (resign.go). Unlike last, nothing else moves it.
	runningAt time.Time
	// unreachable is that of the last heartbeat (demote.go).
	unreachable bool
	// stamps and logEnds are those of the last heartbeat (restored_dirs.go).
	stamps  []metadata.DirectoryStamp
	logEnds map[kafka.TopicIDPartition]logEnd
}

func newSessions(image *metadata.Image, now time.Time) sessions {
	s := make(sessions)
	for b := range image.Brokers() {
		if !b.Fenced {
			s[b.ID] = &session{lastContact: now, inheritedAt: now, metadataOffset: -1}
		}
	}
	return s
}

func (s sessions) touch(id int32, now time.Time) *session {
	e := s[id]
	if e == nil {
		e = &session{metadataOffset: -1}
		s[id] = e
	}
	if e.heard {
		e.heartbeatInterval = max(now.Sub(e.lastContact), e.heartbeatInterval/2)
	}
	e.heard, e.replaced, e.lastContact, e.earlyDeadline = true, false, now, time.Time{}
	e.extension = 0
	return e
}

func (s sessions) forget(id int32) { delete(s, id) }

func (s sessions) valid(id int32, now time.Time, timeout time.Duration) bool {
	e := s[id]
	return e != nil && (e.colocated || now.Before(e.expiry(timeout)))
}

func (e *session) expiry(timeout time.Duration) time.Time {
	t := e.lastContact.Add(timeout + e.extension)
	if !e.earlyDeadline.IsZero() && e.earlyDeadline.Before(t) {
		return e.earlyDeadline
	}
	return t
}

// nextExpiry returns the first moment at which a session ends, zero when none can.
func (s sessions) nextExpiry(timeout time.Duration) time.Time {
	var first time.Time
	for _, e := range s {
		if e.colocated {
			continue
		}
		if t := e.expiry(timeout); first.IsZero() || t.Before(first) {
			first = t
		}
	}
	return first
}

// lateness below which a loop counts as punctual.
const lateWakeThreshold = 100 * time.Millisecond

// extendAfterPause extends all sessions when the loop itself woke late: a machine that was paused has no right to
// call others silent.
func (s sessions) extendAfterPause(late time.Duration) {
	if late < lateWakeThreshold {
		return
	}
	for _, e := range s {
		e.lastContact = e.lastContact.Add(late)
		if !e.earlyDeadline.IsZero() {
			e.earlyDeadline = e.earlyDeadline.Add(late)
		}
	}
}

// othersSawShutdown reports whether all other brokers have applied the records that took the leaderships away from one
// that shuts down: only then no client is sent to it any more.
func (s sessions) othersSawShutdown(image *metadata.Image, id int32) bool {
	e := s[id]
	if e == nil || e.shutdownOffset == 0 {
		return true
	}
	for b := range image.Brokers() {
		if other := s[b.ID]; b.ID != id && !b.Fenced && other != nil && other.metadataOffset < e.shutdownOffset {
			return false
		}
	}
	return true
}

// staleBroker returns a broker whose session ended and that is not fenced.
func (v *view) staleBroker() (int32, bool) {
	for _, id := range slices.Sorted(maps.Keys(v.sessions)) {
		if v.sessions.valid(id, v.now, v.sessionTimeout) {
			continue
		}
		if b := v.image.Broker(id); b != nil && !b.Fenced {
			return id, true
		}
		v.sessions.forget(id) // fenced already, or gone: nothing to judge
	}
	return 0, false
}

func compareIDs(a, b kafka.UUID) int { return slices.Compare(a[:], b[:]) }

// sorted yields a map by key: its order reaches records and messages.
func sorted[K cmp.Ordered, V any](m map[K]V) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, k := range slices.Sorted(maps.Keys(m)) {
			if !yield(k, m[k]) {
				return
			}
		}
	}
}
