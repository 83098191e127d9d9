package replica

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/clientstats"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// Apply makes the replicas on this node match a metadata image: it creates and deletes them, and updates their roles and settings.
// Call it in order, from one goroutine. The first call applies the whole image, and renames the loaded logs that the image does not
// assign to this node to stray directories. Later calls take only locks that guard memory. They wait while logs are created or
// deleted, but not for a hung disk or for the deletion of a large topic.
func (m *Manager) Apply(image *metadata.Image, delta *metadata.Delta) {
	logdir.Await(context.Background(), m.withReplicaSetLock(func(wake *wakeList) { m.apply(image, delta, wake) }))
}

// Image returns the newest image that the replicas have begun to apply.
func (m *Manager) Image() *metadata.Image { return m.image.Load() }

// withReplicaSetLock runs change while it holds replicaSetMu, and returns the disk jobs that change has queued. The requests that
// change has unblocked are completed after the lock is released.
func (m *Manager) withReplicaSetLock(change func(*wakeList)) []*logdir.Job {
	wake, release := newWakeList(), m.holdJobs()
	m.replicaSetMu.Lock()
	change(wake)
	jobs := m.jobs
	m.jobs = nil
	m.replicaSetMu.Unlock()
	m.completeAsync(wake)
	release()
	return jobs
}

// completeAsync completes the requests in wake on another goroutine, because completing a fetch reads from the disk.
func (m *Manager) completeAsync(wake *wakeList) {
	if wake.empty() {
		wake.run()
		return
	}
	m.asyncResponses.Go(wake.run)
}

func (m *Manager) apply(image *metadata.Image, delta *metadata.Delta, wake *wakeList) {
	m.image.Store(image)
	m.updateCordons(image)
	if !m.started {
		m.updateThrottles(image)
		m.resizePools(image)
		m.defaults = m.settingsOf(image, "")
		for t := range image.Topics() {
			m.applyTopic(image, t, wake)
		}
		m.started = true
		m.disks.Start()
		for _, d := range m.dirs {
			d.start()
		}
		m.replaceInitialLogs(image)
		m.repairAll(image, wake)
		m.resumeMoves()
		return
	}
	brokerChanged, linkChanged := false, false
	for c := range delta.ChangedConfigs() {
		brokerChanged, linkChanged = brokerChanged || c.Type == kafka.ResourceBroker, linkChanged || c.Type == kafka.ResourceLink
	}
	if linkChanged {
		m.links.setRates(image)
	}
	if brokerChanged {
		m.updateThrottles(image)
		m.resizePools(image)
		m.defaults = m.settingsOf(image, "")
	}
	// One delta can change both the role of a partition and the settings of its topic. The two cannot be applied atomically, so the
	// topic gets interim settings that are safe with both roles, then the new roles, and then the new settings.
	changes := m.changedSettings(image, delta, brokerChanged)
	for _, c := range changes {
		c.topic.applyInterimSettings(c.settings)
	}
	for old, meta := range delta.ChangedTopics() {
		if old != nil && (meta == nil || meta.ID != old.ID) {
			m.deleteTopic(old.ID, wake)
			if m.tiers != nil && delta.MayHaveHadTieredSegments(old.Name) {
				m.tiers.TopicDeleted(old.Name, old.ID)
			}
		}
		if meta != nil {
			m.applyTopic(image, meta, wake)
		}
	}
	for _, c := range changes {
		m.configure(c.topic, c.settings, wake)
	}
	m.repairAll(image, wake)
}

// settingsChange is a topic with the settings that it is about to get.
type settingsChange struct {
	topic    *topic
	settings *settings
}

// changedSettings returns the topics on this node whose configuration a delta changes, each with its new settings. If all is true,
// it returns every topic on this node that still exists.
func (m *Manager) changedSettings(image *metadata.Image, delta *metadata.Delta, all bool) (changes []settingsChange) {
	add := func(t *topic) {
		if t != nil && image.TopicByID(t.id) != nil {
			changes = append(changes, settingsChange{t, m.settingsOf(image, t.name)})
		}
	}
	if all {
		for _, t := range m.topics.all() {
			add(t)
		}
		return changes
	}
	for c := range delta.ChangedConfigs() {
		if c.Type == kafka.ResourceTopic {
			add(m.topics.byName(c.Name))
		}
	}
	return changes
}

// settingsOf returns the effective settings of a topic, or the broker's defaults for the name "". To save memory, all topics whose
// settings equal the defaults share one value.
func (m *Manager) settingsOf(image *metadata.Image, name string) *settings {
	if name != "" && len(image.Config(kafka.ResourceTopic, name)) == 0 {
		return m.defaults
	}
	s := new(settings)
	s.log, s.TopicConfig = m.config(image, name)
	if kafka.IsInternalTopic(name) { // as in Kafka, internal topics are not tiered: coordinators load them from the local disk
		s.Tier = tiering.Config{}
	}
	// A linked topic, which replicates from another cluster, has no retention of its own. Its log start offset follows that of the
	// source.
	if s.link = parseLinkSettings(image.Config(kafka.ResourceTopic, name)); s.link.name != "" {
		s.log.RetentionMs, s.log.RetentionBytes, s.Tier = -1, -1, s.Tier.OfCopy()
	}
	if m.tiers == nil && s.Tier.Enabled {
		// Verdict: harmless.
		m.log.Error("this broker has no object storage configured, but leads a tiered topic, so fetches of its remote records fail; set "+
			"remote.log.storage.system.enable=true, as on the other brokers", logged.HasOwnFinding, "topic", name)
	}
	// In a tiered topic, retention.ms and retention.bytes apply to the whole partition, and local.retention.* to the local log.
	if m.tiers != nil && s.Tier.Enabled {
		s.log.Tiered, s.log.RetentionMs, s.log.RetentionBytes = true, s.Tier.LocalMs, s.Tier.LocalBytes
	}
	s.Tier.Period = metadata.TierPeriod(image.Config(kafka.ResourceTopic, name))
	if m.defaults != nil && *s == *m.defaults {
		return m.defaults
	}
	return s
}

// configure applies new settings to a topic and its replicas. If durability changes to disk, or flush.messages is lowered to the
// number of unflushed records or below, the records that were acknowledged from the page cache are flushed now.
func (m *Manager) configure(t *topic, s *settings, wake *wakeList) {
	old := t.settings.Swap(s)
	if old == s {
		return
	}
	for p := range t.all() {
		if p.log == nil {
			continue
		}
		p.log.SetConfig(s.log)
		// A log that is not tiered must not keep leader epochs from before its log start offset. If tiering is enabled later, they
		// would claim that object storage has the records before that offset.
		p.log.DropEpochsBelowStartUnlessTiered()
		if !s.log.Compact {
			p.cleaning.Reset()
		}
		if s.Durability == DurabilityDisk {
			p.disk.BecameDurable()
		} else if !p.meetsDurability(p.log.EndOffset(), p.log.Flushed()) {
			p.disk.QueueSync()
			p.dir.StartSync()
		}
		p.mu.Lock()
		if p.leaderState != nil {
			p.updateLeaderState(p.role.Load(), m.now())
		}
		p.updateTiering(p.role.Load(), true)
		p.mu.Unlock()
		p.activateInFetchSessions() // the log start offset that clients see moves when tiered storage is turned off
		p.updateLinkLeader(p.currentRole())
		p.onLogAdvanced(wake) // a change of min.insync.replicas or of durability may let the high watermark advance
	}
	if requested := s.log.CompactionRequested; requested != 0 && requested != old.log.CompactionRequested {
		for _, d := range m.dirs {
			d.After(0, func() { m.cleaner.Run(d.Dir) })
		}
	}
}

// applyTopic makes this node's replicas of one topic match the image: it removes and adds replicas, replaces outdated logs, and
// updates roles. The caller holds replicaSetMu.
func (m *Manager) applyTopic(image *metadata.Image, meta *metadata.Topic, wake *wakeList) {
	t := m.topics.byID(meta.ID)
	if t != nil {
		for p := range t.all() {
			// A metadata snapshot can replace the topic with a linked topic (a copy of a topic in another cluster) that has the same
			// id and fewer partitions.
			if meta.Partition(p.index) == nil {
				m.remove(p, wake)
			}
		}
	}
	var fresh []*Partition
	for n, part := range meta.Partitions {
		var p *Partition
		if t != nil {
			p = t.partition(int32(n))
		}
		switch mine := part.HasReplica(m.nodeID); {
		case !mine && p != nil:
			m.remove(p, wake)
		case !mine:
		case m.pendingLogs.blocks(meta, int32(n)):
		case p != nil && (m.logIsOutdated(p, part) || p.becameCopy(part)):
			m.retire(p, wake)
			fresh = append(fresh, m.replaceLog(p, part))
		// The fallback is the old log that a replica keeps while it re-replicates.
		case p != nil && m.mustRestoreFallback(p, part):
			m.retire(p, wake)
			m.restoreFallback(p, meta)
		case p != nil:
			p.markGeneration(part.LinkCopy().Generation)
			if r := p.currentRole(); r.partitionEpoch != part.PartitionEpoch || r.epoch != part.LeaderEpoch {
				p.setRole(m.roleOf(part), wake)
				if dir, _ := part.Directory(m.nodeID); dir == kafka.LostDirectory && !p.isCorrupt() && !p.recopying.Load() && m.cluster != nil {
					m.cluster.AssignDirectory(p.key(), p.dir.ID) // the "lost" directory was reported for the replica's previous log
				}
			}
		default:
			if t == nil {
				t = &topic{name: meta.Name, id: meta.ID, usage: clientstats.NewTopic(meta.Name, meta.ID, time.Now())}
				t.settings.Store(m.settingsOf(image, meta.Name))
			}
			fresh = append(fresh, newPartition(t, int32(n)))
		}
	}
	if len(fresh) == 0 {
		return
	}
	if m.topics.byID(meta.ID) == nil {
		defer m.topics.add(t)
	}
	if m.started {
		m.addReplicasAsync(fresh, meta)
	} else {
		m.addInitialReplicas(fresh, meta, wake)
	}
}

// roleOf returns this node's role in a partition.
func (m *Manager) roleOf(part *metadata.Partition) role {
	return role{
		leading: part.Leader == m.nodeID, leader: part.Leader, epoch: part.LeaderEpoch, partitionEpoch: part.PartitionEpoch,
		replicas: part.Replicas, isr: part.ISR, elr: part.ELR, recovering: part.RecoveryState != 0,
		reassignment: part.ReassignmentAndELR, link: part.Link, linkCopy: part.LinkCopy(),
	}
}

// deleteTopic deletes every replica of a topic on this node.
func (m *Manager) deleteTopic(id kafka.TopicID, wake *wakeList) {
	t := m.topics.byID(id)
	if t == nil {
		return
	}
	for p := range t.all() {
		tiered := p.tiering.Load() != nil
		m.remove(p, wake)
		if tiered {
			m.tiers.Remove(p.tierLocation(p.currentRole()))
		}
	}
	m.topics.remove(t)
	t.usage.Delete()
}
