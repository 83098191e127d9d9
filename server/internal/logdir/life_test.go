package logdir

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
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
		if log := n.d.NewLog(tp, l.topic(tp).ID); !n.d.Offline() && n.d.floor.isEnding(log.key()) {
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
		if l.ok("start", l.start(l.node)) && l.healthy() && l.readAll() {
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
		values, err := readValues(r.Log)
		if !l.ok("read", err) {
			r.ReportDamage(err)
			return false
		}
		a, start := l.logs[tp], int(r.log.StartOffset())
		if got := a.compare(start, values); got != whole {
			l.t.Errorf("a start gives %s of %s: %d to %d, for %d to %d", got, tp, start, start+len(values), a.kept, a.end)
			return false
		}
		a.shown(start, values)
	}
	return true
}

// healthy reports whether every log takes records. If not, the operator restarts the node.
func (l *life) healthy() bool {
	return !slices.ContainsFunc(l.names(), func(tp kafka.TopicPartition) bool {
		r := l.replica(tp)
		return !r.Usable() || r.log.Err() != nil
	})
}

// end ends the process. After a kill, what it has not synced can still be lost in a later power cut.
func (l *life) end(how stopKind) {
	if damage := l.node.d.damage.Load(); damage > 0 {
		l.t.Errorf("the node reports damage\n%s", l.node.logs)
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

// move makes a random move.
func (l *life) move() {
	names := l.names()
	tp, u := names[l.dice.IntN(len(names))], kafka.TopicPartition{Topic: "u"}
	switch a := l.logs[tp]; l.dice.IntN(32) {
	case 0, 1:
		l.truncate(tp, a.end-1-l.dice.IntN(3))
	case 2:
		l.retain(tp)
	case 3:
		l.deleteBelow(tp, a.kept+2)
	case 4:
		if l.dice.IntN(2) == 0 {
			l.replaceTopic(u)
		} else {
			l.replaceReplica(u)
		}
	case 5, 6:
		l.checkpoint()
	case 7:
		l.pause(6 * time.Second)
	case 8:
		l.reboot([]stopKind{byKill, byPowerCut, byClose}[l.dice.IntN(3)])
	case 9, 10:
		l.append(tp, journalShare)
	default:
		l.append(tp, l.dice.IntN(2000))
	}
	l.timers.run(0)
}

func (l *life) checkpoint() {
	l.node.d.Checkpoint()
	l.node.d.saveHighs()
}

// append appends one record and waits for the answer. It reports whether that is an acknowledgement.
func (l *life) append(tp kafka.TopicPartition, size int) bool {
	r, a := l.replica(tp), l.logs[tp]
	if !r.Online() || r.log.Err() != nil {
		return false
	}
	a.values = append(a.values, fmt.Sprint(l.dice.IntN(3), l.dice.Uint64(), strings.Repeat("x", size)))
	r.epoch = l.epoch
	r.log.SetWriter(l.epoch, true)
	done := r.write(a.values[len(a.values)-1])
	l.node.d.StartSync()
	l.timers.run(0)
	for waited := 0; len(done) == 0; waited++ {
		if waited == 10 {
			l.t.Errorf("an append to %s gets no answer\n%s", tp, l.node.logs)
			return false
		}
		l.timers.run(FullProbe)
	}
	if !l.ok("append", <-done) {
		if r.log.Err() == nil {
			a.values = a.values[:r.log.EndOffset()]
		}
		return false
	}
	a.end, a.former = len(a.values), nil
	return true
}

// cut settles a log and shortens it. next is the model from then on. cut reports whether the log has changed and is whole.
func (l *life) cut(r *testReplica, keep int, next *acknowledged, change func() error) bool {
	release, err := r.Settle(int64(keep))
	if !l.ok("settle", err) {
		r.WriteFailed(err)
		return false
	}
	defer release()
	before, generation := l.logs[r.name], r.log.Generation()
	l.logs[r.name] = next
	l.epoch++
	if err := change(); !l.ok("cut", err) {
		r.WriteFailed(err)
		if r.log.Err() == nil && r.log.Generation() == generation {
			l.logs[r.name] = before
		}
	}
	return r.log.Err() == nil && r.log.Generation() != generation
}

// truncate cuts the records from an offset on, but none that were deleted or compacted.
func (l *life) truncate(tp kafka.TopicPartition, to int) {
	r, a := l.replica(tp), l.logs[tp].clone()
	to = max(to, a.kept, a.compacted)
	if to >= a.end {
		return
	}
	a.end, a.floored = to, to
	if l.cut(r, to, a, func() error { return r.log.TruncateTo(int64(to)) }) {
		a.values = a.values[:to]
	}
}

// truncateBelowStart lowers the start, as a truncation does that takes the batch in which the log begins.
func (l *life) truncateBelowStart(tp kafka.TopicPartition) {
	r, to := l.replica(tp), l.logs[tp].kept-2
	l.cut(r, to, l.logs[tp].anew(to), func() error { return r.log.TruncateTo(int64(to)) })
}

// restartAt empties a log, which continues at an offset.
func (l *life) restartAt(tp kafka.TopicPartition, at int) {
	r, a := l.replica(tp), l.logs[tp].anew(at)
	l.cut(r, -1, a, func() error {
		if err := r.log.TruncateFullyAndStartAt(int64(at)); err != nil {
			return err
		}
		a.former = &acknowledged{} // the records are gone, but the start may be the old one
		err := r.SaveRestart()
		if err == nil && r.Online() {
			a.former = nil
		}
		return err
	})
}

func (l *life) retain(tp kafka.TopicPartition) {
	r := l.replica(tp)
	_, err := r.log.Retain(time.Now(), r.HighWatermark())
	l.ok("retain", err)
	r.RetentionFailed(err)
	l.saveStart(r)
}

func (l *life) deleteBelow(tp kafka.TopicPartition, offset int) {
	r := l.replica(tp)
	err := r.log.AdvanceStart(int64(min(offset, l.logs[tp].end)))
	if !l.ok("move the start", err) && IsDiskFailure(err) {
		r.dir.Fail(err)
	}
	l.saveStart(r)
}

func (l *life) saveStart(r *testReplica) {
	a := l.logs[r.name]
	a.kept = int(r.log.StartOffset())
	r.dir.SaveStartsThen(func(err error) {
		if l.ok("save the start", err) {
			a.start = a.kept
		}
	})
	l.timers.run(0)
}

// compact makes a pass of package cleaner.
func (l *life) compact(tp kafka.TopicPartition) {
	r, a := l.replica(tp), l.logs[tp]
	a.compacted = a.end
	generation := r.log.Generation()
	done, err := r.log.Clean(l.t.Context(), commitlog.CleanOptions{
		FirstDirty: r.FirstDirty(), Limit: r.HighWatermark(), Now: time.Now(), BufferBytes: 4 << 10,
		Settle: func() (func(), error) { return r.Settle(KeepAll) },
		Announce: func(loss commitlog.Loss) error {
			r.ChangeBasis(func(b Basis) Basis { return Basis{Epoch: l.epoch, Offset: max(b.Offset, loss.Decided)} })
			return r.dir.SaveBases()
		},
	})
	if err == nil {
		err = r.SaveFirstDirty(done.FirstDirty, generation)
	}
	if !l.ok("compact", err) && IsDiskFailure(err) && r.log.Err() != nil {
		r.dir.Fail(err)
	}
}

// replaceTopic deletes a topic with one partition, and creates another one of that name.
func (l *life) replaceTopic(tp kafka.TopicPartition) {
	l.topic(tp).ID[0]++
	l.logs[tp] = &acknowledged{}
	l.remove(tp)
	l.create(tp)
}

// replaceReplica removes the replica of a topic with one partition, and brings it back empty.
func (l *life) replaceReplica(tp kafka.TopicPartition) {
	l.removeReplica(tp)
	l.create(tp)
}

// loseReplica kills the node, and starts it without the replica of a topic with one partition. Then the replica comes back empty.
func (l *life) loseReplica(tp kafka.TopicPartition) {
	l.end(byKill)
	l.logs[tp] = l.logs[tp].anew(0)
	l.away = tp.Topic
	l.begin()
}

// copyBack removes a replica, and copies it here from another directory. If that fails, the replica comes back empty.
func (l *life) copyBack(tp kafka.TopicPartition) {
	source := newLife(l.t, l.dice.Uint64(), *l.topic(tp))
	source.epoch = l.epoch
	source.begin()
	defer source.end(byClose)
	for range 3 {
		source.append(tp, 17000)
	}
	source.deleteBelow(tp, 1)
	l.removeReplica(tp)

	copied := source.logs[tp].clone()
	copied.former, l.logs[tp] = l.logs[tp].former, copied
	var log *Log
	c, err := l.node.d.BeginCopy(source.replica(tp).Log, func(err error) error { return err })
	for n := 1; n > 0 && err == nil; {
		n, err = c.Step()
	}
	if err == nil {
		log, err = c.Finish()
	}
	if !l.ok("copy", err) || l.node.d.Offline() {
		l.logs[tp] = copied.anew(0)
		if c != nil {
			c.Discard()
		}
		l.create(tp)
		return
	}
	copied.former = nil
	r := l.replica(tp)
	r = &testReplica{Log: log, config: r.config, waiting: r.waiting}
	r.Attach(r)
	l.node.topics[tp.Topic][tp.Partition] = r
}

func (l *life) removeReplica(tp kafka.TopicPartition) {
	l.logs[tp] = l.logs[tp].anew(0)
	l.remove(tp)
}

func (l *life) remove(tp kafka.TopicPartition) {
	log := l.replica(tp).Log
	l.node.remove(tp.Topic)
	if !log.dir.Offline() && log.dir.floor.isEnding(log.key()) {
		l.unrecorded = log
	}
}

// giveUpUnrecorded is the exception "An unrecorded removal" of doc.go. If it applies now, the model gets another topic of that name.
func (l *life) giveUpUnrecorded(model *life) bool {
	log := l.unrecorded
	if log == nil || log.dir != l.node.d || !log.dir.floor.ends.Load() {
		return false
	}
	if topic := model.topic(log.name); topic.ID == log.id {
		topic.ID[0]++
		model.logs[log.name] = &acknowledged{}
	}
	return true
}

func (l *life) create(tp kafka.TopicPartition) {
	l.epoch++
	l.topic(tp).hostOn(l.node)
}

func (l *life) topic(tp kafka.TopicPartition) *LifeTopic {
	return &l.topics[slices.IndexFunc(l.topics, func(t LifeTopic) bool { return t.Name == tp.Topic })]
}
