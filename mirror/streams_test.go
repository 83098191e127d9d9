package mirror_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/streams"
)

// countWhile runs an exactly-once application, which counts the records of the topic in by minute, for as long as work takes.
func (s *site) countWhile(work func()) {
	define := func(b *streams.Builder) {
		in := streams.StreamFrom[string, string](b, "in")
		byValue := streams.GroupBy(in, func(_, v string) string { return v }, streams.Topic("values"))
		counts := streams.Window(byValue, streams.Tumbling(time.Minute).Grace(time.Hour)).Count(streams.Store("counts"))
		streams.Map(counts.ToStream(), func(w streams.Windowed[string], n int64) (string, string) {
			return fmt.Sprint(w.Start), fmt.Sprint(n)
		}).To("out")
	}
	ctx, cancel := context.WithCancel(s.w.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- streams.Run(ctx, define, streams.Config{ApplicationID: "app", Brokers: s.Addrs(), Client: s.KafkaOpts(), Logger: s.w.log()})
	}()
	work()
	cancel()
	s.w.must(<-ended)
}

func (s *site) counted() (total int) {
	last := map[string]int{}
	for _, r := range s.records("out") {
		n, _ := strconv.Atoi(string(r.Value))
		total += n - last[string(r.Key)]
		last[string(r.Key)] = n
	}
	return total
}

// One input partition is minutes behind the other, so the application stops while it holds records for the watermark.
func TestAPlannedFailoverOfAnExactlyOnceApplicationIsExact(t *testing.T) {
	inModes(t, map[string]func(*pair){"with held records": func(p *pair) {
		p.keepNames()
		p.a.CreateTopic("in", 2)
		p.a.CreateTopic("out", 1)
		p.run("A.consumer.isolation.level=read_committed")
		route, sent := []*site{p.a, p.b}, 0
		if p.provenance {
			route = append(route, p.a)
		}
		for i, s := range route[:len(route)-1] {
			producer := s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
			s.countWhile(func() {
				for n := range 80 {
					r := &kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte("tea"), Timestamp: time.Now().Add(-5 * time.Minute)}
					if n > 40 && n%2 == 0 {
						r.Partition, r.Timestamp = 1, time.Now()
					}
					p.must(producer.ProduceSync(p.Context(), r).FirstErr())
					sent++
					time.Sleep(100 * time.Millisecond)
				}
			})
			p.Logf("%s has counted %d of %d records", s.name, s.counted(), sent)
			p.promote(route[i+1])
			p.settle() // the periodic sync must not undo the promotion
		}
		last := route[len(route)-1]
		last.countWhile(func() { time.Sleep(time.Minute) })
		p.is("the count", last.counted(), fmt.Sprint(sent))
	}}, "connectors", "provenance")
}
