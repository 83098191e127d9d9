package metadata

import (
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// This file replays the metadata records of topics and partitions. Delta.next is the image that is being built. It shares each tree
// with the previous image until the first write, for which Successor makes a copy-on-write clone.

// The values with which a PartitionChangeRecord says that a field does not change.
const (
	// LeaderUnchanged leaves leader and leader epoch alone. Any other leader, the same one too, begins a new epoch.
	LeaderUnchanged int32 = -2
	// RecoveryUnchanged leaves the leader's recovery state alone.
	RecoveryUnchanged int8 = -1
)

// copyTopicsOnWrite gives the delta its own copy-on-write trees of topics before the first change, so that the base image stays as it is.
func (d *Delta) copyTopicsOnWrite() {
	if !d.copied.topics {
		d.copied.topics = true
		d.next.topics, d.next.topicsByID = d.next.topics.Successor(), d.next.topicsByID.Successor()
	}
}

// editTopic returns the delta's own copy of a topic, nil when there is no such topic.
func (d *Delta) editTopic(id kafka.TopicID) *Topic {
	if t := d.topics[id]; t != nil {
		return t
	}
	old := d.next.TopicByID(id)
	if old == nil {
		return nil
	}
	t := &Topic{Name: old.Name, ID: old.ID, CreatedMs: old.CreatedMs, Partitions: slices.Clone(old.Partitions), outOfOrder: maps.Clone(old.outOfOrder)}
	d.setTopic(t)
	return t
}

func (d *Delta) setTopic(t *Topic) {
	d.copyTopicsOnWrite()
	d.next.topics.ReplaceOrInsert(t)
	d.next.topicsByID.ReplaceOrInsert(t)
	setEntry(&d.topics, t.ID, t)
}

func (d *Delta) replayTopic(m *wire.TopicRecord) error {
	if old := d.next.Topic(m.Name); old != nil {
		return replayErrorf(m, "topic %s exists with the id %s", m.Name, old.ID)
	}
	if old := d.next.TopicByID(m.TopicID); old != nil {
		return replayErrorf(m, "the id %s is that of topic %s", m.TopicID, old.Name)
	}
	d.setTopic(&Topic{Name: m.Name, ID: m.TopicID, CreatedMs: m.Born})
	return nil
}

func (d *Delta) replayRemoveTopic(m *wire.RemoveTopicRecord) error {
	t := d.next.TopicByID(m.TopicID)
	if t == nil {
		return replayErrorf(m, "there is no topic with the id %s", m.TopicID)
	}
	d.copyTopicsOnWrite()
	d.next.topics.Delete(t)
	d.next.topicsByID.Delete(t)
	d.next.partitions -= len(t.Partitions)
	setEntry(&d.topics, t.ID, nil)
	markTouched(&d.touched.removed, t.ID)
	d.removeConfigs(ConfigResource{kafka.ResourceTopic, t.Name}) // the configs are deleted with their topic
	return nil
}

func (d *Delta) replayPartition(m *wire.PartitionRecord) error {
	switch n := len(m.Directories); {
	case m.PartitionID < 0:
		return replayErrorf(m, "partition %d", m.PartitionID)
	case n > 0 && n != len(m.Replicas):
		return replayErrorf(m, "partition %d has %d replicas in %d directories", m.PartitionID, len(m.Replicas), n)
	case m.LeaderRecoveryState < 0 || m.LeaderRecoveryState > 1:
		return replayErrorf(m, "partition %d is in the recovery state %d; this version does not know what that means", m.PartitionID, m.LeaderRecoveryState)
	case m.Link < 0 || LinkState(m.Link) > LinkBecomingReadOnly:
		return replayErrorf(m, "partition %d is in the link state %d; this version does not know what that means", m.PartitionID, m.Link)
	}
	t := d.editTopic(m.TopicID)
	if t == nil {
		return replayErrorf(m, "there is no topic with the id %s", m.TopicID)
	}
	shared := d.next.interner
	p := &Partition{
		Replicas: shared.ids(m.Replicas), ISR: shared.ids(m.Isr), Directories: d.directories(m.Directories, len(m.Replicas)),
		Leader: m.Leader, LeaderEpoch: m.LeaderEpoch, PartitionEpoch: m.PartitionEpoch, RecoveryState: m.LeaderRecoveryState,
		Link:               LinkState(m.Link),
		ReassignmentAndELR: d.internReassignmentAndELR(ReassignmentAndELR{m.RemovingReplicas, m.AddingReplicas, m.EligibleLeaderReplicas, m.LastKnownElr}),
	}
	if c := (LinkCopy{m.LinkGeneration, m.LinkCompleteMs, m.LinkCompleteEnd, m.LinkStale, m.LinkTiered}); c != (LinkCopy{}) {
		p.copy = new(c)
	}
	if m.PartitionID == 0 && m.PartitionEpoch == 0 && t.CreatedMs == 0 {
		// A topic that a link copies from another cluster takes its creation time from the link generation of this record, the time
		// at which the copying began (topic_incarnation.go). At partition epoch 0, the partition still has its first generation.
		t.CreatedMs = m.LinkGeneration
	}
	switch at, n := int(m.PartitionID), len(t.Partitions); {
	case at < n:
		t.Partitions[at] = p
	case at > n:
		setEntry(&t.outOfOrder, m.PartitionID, p)
	default:
		t.Partitions = append(t.Partitions, p)
		d.next.partitions++
		for next := t.outOfOrder[int32(len(t.Partitions))]; next != nil; next = t.outOfOrder[int32(len(t.Partitions))] {
			delete(t.outOfOrder, int32(len(t.Partitions)))
			t.Partitions = append(t.Partitions, next)
			d.next.partitions++
		}
	}
	return nil
}

func (d *Delta) replayPartitionChange(m *wire.PartitionChangeRecord) error {
	t := d.next.TopicByID(m.TopicID)
	if t == nil {
		return replayErrorf(m, "there is no topic with the id %s", m.TopicID)
	}
	old, outOfOrder := t.Partition(m.PartitionID), false
	if old == nil {
		if old, outOfOrder = t.outOfOrder[m.PartitionID], true; old == nil {
			return replayErrorf(m, "topic %s has no partition %d", t.Name, m.PartitionID)
		}
	}
	p, shared := *old, d.next.interner
	p.PartitionEpoch++
	if m.Replicas != nil {
		p.Replicas = shared.ids(m.Replicas)
	}
	switch n := len(m.Directories); {
	case n > 0 && n != len(p.Replicas):
		return replayErrorf(m, "%s-%d has %d replicas in %d directories", t.Name, m.PartitionID, len(p.Replicas), n)
	case n > 0:
		p.Directories = shared.dirs(m.Directories)
	case m.Replicas != nil:
		p.Directories = d.carryDirectories(old, p.Replicas)
	}
	if m.Isr != nil {
		p.ISR = shared.ids(m.Isr)
	}
	if m.Leader != LeaderUnchanged {
		p.Leader = m.Leader
		p.LeaderEpoch++
	}
	switch m.LeaderRecoveryState {
	case RecoveryUnchanged:
	case 0, 1:
		p.RecoveryState = m.LeaderRecoveryState
	default:
		return replayErrorf(m, "%s-%d is in the recovery state %d; this version does not know what that means", t.Name, m.PartitionID, m.LeaderRecoveryState)
	}
	rest := *old.ReassignmentAndELR
	for _, change := range []struct {
		field *[]int32
		value []int32
	}{
		{&rest.Removing, m.RemovingReplicas}, {&rest.Adding, m.AddingReplicas},
		{&rest.ELR, m.EligibleLeaderReplicas}, {&rest.LastKnownELR, m.LastKnownElr},
	} {
		if change.value != nil {
			*change.field = change.value
		}
	}
	p.ReassignmentAndELR = d.internReassignmentAndELR(rest)
	if t = d.editTopic(m.TopicID); outOfOrder {
		t.outOfOrder[m.PartitionID] = &p
	} else {
		t.Partitions[m.PartitionID] = &p
	}
	return nil
}

// replayClearELR clears the eligible leader replicas (ELR) of one topic, or of all topics if the record names none. Like any other
// change, that increments the partition epoch of each partition that had an ELR or a last known ELR.
func (d *Delta) replayClearELR(m *wire.ClearElrRecord) error {
	if m.TopicName != "" {
		t := d.next.Topic(m.TopicName)
		if t == nil {
			return replayErrorf(m, "there is no topic %s", m.TopicName)
		}
		d.clearELR(t)
		return nil
	}
	var holders []*Topic // collected first: clearELR writes to the tree
	for t := range d.next.Topics() {
		if t.hasELR() {
			holders = append(holders, t)
		}
	}
	for _, t := range holders {
		d.clearELR(t)
	}
	return nil
}

func (p *Partition) hasELR() bool { return len(p.ELR)+len(p.LastKnownELR) > 0 }

func (t *Topic) hasELR() bool {
	if slices.ContainsFunc(t.Partitions, (*Partition).hasELR) {
		return true
	}
	for _, p := range t.outOfOrder {
		if p.hasELR() {
			return true
		}
	}
	return false
}

func (d *Delta) clearELR(t *Topic) {
	if !t.hasELR() {
		return
	}
	t = d.editTopic(t.ID)
	without := func(old *Partition) *Partition {
		if !old.hasELR() {
			return old
		}
		p := *old
		p.PartitionEpoch++
		p.ReassignmentAndELR = d.internReassignmentAndELR(ReassignmentAndELR{Removing: old.Removing, Adding: old.Adding})
		return &p
	}
	for i, p := range t.Partitions {
		t.Partitions[i] = without(p)
	}
	for n, p := range t.outOfOrder {
		t.outOfOrder[n] = without(p)
	}
}

func (d *Delta) internReassignmentAndELR(u ReassignmentAndELR) *ReassignmentAndELR {
	if u.empty() {
		return noReassignmentOrELR
	}
	shared := d.next.interner
	return &ReassignmentAndELR{shared.ids(u.Removing), shared.ids(u.Adding), shared.ids(u.ELR), shared.ids(u.LastKnownELR)}
}

// directories returns the log directories of n replicas. A record from before KIP-858 names none, so the directories are
// then unknown.
func (d *Delta) directories(v []kafka.DirectoryID, n int) []kafka.DirectoryID {
	if len(v) == 0 {
		v = make([]kafka.DirectoryID, n) // all zeros: kafka.MigratingDirectory
	}
	return d.next.interner.dirs(v)
}

// carryDirectories returns the log directories for a change of replicas that names none. A replica that stays keeps its directory,
// and a new replica is unassigned.
func (d *Delta) carryDirectories(old *Partition, replicas []int32) []kafka.DirectoryID {
	v := make([]kafka.DirectoryID, len(replicas))
	for i, id := range replicas {
		directory, stays := old.Directory(id)
		if !stays {
			directory = kafka.UnassignedDirectory
		}
		v[i] = directory
	}
	return d.next.interner.dirs(v)
}
