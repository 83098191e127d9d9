package replica

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/census"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// Apply brings the replicas in line with an image. Call it in order, from one goroutine. The first call takes the whole image, and sets
// aside as strays the loaded logs that it does not place here. Later calls take only locks that guard memory. They wait while logs are
// created or deleted, but not for a hung disk or for the deletion of a large topic.
func (m *Manager) Apply(image *metadata.Image, delta *metadata.Delta) {
	logdir.Await(context.Background(), m.shaping(func(wake *wakes) { m.apply(image, delta, wake) }))
}

// shaping runs a change under shape, and returns the jobs that it has queued.
func (m *Manager) shaping(change func(*wakes)) []*logdir.Job {
	wake, release := newWakes(), m.holdJobs()
	m.shape.Lock()
	change(wake)
	jobs := m.jobs
	m.jobs = nil
	m.shape.Unlock()
	m.answer(wake)
	release()
	return jobs
}

// answer answers requests on another goroutine, because answering a fetch reads from the disk.
func (m *Manager) answer(wake *wakes) {
	if wake.empty() {
		wake.run()
		return
	}
	m.answers.Go(wake.run)
}

func (m *Manager) apply(image *metadata.Image, delta *metadata.Delta, wake *wakes) {
	m.image.Store(image)
	m.cordon(image)
	if !m.started {
		m.throttle(image)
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
		m.replaceClaimed(image)
		m.cureAll(image, wake)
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
		m.throttle(image)
		m.resizePools(image)
		m.defaults = m.settingsOf(image, "")
	}
	// One delta can change both the role of a partition and the settings of its topic, which cannot be applied at the same instant.
	changes := m.changedSettings(image, delta, brokerChanged)
	for _, c := range changes {
		c.topic.prepare(c.settings)
	}
	for old, now := range delta.ChangedTopics() {
		if old != nil && (now == nil || now.ID != old.ID) {
			m.deleteTopic(old.ID, wake)
			if m.tiers != nil && delta.HadObjects(old.Name) {
				m.tiers.TopicDeleted(old.Name, old.ID)
			}
		}
		if now != nil {
			m.applyTopic(image, now, wake)
		}
	}
	for _, c := range changes {
		m.configure(c.topic, c.settings, wake)
	}
	m.cureAll(image, wake)
}

// settingsChange is a topic with the settings that it will get.
type settingsChange struct {
	topic    *topic
	settings *settings
}

// changedSettings returns the topics on this node whose settings a delta changes, or all of them.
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

// settingsOf returns the effective settings of a topic. Topics whose settings are the defaults share one
// value.
func (m *Manager) settingsOf(image *metadata.Image, name string) *settings {
	if name != "" && len(image.Config(kafka.ResourceTopic, name)) == 0 {
		return m.defaults
	}
	s := new(settings)
	s.log, s.TopicConfig = m.config(image, name)
	if kafka.IsInternalTopic(name) { // as in Kafka: coordinators read all that they need from the disk
		s.Tier = tiering.Config{}
	}
	if s.link = parseLinkSettings(image.Config(kafka.ResourceTopic, name)); s.link.name != "" { // the log start follows the source's
		s.log.RetentionMs, s.log.RetentionBytes, s.Tier = -1, -1, s.Tier.OfCopy()
	}
	if m.tiers == nil && s.Tier.Enabled {
		m.log.Error("this broker has no object storage configured, but leads a tiered topic, so fetches of its remote records fail; set "+
			"remote.log.storage.system.enable=true, as on the other brokers", "topic", name)
	}
	if m.tiers != nil && s.Tier.Enabled { // retention.* are for the whole partition
		s.log.Tiered, s.log.RetentionMs, s.log.RetentionBytes = true, s.Tier.LocalMs, s.Tier.LocalBytes
	}
	s.Tier.Period = metadata.TierPeriod(image.Config(kafka.ResourceTopic, name))
	if m.defaults != nil && *s == *m.defaults {
		return m.defaults
	}
	return s
}

// configure applies a topic's settings. When the class becomes disk, or flush.messages is reached by being lowered, what was acknowledged
// from the cache is flushed now.
func (m *Manager) configure(t *topic, s *settings, wake *wakes) {
	old := t.settings.Swap(s)
	if old == s {
		return
	}
	for p := range t.all() {
		if p.log == nil {
			continue
		}
		p.log.SetConfig(s.log)
		p.log.DropUntieredPast() // in the next period of tiering, a past would say that object storage has the records before the start
		if !s.log.Compact {
			p.cleaning.Reset()
		}
		if s.Durability == DurabilityDisk {
			p.disk.BecameDurable()
		} else if !p.kept(p.log.EndOffset(), p.log.Flushed()) {
			p.disk.QueueSync()
			p.dir.StartSync()
		}
		p.mu.Lock()
		if p.lead != nil {
			p.updateLead(p.role.Load(), m.now())
		}
		p.retier(p.role.Load(), true)
		p.mu.Unlock()
		p.changed() // the log start moves when tiered storage is turned off
		p.relink(p.currentRole())
		p.advance(wake) // a change of min.insync.replicas or of the class may let the watermark rise
	}
	if asked := s.log.CompactionRequested; asked != 0 && asked != old.log.CompactionRequested {
		for _, d := range m.dirs {
			d.After(0, func() { m.cleaner.Run(d.Dir) })
		}
	}
}

// applyTopic brings the replicas of one topic in line with the image.
func (m *Manager) applyTopic(image *metadata.Image, now *metadata.Topic, wake *wakes) {
	t := m.topics.byID(now.ID)
	if t != nil {
		for p := range t.all() {
			if now.Partition(p.index) == nil { // a snapshot has replaced the topic with a copy that has its id and fewer partitions
				m.remove(p, wake)
			}
		}
	}
	var fresh []*Partition
	for n, part := range now.Partitions {
		var p *Partition
		if t != nil {
			p = t.partition(int32(n))
		}
		switch mine := part.HasReplica(m.nodeID); {
		case !mine && p != nil:
			m.remove(p, wake)
		case !mine:
		case m.making.blocks(now, int32(n)):
		case p != nil && (m.outdated(p, part) || p.becameCopy(part)):
			m.retire(p, wake)
			fresh = append(fresh, m.replaceLog(p, part))
		case p != nil && m.mustTakeBack(p, part):
			m.retire(p, wake)
			m.takeBack(p, now)
		case p != nil:
			p.markGeneration(part.Copy().Generation)
			if r := p.currentRole(); r.partitionEpoch != part.PartitionEpoch || r.epoch != part.LeaderEpoch {
				p.setRole(m.roleOf(part), wake)
				if dir, _ := part.Directory(m.nodeID); dir == kafka.LostDirectory && !p.flawed() && !p.recopying.Load() && m.cluster != nil {
					m.cluster.AssignDirectory(p.key(), p.dir.ID) // "lost" was reported for the previous log
				}
			}
		default:
			if t == nil {
				t = &topic{name: now.Name, id: now.ID, usage: census.NewTopic(now.Name, now.ID, time.Now())}
				t.settings.Store(m.settingsOf(image, now.Name))
			}
			fresh = append(fresh, newPartition(t, int32(n)))
		}
	}
	if len(fresh) == 0 {
		return
	}
	if m.topics.byID(now.ID) == nil {
		defer m.topics.add(t)
	}
	if m.started {
		m.hostLater(fresh, now)
	} else {
		m.hostNow(fresh, now, wake)
	}
}

// roleOf returns this node's role in a partition.
func (m *Manager) roleOf(part *metadata.Partition) role {
	return role{
		leading: part.Leader == m.nodeID, leader: part.Leader, epoch: part.LeaderEpoch, partitionEpoch: part.PartitionEpoch,
		replicas: part.Replicas, isr: part.ISR, elr: part.ELR, recovering: part.RecoveryState != 0,
		moving: part.ReassignmentAndELR, link: part.Link, copy: part.Copy(),
	}
}

// deleteTopic deletes every replica of a topic on this node.
func (m *Manager) deleteTopic(id kafka.TopicID, wake *wakes) {
	t := m.topics.byID(id)
	if t == nil {
		return
	}
	for p := range t.all() {
		tiered := p.tiering.Load() != nil
		m.remove(p, wake)
		if tiered {
			m.tiers.Remove(p.tierPlace(p.currentRole()), p.currentRole().epoch, func() bool { return true })
		}
	}
	m.topics.remove(t)
	t.usage.Delete()
}
