package mirror_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// A region is read first, and its topic is made anew, or loses its end, before the mirror has come to the others. They begin all the same.
func TestNoRegionWaitsForRecordsThatAreGone(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b, c := kafkatest.Start(t), kafkatest.Start(t), kafkatest.Start(t)
	for _, cluster := range []*kafkatest.Cluster{a, b, c} {
		cluster.CreateTopic("anew", 1)
		cluster.CreateTopic("cut", 1)
	}
	first, err := kadm.NewClient(a.Client()).Metadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	target, err := kadm.NewClient(c.Client()).Metadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const states = "mm2-provenance.internal"
	c.CreateTopic(states, 1, "cleanup.policy", "compact")
	for topic, id := range map[string]string{"anew": "an old one", "cut": first.Topics["cut"].ID.String()} {
		at := func(offset int) string {
			return fmt.Sprintf(`{"cluster":%q,"topicID":%q,"epoch":-1,"offset":%d}`, first.Cluster, id, offset)
		}
		produce(t, c, &kgo.Record{Topic: states, Key: fmt.Appendf(nil, `{"topic":%q,"partition":0}`, topic),
			Value: fmt.Appendf(nil, `{"topicID":%q,"last":-1,"read":[%s],"first":%s,"indexed":true}`, target.Topics[topic].ID, at(5), at(10))})
		produce(t, b, &kgo.Record{Topic: topic, Value: []byte("b")})
	}
	l, err := mirror.Parse(map[string]string{"clusters": "A,B,C", "A.bootstrap.servers": a.Addrs()[0], "B.bootstrap.servers": b.Addrs()[0], "C.bootstrap.servers": c.Addrs()[0],
		"provenance.header.enable": "true", "A->C.enabled": "true", "B->C.enabled": "true", "replication.factor": "1", "offset.storage.replication.factor": "1"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	r := mirror.Runner{Layout: l, Client: plain, Log: slog.New(slog.NewTextHandler(testLog{t}, nil))}
	go func() { ended <- r.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	read(t, c, "anew", 1)
	read(t, c, "cut", 1)
}

// A topic of the source is deleted and made again: the new records are copied, from the first, whether its mirror is at work meanwhile or not. Also
// when there are as many of them as there were before.
func TestATopicThatIsMadeAnewIsCopied(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const flow = "A->B.enabled=true\nemit.heartbeats.enabled=false\nheartbeats.replication.enabled=false"
	for _, c := range []struct {
		name  string
		stops bool
		more  int
	}{{"at work", false, 30}, {"away, more records", true, 30}, {"away, as many records", true, 10}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, b := kafkatest.Start(t), kafkatest.Start(t)
			a.CreateTopic("t", 2)
			produce(t, a, numbered("t", 0, 10)...)
			_, stop := run(t, a, b, flow)
			read(t, b, "A.t", 10)
			if c.stops {
				stop()
			}
			if _, err := kadm.NewClient(a.Client()).DeleteTopic(t.Context(), "t"); err != nil {
				t.Fatal(err)
			}
			a.CreateTopic("t", 2)
			produce(t, a, numbered("t", 10, 10+c.more)...)
			if c.stops {
				run(t, a, b, flow)
			}
			seen := map[string]bool{}
			for _, records := range read(t, b, "A.t", 10+c.more) {
				for _, r := range records {
					seen[string(r.Value)] = true
				}
			}
			if len(seen) != 10+c.more {
				t.Errorf("%d different records of %d were copied", len(seen), 10+c.more)
			}
		})
	}
}

// A position without the id of its topic, as MirrorMaker 2 stores it, gets the id before the topic is made anew, even if no record comes meanwhile.
func TestAPositionOfMirrorMakerGetsTheIDOfItsTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const flow = "A->B.enabled=true\nemit.heartbeats.enabled=false\nheartbeats.replication.enabled=false"
	const positions, javas = "mm2-offsets.A.internal", `{"offset":9}`
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	write := func(n int) {
		for i := range n {
			produce(t, a, &kgo.Record{Topic: "t", Value: fmt.Append(nil, i)})
		}
	}
	write(10)
	_, stop := run(t, a, b, flow)
	read(t, b, "A.t", 10)
	stop()
	produce(t, b, &kgo.Record{Topic: positions, Key: []byte(`["MirrorSourceConnector",{"cluster":"A","partition":0,"topic":"t"}]`), Value: []byte(javas)})
	_, stop = run(t, a, b, flow)
	stored := b.Client(kgo.ConsumeTopics(positions), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for seen, has := false, false; !has; {
		stored.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			has = has || seen && strings.Contains(string(r.Value), "topicID")
			seen = seen || string(r.Value) == javas
		})
		if ctx.Err() != nil {
			testrun.TimedOut(t, "the position has no id")
		}
	}
	stop()
	remake(t, a, "t")
	write(30)
	run(t, a, b, flow)
	if all := read(t, b, "A.t", 40)[0]; string(all[10].Value) != "0" || string(all[39].Value) != "29" {
		t.Errorf("the new records are %s to %s", all[10].Value, all[39].Value)
	}
}

func remake(t *testing.T, c *kafkatest.Cluster, topic string) {
	t.Helper()
	if _, err := kadm.NewClient(c.Client()).DeleteTopic(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	c.CreateTopic(topic, 1)
}

// A group has worked with copies when their source is made anew. It has read nothing of the new topic yet, and finds all of it when it goes back.
func TestAGroupSkipsNothingOfATopicThatWasMadeAnew(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for name, stops := range map[string]bool{"at work": false, "away": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const both = "A->B.enabled=true\nB->A.enabled=true\nemit.heartbeats.enabled=false\nheartbeats.replication.enabled=false"
			a, b := kafkatest.Start(t), kafkatest.Start(t)
			home, away := kadm.NewClient(a.Client()), kadm.NewClient(b.Client())
			write := func(n int) {
				records := make([]*kgo.Record, n)
				for i := range records {
					records[i] = &kgo.Record{Topic: "t", Value: fmt.Append(nil, i)}
				}
				produce(t, a, records...)
			}
			at := func() int64 {
				offsets, err := home.FetchOffsets(t.Context(), "readers")
				if o, is := offsets.Lookup("t", 0); err == nil && is {
					return o.At
				}
				return -1
			}
			commit := func(offset int64) {
				offsets := kadm.Offsets{}
				offsets.Add(kadm.Offset{Topic: "A.t", At: offset, LeaderEpoch: -1})
				if _, err := away.CommitOffsets(t.Context(), "readers", offsets); err != nil {
					t.Fatal(err)
				}
			}
			a.CreateTopic("t", 1)
			write(100)
			r, stop := run(t, a, b, both)
			read(t, b, "A.t", 100)
			commit(70)
			await(t, "the offset of the group", func() bool { return at() == 70 })
			if stops {
				stop()
			}
			remake(t, a, "t")
			write(200)
			if stops {
				flows, err := r.Status(t.Context())
				if err != nil || len(flows) != 2 || flows[0].Err != nil || flows[0].Records != 200 {
					t.Errorf("the new records are not behind: %+v %v", flows, err)
				}
				r, _ = run(t, a, b, both)
			}
			await(t, "the offset in the new topic", func() bool { return at() >= 0 })
			if got := at(); got != 0 {
				t.Errorf("the group goes on at %d", got)
			}
			read(t, b, "A.t", 300)
			commit(120)
			await(t, "the offset of a record that was read", func() bool { return at() == 20 })
			await(t, "agreement", func() bool {
				checked, err := r.Verify(t.Context())
				return err == nil && checked[0].Err == nil && len(checked[0].Differences) == 0
			})
		})
	}
}

// Positions are stored once a minute, and promote does not wait so long for records that are there.
func TestNothingIsBehindOfATopicThatWasMadeAnew(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	produce(t, a, &kgo.Record{Topic: "t", Value: []byte("old")})
	const flow = "A->B.enabled=true\nemit.heartbeats.enabled=false\nheartbeats.replication.enabled=false\nrefresh.topics.interval.seconds=600\nB.offset.flush.interval.ms=60000"
	_, stop := run(t, a, b, flow)
	read(t, b, "A.t", 1)
	stop() // which stores the position
	r, _ := run(t, a, b, flow)
	remake(t, a, "t")
	produce(t, a, &kgo.Record{Topic: "t", Value: []byte("new")}, &kgo.Record{Topic: "t", Value: []byte("new")})
	read(t, b, "A.t", 3)
	await(t, "the end", func() bool {
		flows, err := r.Status(t.Context())
		return err == nil && flows[0].Err == nil && flows[0].Records == 0
	})
}

// The copies are deleted, and made again empty: a group begins at the start of what comes then.
func TestAGroupSkipsNothingOfCopiesThatWereMadeAnew(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	source, target := kadm.NewClient(a.Client()), kadm.NewClient(b.Client())
	a.CreateTopic("t", 1)
	records := func() []*kgo.Record {
		return []*kgo.Record{{Topic: "t", Value: []byte("1")}, {Topic: "t", Value: []byte("2")}, {Topic: "t", Value: []byte("3")}}
	}
	produce(t, a, records()...)
	run(t, a, b, "A->B.enabled=true\nemit.heartbeats.enabled=false\nheartbeats.replication.enabled=false")
	read(t, b, "A.t", 3)
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "t", At: 2, LeaderEpoch: -1})
	if _, err := source.CommitOffsets(t.Context(), "readers", offsets); err != nil {
		t.Fatal(err)
	}
	at := func() int64 {
		offsets, err := target.FetchOffsets(t.Context(), "readers")
		if o, is := offsets.Lookup("A.t", 0); err == nil && is {
			return o.At
		}
		return -1
	}
	await(t, "the offset of the group", func() bool { return at() == 2 })
	if _, err := target.DeleteTopic(t.Context(), "A.t"); err != nil {
		t.Fatal(err)
	}
	await(t, "the group without an offset", func() bool { return at() != 2 })
	await(t, "its offset in the new topic", func() bool { return at() >= 0 })
	if got := at(); got != 0 {
		t.Errorf("the group goes on at %d", got)
	}
	produce(t, a, records()...)
	if err := source.CommitAllOffsets(t.Context(), "readers", kadm.Offsets{"t": {0: {Topic: "t", At: 5}}}); err != nil {
		t.Fatal(err)
	}
	await(t, "its offset among the new copies", func() bool { return at() == 2 })
	for topic, c := range map[string]*kafkatest.Cluster{
		"mm2-offset-syncs.B.internal": a, "mm2-offset-index.A.internal": b, "A.checkpoints.internal": b,
	} {
		if headers := read(t, c, topic, 1)[0][0].Headers; len(headers) == 0 || len(headers[0].Value) != 16 {
			t.Errorf("%s has the headers %v, want the id of the copy", topic, headers)
		}
	}
}
