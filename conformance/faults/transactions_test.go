package faults_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// copied is the topic that gets a copy of each record of topic, in the partition of the same number.
const copied = "copied"

// copies is a group that copies topic to copied, exactly once, and a reader of the committed copies.
type copies struct {
	stop      context.CancelFunc
	copiers   sync.WaitGroup
	reader    sync.WaitGroup
	committed atomic.Int64 // copies that the reader got
	sessions  atomic.Int64
	errs      chan error
}

func (c *cluster) copy(seed uint64) *copies {
	x := &copies{errs: make(chan error, 1)}
	ctx, stop := context.WithCancel(c.t.Context())
	x.stop = func() {
		stop()
		x.copiers.Wait()
		x.reader.Wait()
	}
	c.t.Cleanup(func() {
		x.stop()
		reportLeft(c.t, x.errs)
	})
	for i := range 2 {
		dice := rand.New(rand.NewPCG(seed, uint64(2+i)))
		x.copiers.Go(func() {
			for ctx.Err() == nil {
				x.sessions.Add(1)
				err := c.transact(ctx, fmt.Sprint("copier-", i), dice)
				if ctx.Err() == nil {
					c.t.Logf("        copier %d begins anew: %v", i, err)
				}
			}
		})
	}
	x.reader.Go(func() {
		if err := c.readCopies(ctx, &x.committed, nil); err != nil && ctx.Err() == nil {
			x.errs <- err
		}
	})
	return x
}

// transact copies in transactions, a tenth of which it aborts, until the client does not know how a transaction ended. Then the offset to go
// on from is known to the cluster alone, so that the next session must ask for it.
func (c *cluster) transact(ctx context.Context, id string, dice *rand.Rand) error {
	session, err := kgo.NewGroupTransactSession(c.options(kgo.TransactionalID(id), kgo.TransactionTimeout(4*time.Second), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.SessionTimeout(3*time.Second), kgo.HeartbeatInterval(500*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer session.Close()
	defer context.AfterFunc(ctx, session.Close)() // where the test fails, no node may be left to answer
	for ctx.Err() == nil {
		fetches := session.PollRecords(ctx, 5000)
		if fetches.NumRecords() == 0 {
			continue
		}
		if err := session.Begin(); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		produced := kgo.AbortingFirstErrPromise(session.Client())
		fetches.EachRecord(func(r *kgo.Record) {
			session.Produce(ctx, &kgo.Record{Topic: copied, Partition: r.Partition, Value: r.Value}, produced.Promise())
		})
		commit := produced.Err() == nil && dice.IntN(10) > 0
		if _, err := session.End(ctx, kgo.TransactionEndTry(commit)); err != nil {
			return fmt.Errorf("end: %w", err)
		}
	}
	return ctx.Err()
}

// readCopies reads the committed copies and counts them in read, until each partition has as many as it should, or for ever. A partition must
// have them in the order of what they were copied from, once each.
func (c *cluster) readCopies(ctx context.Context, read *atomic.Int64, until *[partitions]int64) error {
	client := c.client(kgo.ConsumeTopics(copied), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	var next [partitions]int64
	for until == nil || next != *until {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("the committed copies end at %v: %w", next, ctx.Err())
		}
		var errs []error
		fetches.EachRecord(func(r *kgo.Record) {
			if n := numberOf(r); n != next[r.Partition] && errs == nil {
				errs = append(errs, fmt.Errorf("partition %d of the copies has record %d at offset %d, where %d must follow", r.Partition, n, r.Offset, next[r.Partition]))
			}
			next[r.Partition]++
		})
		if err := errors.Join(errs...); err != nil {
			return err
		}
		read.Add(int64(fetches.NumRecords()))
	}
	return nil
}

// goesOn waits until transactions are committed again.
func (x *copies) goesOn(t *testing.T) {
	t.Helper()
	before := x.committed.Load()
	await(t, "transactions are committed", func() bool {
		x.judge(t)
		return x.committed.Load() > before
	})
}

// judge ends the test if the reader found something wrong.
func (x *copies) judge(t *testing.T) {
	t.Helper()
	select {
	case err := <-x.errs:
		t.Fatal(err)
	default:
	}
}

// check waits until all records are copied, and no transaction is open. Then it reads the copies again.
func (x *copies) check(t *testing.T, c *cluster, w *work) {
	last, since := x.committed.Load(), time.Now()
	for last < w.written.Load() {
		time.Sleep(50 * time.Millisecond)
		x.judge(t)
		if now := x.committed.Load(); now != last {
			last, since = now, time.Now()
		} else if time.Since(since) > 2*time.Minute {
			t.Fatalf("%d of %d records were copied, and none within the last two minutes", last, w.written.Load())
		}
	}
	x.stop()
	client := c.client()
	defer client.Close()
	admin := kadm.NewClient(client)
	var open string
	defer func() {
		if open != "" {
			t.Log(open)
		}
	}()
	await(t, "all transactions end", func() bool {
		for _, name := range []string{copied, "__consumer_offsets"} {
			stable, err := admin.ListCommittedOffsets(t.Context(), name)
			if err == nil {
				err = stable.Error()
			}
			ends, endsErr := admin.ListEndOffsets(t.Context(), name)
			if err := errors.Join(err, endsErr); err != nil {
				open = err.Error()
				return false
			}
			for p, end := range ends[name] {
				if at, ok := stable.Lookup(name, p); !ok || end.Err != nil || at.Offset != end.Offset {
					open = fmt.Sprintf("partition %d of %s ends at %d, and is stable up to %d", p, name, end.Offset, at.Offset)
					return false
				}
			}
		}
		open = ""
		return true
	})
	var until [partitions]int64
	for p := range until {
		until[p] = w.next[p].Load()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var again atomic.Int64
	if err := c.readCopies(ctx, &again, &until); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d records were copied exactly once, in %d sessions", again.Load(), x.sessions.Load())
}
