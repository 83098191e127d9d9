package replica

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// This file has the hooks through which the deterministic simulator (package sim/replicas) runs a Manager: it replaces clocks,
// timers, goroutines and the network, and can plant bugs. In production, Manager.simulation is nil.

// Simulation lets the simulator drive a Manager. Work that production runs on timers and goroutines is passed to After, and the
// simulator runs it one function at a time, in an order of its choice. The simulator also carries the requests to other nodes, with
// NextFetch and HandleFetchResponse.
type Simulation struct {
	// Now is the monotonic clock.
	Now func() time.Duration
	// Begun is the wall time at which Now is 0.
	Begun time.Time
	// After runs f after a delay. The delay is 0 for work that production starts at once on another goroutine. f is not called
	// before After returns.
	After func(delay time.Duration, f func())
	// RunVerifyJob delivers a request of a replica comparison to Manager.RunVerifyJob on another node. Sleep lets simulated time
	// pass during a comparison.
	RunVerifyJob func(node int32, query verifyproto.Request) (verifyproto.Response, error)
	Sleep        func(time.Duration)
	// Skipped, if set, is called for each partition that a fetch has skipped as idle. The error is nil unless reading the partition
	// would have changed the response. Skipped is also called with an error for a partition that the lag check has wrongly skipped.
	Skipped func(missed error)
	// UnderLoad makes logs buffer small appends in memory, as they do under load. JournalBytes is the size of each half of the
	// journal, which is the log directory's write-ahead log (logdir.Simulation).
	UnderLoad    bool
	JournalBytes int64
	// Volume simulates the duration of fsyncs. It may be nil.
	Volume *logdir.Volume
	// Delayed, if set, is called for each group of requests that waits for a group commit (commit_delay.go).
	Delayed func()
	// ScheduleOpening, if set, takes the place of After for the opening of a cold log by a fetcher, which can take much longer than
	// other work.
	ScheduleOpening func(open func())
	// Bugs plants bugs, to show that the simulator finds them. It takes effect only in a build with the tag "planted".
	Bugs PlantedBugs
}

// PlantedBugs is a set of deliberate bugs, each of which breaks one rule of replication.
type PlantedBugs uint

// The bugs that can be planted. Each comment describes the wrong behavior.
const (
	AcksUnsynced             PlantedBugs = 1 << iota // appended records count as flushed without an fsync
	CountsAppended                                   // the high watermark counts what followers have appended, not what they have flushed
	CountsCommittedISR                               // the high watermark ignores replicas whose addition to the ISR is pending (KIP-497)
	TruncatesAtHighWatermark                         // a follower truncates its log to its own high watermark (KIP-101)
	KeepsJournal                                     // a truncation leaves the truncated records in the journal
	HidesWatermark                                   // a follower does not report the high watermark that it knows
	OpensAtOnce                                      // a linked partition counts as promoted before its promotion record is committed
	HidesTieredRecords                               // a leader without object storage serves its local log as the whole partition
	AcksEarlyWhileMoving                             // acks=1 does not wait for the watermark while the only replica of a partition moves
	KeepsEarlierCopy                                 // a replica that missed the restart of a linked topic keeps its log
	ForgetsLag                                       // the new leader of a linked partition assumes that it has no lag
	TruncatesCompactedCopy                           // link.cut truncates a compacted log instead of emptying it
	TrustsWayBack                                    // a topic that is linked back to its former copy is assumed to have no lag
	MissesTombstones                                 // a follower does not check whether its leader lacks tombstones or markers that it needs
	DropsOldLog                                      // a replica that is elected during re-replication does not restore its old log
	KeepsNoStrayLogs                                 // committed records that a follower truncates are deleted at once
	DeletesAlone                                     // DeleteRecords does not wait for followers
	BelievesLeader                                   // an electable follower truncates committed records that its leader lacks
	TrustsOwnLog                                     // a leader that has just started assumes that its log is complete
	MissesRecords                                    // an append or a new watermark does not activate an idle partition
	IdlesWithoutLease                                // the partitions of a consumer stay idle when the lease ends
	SkipsLagCheck                                    // a partition that stops being idle is not checked for lag
	LetsBatchesOvertake                              // a batch is appended although an earlier one of its producer was refused
	AcceptsAnyGap                                    // a new leader does not refuse a sequence gap
)

// Simulate puts the manager under the control of the simulator. Call it before Load.
func (m *Manager) Simulate(c *Simulation) {
	m.simulation = c
	m.commitDelay.now = m.wallTime
	m.commitDelay.after = func(delay time.Duration, release func()) {
		if c.Delayed != nil {
			c.Delayed()
		}
		c.After(delay, release)
	}
	m.fetchers.Manual(m.scheduleOpening)
	if m.tiers != nil {
		m.tiers.Simulate(c.After)
	}
	for _, d := range m.dirs {
		d.Simulate(logdir.Simulation{After: c.After, Now: m.wallTime, SkipSyncs: m.hasPlantedBug(AcksUnsynced),
			AlwaysUnderLoad: c.UnderLoad, JournalBytes: c.JournalBytes, Volume: c.Volume})
	}
}

func (m *Manager) hasPlantedBug(rule PlantedBugs) bool {
	return planted.Enabled && m.simulation != nil && m.simulation.Bugs&rule != 0
}

// runAsync runs f on a new goroutine. In a simulation, the simulator schedules f instead.
func (m *Manager) runAsync(f func()) {
	if c := m.simulation; c != nil {
		c.After(0, f)
		return
	}
	go f()
}

// runAfter runs f after a delay, on the simulator's clock if there is one.
func (m *Manager) runAfter(delay time.Duration, f func()) {
	if c := m.simulation; c != nil {
		c.After(delay, f)
		return
	}
	time.AfterFunc(delay, f)
}

// scheduleOpening passes the opening of a cold log to the simulator.
func (m *Manager) scheduleOpening(open func()) {
	if schedule := m.simulation.ScheduleOpening; schedule != nil {
		schedule(open)
		return
	}
	m.runAsync(open)
}

// UnloadIdleLogs closes the logs that have nothing to flush, as two retention checks in a row do. A simulation is too short for those
// checks, and its invariants read every log all the time.
func (m *Manager) UnloadIdleLogs() {
	for _, p := range slices.SortedFunc(m.topics.replicas(), comparePartitions) {
		if p.log != nil && p.disk.Online() {
			p.disk.UnloadIfIdle() // this call only forgets the last use
			p.disk.UnloadIfIdle()
		}
	}
}

// holdJobs blocks the job queues of the log directories until release is called, so that a simulation runs only one goroutine at a
// time. It does nothing in production.
func (m *Manager) holdJobs() (release func()) {
	if m.simulation == nil {
		return func() {}
	}
	released := make(chan struct{})
	for _, d := range m.dirs {
		d.Queue(func() { <-released })
	}
	return func() { close(released) }
}

// FollowedLeaders returns the nodes from which this node replicates partitions.
func (m *Manager) FollowedLeaders() []int32 { return m.fetchers.Leaders() }

// NextFetch returns the next fetch request for a leader, or nil if this node follows no partition of that leader.
func (m *Manager) NextFetch(leader int32) *wire.FetchRequest { return m.fetchers.Next(leader) }

// HandleFetchResponse handles the response to the request from NextFetch, or the failure of that request.
func (m *Manager) HandleFetchResponse(leader int32, response *wire.FetchResponse, err error) {
	m.fetchers.Take(leader, response, func() {}, err)
}

// AbandonFetch stops waiting for the response to the request from NextFetch, so that the next request can be sent without it.
func (m *Manager) AbandonFetch(leader int32) { m.fetchers.Abandon(leader) }

// FetchFromSources sends one fetch, through Options.Sources, to each broker of another cluster from which linked partitions on this
// node replicate. The returned function stores the responses, and must be called before the next call of FetchFromSources.
func (m *Manager) FetchFromSources() (take func()) {
	var takes []func()
	for _, name := range slices.Sorted(maps.Keys(m.links.all)) {
		k := m.links.all[name]
		for _, node := range k.fetchers.Leaders() {
			response, release, err := k.Fetch(m.ctx, node, 0, 0, k.fetchers.Next(node))
			takes = append(takes, func() { k.fetchers.Take(node, response, release, err) })
		}
	}
	return func() {
		for _, take := range takes {
			take()
		}
	}
}

// AwaitIdle waits for the two kinds of work that run outside the simulator's control: the creation and deletion of logs, and the
// completion of requests.
func (m *Manager) AwaitIdle() {
	for _, d := range m.dirs {
		d.AwaitJobs()
	}
	m.AwaitResponses()
}

// AwaitResponses waits for the goroutines that complete requests. The simulator needs this because they read its clock.
func (m *Manager) AwaitResponses() { m.asyncResponses.Wait() }

// sortedKeys returns the partitions of a map in a fixed order, so that map order never reaches a message or a file.
func sortedKeys[V any](parts map[kafka.TopicIDPartition]V) []kafka.TopicIDPartition {
	return slices.SortedFunc(maps.Keys(parts), compareKeys)
}

func compareKeys(a, b kafka.TopicIDPartition) int {
	return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
}

func comparePartitions(a, b *Partition) int { return compareKeys(a.key(), b.key()) }

// MeasureDisks makes each log directory check now whether its disk is full. A simulation writes too little to trigger that check.
func (m *Manager) MeasureDisks() {
	for _, d := range m.dirs {
		_ = d.CheckFreeSpace(1 << 30) // more than a directory writes between two measurements
	}
}
