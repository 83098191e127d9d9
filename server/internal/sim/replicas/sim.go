package replicas

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/sim/draw"
	"github.com/millrace-io/millrace/server/internal/sim/events"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Options say what a run is made of.
type Options struct {
	// Brokers is how many there are, at least 3. Each has a replica of every partition, unless Balances is set.
	Brokers int
	// Balances has one broker after the other drain and be filled again. It needs four brokers or more, and RecordsOnly.
	Balances bool
	// RecordsOnly leaves out the clients and faults of absent.go and admin.go, and unless the run is drawn those of sessions.go.
	RecordsOnly bool
	// Pipelines adds idempotent producers that have several batches in flight (pipeline.go).
	Pipelines bool
	// DrawsSettings has the seed draw the numeric settings, and runs the adaptive parts of the write path. Without it the settings are
	// fixed and those parts idle, so that the known seeds of rare bugs stay valid when a setting is added.
	DrawsSettings bool
	// LastRelease makes the brokers register and report as those of 0.10.0 do, so that by default no logs are compared after a crash.
	LastRelease bool
	// Broken and Bug plant faults, in the replicas and in the brokers around them.
	Broken replica.PlantedBugs
	Bug    Bug
}

// Bug is a fault that is planted in the brokers, to see that the simulator finds it.
type Bug uint8

// The bugs.
const (
	NoBug Bug = iota
	// KeepsLease lets a lease last for ever.
	KeepsLease
	// LeasesWithoutMetadata renews a lease before the broker has the controller's metadata.
	LeasesWithoutMetadata
	// ForwardsWithoutTicket forwards a client's request unchanged.
	ForwardsWithoutTicket
	// HandsNothingOver has the controller replace a leader that stops or is reassigned, without a handover.
	HandsNothingOver
	// ReportsNoSettings leaves the settings out of load reports.
	ReportsNoSettings
	// ElectsArriving lets unclean elections take replicas that are being added. It needs the build tag "planted".
	ElectsArriving
	// SharesProducerIDs has linked clusters give out the same producer ids.
	SharesProducerIDs
	// TrustsRestored has the controller take an older copy of a disk for the disk itself. It needs the build tag "planted".
	TrustsRestored
	// TrustsUnfenced has the controller accept a resignation to any unfenced broker. It needs the build tag "planted".
	TrustsUnfenced
	// ElectsLatestEpoch has crashed brokers with unclean.shutdown.trust.enable=false leave the ELR, so that the longest log is elected.
	ElectsLatestEpoch
	// FindsAllEqual has the comparison of replicas find no difference.
	FindsAllEqual
)

// Report says what a run did. Refused counts the questions about missing records that a leader would not answer, Late the forwarded
// requests that arrived after their client had given up, Moves the reassignments that began. Copied counts the batches
// of a copy, Raises the leader epochs that it asked for, and Reopened the partitions that a later leader opened again.
// Restarts counts how often a copy began again, and Stale how often that was because it had stopped. Swaps and Forced count the promotions
// in a planned swap and by force, and Diverged how often a copy needed link.cut.
// Mix names the combination of a drawn run, Actions counts what its operator did, Slow its slow events, Compacted the records that
// compaction has removed, and Tiered those that local logs no longer have.
// Restores counts the disks that were replaced by older copies, and Compared the elections of the longest log.
// Emptied counts the logs that were copied again, and Recalled those whose replica was elected meanwhile.
// Witnessed counts the replicas on unnoticed copies that have cost no record, and Excused is 1 if one has (outside_model.go).
// Differing counts the partitions in which the product finds a difference in the aftermath of a violation (verify.go).
// Openings counts the cold logs that fetchers have opened (cold_logs.go).
// Skipped counts the idle partitions that fetches have left out (sessions.go).
// FullDisks counts how often a disk has filled up (inside_model.go).
// Delayed counts the groups of the commit delay, and Paused the pauses of drains and checkpoints (write_path.go).
// Pipelined counts the batches that pipelining producers have delivered (pipeline.go).
// Controllers counts the new controllers, ThinLines the brokers that were put behind one, Resignations those that a controller has
// accepted, and Waits the partitions that had to wait for their third replica (progress.go).
// Hash is that of the transcript.
type Report struct {
	Events, Crashes, PowerCuts, Cuts, Flips, Leaders, Acked, Refused, Late, Moves int
	Copied, Raises, Reopened, Stale, Restarts, Swaps, Forced, Diverged            int
	Mix                                                                           string
	Actions                                                                       [actionKinds]int
	Slow                                                                          [maxSlowEvents]int
	Compacted, Tiered, Restores, Compared, Emptied, Recalled                      int
	Witnessed, Excused, FullDisks                                                 int
	Differing, Skipped, LostTails, Delayed, Paused, Pipelined, Openings           int
	Controllers, ThinLines, Resignations, Waits                                   int
	Hash                                                                          uint64
}

const (
	partitions   = 2
	chaosFor     = 8 * time.Second
	recoveryTime = 60 * time.Second
	restFor      = time.Second // what was written last gets everywhere
)

// timeline is the time and the events of a run. Linked clusters share one.
type timeline struct {
	now        time.Duration
	events     events.Queue
	worlds     []*world
	transcript events.Transcript
	failure    error
	workers    workers
	// sleep moves the wall clock along with now. It is nil in a run that does not depend on the wall clock.
	sleep func(time.Duration)
}

// world is the cluster and all that happens to it.
type world struct {
	Options
	*timeline
	// name begins the cluster's lines in the transcript. link is nil unless the cluster copies from another (link.go).
	name string
	link *link
	// id is the cluster id.
	id  string
	rng *rand.Rand
	// side draws for leases and for the clients that RecordsOnly leaves out, so that the other draws stay the same.
	side         *rand.Rand
	chaos        bool
	rest         bool // nothing is written any more
	nodes        []*node
	head         *head
	disconnected map[[2]int32]bool // links that lose everything; node 0 is the controller
	ledger       ledger
	admin        admin
	// draining is the broker that drains, 0 for none.
	draining int32
	// mix is nil unless the run is drawn (mix.go).
	mix      *mix
	operator operator
	short    [partitions]*shortfall
	// drawn are the settings of all nodes, and bursts the records that each producer has left of its burst. See DrawsSettings.
	drawn  draw.Values
	bursts [partitions]int
	// pipelineError is the first permanent error of the pipelines. It is reported last, so that it does not hide a loss.
	pipelines     []*pipeline
	pipelineError error

	report Report
}

func newWorld(t *timeline, seed uint64, o Options) *world {
	w := &world{Options: o, timeline: t, rng: rand.New(rand.NewPCG(seed, 11)), side: rand.New(rand.NewPCG(seed, 12)), disconnected: map[[2]int32]bool{}}
	t.worlds, w.id = append(t.worlds, w), clusterID
	w.ledger.aborted = map[int]bool{}
	for p := range partitions {
		w.ledger.terms[p] = []*term{{began: -1}}
	}
	if o.DrawsSettings {
		w.drawSettings(seed)
	}
	return w
}

// boot starts the controller and the brokers.
func (w *world) boot() {
	w.head = newHead(w)
	for range w.Brokers {
		w.addNode(file{})
	}
}

// addNode starts a broker with the next id, on an empty disk.
func (w *world) addNode(f file) *node {
	n := &node{w: w, id: int32(len(w.nodes) + 1), disk: vfs.NewMem(), nextFile: f}
	if err := errors.Join(n.disk.MkdirAll(logDir, 0o755), n.disk.SyncDir("/")); err != nil {
		panic(err)
	}
	w.nodes = append(w.nodes, n)
	n.start()
	return n
}

// outcome runs a story, and returns the report of this world and the first violation.
func (w *world) outcome(seed uint64, story func()) (report Report, err error) {
	conclude := func() {
		w.report.Hash = w.transcript.Hash()
		if report = w.report; w.failure != nil && w.failure != errExcused {
			err = w.transcript.Violation(seed, w.now, w.failure)
			if w.DrawsSettings {
				err = fmt.Errorf("%w; the settings are %v", err, w.drawn)
			}
		}
	}
	var overlooked error
	defer w.workers.stop()
	defer func() {
		if p := recover(); p != nil { // a broken invariant of the controller or of a log
			w.fail("%v\n%s", p, debug.Stack())
		}
		if err == nil {
			conclude()
		}
		if overlooked != nil { // an error would count as the discovery of the planted bug
			panic(fmt.Sprintf("%v, after %v", overlooked, err))
		}
	}()
	story()
	for _, side := range w.worlds {
		if side.rest {
			side.checkVerified()
		}
	}
	if planted.Enabled && w.failure != nil && w.failure != errExcused {
		conclude()
		report.Differing, overlooked = w.aftermath()
	}
	for _, w := range w.worlds {
		for _, n := range w.nodes {
			n.end()
		}
	}
	return report, err
}

// Run runs one seed. A broken invariant is an *events.Violation.
func Run(seed uint64, o Options) (report Report, err error) {
	w := newWorld(new(timeline), seed, o)
	return w.outcome(seed, w.story)
}

func (w *world) story() {
	w.boot()
	w.run(time.Second)
	w.head.createTopic()
	w.chaos = true
	for p := range int32(partitions) {
		w.produce(p)
		w.consume(p)
	}
	if !w.RecordsOnly {
		w.probe()
		w.recreate()
	}
	if w.Balances {
		w.head.spread()
		w.drainAnother()
	}
	if w.Pipelines {
		w.startPipelines()
	}
	w.harm()
	w.run(chaosFor)
	w.endFaults()
	w.awaitWrites()
	if w.Pipelines {
		w.await(w.pipelinesDone)
	}
	w.await(w.converged)
	if w.failure == nil {
		w.rest = true
		if w.DrawsSettings { // a follower that fetches one batch at a time can have a backlog
			w.await(w.settled)
		}
		w.run(w.now + restFor)
	}
	if w.failure == nil {
		w.check()
	}
	if w.failure == nil && w.Pipelines {
		w.checkPipelines()
	}
}

func (w *world) endFaults() {
	w.chaos = false
	w.reconnectAll()
	w.note("the faults end")
	for _, n := range w.nodes {
		n.disk.SetSyncHook(nil)
	}
}

// await runs until nothing is amiss, which must happen within recoveryTime.
func (w *world) await(amiss func() error) { w.awaitWithin(recoveryTime, amiss) }

func (w *world) awaitWithin(bound time.Duration, amiss func() error) {
	for limit := w.now + bound; w.failure == nil; {
		w.run(w.now + recoveryTime/100)
		err := amiss()
		if err == nil {
			return
		}
		if w.now >= limit {
			w.fail("%v after everything was healed: %v", bound, err)
		}
	}
}

func (w *world) after(d time.Duration, do func()) { w.events.Plan(w.now+d, do) }

// run executes events. After each one it collects the responses to producers, and crashes the nodes that lost their power.
func (w *world) run(until time.Duration) {
	for w.failure == nil {
		at, do := w.events.Next(until)
		if do == nil {
			break
		}
		w.advance(at)
		w.report.Events++
		do()
		for _, w := range w.worlds {
			for _, n := range w.nodes {
				if n.m != nil {
					n.m.AwaitResponses()
				}
			}
			w.recordAcks()
			for _, n := range w.nodes {
				if n.after != nil {
					w.report.PowerCuts++
					n.crash(n.after)
				}
			}
		}
	}
	if w.failure == nil {
		w.advance(until)
	}
}

func (t *timeline) advance(to time.Duration) {
	if t.sleep != nil && to > t.now {
		t.sleep(to - t.now)
	}
	t.now = to
}

func (w *world) between(low, high time.Duration) time.Duration {
	return low + time.Duration(w.rng.Int64N(int64(high-low)))
}

func (w *world) one(in int) bool { return w.rng.IntN(in) == 0 }

func (w *world) fail(format string, args ...any) {
	if w.failure == nil {
		w.failure = fmt.Errorf(format, args...)
	}
}

// note adds an event to the transcript, which ends with the first violation.
func (w *world) note(format string, args ...any) {
	if w.failure == nil {
		w.transcript.Note(w.now, w.name+format, args...)
	}
}

// reconnectAll ends all cuts.
func (w *world) reconnectAll() {
	if len(w.disconnected) > 0 {
		w.note("the network heals")
	}
	clear(w.disconnected)
}

// sideBetween is between with the side dice.
func (w *world) sideBetween(low, high time.Duration) time.Duration {
	return low + time.Duration(w.side.Int64N(int64(high-low)))
}

// lost reports whether a message from one node to another does not arrive.
func (w *world) lost(from, to int32) bool {
	if to == controllerNode && w.head.state != controllerActive {
		return true
	}
	return w.disconnected[[2]int32{from, to}] || w.chaos && w.one(60)
}

// harm has something go wrong, again and again until the chaos ends.
func (w *world) harm() {
	if !w.chaos {
		return
	}
	if !w.RecordsOnly && w.side.IntN(12) == 0 && w.isolateLeader(w.harm) {
		return
	}
	w.after(w.fault(), w.harm)
}

// fault has one thing go wrong, and returns the pause before the next.
func (w *world) fault() time.Duration {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch w.rng.IntN(12) {
	case 0, 1: // killed: the page cache stays
		if n.m != nil {
			n.crash(n.disk.CrashClone(vfs.CrashOptions{All: true}))
		}
	case 2: // the power fails
		n.losePower(0)
	case 3, 4, 5: // at one of the next syncs
		n.losePower(1 + w.rng.IntN(12))
	case 6: // of all
		for _, n := range w.nodes {
			n.losePower(w.rng.IntN(6))
		}
	case 7, 8: // one way, or both
		for other := range int32(w.Brokers + 1) {
			if other != n.id {
				w.disconnected[[2]int32{n.id, other}] = true
				w.disconnected[[2]int32{other, n.id}] = w.one(2)
			}
		}
		w.report.Cuts++
		w.note("broker %d is cut off from the other nodes, but not from clients", n.id)
	case 9:
		w.flip(n)
	default:
		w.reconnectAll()
	}
	pause := w.between(50*time.Millisecond, 700*time.Millisecond)
	if len(w.worlds) > 1 { // records are copied only while both clusters work
		pause *= 4
	}
	if w.mix != nil {
		pause *= w.mix.calm
	}
	return pause
}

// flip kills a node and turns a bit of one of its logs over, where others have what it had, and their logs are whole.
func (w *world) flip(n *node) {
	if n.m == nil || w.mix != nil || w.ledger.flipped != 0 && w.ledger.flipped != n.id {
		return
	}
	p := int32(w.rng.IntN(partitions))
	part := w.head.partition(p)
	if part == nil || len(part.ISR) < len(part.Replicas) || !slices.Contains(part.ISR, n.id) {
		return
	}
	disk := n.disk.CrashClone(vfs.CrashOptions{All: true})
	if turn(disk, p, w.rng) {
		w.ledger.flipped = n.id
		w.report.Flips++
		w.note("a bit flips in partition %d on broker %d", p, n.id)
		n.crash(disk)
	}
}
