package production

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	paymentsTopic     = "shop.payments" // the key is the payment's number
	paymentPartitions = 3
	paymentProduct    = "payment" // the value of every payment, and so the key of its total
	accountingGroup   = "shop.accounting"

	paymentPause  = 200 * time.Millisecond
	unknownOffset = -1
)

// delivery says which regions must have a payment.
type delivery int

const (
	sent         delivery = iota // it may or may not be stored
	acknowledged                 // only the loss of its region may lose it
	replicated                   // both regions were seen to have it, so nothing may lose it
	stranded                     // it was missing after a failover, so only the lost region may have it
	discarded                    // no region may have it
)

// progress says what accountingGroup has done with a payment.
type progress int

const (
	unread    progress = iota // no committed offset may be past it
	processed                 // an unplanned failover may deliver it again
	committed                 // it must not be delivered again
)

type payment struct {
	region   *region
	offset   int64 // from the acknowledgement
	delivery delivery
	progress progress
}

// offsetPromise says where a copy has its records.
type offsetPromise int

const (
	sameOffsets offsetPromise = iota
	newOffsets
)

// payments is a producer and a consumer group that never pause, and an account of what they were told. The checks compare the regions
// with that account, and not with each other.
type payments struct {
	t       *testing.T
	offsets offsetPromise

	mu      sync.Mutex
	account []payment // by number

	stopProducer, stopConsumer func()
	disconnect                 context.CancelFunc // ends the clients' requests
}

func (p *payments) snapshot() []payment {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.account)
}

func (p *payments) update(number int, change func(*payment)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.account[number])
}

// repeat calls step with a pause until stop is called, which waits for the last call. The context of step ends when stop is called.
func repeat(t *testing.T, pause time.Duration, step func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			step(ctx)
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (p *payments) start(r *region) {
	connected, disconnect := context.WithCancel(p.t.Context())
	p.disconnect = disconnect
	producer := r.connect(shopUser, kgo.WithContext(connected), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	consumer := r.connect(shopUser, kgo.WithContext(connected), kgo.ConsumerGroup(accountingGroup), kgo.ConsumeTopics(paymentsTopic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.AutoCommitInterval(time.Second), kgo.SessionTimeout(20*time.Second))
	// A request in flight ends only when its client is closed.
	context.AfterFunc(connected, producer.Close)
	context.AfterFunc(connected, consumer.Close)
	p.stopProducer = repeat(p.t, paymentPause, func(context.Context) { p.pay(connected, r, producer) })
	stopPolling := repeat(p.t, paymentPause, func(ctx context.Context) { consumer.PollFetches(ctx).EachRecord(p.process) })
	p.stopConsumer = func() {
		stopPolling()
		if connected.Err() == nil {
			require(p.t, consumer.CommitUncommittedOffsets(connected))
			require(p.t, consumer.LeaveGroupContext(connected))
		}
	}
}

func (p *payments) pay(ctx context.Context, r *region, producer *kgo.Client) {
	p.mu.Lock()
	number := len(p.account)
	p.account = append(p.account, payment{region: r, offset: unknownOffset})
	p.mu.Unlock()
	record := &kgo.Record{Topic: paymentsTopic, Partition: int32(number % paymentPartitions), Key: fmt.Append(nil, number),
		Value: []byte(paymentProduct)}
	if err := producer.ProduceSync(ctx, record).FirstErr(); err != nil {
		if ctx.Err() == nil {
			p.t.Errorf("payment %d has failed in %s: %v", number, r.name, err)
		}
		return
	}
	p.update(number, func(one *payment) {
		one.offset = record.Offset
		one.delivery = max(one.delivery, acknowledged)
	})
}

func (p *payments) process(record *kgo.Record) {
	p.update(must(strconv.Atoi(string(record.Key))), func(one *payment) {
		if one.progress == committed {
			p.t.Errorf("%s has read payment %s again, although its offset was committed and replicated", accountingGroup, record.Key)
		}
		one.progress = max(one.progress, processed)
	})
}

// abandon ends the clients of a lost region, without a last commit.
func (p *payments) abandon() {
	p.disconnect()
	p.stopProducer()
	p.stopConsumer()
}

// stopWithBacklog ends the clients for a planned failover, which must deliver the unread payments and repeat no other.
func (p *payments) stopWithBacklog(r *region) {
	p.stopConsumer()
	p.awaitMore(r)
	p.stopProducer()
	p.disconnect()
	for number, one := range p.snapshot() {
		if one.progress == processed {
			p.update(number, func(one *payment) { one.progress = committed })
		}
	}
}

// awaitMore returns when each partition has acknowledged a payment that was sent after the call.
func (p *payments) awaitMore(r *region) {
	last := len(p.snapshot()) + paymentPartitions - 1
	r.await("payments are acknowledged", func() error {
		if account := p.snapshot(); len(account) <= last || account[last].delivery == sent {
			return fmt.Errorf("payment %d is not", last)
		}
		return nil
	})
}

// read returns the offset of each payment that a region has. It fails at a record that is surplus, misplaced or out of order.
func (p *payments) read(r *region) map[int]int64 {
	p.t.Helper()
	type sequence struct {
		partition int
		origin    *region
	}
	offsets, latest := map[int]int64{}, map[sequence]int{}
	records := r.committed(paymentsTopic, `%p:%o:%k\n`)
	account := p.snapshot()
	for _, record := range records {
		var partition, number int
		var offset int64
		must(fmt.Sscanf(record, "%d:%d:%d", &partition, &offset, &number))
		one := account[number]
		_, duplicate := offsets[number]
		var problem string
		switch {
		case duplicate:
			problem = "is a duplicate"
		case one.delivery == discarded, one.delivery == stranded && one.region != r:
			problem = "was lost at a failover"
		case partition != number%paymentPartitions:
			problem = "is in another partition"
		case number < latest[sequence{partition, one.region}]:
			problem = "is out of order"
		case p.offsets == sameOffsets && one.offset != unknownOffset && one.offset != offset:
			problem = fmt.Sprint("was acknowledged at the offset ", one.offset)
		}
		if problem != "" {
			p.t.Fatalf("payment %d at the offset %d of partition %d in %s %s", number, offset, partition, r.name, problem)
		}
		offsets[number] = offset
		latest[sequence{partition, one.region}] = number
	}
	return offsets
}

// behind returns the payments that precede a group's committed offsets in a region.
func (p *payments) behind(r *region, group string, offsets map[int]int64) (numbers []int, _ error) {
	admin := kadm.NewClient(r.connect("admin"))
	defer admin.Close()
	fetched, err := admin.FetchOffsets(r.ctx, group)
	for number, offset := range offsets {
		if position, ok := fetched.Lookup(paymentsTopic, int32(number%paymentPartitions)); ok && offset < position.At {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, errors.Join(err, fetched.Error())
}

// checkGroup fails if accountingGroup would skip a payment in a region. What precedes its offsets there must never be delivered again.
func (p *payments) checkGroup(r *region, offsets map[int]int64) error {
	numbers, err := p.behind(r, accountingGroup, offsets)
	account := p.snapshot()
	for _, number := range numbers {
		if account[number].progress == unread {
			p.t.Fatalf("the offsets of %s in %s skip payment %d", accountingGroup, r.name, number)
		}
		p.update(number, func(one *payment) { one.progress = committed })
	}
	return err
}

// awaitReplicated returns when a region has all payments that were acknowledged before the call, and offsets that
// both groups have committed after it.
func (p *payments) awaitReplicated(r *region) {
	before := p.snapshot()
	r.retry(shopUser, "topic describe", paymentsTopic)
	var offsets map[int]int64
	r.await(r.name+" has the payments and the offsets of their groups", func() error {
		offsets = p.read(r)
		for number, one := range before {
			if _, has := offsets[number]; !has && (one.delivery == acknowledged || one.delivery == replicated) {
				return fmt.Errorf("it lacks payment %d", number)
			}
		}
		for _, group := range []string{accountingGroup, counterID} {
			numbers, err := p.behind(r, group, offsets)
			if err != nil {
				return err
			}
			for number := len(before); number < len(before)+paymentPartitions; number++ {
				if !slices.Contains(numbers, number) {
					return fmt.Errorf("%s is not past payment %d", group, number)
				}
			}
		}
		return p.checkGroup(r, offsets)
	})
	for number := range offsets {
		p.update(number, func(one *payment) { one.delivery = replicated })
	}
}

// checkFailover requires that a promoted region lacks only the last payments of each partition, and notes which those are.
func (p *payments) checkFailover(r *region) {
	offsets := p.read(r)
	var ended [paymentPartitions]bool
	lost := 0
	for number, one := range p.snapshot() {
		_, has := offsets[number]
		switch partition := number % paymentPartitions; {
		case one.delivery == discarded:
		case has && ended[partition]:
			p.t.Fatalf("%s has payment %d, but lacks an earlier one of its partition", r.name, number)
		case has:
			p.update(number, func(one *payment) { one.delivery = replicated })
		case one.delivery == replicated:
			p.t.Fatalf("%s has lost payment %d, which it had before the failover", r.name, number)
		default:
			ended[partition] = true
			p.update(number, func(one *payment) { one.delivery = stranded })
			if one.delivery == acknowledged {
				lost++
			}
		}
	}
	if lost == 0 {
		p.t.Fatal("the failover has lost no payment, so the regions were not cut apart")
	}
	r.await(r.name+" has the offsets", func() error { return p.checkGroup(r, offsets) })
	p.t.Logf("%s has %d payments, and lacks the last %d that were acknowledged", r.name, len(offsets), lost)
}

// checkStranded requires that a region which has returned intact has all payments that it has acknowledged. Those that only this
// region has get the given state.
func (p *payments) checkStranded(r *region, next delivery) {
	offsets := p.read(r)
	for number, one := range p.snapshot() {
		_, has := offsets[number]
		switch {
		case one.delivery != stranded:
		case has:
			p.update(number, func(one *payment) { one.delivery = next })
		case one.offset != unknownOffset:
			p.t.Fatalf("%s has returned without payment %d, which it had acknowledged", r.name, number)
		default:
			p.update(number, func(one *payment) { one.delivery = discarded })
		}
	}
}

// discardStranded gives up the payments that only the lost region had.
func (p *payments) discardStranded() {
	for number, one := range p.snapshot() {
		if one.delivery == stranded {
			p.update(number, func(one *payment) { one.delivery = discarded })
		}
	}
}
