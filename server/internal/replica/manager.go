package replica

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/fetchsession"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// Manager holds the replicas on this node. It corresponds to Kafka's ReplicaManager.
//
// Load, Apply and Close are called in that order, one at a time. StopCreatingLogs may be called at any time, and every other method
// from any goroutine between the first Apply and Close.
type Manager struct {
	nodeID  int32
	cluster Cluster
	log     *slog.Logger
	broker  BrokerConfig
	config  func(image *metadata.Image, topic string) (commitlog.Config, TopicConfig)

	// The embedded OffsetHandler serves ListOffsets and similar requests for callers that cannot wait until the other replicas
	// confirm this broker's leadership (Confirm). It relies on the broker's lease from the controller alone (lease.go).
	OffsetHandler

	dirs     []*logDir
	disks    logdir.Set // the same directories as dirs, in the same order
	topics   *topicIndex
	sessions *fetchsession.Cache

	cleaner *cleaner.Cleaner
	// cleanerConfig returns the settings of compaction in the newest image.
	cleanerConfig func() *cleaner.Config
	// expiration is how long an idle producer is remembered. Each check for idle producers reads it from the image.
	expiration struct {
		of  func(image *metadata.Image) time.Duration // nil if the value never changes
		now atomic.Int64
	}

	// stopping is set when no more replicas are to be created.
	stopping atomic.Bool
	// shuttingDown is set when the broker begins its controlled shutdown (handover.go).
	shuttingDown atomic.Bool

	image       atomic.Pointer[metadata.Image]
	brokerEpoch atomic.Int64

	// replicaSetMu is held while replicas are added and removed. It is not held during I/O, except in the first Apply. It guards
	// pendingLogs, the replicas whose logs are being created, and jobs, the queued disk jobs that Apply waits for.
	replicaSetMu sync.Mutex
	pendingLogs  pendingLogSet
	// toReplace has the replicas of the first image whose logs must be replaced before they are published: by an empty log if their
	// linked topic has since begun to replicate from scratch (link_generation.go), or by the log that the replica had before an
	// unfinished re-replication (truncated_records.go).
	toReplace []*Partition
	jobs      []*logdir.Job
	// asyncResponses counts the goroutines that complete requests on behalf of Apply, and those that work for coordinators.
	asyncResponses sync.WaitGroup

	peers       Peers
	fetchers    *fetcher.Pool
	clockOrigin time.Time // the origin of the monotonic clock

	// These fields belong to the background goroutines, such as those that check and change ISRs (lag_check.go, alter_partition.go)
	// and that move replicas (dir_move.go). workMu guards them, is never held during I/O, and is taken after a partition's mu.
	workMu           sync.Mutex
	leaderPartitions map[*Partition]struct{} // the partitions that have a leaderState
	lagQueue         []*Partition            // the partitions that the next lag check visits
	probers          map[int32]*prober       // by node id (leader_confirmation.go)
	lagCheckRunning  bool                    // true while watchLags runs
	closed           bool
	ctx              context.Context // cancelled by Close
	stop             context.CancelFunc
	work             sync.WaitGroup

	isrChanges batcher[isrChange]
	links      linkSet
	corrupt    corruptReplicas
	simulation *Simulation // set if the simulator drives the manager, otherwise nil
	moves      dirMoves

	followers    followerBrokers
	fencingState atomic.Int32 // a replication.FencingState (fencing.go)

	verifier    verifier
	commitDelay commitDelay

	reports      heartbeatReports
	history      historyCheck
	onTruncation func(Truncation) // may be nil

	throttles     throttles
	dynamicBroker func(image *metadata.Image) (BrokerConfig, error)
	arrivalRate   func(image *metadata.Image) int64
	meter         trafficMeter
	tiers         *tiering.Tiers // nil without tiered storage

	// Only Load, Apply and Close use the fields below.
	started  bool      // the first image was applied
	defaults *settings // the settings of a topic without overrides
}

// defaultHandles is how many files may be open at a time if Options.Handles is 0.
const defaultHandles = 1024

// New returns a manager that has not opened its log directories yet. Call Load next.
func New(o Options) *Manager {
	m := &Manager{
		nodeID: o.NodeID, cluster: o.Cluster, log: o.Log, broker: o.Broker, config: o.TopicConfig,
		topics: newTopicIndex(), sessions: fetchsession.New(o.Broker.SessionSlots, o.Broker.SessionPartitions),
		peers: o.Peers, clockOrigin: time.Now(), leaderPartitions: map[*Partition]struct{}{}, arrivalRate: o.ArrivalRate,
	}
	m.OffsetHandler, m.probers = m.WithConfirmation(Confirmation{}), map[int32]*prober{}
	m.reports.leaderless, m.reports.objections = map[kafka.TopicIDPartition]*Partition{}, map[kafka.TopicIDPartition]objection{}
	m.cleanerConfig = m.cachedCleanerConfig(o.Cleaner)
	m.cleaner = m.newCleaner()
	m.expiration.of = o.ProducerExpiration
	m.expiration.now.Store(int64(o.Broker.ProducerIDExpiration))
	m.fetchers = fetcher.New(fetcher.Options{
		NodeID: o.NodeID, Peers: o.Peers, Config: o.Broker.Fetcher, Directories: len(o.Dirs),
		Throttle: &m.throttles.follower, Arrivals: &m.throttles.receiving,
		BrokerEpoch: m.brokerEpoch.Load, TopicName: m.TopicNameByID, Now: m.now, After: m.runAfter, Log: o.Log,
	})
	m.onTruncation = o.OnTruncation
	m.dynamicBroker = o.DynamicBroker
	m.links.fetchers = o.Broker.Fetcher.Fetchers
	m.followers.byNode = map[int32]*followerBroker{}
	m.commitDelay.init(o.Broker.MaxCommitDelay, m.startSyncs)
	m.verifier.init(o.QueryBroker, o.Budget)
	m.isrChanges.init(m, m.changeISRs)
	m.links.sources, m.links.rate = o.Sources, o.LinkRate
	m.links.controllerRequests.init(m, m.sendControllerRequests)
	m.links.saves.init(m, m.saveLinkProgress)
	m.ctx, m.stop = context.WithCancel(context.Background())
	if m.log == nil {
		m.log = slog.New(slog.DiscardHandler)
	}
	if o.Tier != nil {
		m.tiers = tiering.New(o.Tier, o.Broker.Tier, m.log)
	}
	handles := o.Handles
	if handles == 0 {
		handles = defaultHandles
	}
	m.image.Store(metadata.Empty())
	m.brokerEpoch.Store(-1)
	for _, dir := range o.Dirs {
		d := newLogDir(&o, m, dir, max(1, handles/len(o.Dirs)))
		m.dirs, m.disks = append(m.dirs, d), append(m.disks, d.Dir)
	}
	return m
}

// SetBrokerEpoch sets the epoch that Close writes into the clean-shutdown marker.
func (m *Manager) SetBrokerEpoch(epoch int64) { m.brokerEpoch.Store(epoch) }

// Load opens the log directories and recovers from an unclean stop: see logdir.Set.Load.
func (m *Manager) Load(ctx context.Context, report func(done, total int)) error {
	if err := m.disks.Load(ctx, report); err != nil {
		return err
	}
	for _, d := range m.dirs {
		if !d.Offline() {
			d.loadStrayList()
			d.loadDifferences()
			d.loadHistory()
		}
	}
	return nil
}

// PreviousBrokerEpoch returns the broker epoch of the last stop if that was clean, and -1 otherwise.
func (m *Manager) PreviousBrokerEpoch() int64 { return m.disks.PreviousBrokerEpoch() }

// StoppedCleanly reports whether the last stop was clean: see logdir.Set.StoppedCleanly.
func (m *Manager) StoppedCleanly() bool { return m.disks.StoppedCleanly() }

// Tailless returns the replicas that may have lost acknowledged records at the end of their logs: those with durability=cache in log
// directories that were not shut down cleanly.
func (m *Manager) Tailless() []kafka.TopicIDPartition { return m.disks.MayLackTail() }

// OnlineDirs lists the log directories that work, in the order of the configuration.
func (m *Manager) OnlineDirs() []Dir { return m.listDirs(false) }

// OfflineDirs lists the log directories that have failed, in the order of the configuration.
func (m *Manager) OfflineDirs() []Dir { return m.listDirs(true) }

func (m *Manager) listDirs(offline bool) []Dir {
	var list []Dir
	for _, d := range m.dirs {
		if d.Offline() == offline {
			list = append(list, d.identity())
		}
	}
	return list
}

// TopicName returns a topic's name as a shared string, or "" if the topic has no replica on this node. It saves the hot path the
// allocation of converting name to a string.
func (m *Manager) TopicName(name []byte) string {
	if t := m.topics.byNameBytes(name); t != nil {
		return t.name
	}
	return ""
}

// CountRefusedProduce counts a batch that was refused for its records before it reached Append.
func (m *Manager) CountRefusedProduce(topic string) {
	if t := m.topics.byName(topic); t != nil {
		t.produceRequests.Add(1)
		t.failedProduce.Add(1)
	}
}

// find returns this node's replica of a partition. It finds the topic by id, or by name if the id is zero. If there is no such
// replica, the error says whether the partition is unknown or is on other brokers.
func (m *Manager) find(name string, id kafka.TopicID, partition int32) (*Partition, error) {
	var t *topic
	if id.IsZero() {
		t = m.topics.byName(name)
	} else {
		t = m.topics.byID(id)
	}
	if t != nil {
		if p := t.partition(partition); p != nil {
			return p, nil
		}
	}
	// The replica is not on this node. The error depends on whether the cluster has the partition.
	var known *metadata.Topic
	if image := m.image.Load(); id.IsZero() {
		known = image.Topic(name)
	} else if known = image.TopicByID(id); known == nil {
		return nil, kafka.UnknownTopicID
	}
	if known.Partition(partition) == nil {
		return nil, kafka.UnknownTopicOrPartition
	}
	return nil, kafka.NotLeaderOrFollower
}

// inImage reports whether the cluster has such a partition.
func (m *Manager) inImage(name string, partition int32) bool {
	return m.image.Load().Topic(name).Partition(partition) != nil
}

// TopicNameByID returns the name of a topic id, or "". It consults the image only for topics without a replica here.
func (m *Manager) TopicNameByID(id kafka.TopicID) string {
	if t := m.topics.byID(id); t != nil {
		return t.name
	}
	if t := m.image.Load().TopicByID(id); t != nil {
		return t.Name
	}
	return ""
}

// leaderHint returns the current leader for a response with NOT_LEADER_OR_FOLLOWER or FENCED_LEADER_EPOCH (KIP-951). A leader that
// cannot serve yet does not name itself to a client, because the client would retry at once. It does name itself to another replica,
// which learns from that hint that it was replaced (leader_confirmation.go).
func (m *Manager) leaderHint(name string, partition, replicaID int32, err error) LeaderHint {
	if err == ErrLinked { // with a hint, clients would retry at once
		return LeaderHint{}
	}
	switch code := kafka.CodeOf(err); code {
	case kafka.NotLeaderOrFollower, kafka.FencedLeaderEpoch:
		p := m.image.Load().Topic(name).Partition(partition)
		if p != nil && (p.Leader != m.nodeID || code == kafka.FencedLeaderEpoch || replicaID >= 0) {
			return LeaderHint{Known: true, Leader: p.Leader, Epoch: p.LeaderEpoch}
		}
	}
	return LeaderHint{}
}

// StopCreatingLogs makes a running Apply leave the creation of further replicas to the next start of the node. Call Close afterwards.
func (m *Manager) StopCreatingLogs() { m.stopping.Store(true) }

// Close shuts the manager down cleanly. Appends that wait for the disk are flushed and acknowledged, and waiting fetches get the
// records that exist. Then every log directory is closed (logdir.Dir.Close). If ctx ends first, the next start runs log recovery.
func (m *Manager) Close(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { done <- m.close() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return errors.Join(errors.New("the log directories did not close in time; the next start will recover them"), ctx.Err())
	}
}

func (m *Manager) close() error {
	m.workMu.Lock()
	m.closed = true
	m.workMu.Unlock()
	m.stop()
	m.commitDelay.disable()
	m.fetchers.Close()
	m.links.close()
	m.work.Wait()
	if m.tiers != nil {
		m.tiers.Close()
	}
	errs := make([]error, len(m.dirs))
	var all sync.WaitGroup
	for i, d := range m.dirs {
		all.Go(func() { errs[i] = d.close() })
	}
	all.Wait()
	m.asyncResponses.Wait()
	return errors.Join(errs...)
}
