package sim

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/sim/events"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// txnWorld is one run of transactions: applications read an endless input, write each number of it to some partition, and commit their input
// offset in the same transaction. All logs are compacted meanwhile.
type txnWorld struct {
	stage
	// classic producers work by transaction.version 0: they say to which partitions they will write, and keep their epoch. What
	// they send arrives in time or not at all, since nothing tells one transaction of an epoch from the next.
	classic bool

	incarnation int
	up          bool
	txns        *txn.Coordinator
	groups      *group.Coordinator
	ticks       int
	nextID      int64
	image       *metadata.Image
	state       []*txnLog // of transactions, and the last one of groups
	parts       []*part
	apps        []*app
	serial      int // of transactions
	// meant says, by serial number, which transactions their producers wanted to commit.
	meant map[int]bool
}

// txnLog is a partition of a coordinator.
type txnLog struct {
	topic   string
	id      kafka.TopicID
	index   int32
	epoch   int32
	log     *memlog.Log
	syncing bool
}

// part is a partition that applications write to.
type part struct {
	kafka.TopicPartition
	mem *vfs.Mem
	log *commitlog.Log
	// What the node knows of the log when it starts again: up to where it was acknowledged as flushed, and compacted.
	floor, firstDirty int64
}

const (
	outTopic, inTopic = "out", "in"
	txnTimeout        = 8 * time.Second
)

// RunTransactions runs one seed of transactions, with a bug or none.
func RunTransactions(seed uint64, bug Bug) (Report, error) {
	w := &txnWorld{stage: newStage(seed, bug), nextID: 1000, meant: map[int]bool{}, image: metadata.Empty()}
	w.classic = w.chance(0.3)
	for i := range 1 + w.roll(2) {
		w.state = append(w.state, &txnLog{topic: txn.Topic, id: kafka.TopicID{15: 1}, index: int32(i), log: &memlog.Log{}})
	}
	w.state = append(w.state, &txnLog{topic: group.Topic, id: kafka.TopicID{15: 2}, log: &memlog.Log{}})
	for i := range 1 + w.roll(4) {
		p := &part{TopicPartition: kafka.TopicPartition{Topic: outTopic, Partition: int32(i)}, mem: vfs.NewMem()}
		w.must("make the directory", p.mem.MkdirAll("data", 0o755))
		w.must("sync the directory above", p.mem.SyncDir("."))
		var err error
		p.log, err = commitlog.Create(p.options())
		w.must("create the log", err)
		w.must("sync the directory", p.mem.SyncDir("data"))
		w.must("sync the log's directory", p.mem.SyncDir(p.options().Dir))
		w.parts = append(w.parts, p)
	}
	w.start()
	for i := range 1 + w.roll(3) {
		a := &app{w: w, name: fmt.Sprintf("app%d", i)}
		w.apps = append(w.apps, a)
		a.start()
	}
	w.plan()
	for w.failed == nil && w.step() {
	}
	return w.end()
}

func (p *part) options() commitlog.Options {
	return commitlog.Options{
		Dir: fmt.Sprintf("data/%s-%d", p.Topic, p.Partition), Partition: p.TopicPartition, TopicID: kafka.TopicID{15: 3}, Config: compacted(),
		StartOffset: -1, DurableFloor: p.floor, Compacted: p.firstDirty, Handles: segment.NewHandles(p.mem, 16),
	}
}

// must fails the run on an error: the simulated disk is healthy.
func (w *txnWorld) must(what string, err error) {
	if err != nil {
		w.fail("a healthy disk returns no error", "%s: %v", what, err)
	}
}

// start starts the coordinators on what is in their logs.
func (w *txnWorld) start() {
	w.incarnation++
	w.up = true
	get := func(settings map[string]string) func(string) string {
		return func(key string) string { return settings[key] }
	}
	config, err := txn.ParseConfig(get(map[string]string{"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000", "transaction.state.log.load.buffer.size": "1000"}))
	groupConfig, groupErr := group.ParseConfig(get(map[string]string{"offsets.load.buffer.size": "1000"}))
	if err = cmp.Or(err, groupErr); err != nil {
		panic(err)
	}
	open := func(topic string) func(partition, epoch int32) (coordinator.Log, error) {
		return func(partition, epoch int32) (coordinator.Log, error) {
			for _, l := range w.state {
				if l.topic == topic && l.index == partition && l.epoch == epoch {
					return l.log, nil
				}
			}
			return nil, kafka.NotLeaderOrFollower
		}
	}
	incarnation := w.incarnation
	later := func(do func()) {
		w.after(w.between(time.Millisecond, 100*time.Millisecond), func() {
			if w.incarnation == incarnation {
				do()
				w.turn()
			}
		})
	}
	w.txns = txn.New(txn.Options{
		NodeID: 1, Config: config, Now: w.clock, Go: later, Log: slog.New(alarm{&w.stage}), Markers: w, Open: open(txn.Topic),
		ProducerID: func(context.Context) (int64, error) {
			w.nextID++
			return w.nextID, nil
		},
	})
	w.groups = group.New(group.Options{
		NodeID: 1, Config: groupConfig, Now: w.clock, Go: later, Log: slog.New(alarm{&w.stage}), Open: open(group.Topic),
		NewID: func() string { return "nobody" },
		Admit: func(id string, by coordinator.Producer, partition int32, _ bool, done func(error)) {
			w.admit(id, txn.Producer(by), kafka.TopicPartition{Topic: group.Topic, Partition: partition}, done)
		},
	})
	w.image = metadata.Empty()
	records := []wire.Message{
		&wire.FeatureLevelRecord{Name: metadata.TransactionVersionFeature, FeatureLevel: w.version()},
		&wire.TopicRecord{Name: txn.Topic, TopicID: kafka.TopicID{15: 1}}, &wire.TopicRecord{Name: group.Topic, TopicID: kafka.TopicID{15: 2}},
		&wire.TopicRecord{Name: outTopic, TopicID: kafka.TopicID{15: 3}}, &wire.TopicRecord{Name: inTopic, TopicID: kafka.TopicID{15: 4}},
		partitionRecord(kafka.TopicID{15: 4}, 0, 1, 0),
	}
	for _, p := range w.parts {
		records = append(records, partitionRecord(kafka.TopicID{15: 3}, p.Partition, 1, 0))
	}
	for _, l := range w.state {
		l.epoch++
		records = append(records, partitionRecord(l.id, l.index, 1, l.epoch))
	}
	w.publish(records...)
}

// version is the transaction.version of the run.
func (w *txnWorld) version() int16 {
	if w.classic {
		return 0
	}
	return 2
}

// admit asks whether a partition belongs to a transaction, or puts it there.
func (w *txnWorld) admit(id string, by txn.Producer, tp kafka.TopicPartition, done func(error)) {
	if !w.classic {
		w.txns.AddPartitions(id, by, []kafka.TopicPartition{tp}, 2, done)
		return
	}
	w.txns.Verify(id, by, []kafka.TopicPartition{tp}, func(errs []error, err error) {
		if err == nil {
			err = errs[0]
		}
		done(err)
	})
}

func (w *txnWorld) publish(records ...wire.Message) {
	d := metadata.NewDelta(w.image)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			panic(fmt.Sprintf("the simulator's own metadata: %v", err))
		}
	}
	w.image = d.Apply(w.image.Offset()+int64(len(records)), 1, 0)
	w.txns.Publish(w.image, d)
	w.groups.Publish(w.image, d)
	w.turn()
}

// turn turns the crank after whatever happened to the node: timers, and the disks.
func (w *txnWorld) turn() {
	if !w.up {
		return
	}
	w.ticks++
	mine := w.ticks
	for _, next := range []time.Time{w.txns.Tick(w.clock()), w.groups.Tick(w.clock())} {
		if !next.IsZero() {
			w.at(next.Sub(begun), func() {
				if w.ticks == mine {
					w.turn()
				}
			})
		}
	}
	for _, l := range w.state {
		w.sync(l)
	}
}

// sync lets the disk sync what a coordinator appended.
func (w *txnWorld) sync(l *txnLog) {
	if l.syncing || l.log.Waiting() == 0 {
		return
	}
	l.syncing = true
	log := l.log
	w.after(w.between(time.Millisecond, 20*time.Millisecond), func() {
		if l.log == log {
			l.syncing = false
			log.Commit(1 + w.roll(max(1, log.Waiting())))
			w.turn()
		}
	})
}

// next is the log as the next leader finds it.
func (w *txnWorld) next(l *txnLog) {
	l.log.Lose(w.roll(l.log.Waiting() + 1))
	l.log, l.syncing = l.log.Next(), false
	if w.chance(0.5) {
		w.cleanState(l)
	}
}

// crash takes the power away and brings it back.
func (w *txnWorld) crash() {
	w.logf("the node crashes")
	w.report.Crashes++
	w.incarnation++
	w.up = false
	for _, l := range w.state {
		w.next(l)
	}
	for _, p := range w.parts {
		p.mem = p.mem.CrashClone(vfs.CrashOptions{Rand: w.rng})
		log, err := commitlog.Open(p.options(), w.clock())
		w.must("open the log after the crash", err)
		if err != nil {
			return
		}
		p.log = log
		w.flush(p)
	}
	w.after(w.between(100*time.Millisecond, 4*time.Second), func() {
		w.logf("the node starts")
		w.start()
	})
}

// loseLeadership lets another node lead a partition of a coordinator, for a while.
func (w *txnWorld) loseLeadership(l *txnLog) {
	w.logf("the leadership of %s-%d is lost", l.topic, l.index)
	w.report.LostLeaderships++
	w.next(l)
	l.epoch++
	w.publish(partitionRecord(l.id, l.index, 2, l.epoch))
	incarnation := w.incarnation
	w.after(w.between(10*time.Millisecond, 3*time.Second), func() {
		if w.incarnation == incarnation && w.up {
			l.epoch++
			w.logf("the leadership of %s-%d is back", l.topic, l.index)
			w.publish(partitionRecord(l.id, l.index, 1, l.epoch))
		}
	})
}

func (w *txnWorld) flush(p *part) {
	if f, needed := p.log.BeginFlush(); needed {
		err := f.Sync()
		p.log.EndFlush(f, err)
		w.must("flush", err)
		p.floor = p.log.Flushed()
	}
}

// append appends to a partition, which calls taken, and answers when that is durable.
func (w *txnWorld) append(p *part, batch []byte, o commitlog.AppendOptions, taken func(), done func(error)) {
	info, err := p.log.Append(bytes.Clone(batch), o, w.clock())
	if err != nil {
		done(err)
		return
	}
	if !info.Duplicate {
		taken()
	}
	incarnation := w.incarnation
	w.after(w.between(time.Millisecond, 20*time.Millisecond), func() {
		if w.incarnation == incarnation {
			w.flush(p)
			done(nil)
		}
	})
}

// WriteMarker implements txn.MarkerWriter, as between brokers: what is sent may arrive late, and twice, and its answer never.
func (w *txnWorld) WriteMarker(m txn.Marker, partitions []kafka.TopicPartition, done func([]error)) {
	errs, left, incarnation := make([]error, len(partitions)), len(partitions), w.incarnation
	for i, tp := range partitions {
		arrived := func(err error) {
			if w.faultChance(0.1) {
				err = kafka.NotLeaderOrFollower
			}
			errs[i] = err
			if left--; left == 0 {
				done(errs)
				w.turn()
			}
		}
		write := func(heard func(error)) {
			w.after(w.between(time.Millisecond, 30*time.Millisecond), func() {
				if w.incarnation == incarnation {
					w.writeMarker(m, tp, heard)
					w.turn()
				}
			})
		}
		if w.bug == LosesMarker && w.chance(0.1) {
			arrived(nil)
			continue
		}
		write(arrived)
		if !w.classic && w.faultChance(0.1) {
			w.after(w.between(0, 5*time.Second), func() { write(func(error) {}) })
		}
	}
}

func (w *txnWorld) writeMarker(m txn.Marker, tp kafka.TopicPartition, done func(error)) {
	complete := func(err error) {
		w.logf("the marker of producer %d epoch %d, commit %t, in %s: %v", m.ProducerID, m.ProducerEpoch, m.Commit, tp, kafka.CodeOf(err))
		done(err)
	}
	if tp.Topic == group.Topic {
		marker := coordinator.Marker{Producer: coordinator.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch}, CoordinatorEpoch: m.CoordinatorEpoch, Commit: m.Commit || w.bug == CountsAborted}
		w.groups.WriteMarker(tp.Partition, marker, m.TransactionVersion, func(err error) {
			if err != nil && kafka.CodeOf(err) != kafka.InvalidProducerEpoch {
				err = kafka.NotLeaderOrFollower
			}
			complete(err)
		})
		return
	}
	m.Timestamp = w.clock().UnixMilli()
	w.append(w.parts[tp.Partition], record.AppendMarker(nil, 0, 0, m.Marker),
		commitlog.AppendOptions{Origin: commitlog.Coordinator, TransactionVersion: m.TransactionVersion}, func() {}, complete)
}

// plan plans the next fault, or the end of it.
func (w *txnWorld) plan() {
	w.after(w.between(200*time.Millisecond, 4*time.Second), func() {
		r := &w.report
		if r.Events >= minEvents && r.Crashes > 0 && r.LostLeaderships > 0 && r.Deaths > 0 && r.Committed > 0 && r.Aborted > 0 && r.Compactions > 0 || r.Events > 100*minEvents {
			w.endFaults()
			return
		}
		switch {
		case !w.up:
		case w.chance(0.2):
			w.crash()
		case w.chance(0.3):
			w.loseLeadership(pick(w, w.state))
		case w.chance(0.4):
			w.clean(pick(w, w.parts))
		default:
			pick(w, w.apps).replace()
		}
		w.plan()
	})
}

// endFaults ends the faults: a while later every application must have gone on and then, when they have stopped, nothing may be open.
func (w *txnWorld) endFaults() {
	w.logf("all is well from now on")
	w.chaos = false
	w.after(30*time.Second, func() { // what was delayed has come, and what was abandoned is aborted
		for _, a := range w.apps {
			a.before = a.committed
		}
		w.after(30*time.Second, func() {
			for _, a := range w.apps {
				if a.committed == a.before {
					w.fail("when everything has healed, every producer commits again", "%s committed nothing in the last 30 s; it is at %s", a.name, a.at)
				}
				a.stop = true
			}
			w.after(30*time.Second, func() {
				w.checkFinalState()
				w.events = events.Queue{}
			})
		})
	})
}
