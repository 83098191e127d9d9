package replica

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/fetchsession"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// Manager holds the replicas on this node.
//
// Load, Apply and Close are called in that order, one at a time. StopCreatingLogs may be called at any time, and every other method from any goroutine
// between the first Apply and Close.
type Manager struct {
	nodeID  int32
	cluster Cluster
	log     *slog.Logger
	broker  BrokerConfig
	config  func(image *metadata.Image, topic string) (commitlog.Config, TopicConfig)

	// Offsets answers callers that cannot wait for Confirm.
	OffsetHandler

	dirs     []*logDir
	disks    logdir.Set // the same directories, in the same order
	topics   *topicIndex
	sessions *fetchsession.Cache

	cleaner *cleaner.Cleaner
	// cleanerConfig returns the settings of compaction in the newest image.
	cleanerConfig func() *cleaner.Config
	// expiration is how long an idle producer is remembered. Each check for idle producers reads it from the image.
	expiration struct {
		of  func(image *metadata.Image) time.Duration // nil: it stays as it is
		now atomic.Int64
	}

	// stopping is set when no more replicas are to be created.
	stopping atomic.Bool
	// shuttingDown is set when the broker begins its controlled shutdown (handover.go).
	shuttingDown atomic.Bool

	image       atomic.Pointer[metadata.Image]
	brokerEpoch atomic.Int64

	// replicaSetMu is held while replicas are added and removed, and over no I/O except in the first Apply. It guards making, the replicas whose
	// logs are being created, and jobs, which Apply waits for.
	replicaSetMu sync.Mutex
	pendingLogs  pendingLogSet
	// toReplace are the replicas of the first image whose logs belong to an earlier copy (link_generation.go).
	toReplace []*Partition
	jobs      []*logdir.Job
	// asyncResponses counts the goroutines that answer requests for Apply and for coordinators.
	asyncResponses sync.WaitGroup

	peers       Peers
	fetchers    *fetcher.Pool
	clockOrigin time.Time // the origin of the monotonic clock

	// The goroutines that watch and change ISRs (lag_check.go, alter_partition.go) and that move replicas (dir_move.go). workMu guards memory only, and is
	// taken after a partition's mu.
	workMu           sync.Mutex
	leaderPartitions map[*Partition]struct{} // those with a Lead
	lagQueue         []*Partition            // those that the next check of lag looks at
	probers          map[int32]*prober       // by node (leader_confirmation.go)
	lagCheckRunning  bool                    // watchLags runs
	closed           bool
	ctx              context.Context // ends with Close
	stop             context.CancelFunc
	work             sync.WaitGroup

	isrChanges batcher[isrChange]
	links      linkSet
	corrupt    corruptReplicas
	simulation *Simulation // drives the manager in the simulator, else nil
	moves      dirMoves

	followers    followerBrokers
	fencingState atomic.Int32 // a replication.FencingState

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

	// Only Load, Apply and Close touch what follows.
	started  bool      // the first image was applied
	defaults *settings // of a topic without settings of its own
}

// defaultHandles is how many files may be open when the options do not say.
const defaultHandles = 1024

// New makes a manager; Load comes next.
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
	m.onTruncation = o.OnCut
	m.dynamicBroker = o.DynamicBroker
	m.links.fetchers = o.Broker.Fetcher.Fetchers
	m.followers.byNode = map[int32]*followerBroker{}
	m.commitDelay.init(o.Broker.MaxCommitDelay, m.startSyncs)
	m.verifier.init(o.AskBroker, o.Budget)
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

// Tailless returns the replicas that may lack acknowledged records: those of class cache in directories that were not stopped cleanly.
func (m *Manager) Tailless() []kafka.TopicIDPartition { return m.disks.MayLackTail() }

// OnlineDirs lists the directories that work, OfflineDirs those that failed, in the order of the configuration.
func (m *Manager) OnlineDirs() []Dir { return m.listDirs(false) }

// OfflineDirs lists the directories that failed.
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

// TopicName returns the name as a shared string, or "" if the topic has no replica on this node. It saves the hot path an allocation.
func (m *Manager) TopicName(name []byte) string {
	if t := m.topics.byNameBytes(name); t != nil {
		return t.name
	}
	return ""
}

// find returns the replica of a partition on this node, by id when one is given.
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
	// Not here: is it anywhere?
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

// leaderHint names the leader, for an error that means "not here" or "not in that epoch". A leader that cannot serve yet does not name itself
// to a client, which would retry at once. Another replica learns from that hint that it was replaced (leader_confirmation.go).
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

// StopCreatingLogs makes a running Apply leave the creation of further replicas to the next start. Close follows.
func (m *Manager) StopCreatingLogs() { m.stopping.Store(true) }

// Close stops cleanly. Appends that wait for the disk are flushed and answered, and waiting fetches get what there is. Then every directory
// is closed (logdir.Dir.Close). If ctx ends first, the next start recovers.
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
