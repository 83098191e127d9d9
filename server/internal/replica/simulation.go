package replica

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/planted"
	"github.com/millrace-io/millrace/internal/verifyproto"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/logdir"
)

// Simulation lets the simulator drive a manager. What production runs on timers and goroutines is handed to After, and the simulator runs it one
// thing at a time, in an order of its choice. The simulator also carries the requests to other nodes, with NextFetch and HandleFetchResponse.
type Simulation struct {
	// Now is the monotonic clock.
	Now func() time.Duration
	// Begun is the wall time at which Now is 0.
	Begun time.Time
	// After runs f after a delay, which is 0 for what would begin at once beside the caller. f is not called before After returns.
	After func(delay time.Duration, f func())
	// RunVerifyJob carries a question of a comparison to another node's RunVerifyJob. Sleep lets time pass during a comparison.
	RunVerifyJob func(node int32, query verifyproto.Ask) (verifyproto.Answer, error)
	Sleep        func(time.Duration)
	// Skipped, if set, is called for each partition that a fetch has left out as idle. The error says what a full walk would have found
	// there, or in a partition that a check of lag has left out.
	Skipped func(missed error)
	// UnderLoad makes logs hold small appends in memory, and JournalBytes is the size of a half of the journal (logdir.Simulation).
	UnderLoad    bool
	JournalBytes int64
	// Volume says how long fsyncs seem to take. It may be nil.
	Volume *logdir.Volume
	// Delayed, if set, is called for each group of requests that the commit delay holds back.
	Delayed func()
	// Bugs plants bugs, to show that the simulator finds them. It acts only in a build with the tag "planted".
	Bugs PlantedBugs
}

// PlantedBugs names rules that are broken on purpose.
type PlantedBugs uint

// The rules.
const (
	AcksUnsynced             PlantedBugs = 1 << iota // what was appended counts as flushed without a sync
	CountsAppended                                   // the watermark counts what followers have appended, not what they have flushed
	CountsCommittedISR                               // it counts the members of the committed ISR alone (KIP-497)
	TruncatesAtHighWatermark                         // a follower cuts its log at its own watermark (KIP-101)
	KeepsJournal                                     // a truncation leaves what the journal has of the log
	HidesWatermark                                   // a follower does not say which watermark it knows
	OpensAtOnce                                      // a promoted leader reports "open" before the opened record is committed
	HidesTieredRecords                               // a leader without object storage serves its local log as the whole partition
	AcksEarlyWhileMoving                             // acks=1 does not wait for the watermark while the only replica of a partition moves
	KeepsEarlierCopy                                 // a replica that missed the restart of a copy keeps its log
	ForgetsLag                                       // the new leader of a copy counts as complete
	TruncatesCompactedCopy                           // link.cut shortens a compacted log, and does not empty it
	TrustsWayBack                                    // a topic that is linked back counts as complete
	MissesTombstones                                 // a follower does not check whether its leader lacks tombstones or markers that it needs
	DropsOldLog                                      // a replica that copies its log anew does not take the old one back when it is elected
	KeepsNoStrayLogs                                 // committed records that a follower cuts are deleted at once
	DeletesAlone                                     // DeleteRecords does not wait for followers
	BelievesLeader                                   // an electable follower cuts committed records that its leader lacks
	TrustsOwnLog                                     // a leader that has just started takes its log for complete
	MissesRecords                                    // an append or a new watermark does not activate an idle partition
	IdlesWithoutLease                                // the partitions of a consumer stay idle when the lease ends
	SkipsLagCheck                                    // a partition that stops being idle is not checked for lag
	LetsBatchesOvertake                              // a batch is appended although an earlier one of its producer was refused
	AcceptsAnyGap                                    // a new leader does not refuse a sequence gap
)

// Simulate hands the manager to the simulator. Call it before Load.
func (m *Manager) Simulate(c *Simulation) {
	m.simulation = c
	m.commitDelay.now = m.wall
	m.commitDelay.after = func(delay time.Duration, release func()) {
		if c.Delayed != nil {
			c.Delayed()
		}
		c.After(delay, release)
	}
	m.fetchers.Manual()
	if m.tiers != nil {
		m.tiers.Simulate(c.After)
	}
	for _, d := range m.dirs {
		d.Simulate(logdir.Simulation{After: c.After, Now: m.wall, SkipSyncs: m.hasPlantedBug(AcksUnsynced),
			AlwaysUnderLoad: c.UnderLoad, JournalBytes: c.JournalBytes, Volume: c.Volume})
	}
}

func (m *Manager) hasPlantedBug(rule PlantedBugs) bool {
	return planted.Enabled && m.simulation != nil && m.simulation.Bugs&rule != 0
}

// runAsync runs f on a goroutine, and after runs it after a delay.
func (m *Manager) runAsync(f func()) {
	if c := m.simulation; c != nil {
		c.After(0, f)
		return
	}
	go f()
}

func (m *Manager) runAfter(delay time.Duration, f func()) {
	if c := m.simulation; c != nil {
		c.After(delay, f)
		return
	}
	time.AfterFunc(delay, f)
}

// holdJobs keeps the directories from running their jobs until release, so that the simulator runs one goroutine at a time.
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

// FollowedLeaders returns the nodes that lead what this one follows.
func (m *Manager) FollowedLeaders() []int32 { return m.fetchers.Leaders() }

// NextFetch returns the next request to a leader; nil when it leads nothing that is followed here.
func (m *Manager) NextFetch(leader int32) *wire.FetchRequest { return m.fetchers.Next(leader) }

// HandleFetchResponse handles the response to that request, or its failure.
func (m *Manager) HandleFetchResponse(leader int32, response *wire.FetchResponse, err error) {
	m.fetchers.Take(leader, response, func() {}, err)
}

// AbandonFetch gives that answer up: the next request goes out before it has come.
func (m *Manager) AbandonFetch(leader int32) { m.fetchers.Abandon(leader) }

// FetchFromSources sends one fetch to each broker of another cluster that partitions here copy from, by Options.Sources. take stores the
// responses. The next call must come after it.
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

// AwaitIdle waits for the two things that run beside the simulator: creating and deleting replicas, and answering requests.
func (m *Manager) AwaitIdle() {
	for _, d := range m.dirs {
		d.AwaitJobs()
	}
	m.AwaitResponses()
}

// AwaitResponses waits for the requests that are being answered beside the simulator. They read its clock.
func (m *Manager) AwaitResponses() { m.asyncResponses.Wait() }

// sortedKeys returns the partitions of a map in a fixed order, for messages.
func sortedKeys[V any](parts map[kafka.TopicIDPartition]V) []kafka.TopicIDPartition {
	return slices.SortedFunc(maps.Keys(parts), compareKeys)
}

func compareKeys(a, b kafka.TopicIDPartition) int {
	return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
}

func comparePartitions(a, b *Partition) int { return compareKeys(a.key(), b.key()) }

// MeasureDisks has each directory find out now whether it is full. A simulated run writes too little to cause that.
func (m *Manager) MeasureDisks() {
	for _, d := range m.dirs {
		_ = d.Admit(1 << 30) // more than a directory writes between two measurements
	}
}
