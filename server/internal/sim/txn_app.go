package sim

import (
	"fmt"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// app is an application: a transactional id, a group, and the process that has them now, or believes so.
type app struct {
	w    *txnWorld
	name string
	// held is the newest producer that InitProducerId has given the transactional id to.
	held        txn.Producer
	inits       int // counts the arrivals of InitProducerId requests, and their responses
	open        int // of those, how many this incarnation of the node has not answered yet
	incarnation int
	processes   int
	committed   int // transactions
	before      int
	at          string // the request that it is sending
	stop        bool
}

// process is one run of an application. It may keep running after it has been replaced, without knowing that.
type process struct {
	a        *app
	w        *txnWorld
	number   int
	p        txn.Producer
	sequence map[int32]int32 // of the epoch
	serial   int             // of its transaction
	position int             // in the input
	over     bool
	began    time.Duration // when its transaction did
	inits    int           // of the application, when it got the transactional id; -1: another request for it was still under way
}

func (a *app) start() {
	a.processes++
	p := &process{a: a, w: a.w, number: a.processes}
	p.init()
}

// replace starts another process; the old one is dead, or not.
func (a *app) replace() {
	a.w.logf("%s: process %d is taken for dead", a.name, a.processes)
	a.w.report.Deaths++
	a.start()
}

// reply answers a request. The process takes in what the answer says when it hears it, if it does.
type reply func(err error, take func())

func nothing() {}

// call sends a request until it is answered for good. The request may arrive late, twice, or not at all, and so may the answer.
func (p *process) call(what string, request func(reply), then func(error)) {
	w := p.w
	if p.number == p.a.processes {
		p.a.at = what
	}
	responded := false
	respond := func(err error, take func()) {
		if responded || p.over {
			return
		}
		responded = true
		take()
		switch code := kafka.CodeOf(err); code {
		case kafka.RequestTimedOut, kafka.CoordinatorLoadInProgress, kafka.CoordinatorNotAvailable, kafka.NotCoordinator, kafka.ConcurrentTransactions, kafka.NotLeaderOrFollower, kafka.UnstableOffsetCommit:
			w.after(w.between(10*time.Millisecond, 200*time.Millisecond), func() { p.call(what, request, then) })
		default:
			w.logf("%s/%d %s: %s", p.a.name, p.number, what, code)
			then(err)
		}
	}
	deliver := func() {
		if !w.up {
			return
		}
		incarnation := w.incarnation
		request(func(err error, take func()) {
			if w.incarnation == incarnation && !w.faultChance(0.03) {
				w.after(w.between(time.Millisecond, 10*time.Millisecond), func() { respond(err, take) })
			}
		})
		w.turn()
	}
	delay := w.between(time.Millisecond, 20*time.Millisecond)
	if !w.classic && w.faultChance(0.05) {
		delay = w.between(0, 10*time.Second)
	}
	if !w.faultChance(0.03) {
		w.after(delay, deliver)
	}
	if !w.classic && w.faultChance(0.03) {
		w.after(w.between(0, 10*time.Second), deliver)
	}
	w.after(3*time.Second, func() { respond(kafka.RequestTimedOut, nothing) })
}

func older(a, b txn.Producer) bool { return a.ID < b.ID || a.ID == b.ID && a.Epoch < b.Epoch }

// heard evaluates that something was taken from this process.
func (p *process) heard(what string, by txn.Producer, err error) {
	if held := p.a.held; err == nil && older(by, held) {
		p.w.fail("nothing is taken from an older producer", "%s of %s/%d as %v, but %v has the transactional id", what, p.a.name, p.number, by, held)
	}
}

// as is the producer that a request names.
func (p *process) as() txn.Producer {
	if p.w.bug == TakesOldEpochs && older(p.p, p.a.held) {
		return p.a.held
	}
	return p.p
}

// die ends a process that was fenced, and starts another unless it has a successor.
func (p *process) die(err error) {
	p.w.logf("%s/%d gives up: %v", p.a.name, p.number, kafka.CodeOf(err))
	if kafka.CodeOf(err) == kafka.ProducerFenced && p.inits == p.a.inits && p.w.now-p.began < txnTimeout {
		p.w.fail("the newest producer of a transactional id is not fenced", "%s/%d, which is %v, was, %v after its transaction began", p.a.name, p.number, p.p, p.w.now-p.began)
	}
	p.over = true
	if p.number == p.a.processes {
		p.w.after(p.w.between(10*time.Millisecond, time.Second), func() {
			if p.number == p.a.processes {
				p.a.start()
			}
		})
	}
}

func (p *process) init() {
	p.call("init", func(respond reply) {
		if p.a.incarnation != p.w.incarnation {
			p.a.incarnation, p.a.open = p.w.incarnation, 0
		}
		p.a.inits++
		p.a.open++
		p.w.txns.InitProducerID(p.a.name, int32(txnTimeout.Milliseconds()), nil, func(given txn.Producer, err error) {
			p.a.open--
			if err == nil {
				p.a.held = given
				p.a.inits++ // of two that come at once the one that is answered last has the id
			}
			inits := p.a.inits
			if p.a.open > 0 {
				inits = -1
			}
			respond(err, func() { p.p, p.sequence, p.inits = given, map[int32]int32{}, inits })
		})
	}, func(err error) {
		if err != nil {
			p.die(err)
			return
		}
		p.find()
	})
}

// find asks where the application is.
func (p *process) find() {
	p.call("position", func(respond reply) {
		p.w.groups.OffsetFetch(&wire.OffsetFetchRequestGroups{GroupID: p.a.name, MemberEpoch: -1, Topics: []wire.OffsetFetchRequestGroupsTopics{{Name: inTopic, PartitionIndexes: []int32{0}}}}, true,
			func(r *wire.OffsetFetchResponseGroups, err error) {
				at := 0
				if err == nil {
					one := r.Topics[0].Partitions[0]
					if one.ErrorCode != kafka.None {
						err = one.ErrorCode
					} else if at = max(0, int(one.CommittedOffset)); at > 0 {
						p.w.checkMeant(p.a.name, *one.Metadata)
					}
				}
				respond(err, func() { p.position = at })
			})
	}, func(err error) {
		if err != nil {
			p.die(err)
			return
		}
		p.begin()
	})
}

// begin begins a transaction, after a while.
func (p *process) begin() {
	if p.a.stop {
		return
	}
	w := p.w
	think := 300 * time.Millisecond
	if !w.chaos {
		think = 3 * time.Second
	}
	w.after(w.between(0, think), func() {
		w.serial++
		p.serial, p.began = w.serial, w.now
		p.write(p.position, p.position+1+w.roll(4))
	})
}

// write writes the numbers from one to another, and then says how far it is.
func (p *process) write(next, end int) {
	if next == end {
		p.commit(end)
		return
	}
	to := pick(p.w, p.w.parts)
	p.announce(to.TopicPartition, func() { p.send(to, next, end) })
}

// announce puts a partition into the transaction before it is written to, as classic producers do.
func (p *process) announce(tp kafka.TopicPartition, then func()) {
	if !p.w.classic {
		then()
		return
	}
	by, mine := p.as(), p.p
	p.call("announce "+tp.String(), func(respond reply) {
		p.w.txns.AddPartitions(p.a.name, by, []kafka.TopicPartition{tp}, 0, func(err error) {
			p.heard("a partition", mine, err)
			respond(err, nothing)
		})
	}, func(err error) {
		if err != nil {
			p.die(err)
			return
		}
		then()
	})
}

// send writes one number.
func (p *process) send(to *part, next, end int) {
	o := record.NewBuilderOptions()
	by := p.as()
	o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = by.ID, by.Epoch, p.sequence[to.Partition], true
	b := record.NewBuilder(o)
	// Each number gets a unique key, so that the cleaner keeps it. All records of the application's progress share one key.
	value := fmt.Appendf(nil, "%s %d %d", p.a.name, next, p.serial)
	for _, key := range []string{fmt.Sprintf("%s %d", p.a.name, next), p.a.name} {
		b.Append(record.Record{Timestamp: p.w.clock().UnixMilli(), Key: []byte(key), Value: value})
	}
	batch, mine := b.Build(nil), p.p
	p.call(fmt.Sprintf("write %d to %d", next, to.Partition), func(respond reply) {
		p.w.produce(p.a.name, by, to, batch, func() { p.heard("a record", mine, nil) }, func(err error) { respond(err, nothing) })
	}, func(err error) {
		if err != nil {
			p.die(err)
			return
		}
		p.sequence[to.Partition] += 2
		p.write(next+1, end)
	})
}

// produce is what a broker does with a transactional batch of a producer that adds partitions by writing to them.
func (w *txnWorld) produce(id string, by txn.Producer, to *part, batch []byte, taken func(), done func(error)) {
	h, err := record.ParseHeader(batch)
	if err != nil {
		panic(err)
	}
	guard, err := to.log.BeginVerification(&h, !w.classic, w.clock())
	early := kafka.CodeOf(err) == kafka.ConcurrentTransactions
	if err != nil && !early {
		done(err)
		return
	}
	incarnation := w.incarnation
	write := func() {
		w.append(to, batch, commitlog.AppendOptions{Origin: commitlog.Client, ProduceVersion: 12, VerifyTransaction: true, Guard: guard}, taken, done)
	}
	if guard == commitlog.NoGuard && !early {
		write()
		return
	}
	w.admit(id, by, to.TopicPartition, func(err error) {
		if err != nil {
			done(err)
			return
		}
		pause := time.Duration(0)
		if w.faultChance(0.1) { // the answer of the coordinator, or this goroutine, takes its time
			pause = w.between(0, 12*time.Second)
		}
		w.after(pause, func() {
			if w.incarnation != incarnation {
				return
			}
			if early {
				if guard, err = to.log.BeginVerification(&h, !w.classic, w.clock()); err != nil {
					done(err)
					return
				}
			}
			write()
		})
	})
}

// commit commits how far the application is, as part of the transaction.
func (p *process) commit(end int) {
	p.announce(kafka.TopicPartition{Topic: group.Topic}, func() { p.commitOffset(end) })
}

func (p *process) commitOffset(end int) {
	by, mine, text := p.as(), p.p, strconv.Itoa(p.serial)
	p.call(fmt.Sprintf("offset %d", end), func(respond reply) {
		request := wire.NewTxnOffsetCommitRequest()
		request.TransactionalID, request.GroupID, request.ProducerID, request.ProducerEpoch = p.a.name, p.a.name, by.ID, by.Epoch
		request.Topics = []wire.TxnOffsetCommitRequestTopics{{Name: inTopic, Partitions: []wire.TxnOffsetCommitRequestPartitions{{CommittedOffset: int64(end), CommittedLeaderEpoch: -1, CommittedMetadata: &text}}}}
		p.w.groups.TxnOffsetCommit(request, map[bool]int16{true: 4, false: 5}[p.w.classic], func(r *wire.TxnOffsetCommitResponse, err error) {
			if err == nil && r.Topics[0].Partitions[0].ErrorCode != kafka.None {
				err = r.Topics[0].Partitions[0].ErrorCode
			}
			p.heard("an offset", mine, err)
			respond(err, nothing)
		})
	}, func(err error) {
		if err != nil {
			p.die(err)
			return
		}
		p.end(end)
	})
}

// end ends the transaction, one way or the other.
func (p *process) end(end int) {
	commits := p.w.chance(0.7)
	if commits {
		p.w.meant[p.serial] = true
	}
	by, mine := p.as(), p.p
	p.call(fmt.Sprintf("end of %d, commit %t", p.serial, commits), func(respond reply) {
		p.w.txns.EndTxn(p.a.name, by, commits, p.w.version(), func(given txn.Producer, err error) {
			p.heard("the end of a transaction", mine, err)
			respond(err, func() {
				if err == nil && !p.w.classic {
					p.p, p.sequence = given, map[int32]int32{}
				}
			})
		})
	}, func(err error) {
		if err != nil {
			p.die(err)
			return
		}
		if !commits {
			p.w.report.Aborted++
			p.find()
			return
		}
		p.w.report.Committed++
		p.a.committed++
		p.position = end
		if !p.w.classic && p.w.chance(0.1) {
			p.abandon()
			return
		}
		p.begin()
	})
}

// abandon aborts a transaction that has written nothing, right after the last one.
func (p *process) abandon() {
	p.began = p.w.now
	by, mine := p.as(), p.p
	p.call("abort of nothing", func(respond reply) {
		p.w.txns.EndTxn(p.a.name, by, false, 2, func(given txn.Producer, err error) {
			p.heard("the end of a transaction", mine, err)
			respond(err, func() {
				if err == nil {
					p.p, p.sequence = given, map[int32]int32{}
				}
			})
		})
	}, func(err error) {
		if err != nil {
			p.die(err)
			return
		}
		p.begin()
	})
}
