package recordtools

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
)

func shareConsumerPerfOptions() *tool.Options {
	return readingPerfOptions("Measures the throughput of a share group.",
		tool.Option{Name: "topic", Kind: tool.Text, Label: "topic", Help: "REQUIRED: The topic to consume from."},
		tool.Option{Name: "group", Kind: tool.Text, Label: "gid", Fallback: "perf-share-consumer", Help: "The share group."},
		tool.Option{Name: "fetch-size", Kind: tool.Integer, Label: "size", Fallback: "1048576", Help: "How much to fetch in a request at most."},
		tool.Option{Name: "command-property", Kind: tool.Text, Label: "prop1=val1", Many: true, Help: "A property of the consumers, as key=value; may be repeated."},
		tool.Option{Name: "socket-buffer-size", Kind: tool.Integer, Label: "size", Fallback: "2097152",
			Help: "receive.buffer.bytes of the consumers; accepted and ignored."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "config file",
			Help: "A file of properties of the consumers; --command-property overrides it."},
		tool.Option{Name: "show-detailed-stats", Help: "Print statistics every --reporting-interval as well."},
		tool.Option{Name: "threads", Kind: tool.Integer, Label: "count", Fallback: "1", Help: "How many consumers share the records."},
		tool.Option{Name: "show-consumer-stats", Help: "Print the statistics of each consumer as well."},
	)
}

// shareConsumerPerf is one run of kafka-share-consumer-perf-test.
type shareConsumerPerf struct {
	readingPerf
	began time.Time

	all, bytes atomic.Int64 // read by all consumers
	printing   sync.Mutex
}

func ShareConsumerPerf(c *tool.Call) error {
	v, err := shareConsumerPerfOptions().ReadOrUsage(c.Args)
	if err != nil {
		return err
	}
	p := &shareConsumerPerf{readingPerf: readingPerf{Call: c, Values: v}}
	if err := p.check(); err != nil {
		return err
	}
	if !v.Has("hide-header") {
		p.Printf("start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms\n")
		p.Stdout.Flush()
	}
	properties, err := p.load("perf-share-consumer-client", "fetch.max.bytes")
	if err != nil {
		return err
	}
	return p.run(properties)
}

func (p *shareConsumerPerf) check() error {
	v := p.Values
	if err := v.Require("topic", "bootstrap-server"); err != nil {
		return err
	}
	if v.Has("messages") == v.Has("num-records") {
		return v.Options.Misuse("Exactly one of the following arguments is required: [messages], [num-records]")
	}
	if err := p.takeDeprecated(); err != nil {
		return err
	}
	if v.Int("reporting-interval") <= 0 {
		return tool.Terse("Reporting interval must be greater than 0.")
	}
	if v.Int("threads") <= 0 {
		return tool.Terse("--threads must be greater than 0.")
	}
	return nil
}

// run has the consumers read, each with a client of its own, and prints the figures.
func (p *shareConsumerPerf) run(properties dial.Properties) error {
	options, err := properties.Consumer()
	if err != nil {
		return err
	}
	member, err := properties.ShareGroup(p.Get("group"))
	if err != nil {
		return err
	}
	options = append(append(options, member...), kgo.ConsumeTopics(p.Get("topic")))
	clients := make([]*kgo.Client, p.Int("threads"))
	names := make([]string, len(clients))
	for i := range clients {
		one := maps.Clone(properties)
		if len(clients) > 1 {
			one["client.id"] += fmt.Sprintf("-%d", i+1)
		}
		names[i] = one["client.id"]
		if clients[i], err = p.Open(one, one.APITimeout(), options...); err != nil {
			return err
		}
		defer clients[i].Close()
	}
	p.began = time.Now()
	read, errs := make([]consumed, len(clients)), make([]error, len(clients))
	var working sync.WaitGroup
	for i, cl := range clients {
		working.Go(func() { read[i], errs[i] = p.consume(cl, i+1) })
	}
	working.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	ended := time.Now()
	if p.Has("show-consumer-stats") {
		for i := range read {
			p.Printf("Share consumer %d having client id %s consumption metrics- %s\n", i+1, names[i], p.figures(read[i], ended))
		}
	}
	all := consumed{p.all.Load(), p.bytes.Load()}
	if all.records < p.maxRecords {
		p.Printf("WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. You can use the --timeout option to increase the timeout.\n", p.Int("timeout"))
	}
	for _, cl := range clients {
		if err := cl.FlushAcks(p); err != nil {
			return err
		}
	}
	p.Printf("%s\n", p.figures(all, ended))
	if p.Has("print-metrics") {
		fmt.Fprintln(p.Stderr, "WARN this client has no metrics of its own to print")
	}
	return nil
}

// figures is what a line has of records that were read since the beginning.
func (p *shareConsumerPerf) figures(read consumed, ended time.Time) string {
	elapsed := ended.Sub(p.began)
	return fmt.Sprintf("%s, %s, %.4f, %s, %s, %d, %d", p.date(p.began), p.date(ended), read.megabytes(), javaFixed(read.megabytes()/elapsed.Seconds(), 4),
		javaFixed(float64(read.records)/elapsed.Seconds(), 4), read.records, elapsed.Milliseconds())
}

// consume reads until all consumers together have enough records, or this one has received none for --timeout.
func (p *shareConsumerPerf) consume(cl *kgo.Client, number int) (read consumed, err error) {
	timeout := time.Duration(p.Int("timeout")) * time.Millisecond
	every := time.Duration(p.Int("reporting-interval")) * time.Millisecond
	last, reported, before := time.Now(), time.Now(), consumed{}
	for p.all.Load() < p.maxRecords && time.Since(last) <= timeout {
		fetches, err := p.poll(cl, 500) // max.poll.records
		if err != nil {
			return read, err
		}
		now := time.Now()
		for records := fetches.RecordIter(); !records.Done(); {
			r := records.Next()
			size := int64(len(r.Key) + len(r.Value))
			read.records, read.bytes = read.records+1, read.bytes+size
			p.all.Add(1)
			p.bytes.Add(size)
			r.Ack(kgo.AckAccept)
			last = now
		}
		if last.Equal(now) && now.Sub(reported) >= every {
			if p.Has("show-detailed-stats") {
				p.printProgress(consumed{read.records - before.records, read.bytes - before.bytes}, read, reported, now, number)
			}
			reported, before = now, read
		}
	}
	return read, nil
}

// printProgress prints what one consumer has read since its last line, and in all.
func (p *shareConsumerPerf) printProgress(part, all consumed, since, now time.Time, number int) {
	elapsed := now.Sub(since)
	p.printing.Lock()
	defer p.printing.Unlock()
	p.Printf("%s, %s, %.4f, %s, %s, %d, %d for share consumer %d\n", p.date(since), p.date(now), all.megabytes(), javaFixed(part.megabytes()/elapsed.Seconds(), 4),
		javaFixed(float64(part.records)/elapsed.Seconds(), 4), all.records, elapsed.Milliseconds(), number)
	p.Stdout.Flush()
}
