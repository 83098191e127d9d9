package mirror_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

const (
	statesTopic = "mm2-provenance.internal"
	blocksTopic = "mm2-provenance-index.internal"
)

// put writes records that are given as KEY=VALUE.
func (s *site) put(topic string, pairs ...string) {
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		s.w.must(s.client.ProduceSync(s.w.Context(), &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}).FirstErr())
	}
}

func (s *site) pairs(topic string) (all []string) {
	for _, r := range s.records(topic) {
		all = append(all, fmt.Sprintf("%s=%s", r.Key, r.Value))
	}
	return all
}

// compact has the log cleaner compact topics up to their ends.
func (s *site) compact(topics ...string) {
	for _, topic := range topics {
		s.configure(topic, "compaction.requested.ms", fmt.Sprint(time.Now().UnixMilli()))
	}
	s.w.settle()
}

// afterCompaction checks that an event brings no old value back to a region that has compacted its last copy away.
func afterCompaction(event func(*pair)) func(*pair) {
	return func(p *pair) {
		p.a.CreateTopic("accounts", 1, "cleanup.policy", "compact")
		p.a.put("accounts", "ada=old")
		p.run("sync.topic.configs.enabled=false")
		p.b.put("accounts", "ada=new")
		p.settle()
		p.b.compact("accounts")
		p.is("after the compaction", p.b.pairs("accounts"), "[ada=new]")
		p.stop()
		event(p)
		p.run()
		p.is("in the end", p.b.pairs("accounts"), "[ada=new]")
	}
}

func TestOnlyATruncationMakesARegionCopyAgain(t *testing.T) {
	inModes(t, map[string]func(*pair){
		"compaction":                 afterCompaction(func(*pair) {}),
		"compaction that has ended":  afterCompaction(func(p *pair) { p.b.configure("accounts", "cleanup.policy", "delete") }),
		"compaction and lost states": afterCompaction(func(p *pair) { drop(p.T, p.b.Cluster, statesTopic) }),
		"compaction and lost index":  afterCompaction(func(p *pair) { drop(p.T, p.b.Cluster, blocksTopic) }),
		"an open transaction before the last copy": func(p *pair) {
			p.run()
			open := p.b.Client(kgo.TransactionalID("open"), kgo.TransactionTimeout(5*time.Minute))
			p.must(open.BeginTransaction())
			p.must(open.ProduceSync(p.Context(), &kgo.Record{Topic: "t"}).FirstErr())
			p.a.write("t", 2)
			p.settle()
			p.stop()
			p.run()
			p.must(open.EndTransaction(p.Context(), kgo.TryAbort))
			p.settle()
			p.is("copies", len(p.b.records("t")), "12")
		},
		"another record in place of the last copy": afterTruncation(0),
		"a marker in place of the last copy":       afterTruncation(10),
		"a log that ends before the last copy":     afterTruncation(11),
	}, "provenance")
}

// afterTruncation gives B the state of an eleventh copy that its log does not have at the offset.
func afterTruncation(offset int) func(*pair) {
	return func(p *pair) {
		p.run()
		p.stop()
		p.a.write("t", 1)
		var state *kgo.Record
		for _, r := range p.b.records(statesTopic) {
			if strings.Contains(string(r.Value), `"last":9`) {
				state = r
			}
		}
		ahead := strings.NewReplacer(`"last":9`, fmt.Sprint(`"last":`, offset), `"offset":9`, `"offset":10`, `"offset":10`, `"offset":11`)
		produce(p.T, p.b.Cluster, &kgo.Record{Topic: statesTopic, Key: state.Key, Value: []byte(ahead.Replace(string(state.Value)))})
		p.run()
		p.is("copies", len(p.b.records("t")), "11")
	}
}

func TestTheIndexOfAnEarlierReleaseIsCompactedPromptly(t *testing.T) {
	inModes(t, map[string]func(*pair){"with an override": func(p *pair) {
		index := p.byMode("mm2-offset-index.A.internal", blocksTopic)
		p.b.CreateTopic(index, 1, "cleanup.policy", "compact", "segment.bytes", "2000000")
		p.run()
		p.is("segments", []string{p.b.config(index, "segment.ms"), p.b.config(index, "segment.bytes")}, "[3600000 2000000]")
	}}, "connectors", "provenance")
}

// received counts the bytes that clients read.
type received struct{ atomic.Int64 }

func (r *received) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	r.Add(int64(bytes))
}

func TestAWatchdogThatReconnectsReadsOnlyNewSchemas(t *testing.T) {
	t.Parallel()
	const recordBytes = 100_000
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("_schemas", 1)
	b.CreateTopic("_schemas", 1)
	var total received
	counting := func(props map[string]string) ([]kgo.Opt, error) {
		opts, err := plain(props)
		return append(opts, kgo.WithHooks(&total)), err
	}
	look := mirror.WatchSchemas(&mirror.Runner{Layout: layout(t, a, b, provenanceFlow), Client: counting})
	for session := range 2 {
		value := make([]byte, recordBytes)
		rand.Read(value)
		produce(t, a, &kgo.Record{Topic: "_schemas", Value: value})
		err := look(t.Context())
		if records := total.Swap(0) / recordBytes; err != nil || records != 1 {
			t.Errorf("session %d has read %d records (%v); want only the new one", session, records, err)
		}
	}
}
