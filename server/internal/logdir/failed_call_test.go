package logdir

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestFailedCall fails each file call of each scene, one at a time. The life goes on, and the node crashes at several later points.
// Each start on a healthy disk must then give all acknowledged records and no others, and report no damage.
//
// A row is named SCENE/SEED/CALL,PATH,N,ERROR,DURATION, for the Nth such call in the scene. With LONG=1, -run repeats it by that name.
func TestFailedCall(t *testing.T) {
	testrun.NeedsWhole(t)
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for _, s := range scenes {
		for _, seed := range Draw(dice, []uint64{0, 1}, 1) {
			t.Run(fmt.Sprint(s.name, "/", seed), func(t *testing.T) {
				rows := failuresOf(runTrial(t, s, seed, failure{}), seed)
				for _, f := range Draw(dice, rows, sampleSize(6, 16)) {
					t.Run(f.String(), func(t *testing.T) { runTrial(t, s, seed, f) })
				}
			})
		}
	}
}

// scene is the part of a life in which a call fails. before and after may be nil.
type scene struct {
	name                string
	topic               string
	before, play, after func(*life, kafka.TopicPartition)
}

var scenes = []scene{
	{name: "drain", topic: "t", play: func(l *life, tp kafka.TopicPartition) {
		for range 5 {
			l.append(tp, 4000)
		}
		l.pause(time.Second)
	}, after: cutLast},
	{name: "wipe", topic: "t", before: func(l *life, tp kafka.TopicPartition) {
		for range 5 {
			l.append(tp, 4000)
		}
		cutLast(l, tp)
	}, play: wipeJournal, after: cutLast},
	{name: "roll", topic: "t", before: fillSegments, play: func(l *life, tp kafka.TopicPartition) {
		l.append(tp, journalBytesPerLog)
		l.append(tp, 4000)
	}},
	{name: "timers", topic: "t", play: func(l *life, _ kafka.TopicPartition) { l.pause(2*time.Minute + time.Second) }},
	{name: "shrink-floor", topic: "t", play: func(l *life, _ kafka.TopicPartition) { l.node.d.shrinkDurableFloorFile() }, after: cutLast},
	{name: "class-cache", topic: "t", play: func(l *life, tp kafka.TopicPartition) { l.ok("mark", l.replica(tp).BeforeWrite(false)) }},
	{name: "cool", topic: "t", play: func(l *life, tp kafka.TopicPartition) {
		cool(l, tp)
		l.append(tp, 10)
	}},
	{name: "truncate", topic: "t", play: cutLast},
	{name: "truncate-segments", topic: "t", before: fillSegments, play: func(l *life, tp kafka.TopicPartition) {
		l.truncate(tp, l.logs[tp].kept+1)
	}},
	{name: "truncate-below-start", topic: "t", before: moveStart, play: (*life).truncateBelowStart},
	{name: "restart-lower", topic: "t", before: moveStart, play: restartLower},
	{name: "restart-higher", topic: "t", before: leaveOpen, play: func(l *life, tp kafka.TopicPartition) {
		l.restartAt(tp, l.logs[tp].end+3)
	}},
	{name: "delete-records", topic: "t", before: fillSegments, play: func(l *life, tp kafka.TopicPartition) {
		l.deleteBelow(tp, l.logs[tp].end-1)
	}, after: restartLower},
	{name: "retention", topic: "t", before: fillSegments, play: func(l *life, tp kafka.TopicPartition) {
		l.retain(tp)
		l.ok("unlink", l.replica(tp).log.UnlinkRetired())
	}},
	{name: "compact", topic: "c", before: fillSegments, play: (*life).compact, after: (*life).compact},
	{name: "other-topic", topic: "u", before: moveStart, play: (*life).replaceTopic},
	{name: "same-topic", topic: "u", before: moveStart, play: (*life).replaceReplica},
	{name: "same-topic-in-a-save", topic: "u", before: moveStart, play: replaceInSave},
	{name: "copy", topic: "u", before: moveStart, play: (*life).copyBack},
	{name: "clean-stop", topic: "t", before: moveStart, play: func(l *life, _ kafka.TopicPartition) { l.reboot(byClose) }},
	{name: "kill", topic: "t", before: moveStart, play: func(l *life, _ kafka.TopicPartition) { l.reboot(byKill) }},
	{name: "power-cut", topic: "t", before: moveStart, play: func(l *life, _ kafka.TopicPartition) { l.reboot(byPowerCut) }},
	{name: "stray", topic: "u", before: moveStart, play: (*life).loseReplica},
	{name: "abort", topic: "t", before: leaveOpen, play: func(l *life, tp kafka.TopicPartition) { l.appendAs(tp, abort, lingering, 0) }},
	{name: "truncate-snapshot", topic: "t", play: cutSnapshot, after: func(l *life, tp kafka.TopicPartition) {
		for range 4 { // the recovery point passes the snapshot, and no batch hides what it says of the producer
			l.appendAs(tp, plain, 0, 10)
		}
		l.movePoints()
	}},
	{name: "recall", topic: "u", before: moveStart, play: (*life).recall},
}

func cutLast(l *life, tp kafka.TopicPartition) { l.truncate(tp, l.logs[tp].end-1) }

// cutSnapshot cuts inside a batch, below a snapshot that no segment begins with.
func cutSnapshot(l *life, tp kafka.TopicPartition) {
	end := l.logs[tp].end
	for l.logs[tp].end < end+2 && l.appendAs(tp, idempotent, idempotentProducer, 10) {
		end = l.logs[tp].batches[l.logs[tp].end-1].first
	}
	cool(l, tp)
	cutLast(l, tp)
}

func cool(l *life, tp kafka.TopicPartition) {
	r := l.replica(tp)
	r.log.LastStable(r.HighWatermark()) // a log stays hot until the high watermark has passed its markers
	r.log.Cool()
}

// leaveOpen puts an open transaction into the snapshots of several segments.
func leaveOpen(l *life, tp kafka.TopicPartition) {
	l.appendAs(tp, transactional, lingering, 10)
	fillSegments(l, tp)
}

func restartLower(l *life, tp kafka.TopicPartition) { l.restartAt(tp, 1) }

func fillSegments(l *life, tp kafka.TopicPartition) {
	for range 5 {
		l.append(tp, 17000)
	}
}

func moveStart(l *life, tp kafka.TopicPartition) {
	for range 4 {
		l.append(tp, 10)
	}
	l.deleteBelow(tp, l.logs[tp].end-1)
}

// replaceInSave brings a replica back while the log starts are saved. A creation that would wait for the save follows it.
func replaceInSave(l *life, tp kafka.TopicPartition) {
	l.removeReplica(tp)
	created := false
	l.watched.Add(&vfs.Rule{Ops: vfs.OpCreate, Path: startOffsetFile + ".tmp", Times: 1, Hook: func(vfs.Op, string) {
		if created = !l.node.d.logStarts.mayHave(tp); created {
			l.create(tp)
			l.append(tp, 10)
		}
	}})
	l.node.d.SaveLogStartOffsets()
	if !created {
		l.create(tp)
	}
}

// call is the nth call of its kind on a path within a scene.
type call struct {
	op   vfs.Op
	path string
	nth  int
}

// duration is how long an error lasts.
type duration string

const (
	once     duration = "once"
	forScene duration = "scene"
	forLong  duration = "long" // beyond the scene, and beyond the first retry
)

const longFailure = DiskFullRetryInterval * 3 / 2

type failure struct {
	call
	err   string
	lasts duration
}

func (f failure) String() string {
	return fmt.Sprintf("%s,%s,%d,%s,%s", f.op, strings.ReplaceAll(f.path, "/", ":"), f.nth, f.err, f.lasts)
}

// callErrors has for each error the calls that may return it, and those that return it too while it lasts.
var callErrors = map[string]struct {
	errno     syscall.Errno
	fits, all vfs.Op
}{
	"EIO":    {syscall.EIO, vfs.OpAny, 0},
	"EMFILE": {syscall.EMFILE, needDescriptor, needDescriptor},
	"ENOSPC": {syscall.ENOSPC, needSpace | vfs.OpRename | vfs.OpTruncate | vfs.OpSync | vfs.OpSyncDir, needSpace},
}

const (
	needDescriptor = vfs.OpOpen | vfs.OpCreate | vfs.OpReadDir | vfs.OpSyncDir | vfs.OpLock
	needSpace      = vfs.OpCreate | vfs.OpWrite | vfs.OpPreallocate | vfs.OpMkdir
)

// failuresOf lists the rows for the calls of a scene. The two longer durations take turns.
func failuresOf(calls []call, seed uint64) (rows []failure) {
	slices.SortFunc(calls, func(a, b call) int { return strings.Compare(failure{call: a}.String(), failure{call: b}.String()) })
	for i, c := range calls {
		for _, name := range slices.Sorted(maps.Keys(callErrors)) {
			if callErrors[name].fits&c.op == 0 {
				continue
			}
			rows = append(rows, failure{c, name, once})
			if c.op != vfs.OpClose {
				rows = append(rows, failure{c, name, []duration{forScene, forLong}[(uint64(i)+seed)%2]})
			}
		}
	}
	return rows
}

// trial is one life with one failure.
type trial struct {
	failure
	life *life
	dice *rand.Rand // for the crashes, which must not change the life

	mu       sync.Mutex
	fail     *vfs.Fail // that of the running process
	playing  bool
	calls    []call
	counts   map[call]int
	failed   bool
	lasting  bool
	crashDue bool
	crashes  []crash
}

// crash is a disk after a crash, with the model of that moment.
type crash struct {
	name  string
	disk  *vfs.Mem
	model *life
	// unrecorded says that the journal may still have records of a removed log.
	unrecorded bool
}

// runTrial returns the calls of the scene.
func runTrial(t *testing.T, s scene, seed uint64, f failure) (calls []call) {
	synctest.Test(t, func(t *testing.T) {
		l := newLife(t, seed<<8|uint64(slices.IndexFunc(scenes, func(x scene) bool { return x.name == s.name })),
			LifeTopic{Name: "t", ID: idT, Partitions: 1, settings: []string{"preallocate", fmt.Sprint(seed%2 == 1)}},
			LifeTopic{Name: "u", ID: idU, Partitions: 1},
			LifeTopic{Name: "c", ID: kafka.TopicID{15: 0x73}, Partitions: 1, settings: []string{"cleanup.policy", "compact"}})
		x := &trial{failure: f, life: l, dice: rand.New(rand.NewPCG(seed, 2)), counts: map[call]int{}}
		l.trial = x
		x.live(s, seed)
		x.judge()
		calls = x.calls
	})
	return calls
}

func (x *trial) live(s scene, seed uint64) {
	l, tp := x.life, kafka.TopicPartition{Topic: s.topic}
	l.begin()
	for range 10 {
		l.move()
	}
	if s.before != nil {
		s.before(l, tp)
	}
	l.append(tp, 10)
	l.append(tp, 10) // the journal takes this one, even if an epoch has just begun
	if seed%2 == 1 {
		l.pause(durableFloorSyncDelay) // no later floor entry overwrites what a failed write has left
	}

	x.setPlaying(true)
	s.play(l, tp)
	l.timers.run(0)
	x.setPlaying(false)
	if x.lasts == forScene {
		x.heal()
	}
	x.crash("after the scene")
	if x.lasts != forLong {
		l.inspect()
	}
	if s.after != nil && l.healthy() {
		s.after(l, tp)
		x.crash("after the next move")
	}
	x.appendSurely(tp)
	x.crash("after the next acknowledgement")
	for range 3 {
		x.repair()
		l.move()
	}
	for _, tp := range l.names() {
		x.appendSurely(tp)
	}
	l.movePoints()
	x.crash("at the end")
	x.heal()
	l.inspect()
	l.end(byClose)
	x.keep("a clean stop at the end", l.disk.CrashClone(vfs.CrashOptions{}))
}

func (x *trial) repair() {
	if !x.life.healthy() {
		x.life.reboot(byClose)
	}
}

// appendSurely retries as a client does. Once the error has ended, the log must take records again.
func (x *trial) appendSurely(tp kafka.TopicPartition) {
	l := x.life
	for range 5 {
		x.repair()
		if l.append(tp, 10) {
			return
		}
		l.timers.run(DiskFullRetryInterval)
	}
	l.t.Errorf("%s takes no record after the error has ended\n%s", tp, l.node.logs)
}

func (x *trial) setPlaying(playing bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.playing = playing
}

func (x *trial) hasFailed() bool {
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.failed
}

// watch makes the trial see the calls of a new process.
func (x *trial) watch() {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.fail = x.life.fail
	x.life.watched.Add(&vfs.Rule{Hook: x.see})
	if x.lasting {
		x.failAll()
	}
}

// randomName matches the random part in the name of a removed log.
var randomName = regexp.MustCompile(`\.[0-9a-f]{32}-`)

// see runs before each call.
func (x *trial) see(op vfs.Op, name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.crashDue {
		x.crashDue = false
		x.crash("at once")
	}
	if !x.playing || x.failed {
		return
	}
	c := call{op: op, path: name}
	if strings.HasSuffix(name, "-delete") || strings.HasSuffix(name, "-stray") {
		c.path = randomName.ReplaceAllString(name, "-")
	}
	x.counts[c]++
	c.nth = x.counts[c]
	x.calls = append(x.calls, c)
	if c != x.call {
		return
	}
	x.failed, x.crashDue = true, true
	if x.lasts == once {
		x.fail.Add(&vfs.Rule{Ops: op, Path: name, Times: 1, Err: callErrors[x.err].errno, Short: x.err == "ENOSPC"})
		return
	}
	x.lasting = true
	x.failAll()
	time.AfterFunc(longFailure, x.heal) // also within the scene, which may wait for a descriptor
}

// failAll begins a lasting error. The caller holds mu.
func (x *trial) failAll() {
	e := callErrors[x.err]
	x.fail.Add(&vfs.Rule{Ops: e.all | x.op, Err: e.errno, Short: true})
}

func (x *trial) heal() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.lasting {
		x.lasting = false
		x.fail.Clear()
	}
}

// crash keeps the disks that a crash would leave now.
func (x *trial) crash(when string) {
	disk := x.life.disk
	x.keep("a kill "+when, killed(disk))
	x.keep("a power cut "+when, disk.CrashClone(vfs.CrashOptions{}))
	x.keep("a power cut that keeps some writes "+when, disk.CrashClone(vfs.CrashOptions{Rand: x.dice}))
}

func (x *trial) keep(name string, disk *vfs.Mem) {
	model := &life{t: x.life.t, topics: slices.Clone(x.life.topics), logs: map[kafka.TopicPartition]*acknowledged{}}
	for tp, a := range x.life.logs {
		model.logs[tp] = a.clone()
	}
	excused := x.life.giveUpUnrecorded(model)
	x.crashes = append(x.crashes, crash{name, disk, model, excused})
}

// judge starts a node on each disk. On some it starts a second one, after a kill or a stop of the first.
func (x *trial) judge() {
	for _, c := range x.crashes {
		s := c.model.serve(c.disk)
		x.require(c, "a start", s)
		if n := x.dice.IntN(8); n < 2 {
			x.require(c, "a second start", c.model.serve([]*vfs.Mem{c.disk, s.killed}[n]))
		}
	}
}

func (x *trial) require(c crash, start string, s served) {
	t, what := x.life.t, c.name+": "+start
	for tp, got := range s.logs {
		if got != whole {
			t.Fatalf("%s gives %s of %s\n%s\nbefore the crash:\n%s", what, got, tp, s.said, x.life.node.logs)
		}
	}
	if s.damage > 0 || strings.Contains(s.said, segmentMismatchWarning) && !c.unrecorded {
		t.Fatalf("%s reports damage\n%s", what, s.said)
	}
}
