package link

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// TestCopyOfApacheKafka copies transactional load while nodes of both sides are killed. Then the source is lost, and a Java consumer
// goes on here from an offset and a leader epoch that were committed there.
//
// After a kill, Apache Kafka sometimes completes a transaction while a partition still has it open. It then hangs, or ends with the
// producer's next marker. So the copy must equal what a consumer reads at the source, even where that differs from the ledger.
func TestCopyOfApacheKafka(t *testing.T) {
	const topic, partitions = "orders", 6
	source, target := startKafka(t, nil), startMillrace(t, nil)
	source.create(topic, partitions, nil)
	target.link("create", "eu", "--from", source.bootstrap(), "--topics", topic, "--groups", ".*")
	written := newLedger()
	producers := load{written, topic, partitions, 250 * time.Millisecond}
	stop := producers.start(source, "load")
	written.awaitMore(t, 50)

	there, here := watchArrivals(source, topic), watchArrivals(target, topic)
	disturbed := killInTurns(t, written, source, target)
	stop(time.Minute)
	producers.abortEverywhere(source)
	source.awaitStable(topic)
	target.awaitCopies("eu", source, topic)
	reportLag(t, there(), here(), disturbed)

	batches, epochs := 0, map[int32]bool{}
	for p := range int32(partitions) {
		ours, theirs := target.headers(topic, p), source.headers(topic, p)
		if !slices.Equal(ours, theirs) {
			t.Errorf("partition %d has %d batches here and %d at the source, and they differ", p, len(ours), len(theirs))
		}
		for _, h := range ours {
			batches, epochs[h.epoch] = batches+1, true
		}
	}
	t.Logf("%d batches of %d leader epochs have the same offsets, epochs and CRCs; %s", batches, len(epochs), target.link("verify", "eu"))
	all, original := target.readAll(topic), source.readAll(topic)
	if !maps.Equal(all, original) {
		t.Errorf("the copy has %d committed records and the source %d, and they differ; wrong here: %v",
			len(all), len(original), written.wrong(all))
	}
	if wrong := written.wrong(original); len(wrong) > 0 {
		t.Logf("Apache Kafka itself has these records wrong: %v", wrong)
	}
	if len(epochs) < 2 {
		t.Errorf("the source has elected no leader: its batches have the epochs %v", epochs)
	}
	javaReadsOn(t, source, target, topic, all)
}

// span is the time from a kill until both clusters work again.
type span struct{ from, to time.Time }

// settling is how long after the return of their nodes the clusters still count as disturbed.
const settling = 5 * time.Second

func killInTurns(t *testing.T, written *ledger, sides ...*cluster) (disturbed []span) {
	lasts := time.Duration(bound(t, "LINK_SECONDS", 4)) * time.Second
	every := cmp.Or(time.Duration(bound(t, "LINK_KILL_SECONDS", 0))*time.Second, lasts)
	began := time.Now()
	for turn, at := 0, every/2; at < lasts; turn, at = turn+1, at+every {
		<-time.After(time.Until(began.Add(at)))
		killed := time.Now()
		for i, c := range sides {
			c.nodes[(turn+i)%len(c.nodes)].Kill()
		}
		if len(sides[0].nodes) > 1 {
			written.awaitMore(t, 20)
			<-time.After(time.Until(killed.Add(min(every/6, 10*time.Second)))) // long enough for the others to take over
		}
		for i, c := range sides {
			c.startNode((turn + i) % len(c.nodes))
		}
		for i, c := range sides {
			c.awaitInSync((turn + i) % len(c.nodes))
		}
		written.awaitMore(t, 70) // up to 24 are from before the kill, and javaReadsOn needs six newer ones in one partition
		disturbed = append(disturbed, span{killed, time.Now().Add(settling)})
	}
	<-time.After(time.Until(began.Add(lasts)))
	t.Logf("kills on either side: %d in %v; %d records are acknowledged", len(disturbed), time.Since(began).Round(time.Second), written.acknowledged())
	return disturbed
}

// awaitInSync returns when a node that was started again is in all ISRs. The next kill must not take the last replica.
func (c *cluster) awaitInSync(node int) {
	c.nodes[node].AwaitPort(c.t, c.members[node].Addr, patience)
	eventually(c.t, "catch up", func() error {
		topics, err := c.admin.ListTopicsWithInternal(c.context())
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				err = fmt.Errorf("partition %d of %s in %s has the ISR %v", p.Partition, p.Topic, c.name, p.ISR)
			}
		})
		return err
	})
}

// awaitStable returns when no transaction is open.
func (c *cluster) awaitStable(topic string) {
	eventually(c.t, "end all transactions", func() error {
		stable, err := c.admin.ListCommittedOffsets(c.context(), topic)
		c.ends(topic).Each(func(end kadm.ListedOffset) {
			if at := stable[topic][end.Partition].Offset; at != end.Offset {
				open, _ := c.admin.DescribeTransactions(c.context())
				err = fmt.Errorf("partition %d is stable to %d of %d; the transactions are %+v", end.Partition, at, end.Offset, open.Sorted())
			}
		})
		return err
	})
}

// arrivals says when a consumer got the new records of a topic, by their keys.
type arrivals map[string]time.Time

func watchArrivals(c *cluster, topic string) (end func() arrivals) {
	client, began := c.client(kgo.ConsumeTopics(topic)), time.Now()
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan arrivals, 1)
	go func() {
		all := make(arrivals)
		for ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				if r.Timestamp.After(began) {
					all[string(r.Key)] = time.Now()
				}
			})
		}
		done <- all
	}()
	return func() arrivals { cancel(); return <-done }
}

// reportLag says how much later a consumer of the copy gets a record than a consumer of the source.
func reportLag(t *testing.T, there, here arrivals, disturbed []span) {
	var calm, during []time.Duration
	for key, first := range there {
		second, seen := here[key]
		switch lag := max(0, second.Sub(first)); {
		case !seen:
		case slices.ContainsFunc(disturbed, func(s span) bool { return first.Before(s.to) && first.Add(lag).After(s.from) }):
			during = append(during, lag)
		default:
			calm = append(calm, lag)
		}
	}
	describe := func(name string, lags []time.Duration) (p99 time.Duration) {
		if len(lags) == 0 {
			return patience
		}
		slices.Sort(lags)
		at := func(percent int) time.Duration { return lags[(len(lags)-1)*percent/100].Round(time.Millisecond) }
		t.Logf("lag of %d records %s: median %v, 99 %% %v, most %v", len(lags), name, at(50), at(99), at(100))
		return at(99)
	}
	describe("around kills", during)
	if p99, most := describe("outside of kills", calm), bound(t, "LINK_LAG_MS", 0); most > 0 && p99 > time.Duration(most)*time.Millisecond {
		t.Errorf("99 %% of %d records came within %v, not within %d ms", len(calm), p99, most)
	}
}

type header struct {
	first, last int64
	epoch       int32
	crc         uint32
}

// headers reads a partition from its leader, without the help of the link or of `verify`.
func (c *cluster) headers(topic string, partition int32) (all []header) {
	c.t.Helper()
	client, end := c.open(), c.ends(topic)[topic][partition].Offset
	defer client.Close()
	for next := int64(0); next < end; {
		var batches []byte
		eventually(c.t, "fetch", func() (err error) {
			batches, err = c.fetch(client, topic, partition, next)
			return err
		})
		for b, rest, _ := record.Next(batches); b != nil; b, rest, _ = record.Next(rest) {
			if err := b.CheckCRC(); err != nil {
				c.t.Fatalf("%s: %v", c.name, err)
			}
			all, next = append(all, header{b.BaseOffset(), b.LastOffset(), b.LeaderEpoch(), b.CRC()}), b.NextOffset()
		}
	}
	return all
}

func (c *cluster) fetch(client *kgo.Client, topic string, partition int32, offset int64) ([]byte, error) {
	topics, err := kadm.NewClient(client).ListTopics(c.context(), topic)
	if err != nil {
		return nil, err
	}
	request, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	response, err := request.RequestWith(c.context(), client.Broker(int(topics[topic].Partitions[partition].Leader)))
	if err != nil {
		return nil, err
	}
	for _, t := range response.Topics {
		if p := t.Partitions[0]; p.ErrorCode != 0 || len(p.RecordBatches) > 0 {
			return p.RecordBatches, kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return nil, fmt.Errorf("no batches at offset %d", offset)
}

// javaReadsOn commits the last but five committed records of each partition at the source, with their leader epochs. Java's consumer ignores
// metadata with a lower epoch than it has committed.
func javaReadsOn(t *testing.T, source, target *cluster, topic string, all map[string]int) {
	client := source.open(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	last := make(map[int32][]*kgo.Record)
	for ctx, n := source.context(), 0; n < len(all) && ctx.Err() == nil; {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			n, last[r.Partition] = n+1, append(last[r.Partition][max(0, len(last[r.Partition])-5):], r)
		})
	}
	client.Close()
	var want []string
	var at kadm.Offsets
	for p, records := range last {
		at.AddOffset(topic, p, records[0].Offset+1, records[0].LeaderEpoch)
		for _, r := range records[1:] {
			want = append(want, string(r.Key))
		}
	}
	if !slices.ContainsFunc(at.Sorted(), func(o kadm.Offset) bool { return o.LeaderEpoch > 0 }) {
		t.Fatalf("no offset has a leader epoch above 0: %v", at)
	}
	eventually(t, "commit", func() error { return source.admin.CommitAllOffsets(source.context(), "java", at) })
	eventually(t, "copy the offsets", func() error {
		got, err := target.admin.FetchOffsets(target.context(), "java")
		same := func(a, b kadm.Offset) bool { return a.At == b.At && a.LeaderEpoch == b.LeaderEpoch }
		if err == nil && !slices.EqualFunc(got.Offsets().Sorted(), at.Sorted(), same) {
			err = fmt.Errorf("they are %v, not %v", got.Offsets().Sorted(), at.Sorted())
		}
		return err
	})
	source.killAll()
	out := oracle.MustTool(t, "kafka-console-consumer", "--bootstrap-server", target.bootstrap(), "--topic", topic, "--group", "java",
		"--isolation-level", "read_committed", "--formatter-property", "print.key=true", "--formatter-property", "print.value=false",
		"--max-messages", fmt.Sprint(len(want)), "--timeout-ms", "120000")
	if got := strings.Fields(out); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("Java's consumer read %v, want %v", got, want)
	}

	t.Log(target.link("promote", "eu", "--all", "--force"))
	if err := target.client().ProduceSync(target.context(), &kgo.Record{Topic: topic, Key: []byte("first here")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if now := target.readAll(topic); len(now) != len(all)+1 {
		t.Errorf("the promoted topic has %d records, want %d", len(now), len(all)+1)
	}
}
