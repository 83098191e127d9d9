package sharepartition

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Persister stores the states of share partitions. Each method calls done once, from any goroutine, possibly before it returns. It must not
// block. There is at most one write of a share partition at a time.
type Persister interface {
	// Read returns a state, and fences earlier leaders of the partition.
	Read(r *wire.ReadShareGroupStateRequest, done func(*wire.ReadShareGroupStateResponse))
	Write(r *wire.WriteShareGroupStateRequest, done func(*wire.WriteShareGroupStateResponse))
}

// Options are the options of a Manager.
type Options struct {
	NodeID    int32
	Config    Config
	Replicas  *replica.Manager
	Persister Persister
	// Budget accounts for the memory of the records that are copied to dead letters. It may be nil.
	Budget *budget.Budget
	// DeadLetters writes to the topics that groups name, and Letters stores the dead letters of the other groups. Each may be nil.
	DeadLetters DeadLetters
	Letters     LetterStore
	// OnFailed is called for failed records that an operator must know of. It must not block, and may be nil.
	OnFailed func(FailedRecords)
	Log      *slog.Logger
}

// Manager has the share partitions that this node leads, and the share sessions.
//
// A share partition is in memory while its group has sessions on this node, until its state is stored, and while records wait.
type Manager struct {
	o     Options
	begun time.Time

	// mu is locked before the lock of a partition.
	mu       sync.Mutex
	sessions map[sessionKey]*Session
	groups   map[string]*group
	// topics has the number of share partitions of each topic.
	topics map[kafka.TopicID]int
	closed bool

	image      atomic.Pointer[metadata.Image]
	fetchCount atomic.Uint64
	counters   counters

	// tasks are the goroutines of the manager; none is started after ended is set. No other lock is taken while taskMu is held.
	taskMu sync.Mutex
	ended  bool
	tasks  sync.WaitGroup
	ctx    context.Context
	stop   context.CancelFunc
}

// group is a share group with sessions or share partitions on this node.
type group struct {
	sessions   int
	partitions map[key]*partition
	accepted   lastAccepted
}

func (g *group) all() []*partition {
	all := make([]*partition, 0, len(g.partitions))
	for _, p := range g.partitions {
		all = append(all, p)
	}
	return all
}

// NewManager returns a manager. Publish has to be called next.
func NewManager(o Options) *Manager {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	m := &Manager{o: o, begun: time.Now(), sessions: map[sessionKey]*Session{}, groups: map[string]*group{}, topics: map[kafka.TopicID]int{}}
	m.ctx, m.stop = context.WithCancel(context.Background())
	m.image.Store(metadata.Empty())
	return m
}

// now is a monotonic time. Locks and timeouts use it.
func (m *Manager) now() time.Duration { return time.Since(m.begun) }

// spawn starts a goroutine, for which Close waits. It returns false when the manager is closed.
func (m *Manager) spawn(f func()) bool {
	m.taskMu.Lock()
	defer m.taskMu.Unlock()
	if m.ended {
		return false
	}
	m.tasks.Go(f)
	return true
}

// Close ends all fetches and acknowledgements with NOT_LEADER_OR_FOLLOWER.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closed = true
	var all []*partition
	for _, g := range m.groups {
		all = append(all, g.all()...)
	}
	m.mu.Unlock()
	for _, p := range all {
		p.fail(kafka.NotLeaderOrFollower)
	}
	m.taskMu.Lock()
	m.ended = true
	m.taskMu.Unlock()
	m.stop()
	m.tasks.Wait()
}

// Publish takes a new image. It drops the share partitions that this node does not lead any more, and all of them when the feature
// share.version is turned off. It applies changed settings of groups.
func (m *Manager) Publish(image *metadata.Image, delta *metadata.Delta) {
	m.image.Store(image)
	lost := map[*partition]error{}
	m.mu.Lock()
	for before, after := range delta.ChangedTopics() {
		if before == nil || m.topics[before.ID] == 0 {
			continue
		}
		for _, g := range m.groups {
			for k, p := range g.partitions {
				if k.topic != before.ID {
					continue
				}
				if at := after.Partition(k.partition); at == nil {
					lost[p] = kafka.UnknownTopicOrPartition
				} else if at.Leader != m.o.NodeID || metadata.EndsIncarnation(before, after) {
					lost[p] = kafka.NotLeaderOrFollower
				}
			}
		}
	}
	if delta.FeaturesChanged() && image.Feature(metadata.ShareVersionFeature) == 0 {
		clear(m.sessions)
		for _, g := range m.groups {
			g.sessions = 0
			for _, p := range g.partitions {
				lost[p] = kafka.NotLeaderOrFollower
			}
		}
	}
	var changed []*partition
	for resource := range delta.ChangedConfigs() {
		if g := m.groups[resource.Name]; g != nil && resource.Type == kafka.ResourceGroup {
			changed = append(changed, g.all()...)
		}
	}
	m.mu.Unlock()
	for p, err := range lost {
		p.fail(err)
	}
	for _, p := range changed {
		p.settingsChanged()
	}
}

// settings returns the current settings of a group.
func (m *Manager) settings(group string) Settings {
	image := m.image.Load()
	s := m.o.Config.Settings(image.Config(kafka.ResourceGroup, group))
	s.DeadLetterQueue = s.DeadLetterQueue && m.o.DeadLetters != nil && image.Feature(metadata.ShareVersionFeature) >= 2
	s.InternalLetters = !s.DeadLetterQueue && m.o.Letters != nil
	s.ExtendedDelay = extendedDelayOf(m.o.NodeID)
	return s
}

// LockDuration returns the duration of acquisition locks of a group.
func (m *Manager) LockDuration(group string) time.Duration { return m.settings(group).LockDuration }

// group returns a group, and creates it if needed. The caller holds mu.
func (m *Manager) group(id string) *group {
	g := m.groups[id]
	if g == nil {
		g = &group{partitions: map[key]*partition{}}
		m.groups[id] = g
	}
	return g
}

// removeSession removes a session. The caller holds mu.
func (m *Manager) removeSession(s *Session) {
	delete(m.sessions, sessionKey{s.group, s.member})
	m.group(s.group).sessions--
	m.removeEmptyGroup(s.group)
}

// removeEmptyGroup removes a group without sessions and partitions. The caller holds mu.
func (m *Manager) removeEmptyGroup(id string) {
	if g := m.groups[id]; g != nil && g.sessions == 0 && len(g.partitions) == 0 {
		delete(m.groups, id)
	}
}

// partition returns a share partition, and creates it if needed. It returns an error if this node does not lead the partition.
func (m *Manager) partition(k key) (*partition, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, kafka.NotLeaderOrFollower
	}
	g := m.group(k.group)
	defer m.removeEmptyGroup(k.group)
	if p := g.partitions[k]; p != nil {
		return p, nil
	}
	log, err := m.o.Replicas.CurrentLeaderLog(k.topic, k.partition)
	if err != nil {
		return nil, err
	}
	p := &partition{key: k, m: m, log: log, stamp: m.image.Load().TopicByID(k.topic).IncarnationStamp(), timerAt: never, seen: -1,
		accepted: &g.accepted}
	g.partitions[k] = p
	m.topics[k.topic]++
	return p, nil
}

// remove removes a fenced partition.
func (m *Manager) remove(p *partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.removeLocked(p)
}

func (m *Manager) removeLocked(p *partition) {
	g := m.groups[p.group]
	if g == nil || g.partitions[p.key] != p {
		return
	}
	delete(g.partitions, p.key)
	if m.topics[p.topic]--; m.topics[p.topic] == 0 {
		delete(m.topics, p.topic)
	}
	m.removeEmptyGroup(p.group)
}

// removeIdle removes a partition whose group has no sessions on this node, if its state is stored. If records wait, it keeps their due
// times and drops the rest: a reset of the group takes effect because the next session reads the stored state.
func (m *Manager) removeIdle(p *partition) (hasSessions bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if g := m.groups[p.group]; g == nil || g.sessions > 0 {
		return g != nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || !p.idle() {
		return false
	}
	if p.state != nil {
		p.state, p.kept = nil, p.state.Waiting()
	}
	if len(p.kept) > 0 {
		p.setTimer()
		return false
	}
	p.err = kafka.NotLeaderOrFollower // for goroutines that still use it
	if p.timer != nil {
		p.timer.Stop()
	}
	if p.unwatch != nil {
		p.unwatch()
	}
	m.removeLocked(p)
	return false
}

// Acknowledge applies the acknowledgements of a member for one partition. done is called once, possibly before Acknowledge returns.
func (m *Manager) Acknowledge(group, member string, at kafka.TopicIDPartition, acks []Acknowledgement, done func(error)) {
	m.mu.Lock()
	var p *partition
	if g := m.groups[group]; g != nil {
		p = g.partitions[key{group, at.TopicID, at.Partition}]
	}
	m.mu.Unlock()
	if p == nil {
		done(kafka.UnknownTopicOrPartition.Errorf("no member of the group fetches the partition from this broker"))
		return
	}
	p.acknowledge(member, acks, func(err error) {
		if err == nil {
			m.counters.countAcknowledged(acks)
		}
		done(err)
	})
}
