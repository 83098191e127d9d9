package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/mirror"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// keepWriting produces four records per round trip to the topic t, until the test ends.
func (s *site) keepWriting(headers ...kgo.RecordHeader) {
	ctx, cancel := context.WithCancel(s.w.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for ctx.Err() == nil {
			s.client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("busy"), Headers: headers})
			time.Sleep(roundTrip / 4)
		}
	})
	s.w.Cleanup(func() {
		cancel()
		writing.Wait()
	})
}

// beginTransaction writes one record to the topic t, and returns what ends its transaction.
func (s *site) beginTransaction(id string) (end func(kgo.TransactionEndTry)) {
	producer := s.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	s.w.must(producer.BeginTransaction())
	s.w.must(producer.ProduceSync(s.w.Context(), &kgo.Record{Topic: "t", Value: []byte(id)}).FirstErr())
	return func(how kgo.TransactionEndTry) {
		if err := producer.EndTransaction(s.w.Context(), how); err != nil {
			s.w.Error(err)
		}
	}
}

// outcome promotes B, and summarizes why that is refused, and what is only noted.
func (w *world) outcome(options mirror.PromoteOptions) string {
	w.Helper()
	options.Wait = 5 * time.Second
	took, err := w.runner.PromoteWith(w.Context(), "B", options)
	w.must(err)
	words := []string{"ready"}
	if took.Missing() > 0 {
		words = []string{"refused"}
	}
	for _, f := range took.Flows {
		w.must(f.Doubt())
		if f.Records > 0 {
			words = append(words, f.Source+" is ahead")
		}
	}
	for _, f := range took.Upstream {
		if len(f.Transactions) > 0 {
			words = append(words, f.Source+" has a transaction")
		}
	}
	for _, m := range took.Mismatches {
		if m.Target != "B" && m.Aspect == mirror.AspectRecords {
			words = append(words, m.Source+" is unknown")
		}
	}
	for _, l := range took.Late {
		words = append(words, l.Source+" writes")
	}
	return strings.Join(words, ", ")
}

func TestPromoteInBusyRegions(t *testing.T) {
	const (
		pair = "A->B B->A"
		mesh = "A->B B->A C->B B->C A->C C->A"
		ring = "A->B B->C C->A"
	)
	t.Parallel()
	drawn := testrun.Sample(t, 3)
	for name, c := range map[string]struct {
		flows, writers, stillWriting, lost string
		connectors                         bool
		header                             string // of the writers' records
		want                               string
	}{
		"the promoted region writes":             {flows: pair, writers: "B", want: "ready"},
		"the promoted region writes, connectors": {flows: pair, writers: "B", connectors: true, want: "ready"},
		"a forgotten producer":                   {flows: pair, writers: "A B", want: "refused, A writes"},
		"a forgotten producer, connectors":       {flows: pair, writers: "A", connectors: true, want: "refused, A writes"},
		"an application that copies headers":     {flows: pair, writers: "A", header: "1/B/t/0/0/00", want: "refused, A writes"},
		"the source's own clients":               {flows: pair, writers: "A B", stillWriting: "A", want: "ready, A writes"},
		"the source's own clients, connectors":   {flows: pair, writers: "A", stillWriting: "A", connectors: true, want: "ready, A writes"},
		"a third region":                         {flows: mesh, writers: "C", want: "refused, C writes"},
		"a third region that is named":           {flows: mesh, writers: "B C", stillWriting: "C", want: "ready, C writes"},
		"a forgotten producer beside it":         {flows: mesh, writers: "A C", stillWriting: "C", want: "refused, A writes, C writes"},
		"a third region after a loss":            {flows: mesh, writers: "B C", lost: "A", want: "ready, C writes"},
		"a loss, and the flag names another":     {flows: mesh, writers: "C", stillWriting: "B", lost: "A", want: "refused, C writes"},
		"a ring returns the region's own":        {flows: ring, writers: "B", want: "ready"},
		"a ring brings those of another":         {flows: ring, writers: "C", want: "refused, A is ahead, C writes"},
		"a ring whose other region is named":     {flows: ring, writers: "C", stillWriting: "C", want: "ready, C writes"},
		"a ring whose other region is lost":      {flows: ring, writers: "B", lost: "C", want: "ready, C is unknown"},
	} {
		if !drawn() {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				clusters := "A,B"
				if c.flows != pair {
					clusters = "A,B,C"
				}
				w := newWorld(t, map[string]string{"clusters": clusters})
				w.set(fmt.Sprint("provenance.header.enable=", !c.connectors), "emit.heartbeats.enabled=false")
				for flow := range strings.FieldsSeq(c.flows) {
					w.set(flow + ".enabled=true")
				}
				for _, s := range w.sites {
					s.CreateTopic("t", 1)
				}
				w.sites["A"].write("t", 10)
				w.separate(line{far: "A"})
				w.run()
				if c.lost != "" {
					w.sites[c.lost].StopNode(1)
				}
				var headers []kgo.RecordHeader
				if c.header != "" {
					headers = []kgo.RecordHeader{{Key: provenance.Header, Value: []byte(c.header)}}
				}
				for writer := range strings.FieldsSeq(c.writers) {
					w.sites[writer].keepWriting(headers...)
				}
				time.Sleep(10 * roundTrip)
				w.is("the promotion", w.outcome(mirror.PromoteOptions{StillWriting: strings.Fields(c.stillWriting)}), c.want)
			})
		})
	}
}

func TestPromoteWaitsForOpenTransactions(t *testing.T) {
	prepare := func(p *pair) (end func(kgo.TransactionEndTry)) {
		p.run("")
		end = p.a.beginTransaction("stopped")
		p.a.write("t", 100)
		return end
	}
	const named = `[t-0: the transaction "stopped" is open at offset 10, and holds back up to 101 records]`
	inModes(t, map[string]func(*pair){
		"it stays open": func(p *pair) {
			prepare(p)
			flows, err := p.runner.Status(p.Context())
			p.must(err)
			p.is("the lag", flows[0].Records, "0")
			p.is("the status", flows[0].Transactions, named)
			verified, err := p.runner.Verify(p.Context())
			p.must(err)
			p.is("the verification", verified[0].Transactions, named)
			took, err := p.runner.Promote(p.Context(), "B", time.Second)
			p.must(err)
			p.is("the missing records", took.Missing(), "101")
			p.is("the promotion", took.Flows[0].Transactions, named)
			p.is("the promotion that accepts it", p.outcome(mirror.PromoteOptions{AcceptOpenTransactions: true}), "ready")
		},
		"it ends": func(p *pair) {
			end := prepare(p)
			p.runner.Waiting = func(reason string) {
				if strings.Contains(reason, `"stopped"`) {
					end(kgo.TryAbort)
				}
			}
			p.promote(p.b)
			p.is("the copies", len(p.b.records(p.copy)), "110")
		},
		"its id is hidden": func(p *pair) {
			prepare(p)
			p.a.grant(deny(kmsg.ACLOperationAll, kmsg.ACLResourceTypeTransactionalId, "stopped"))
			flows, err := p.runner.Status(p.Context())
			p.must(err)
			p.is("the status", flows[0].Transactions, strings.Replace(named, `the transaction "stopped"`, "a transaction", 1))
		},
		"it goes on to write a new topic": func(p *pair) {
			end := prepare(p)
			p.runner.Waiting = func(string) {
				p.a.CreateTopic("new", 1)
				p.a.write("new", 1)
				end(kgo.TryCommit)
			}
			took, err := p.runner.Promote(p.Context(), "B", 10*time.Second)
			p.must(err)
			p.is("the late records", took.Late, "[clients of A have written to new-0 since it ended at offset 0]")
			p.is("the missing records", took.Missing(), "1")
		},
	}, "connectors", "provenance")
}

func TestPromoteWaitsForTheFlowsUpstreamInARing(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for onward, want := range map[string]string{"t": "refused, C has a transaction", "other": "ready"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, map[string]string{"clusters": "A,B,C"})
			for _, s := range w.sites {
				s.CreateTopic("t", 1)
				s.CreateTopic("other", 1)
			}
			w.sites["A"].write("other", 1)
			w.run("provenance.header.enable=true", "A->B.enabled=true", "B->C.enabled=true", "C->A.enabled=true", "A->B.topics="+onward)
			end := w.sites["C"].beginTransaction("stopped")
			w.sites["C"].write("t", 100)
			w.is("the promotion", w.outcome(mirror.PromoteOptions{}), want)
			end(kgo.TryAbort)
			w.promote(w.sites["B"])
			if onward == "t" {
				w.is("the copies", len(w.sites["B"].records("t")), "100")
			}
		})
	}
}

func TestAStoppedUpstreamFlowBlocksOnlyWithRecordsThatTheRegionLacks(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, map[string]string{"clusters": "A,B,C"})
		for _, s := range w.sites {
			s.CreateTopic("t", 1)
			s.write("t", 1)
		}
		w.run("provenance.header.enable=true", "A->B.enabled=true", "B->C.enabled=true", "C->A.enabled=true")
		w.stop()
		w.stop = begin(t, &mirror.Runner{Layout: w.runner.Layout, Targets: []string{"B", "C"}, Client: w.options, Log: w.log()})
		w.sites["A"].write("t", 5)
		w.sites["B"].write("t", 5)
		w.settle()
		w.is("the records in C", len(w.sites["C"].records("t")), "13")
		w.is("the promotion with only copies in C", w.outcome(mirror.PromoteOptions{}), "ready")
		w.sites["B"].keepWriting()
		w.is("the promotion of a busy region", w.outcome(mirror.PromoteOptions{}), "ready")
		w.sites["C"].write("t", 1)
		w.is("the promotion with an original in C", w.outcome(mirror.PromoteOptions{}), "refused")
	})
}

func TestASourceThatStopsAnsweringWithRecordsToSendIsNotTakenForLost(t *testing.T) {
	inModes(t, map[string]func(*pair){"it stays away": func(p *pair) {
		p.run()
		p.stop()
		p.a.write("t", 100)
		stop := sync.OnceFunc(func() { p.a.StopNode(1) })
		p.runner.Waiting = func(string) { stop() }
		took, err := p.runner.Promote(p.Context(), "B", time.Minute)
		p.must(err)
		p.is("whether there is a doubt", took.Flows[0].Doubt() != nil, "true")
		p.is("whether the next promotion skips the source", p.promote(p.b).Flows[0].Away, "true")
	}}, "connectors", "provenance")
}

func TestATimeoutUnderAQuotaNamesIt(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, provenance := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, provenance)
			p.run("admin.timeout.ms=2000")
			p.stop()
			altered, err := p.b.admin.AlterClientQuotas(p.Context(), []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1}}}})
			p.must(err)
			p.must(altered[0].Err)
			synctest.Wait()
			flows, _ := p.runner.Layout.Flows()
			found, err := (&mirror.Runner{Layout: p.runner.Layout, Client: p.options}).Compare(p.Context(), flows[0])
			if provenance { // which needs the target's state to choose the topics
				p.is("whether the quota is the cause", errors.Is(err, mirror.ErrThrottled), "true")
				return
			}
			p.must(err)
			failed := slices.DeleteFunc(found, func(m mirror.Mismatch) bool { return !m.Blocks })
			explained := func(m mirror.Mismatch) bool { return m.Unknown && strings.Contains(m.Text, "quota") }
			if len(failed) == 0 || len(slices.DeleteFunc(slices.Clone(failed), explained)) > 0 {
				t.Errorf("got %q, want only comparisons that are unknown because of the quota", failed)
			}
		})
	}
}
