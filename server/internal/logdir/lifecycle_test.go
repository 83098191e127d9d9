package logdir

import (
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// LifeTopic is a topic of a life.
type LifeTopic struct {
	Name       string
	ID         kafka.TopicID
	Partitions int
	settings   []string
}

func (t LifeTopic) hostOn(n *node) {
	usual := []string{"internal.segment.bytes", "36000", "retention.bytes", "30000"}
	n.host(t.Name, t.ID, t.Partitions, slices.Concat(t.settings, usual)...)
}

// Draw returns n of the rows, or all in a long run. It is for tables that take too long for testrun.Sample, which gives CI all rows.
func Draw[T any](dice *rand.Rand, rows []T, n int) []T {
	if testrun.Long() {
		return rows
	}
	dice.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
	return rows[:min(n, len(rows))]
}

// sampleSize is testrun.Size, and much less under the race detector.
func sampleSize(sample, whole int) int {
	if testrun.Race {
		return max(sample/6, 1)
	}
	return testrun.Size(sample, whole)
}

type stopKind string

const (
	byKill     stopKind = "kill"
	byPowerCut stopKind = "power cut"
	byClose    stopKind = "clean stop"
)

// life is the random history of a log directory. Its moves call the directory as package replica does, also after an error.
type life struct {
	t       *testing.T
	dice    *rand.Rand
	topics  []LifeTopic
	logs    map[kafka.TopicPartition]*acknowledged
	stop    stopKind
	disk    *vfs.Mem
	earlier []*vfs.Mem // the disk after each move
	former  *vfs.Mem   // the disk while another topic had the name u, and a start
	epoch   int32
	away    string // the topic that the next start does not claim
	// unrecorded is the last log that was removed although the disk had no space for its end in the floor.
	unrecorded *Log

	// These belong to the running process. watched lies on top of fail, so its hooks can add a rule for the call that they see.
	node          *node
	loaded        bool
	timers        *timers
	fail, watched *vfs.Fail

	trial *trial // nil if no call fails
}

func newLife(t *testing.T, seed uint64, topics ...LifeTopic) *life {
	l := &life{t: t, dice: rand.New(rand.NewPCG(seed, 1)), topics: topics, logs: map[kafka.TopicPartition]*acknowledged{}, disk: vfs.NewMem()}
	for _, tp := range l.names() {
		l.logs[tp] = &acknowledged{}
	}
	check(t, "make the directory", l.disk.MkdirAll("d1", 0o755), nil)
	check(t, "sync its name", l.disk.SyncDir("."), nil)
	return l
}

func (l *life) names() (names []kafka.TopicPartition) {
	for _, topic := range l.topics {
		for i := range int32(topic.Partitions) {
			names = append(names, kafka.TopicPartition{Topic: topic.Name, Partition: i})
		}
	}
	return names
}

func (l *life) replica(tp kafka.TopicPartition) *testReplica {
	return l.node.topics[tp.Topic][tp.Partition]
}

// timers runs the background work of a directory on the goroutine of the life, so that a seed gives the same calls each time.
type timers struct {
	mu       sync.Mutex
	due      []timer // in order
	stopping bool    // Stop waits for its last round, which therefore needs a goroutine
}

type timer struct {
	at time.Time
	f  func()
}

func (c *timers) after(delay time.Duration, f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopping && delay == 0 {
		go f()
		return
	}
	c.due = append(c.due, timer{time.Now().Add(delay), f})
	slices.SortStableFunc(c.due, func(a, b timer) int { return a.at.Compare(b.at) })
}

// run lets time pass, and runs what becomes due.
func (c *timers) run(d time.Duration) {
	for until := time.Now().Add(d); ; {
		c.mu.Lock()
		if len(c.due) == 0 || c.due[0].at.After(until) && c.due[0].at.After(time.Now()) {
			c.mu.Unlock()
			time.Sleep(time.Until(until))
			return
		}
		next := c.due[0]
		c.due = c.due[1:]
		c.mu.Unlock()
		time.Sleep(time.Until(next.at))
		next.f()
	}
}

// ok reports whether a call has succeeded. Only a trial may cause an error.
func (l *life) ok(what string, err error) bool {
	if err != nil && !l.trial.hasFailed() {
		l.t.Errorf("%s: %v", what, err)
	}
	return err == nil
}

// start loads a node and gives it the topics. The caller closes it, even after an error.
func (l *life) start(n *node) error {
	if err := n.load(); err != nil {
		return err
	}
	n.started = true
	for _, topic := range l.topics {
		if topic.Name != l.away {
			topic.hostOn(n)
		}
	}
	Set{n.d}.Start()
	if tp := (kafka.TopicPartition{Topic: l.away}); l.away != "" {
		l.away = ""
		if log := n.d.NewLog(tp, l.topic(tp).ID); !n.d.Offline() && n.d.durableFloors.hasPendingEndMarker(log.key()) {
			l.unrecorded = log
		}
		l.create(tp)
	}
	return nil
}

// begin starts a process, and another one if that does not serve every log.
func (l *life) begin() {
	for attempt := 0; ; attempt++ {
		l.fail, l.timers = vfs.NewFail(l.disk), &timers{}
		l.watched = vfs.NewFail(l.fail)
		l.trial.watch()
		l.node = unloadedNode(l.t, l.watched, func(o *Options) { o.Config.RecoveryThreads = 1 })
		l.node.d.Simulate(Simulation{After: l.timers.after, JournalBytes: 16 << 10})
		l.loaded = l.ok("start", l.start(l.node))
		if l.loaded && l.healthy() && l.readAll() {
			return
		}
		l.end(byClose)
		if attempt == 3 || l.t.Failed() {
			l.t.Fatalf("the node does not start\n%s", l.node.logs)
		}
		time.Sleep(time.Second)
	}
}

// readAll compares the logs with the model after a start. It returns false if one cannot be read.
func (l *life) readAll() bool {
	for _, tp := range l.names() {
		r := l.replica(tp)
		got, why, err := l.judge(l.logs[tp], r.Log)
		if !l.ok("read", err) {
			r.ReportDamage(err)
			return false
		}
		if got != whole {
			l.t.Errorf("a start gives %s of %s: %s", got, tp, why)
			return false
		}
	}
	return true
}

// inspect compares the producers and the epochs of the running node's logs with the model.
func (l *life) inspect() {
	for _, tp := range l.names() {
		r, a := l.replica(tp), l.logs[tp]
		if !r.Online() || r.log.Err() != nil {
			continue
		}
		got, why := whole, ""
		values, err := readValues(r.Log)
		if err == nil {
			got, why, err = a.compareState(r.log, values, a.forgettable)
		}
		if l.ok("inspect", err) && got != whole {
			l.t.Errorf("the running node has %s in %s: %s\n%s", got, tp, why, l.node.logs)
		}
	}
}

// healthy reports whether every log takes records. If not, the operator restarts the node.
func (l *life) healthy() bool { return l.offline() == nil }

// end ends the process. After a kill, what it has not synced can still be lost in a later power cut.
func (l *life) end(how stopKind) {
	if damage := l.node.d.damageCount.Load(); damage > 0 {
		l.t.Errorf("the node reports damage\n%s", l.node.logs)
	}
	if l.loaded {
		l.trial.judgeOffline(l.offline())
	}
	if how != byClose {
		l.watched.Clear()
		l.watched.Add(&vfs.Rule{Err: syscall.EIO})
	}
	if how == byPowerCut {
		l.disk = l.disk.CrashClone(vfs.CrashOptions{Rand: l.dice})
	}
	l.timers.run(0)
	l.timers.stopping = true
	l.node.d.Stop()
	if err := l.node.d.Close(); how == byClose {
		l.ok("close", err)
	}
	l.giveUpUnrecorded(l)
}

func (l *life) reboot(how stopKind) {
	l.end(how)
	l.begin()
}

func (l *life) pause(d time.Duration) {
	l.timers.run(d)
	for _, a := range l.logs {
		if a.former == nil {
			a.floored = a.end
		}
	}
}
