package controller

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// This file implements the lifecycle of brokers: registration, heartbeats, fencing and controlled shutdown. An incarnation is one
// run of a broker's process. A session is the controller's in-memory record of a broker's heartbeats; when it expires, the broker is
// fenced. A directory stamp is a timestamp that a broker raises while it uses a log directory, and that reveals a restore from an
// older copy (restored_dirs.go).

// The timeouts for detecting a failed broker. They are lower than Kafka's defaults (2 s between heartbeats and a session of 9 s),
// which do not allow a fast failover.
const (
	defaultSessionTimeoutMs    = 2000
	defaultHeartbeatIntervalMs = 250
	// defaultDisconnectTimeout is how long a broker whose connection was closed may stay silent before it is fenced (fast_fencing.go).
	defaultDisconnectTimeout = 500 * time.Millisecond
	// minLeaderSilence is the minimum time for which the active controller must be silent before the quorum elects another one. A
	// broker's lease, during which it is not fenced for missing heartbeats (lease.go), depends on this value. So it is a constant and
	// not this node's controller.quorum.fetch.timeout.ms, because another voter may be configured with a lower timeout.
	minLeaderSilence = quorum.MinFetchTimeout
)

// registerBroker handles BrokerRegistration, which begins a new incarnation of a broker. The broker epoch is the offset of the
// registration record, and the broker stays fenced until its heartbeats show that it has applied that record (KIP-631).
//
// The previous incarnation loses its leaderships here. Whether a replica keeps its ISR membership depends on how the broker stopped:
//
//   - After a clean shutdown, which the broker proves by sending its previous epoch, the replica keeps it.
//   - After a crash, the replica keeps it only in topics with durability=disk, and only if the broker does not report that the log
//     may lack its tail, as it may after a change of the topic's durability.
//
// A replica whose log directory is missing loses its membership. So does one whose directory was restored from an older copy
// (restored_dirs.go), unless it is the only replica of its partition. After a crash, it may need a witness (distrusted.go).
func (v *view) registerBroker(r *wire.BrokerRegistrationRequest, version int16) (decision, error) {
	fail := func(err error) (decision, error) {
		// Verdict: harmless.
		v.log.Warn("the controller rejected a broker registration; the broker cannot join until its configuration is corrected or its "+
			"previous process has stopped", logged.RegistrationRejected, "broker", r.BrokerID, "reason", err)
		return respond(&wire.BrokerRegistrationResponse{ErrorCode: kafka.CodeOf(err), BrokerEpoch: -1})
	}
	if r.ClusterID != v.clusterID {
		return fail(kafka.InconsistentClusterID.Errorf("its cluster is %s, this is %s", r.ClusterID, v.clusterID))
	}
	old := v.image.Broker(r.BrokerID)
	if old != nil && old.Incarnation != r.IncarnationID && v.sessions.valid(r.BrokerID, v.now, v.sessionTimeout) &&
		// The broker of the controller's own node shares the controller's process. If this controller has never heard its previous
		// incarnation, that incarnation cannot still be running.
		(r.BrokerID != v.nodeID || v.sessions[r.BrokerID].hadHeartbeat) &&
		// A running broker sends a new controller a heartbeat soon, so a session that was inherited from the previous controller
		// blocks the registration only for disconnectTimeout. A longer wait would delay the restart after a power failure of the whole
		// cluster, when no previous incarnation is left to send one.
		(v.sessions[r.BrokerID].hadHeartbeat || v.now.Sub(v.sessions[r.BrokerID].lastContact) < v.disconnectTimeout) {
		if s := v.sessions[r.BrokerID]; !s.hadHeartbeat { // normal after a restart of the whole cluster, so no warning is logged
			v.log.Info("delaying a broker's registration, because its previous process may still be running", "broker", r.BrokerID)
			return decision{
				response:       &wire.BrokerRegistrationResponse{ErrorCode: kafka.DuplicateBrokerRegistration, BrokerEpoch: -1},
				updateSessions: func() { s.newProcessWaiting = true },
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
		// The same incarnation registers again, because the first response was lost or a hung disk has recovered. It keeps its epoch
		// and its state.
		registration.BrokerEpoch, registration.Fenced, registration.InControlledShutdown = old.Epoch, old.Fenced, old.InControlledShutdown
		registration.Stamps = metadata.ConvertStamps[wire.RegisterBrokerRecordStamps](old.Stamps)
		registration.Distrusted, registration.Crashed = old.Distrusted, old.Crashed
		records = v.directoriesReturned(old, r.LogDirs)
	default: // includes a broker that was unregistered: its replicas are still assigned, and it may return with other disks
		r, registration.Distrusted = evaluateShutdown(old, *r)
		registration.Crashed = v.marksAsCrashed(old, r)
		records = v.endIncarnation(old, r)
	}
	if old == nil || old.Incarnation != r.IncarnationID {
		registration.BrokerEpoch = v.nextOffset + int64(len(records)) // the offset of the registration record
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

// checkRegistration validates the listeners and log directories of a registration, and that the broker supports all
// finalized features.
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
	return nil
}

// endIncarnation returns the records that remove a restarted broker's previous incarnation from its leaderships, and from the ISR
// and ELR of the partitions where its log may have lost records. old is nil if the broker is not registered.
func (v *view) endIncarnation(old *metadata.Broker, r *wire.BrokerRegistrationRequest) []record {
	id, clean := r.BrokerID, old != nil && r.PreviousBrokerEpoch == old.Epoch
	mayLackTail := make(map[kafka.TopicIDPartition]bool)
	// r.Tailless lists the partitions whose logs, according to the broker, may lack their last records.
	for _, t := range r.Tailless {
		for _, p := range t.Partitions {
			mayLackTail[kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p}] = true
		}
	}
	restored := v.restoredDirs(old, r)
	return v.changePartitionsOf(id, func(c *partitionChange, rules electionConfig) bool {
		dir, known := c.Directory(id)
		placed := known && !kafka.IsReservedDirectory(dir)
		switch {
		case placed && !slices.Contains(r.LogDirs, dir):
			c.markLost(id, lostWholeLog)
		case len(c.Replicas) > 1 && len(restored) > 0 && (!placed || slices.Contains(restored, dir)):
			c.markLost(id, lostSinceBackup)
		case !clean && (rules.acksBeforeFsync || mayLackTail[kafka.TopicIDPartition{TopicID: c.topic, Partition: c.partition}]):
			c.markLost(id, lostUnsyncedTail)
			if r.Distrusted && len(c.Replicas) > 1 { // it must not even lead as the last known leader
				c.markLost(id, lostSinceBackup)
			}
		}
		c.mayLead = v.mayLeadAssuming(c.Partition, id, kafka.NoNode)
		return c.Leader == id || c.loss != lostNothing && electable(c.Partition, id) || c.losesLastKnown(id) && slices.Contains(c.LastKnownELR, id)
	})
}

// heartbeat handles BrokerHeartbeat. It renews the broker's session and moves the broker between the states fenced, unfenced and
// controlled shutdown (KIP-631).
func (v *view) heartbeat(r *wire.BrokerHeartbeatRequest) (decision, error) {
	if err := v.checkEpoch(r.BrokerID, r.BrokerEpoch); err != nil {
		return respond(&wire.BrokerHeartbeatResponse{ErrorCode: kafka.CodeOf(err), IsFenced: true})
	}
	b := v.image.Broker(r.BrokerID)
	v.sessions.storeLogReports(r)
	v.storeWitnessLogs(r)
	caughtUp := appliedOffset(r) >= b.Epoch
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
			wantFence = true // the broker can serve nothing, and a registration cannot have an empty list of directories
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
		if !wantFence && caughtUp && !v.delaysUnfencing(b) {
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
	response.KnowsDistrust = r.Distrusted // without it, a distrusted broker of 0.10.0 gives up its eligibility
	response.TookWitnessLogs = len(r.WitnessLogs) > 0
	// These steps repair partitions after a disk was, or may have been, restored from an older copy (restored_dirs.go,
	// restored_metadata.go, witness.go).
	if len(records) == 0 && !fenced { // a second change of the same partition cannot be computed from the same image
		records = slices.Concat(v.replaceIncompleteLeaders(r), v.raiseLeaderEpochs(r), v.electLongestLogs(r, response),
			v.electComparedLogs(r, response))
	}
	if len(records) == 0 {
		records = v.endDistrust(b)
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
			s := v.sessions.recordHeartbeat(b.ID, v.now)
			s.metadataOffset = appliedOffset(r)
			s.colocated = b.ID == v.nodeID
			s.unreachable = r.Unreachable
			if entered {
				s.shutdownOffset = v.nextOffset + int64(len(records)) - 1
			}
		},
	}, nil
}

// unregisterBroker handles UnregisterBroker. The broker's replicas stay assigned, but leave the ISR.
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

// fence returns the records that fence a broker, after those that remove it from its leaderships and from the ISRs.
func (v *view) fence(id int32) decision {
	records := append(v.removeFromISRs(id), v.dirStampRecords(id)...)
	return decision{records: append(records, record{&wire.FenceBrokerRecord{ID: id, Epoch: v.image.Broker(id).Epoch}, 0})}
}

// removeFromISRs returns the records that remove a broker from every ISR, and elect new leaders for the partitions that it leads.
func (v *view) removeFromISRs(id int32) []record {
	return v.changePartitionsOf(id, func(c *partitionChange, _ electionConfig) bool {
		if !slices.Contains(c.ISR, id) && c.Leader != id {
			return false
		}
		c.isr = notNil(without(slices.Clone(c.ISR), id))
		c.mayLead = v.mayLeadAssuming(c.Partition, id, kafka.NoNode)
		v.emptyStoppedISR(c)
		return true
	})
}

// unfence returns the records that unfence a broker, and elect it for the leaderless partitions that it can lead. A partition may
// already name the broker as its leader, if a controller failed in the middle of a change. Such a partition gets a new leader epoch,
// so that two incarnations never append in the same epoch. Replicas in offline directories are not elected.
func (v *view) unfence(b *metadata.Broker, offline []kafka.DirectoryID) []record {
	records := v.changePartitionsOf(b.ID, func(c *partitionChange, _ electionConfig) bool {
		if dir, known := c.Directory(b.ID); known && slices.Contains(offline, dir) {
			return false
		}
		c.mayLead = v.mayLeadAssuming(c.Partition, kafka.NoNode, b.ID)
		c.bumpEpoch = c.Leader == b.ID
		if c.isDistrusted(b.ID) && c.Leader != kafka.NoNode && slices.Contains(c.ISR, b.ID) {
			c.isr = notNil(without(slices.Clone(c.ISR), b.ID))
		}
		return c.Leader == kafka.NoNode || c.bumpEpoch || c.isr != nil
	})
	// The UnfenceBrokerRecord comes last, so that the broker does not begin to serve before it has seen all its new leader epochs.
	return append(records, record{&wire.UnfenceBrokerRecord{ID: b.ID, Epoch: b.Epoch}, 0})
}

// changePartitionsOf returns the records that change the partitions with a replica on a broker. For each partition, the callback
// prepare fills in the partitionChange and reports whether to apply the change.
func (v *view) changePartitionsOf(broker int32, prepare func(c *partitionChange, rules electionConfig) bool) []record {
	var records []record
	var topic *metadata.Topic
	var rules electionConfig
	elr, version := v.elrEnabled(), v.partitionVersion()
	for tp := range v.index.partitions(broker) {
		if topic == nil || topic.ID != tp.TopicID {
			topic = v.image.TopicByID(tp.TopicID)
			rules = v.electionRules(topic.Name)
		}
		c := partitionChange{Partition: topic.Partition(tp.Partition), topic: tp.TopicID, partition: tp.Partition,
			minISR: rules.minISR, elrEnabled: elr, version: version, recovery: -1, lastResort: v.lastResortRank, witness: v.requiredWitness}
		if rules.unclean {
			// electsAddingReplicas is a deliberate bug that only builds with the tag "planted" have, to test that the simulator
			// finds it.
			c.election, c.mayElectAdding = electUnclean, planted.Enabled && v.electsAddingReplicas
		}
		if !prepare(&c, rules) {
			continue
		}
		if r, changed := c.record(); changed {
			records = append(records, r)
		}
	}
	return records
}

// mayLeadAssuming returns a predicate that reports whether a replica of p may lead: its broker is active (unfenced and not shutting
// down) and its directory is online. The predicate treats the broker assumedDown as inactive and the broker assumedUp as active,
// whatever the image says. Pass NoNode to assume nothing.
func (v *view) mayLeadAssuming(p *metadata.Partition, assumedDown, assumedUp int32) func(int32) bool {
	return func(id int32) bool {
		if id == assumedDown || id != assumedUp && !v.isActiveBroker(id) {
			return false
		}
		dir, ok := p.Directory(id)
		return !ok || v.isDirOnline(id, dir)
	}
}

// isDirOnline reports whether a broker can serve a replica in the given log directory. A replica without an assigned directory counts as
// online.
func (v *view) isDirOnline(id int32, dir kafka.DirectoryID) bool {
	b := v.image.Broker(id)
	if b == nil || dir == kafka.LostDirectory {
		return false
	}
	return dir == kafka.MigratingDirectory || dir == kafka.UnassignedDirectory || len(b.LogDirs) == 0 || slices.Contains(b.LogDirs, dir)
}

// leads reports whether a broker is the leader of any partition.
func (v *view) leads(id int32) bool {
	for tp := range v.index.partitions(id) {
		if v.image.Partition(tp.TopicID, tp.Partition).Leader == id {
			return true
		}
	}
	return false
}

// isOnlyUnfenced reports whether all other brokers are fenced.
func (v *view) isOnlyUnfenced(id int32) bool {
	for b := range v.image.Brokers() {
		if b.ID != id && !b.Fenced {
			return false
		}
	}
	return true
}

// activationRecords returns the records that a controller writes first when it becomes active.
func (v *view) activationRecords() []record {
	var records []record
	for b := range v.image.Brokers() {
		if !b.Fenced {
			continue
		}
		// A controller that died in the middle of a long change may have left a fenced broker as a leader.
		records = append(records, v.changePartitionsOf(b.ID, func(c *partitionChange, _ electionConfig) bool {
			c.mayLead = v.mayLeadAssuming(c.Partition, b.ID, kafka.NoNode)
			return c.Leader == b.ID
		})...)
	}
	return slices.Concat(records, v.minISRForELR(), v.initialBalanceModeRecords())
}

// sessions holds the heartbeat session of each broker, by broker id. It exists only in memory and is guarded by Controller.mu. A
// broker without an entry has either registered and sent no heartbeat yet, or is fenced and silent.
type sessions map[int32]*session

// session is what the active controller knows from the heartbeats of one broker.
type session struct {
	hadHeartbeat bool // false while a session that was inherited from the previous controller has had no heartbeat
	// firstHeardAt is when the first heartbeat arrived. The reports of a broker that has just started follow it (witness.go).
	firstHeardAt time.Time
	// newProcessWaiting is true if a new process of the broker is waiting to register until this session expires.
	newProcessWaiting bool
	// colocated is true if the broker runs in the controller's own process and has sent the controller a heartbeat. Such a session
	// never expires: the broker cannot be dead while the controller runs, so missing heartbeats only mean that the process is
	// overloaded.
	colocated         bool
	lastContact       time.Time     // when the last heartbeat arrived or the session was inherited; see also extendAfterPause
	extension         time.Duration // how much of the silence since lastContact does not count (extendSessionsWithoutQuorum)
	heartbeatInterval time.Duration // an estimate of the time between heartbeats, which decays slowly because some arrive early
	earlyDeadline     time.Time     // an earlier expiry that shortenSession has set; zero if there is none
	metadataOffset    int64         // the metadata offset that the broker has applied
	shutdownOffset    int64         // the offset of the last record that began its controlled shutdown; 0 if there is none
	// inheritedAt is when this controller took the session over from the previous one. It is zero if the session began here.
	inheritedAt time.Time
	// runningAt is when a heartbeat last proved that the broker is running (resign.go). Unlike lastContact, only
	// heartbeats advance it.
	runningAt time.Time
	// unreachable is true if the last heartbeat reported that the broker's followers cannot reach it (demote.go).
	unreachable bool
	// stamps say when each of the broker's log directories was last in use, which reveals a later start on an older copy of one.
	// logEnds are the log ends of leaderless partitions in the last heartbeat, from which the longest log is elected
	// (restored_dirs.go).
	stamps  []metadata.DirectoryStamp
	logEnds map[kafka.TopicIDPartition]logEnd
	// witnessLogs are the log ends of the other leaderless partitions, which arrive in pages (witness.go).
	witnessLogs map[kafka.TopicIDPartition]logEnd
}

// newSessions gives every unfenced broker a fresh session. A controller calls it when it becomes active.
func newSessions(image *metadata.Image, now time.Time) sessions {
	s := make(sessions)
	for b := range image.Brokers() {
		if !b.Fenced {
			s[b.ID] = &session{lastContact: now, inheritedAt: now, metadataOffset: -1}
		}
	}
	return s
}

// recordHeartbeat records a heartbeat, and creates the broker's session if it has none.
func (s sessions) recordHeartbeat(id int32, now time.Time) *session {
	e := s[id]
	if e == nil {
		e = &session{metadataOffset: -1}
		s[id] = e
	}
	if e.hadHeartbeat {
		e.heartbeatInterval = max(now.Sub(e.lastContact), e.heartbeatInterval/2)
	} else {
		e.firstHeardAt = now
	}
	e.hadHeartbeat, e.newProcessWaiting, e.lastContact, e.earlyDeadline = true, false, now, time.Time{}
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

// nextExpiry returns the earliest time at which a session expires, or the zero time if none can.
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

// lateWakeThreshold is how late the controller's loop must wake up before the delay counts as a pause of the process.
const lateWakeThreshold = 100 * time.Millisecond

// extendAfterPause extends all sessions by the time that the controller's loop woke up late. A paused controller could not read
// heartbeats, so it must not fence brokers for their silence during the pause.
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

// othersSawShutdown reports whether all other unfenced brokers have applied the records that moved the leaderships off a broker in
// controlled shutdown. Until then, their metadata may still direct clients to that broker.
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

// staleBroker returns an unfenced broker whose session has expired, if there is one. While it searches, it drops the expired
// sessions of brokers that are already fenced or unregistered.
func (v *view) staleBroker() (int32, bool) {
	for _, id := range slices.Sorted(maps.Keys(v.sessions)) {
		if v.sessions.valid(id, v.now, v.sessionTimeout) {
			continue
		}
		if b := v.image.Broker(id); b != nil && !b.Fenced {
			return id, true
		}
		v.sessions.forget(id) // the broker is already fenced or unregistered
	}
	return 0, false
}

func compareIDs(a, b kafka.UUID) int { return slices.Compare(a[:], b[:]) }

// sorted iterates over a map in key order. Go's random map order must not determine the order of records or the text of messages.
func sorted[K cmp.Ordered, V any](m map[K]V) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, k := range slices.Sorted(maps.Keys(m)) {
			if !yield(k, m[k]) {
				return
			}
		}
	}
}
