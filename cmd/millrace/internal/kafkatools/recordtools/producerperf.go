package recordtools

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/producer"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

var producerPerfArguments = []tool.Argument{
	{Long: "bootstrap-server", Value: "BOOTSTRAP-SERVER", Help: "The bootstrap brokers; overrides bootstrap.servers of the properties."},
	{Long: "topic", Value: "TOPIC", Required: true, Help: "The topic to send to."},
	{Long: "num-records", Value: "NUM-RECORDS", Required: true, Help: "How many records to send."},
	{Long: "payload-delimiter", Value: "PAYLOAD-DELIMITER", Help: "The separator of the payloads in --payload-file; a new line by default."},
	{Long: "throughput", Value: "THROUGHPUT", Required: true, Help: "The maximum number of records per second; -1 for no limit."},
	{Long: "producer-props", Value: "PROP-NAME=PROP-VALUE", Several: true, Help: "(DEPRECATED) Use --command-property."},
	{Long: "command-property", Value: "PROP-NAME=PROP-VALUE", Several: true, Help: "Properties of the producer, such as linger.ms=10 batch.size=32768."},
	{Long: "producer.config", Value: "CONFIG-FILE", Help: "(DEPRECATED) Use --command-config."},
	{Long: "command-config", Value: "CONFIG-FILE", Help: "A file of properties of the producer; --command-property overrides it."},
	{Long: "print-metrics", Help: "Accepted and ignored: this client has no metrics to print."},
	{Long: "transactional-id", Value: "TRANSACTIONAL-ID",
		Help: "Produce in transactions with this transactional id. With only --transaction-duration-ms, an id is generated."},
	{Long: "transaction-duration-ms", Value: "TRANSACTION-DURATION",
		Help: "Produce in transactions, and commit each after this many milliseconds; 3000 by default."},
	{Long: "warmup-records", Value: "WARMUP-RECORDS", Help: "How many of the first records to leave out of a second summary, that of the steady state."},
	{Long: "reporting-interval", Value: "INTERVAL-MS", Help: "The interval between progress reports, in milliseconds; 5000 by default."},
	{Long: "record-size", Value: "RECORD-SIZE",
		Help: "The size of each record in bytes. Give either this, --payload-file or --payload-monotonic."},
	{Long: "payload-file", Value: "PAYLOAD-FILE", Help: "A file of payloads, from which one is chosen at random for each record."},
	{Long: "payload-monotonic", Help: "Use increasing integers from 0 as payloads."},
}

// producerPerf is one run of kafka-producer-perf-test.
type producerPerf struct {
	*tool.Call
	tool.Arguments
	records, warmup, size int64
	interval              time.Duration
	throughput            float64
	payloads              [][]byte      // of --payload-file
	duration              time.Duration // of a transaction
}

func ProducerPerf(c *tool.Call) error {
	const name = "kafka-producer-perf-test"
	synopsis := strings.Replace(tool.ArgumentUsage(name, producerPerfArguments, ""), " [-h]", "\n       [-h]", 1) // as long names have it
	if len(c.Args) == 0 || slices.Contains(c.Args, "-h") || slices.Contains(c.Args, "--help") {
		c.PrintHelp(synopsis, "Measures the throughput and latency of a producer.", producerPerfArguments)
		return nil
	}
	p := &producerPerf{Call: c}
	if err := p.parse(); err != nil {
		return tool.Terse("%s\n%s: error: %v", synopsis, name, err)
	}
	properties, err := p.properties()
	if err != nil {
		return err
	}
	return p.run(properties)
}

func (p *producerPerf) parse() error {
	a, rest, err := tool.ParseArguments(p.Args, producerPerfArguments)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("unrecognized arguments: '%s'", rest[0])
	}
	if err != nil {
		return err
	}
	p.Arguments = a
	payload := slices.DeleteFunc([]string{"record-size", "payload-file", "payload-monotonic"}, func(name string) bool { return !a.Has(name) })
	switch {
	case len(payload) == 0:
		return fmt.Errorf("one of the arguments --record-size --payload-file --payload-monotonic is required")
	case len(payload) > 1:
		return fmt.Errorf("argument --%s: not allowed with argument --%s", payload[1], payload[0])
	}
	if p.throughput, err = strconv.ParseFloat(a.Last("throughput"), 64); err != nil {
		return fmt.Errorf("argument --throughput: could not convert '%s' to Double", a.Last("throughput"))
	}
	if p.records, err = a.Number("num-records", "Long", 0); err != nil {
		return err
	}
	if p.warmup, err = a.Number("warmup-records", "Long", 0); err != nil {
		return err
	}
	if p.warmup = max(p.warmup, 0); p.warmup >= p.records {
		return fmt.Errorf("The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records.")
	}
	if p.size, err = a.Number("record-size", "Integer", 0); err != nil {
		return err
	}
	switch {
	case !a.Has("bootstrap-server") && !a.Has("command-property") && !a.Has("producer-props") && !a.Has("producer.config") && !a.Has("command-config"):
		return fmt.Errorf("At least one of --bootstrap-server, --command-property, --producer-props, --producer.config or --command-config must be specified.")
	case a.Has("command-property") && a.Has("producer-props"):
		return fmt.Errorf("--command-property and --producer-props cannot be specified together.")
	case a.Has("command-config") && a.Has("producer.config"):
		return fmt.Errorf("--command-config and --producer.config cannot be specified together.")
	}
	ms, err := a.Number("transaction-duration-ms", "Long", 3000)
	if err != nil {
		return err
	}
	p.duration = amount.Millis(ms)
	ms, err = a.Number("reporting-interval", "Long", 5000)
	p.interval = amount.Millis(ms)
	return err
}

// properties reads the payloads, and the properties of the producer with those defaults of Kafka's that a measurement shows.
func (p *producerPerf) properties() (dial.Properties, error) {
	if name := p.Last("payload-file"); name != "" {
		if err := p.readPayloads(name); err != nil {
			return nil, err
		}
	}
	above := map[string]string{}
	for _, pair := range [][2]string{{"producer-props", "command-property"}, {"producer.config", "command-config"}} {
		if p.Has(pair[0]) {
			p.Printf("Option --%s has been deprecated and will be removed in a future version. Use --%s instead.\n", pair[0], pair[1])
		}
	}
	for _, word := range slices.Concat(p.Arguments["command-property"], p.Arguments["producer-props"]) {
		pieces := tool.JavaSplit(word, "=")
		if len(pieces) != 2 {
			return nil, tool.Terse("Exception in thread \"main\" java.lang.IllegalArgumentException: Invalid property: %s", word)
		}
		above[pieces[0]] = pieces[1]
	}
	properties, err := dial.LoadUnder(p.Last("command-config")+p.Last("producer.config"), above)
	if err != nil {
		return nil, err
	}
	if p.Has("bootstrap-server") {
		properties["bootstrap.servers"] = p.Last("bootstrap-server")
	}
	defaults := dial.Properties{"client.id": "perf-producer-client", "linger.ms": "5", "batch.size": "16384", "buffer.memory": "33554432"}
	maps.Copy(defaults, properties)
	if p.Has("transactional-id") {
		defaults["transactional.id"] = p.Last("transactional-id")
	}
	if p.Has("transaction-duration-ms") && defaults["transactional.id"] == "" {
		defaults["transactional.id"] = "performance-producer-" + kafka.NewUUID().String()
	}
	return defaults, nil
}

func (p *producerPerf) readPayloads(name string) error {
	path, err := filepath.Abs(name)
	if err != nil {
		return err
	}
	p.Printf("Reading payloads from: %s\n", path)
	data, _ := os.ReadFile(path) // Kafka's tool has one message for a missing and an empty file
	in := bufio.NewReader(bytes.NewReader(data))
	if err := textfile.Begin(in); err != nil {
		return fmt.Errorf("cannot read %s: %w", path, err)
	}
	text := smallfile.TrimMark(string(data))
	if text == "" {
		return tool.Terse("Exception in thread \"main\" java.lang.IllegalArgumentException: File does not exist or empty file provided.")
	}
	delimiter := "\n"
	if d := p.Last("payload-delimiter"); d != "" && d != `\n` {
		delimiter = d
	} else {
		text = strings.ReplaceAll(text, "\r\n", "\n")
	}
	p.payloads = bytes.Split([]byte(strings.TrimSuffix(text, delimiter)), []byte(delimiter))
	p.Printf("Number of records read: %d\n", len(p.payloads))
	return nil
}

// perfSender sends the records of a run: an ordinary producer, or one with transactions.
type perfSender interface {
	Produce(ctx context.Context, r *kgo.Record, promise producer.Promise)
	Flush(ctx context.Context) error
}

// perfTransactions commits a transaction when it is old enough, before the next record.
type perfTransactions struct {
	*kgo.Client
	duration time.Duration
	began    time.Time // zero: none is open
	failed   error
}

func (s *perfTransactions) Produce(ctx context.Context, r *kgo.Record, promise producer.Promise) {
	if s.began.IsZero() && s.failed == nil {
		s.began, s.failed = time.Now(), s.BeginTransaction()
	}
	s.Client.Produce(ctx, r, promise)
	if time.Since(s.began) >= s.duration {
		s.commit(ctx)
	}
}

func (s *perfTransactions) commit(ctx context.Context) {
	if s.failed == nil && !s.began.IsZero() {
		s.began, s.failed = time.Time{}, cmp.Or(s.Client.Flush(ctx), s.EndTransaction(ctx, kgo.TryCommit))
	}
}

// Flush commits what is open.
func (s *perfTransactions) Flush(ctx context.Context) error {
	s.commit(ctx)
	return s.failed
}

// open connects; close is to be called at the end.
func (p *producerPerf) open(properties dial.Properties) (s perfSender, close func(), err error) {
	if properties["transactional.id"] == "" {
		records, cl, err := openProducer(p.Call, properties, properties.APITimeout())
		if err != nil {
			return nil, nil, err
		}
		return records, func() { records.Close(); cl.Close() }, nil
	}
	size := int(p.size)
	for _, payload := range p.payloads {
		size = max(size, len(payload))
	}
	options, err := properties.Transactional(size)
	if err != nil {
		return nil, nil, tool.Terse("org.apache.kafka.common.config.ConfigException: %v", err)
	}
	cl, err := p.Call.Open(properties, properties.APITimeout(), options...)
	if err != nil {
		return nil, nil, err
	}
	return &perfTransactions{Client: cl, duration: p.duration}, cl.Close, nil
}

func (p *producerPerf) run(properties dial.Properties) error {
	records, close, err := p.open(properties)
	if err != nil {
		return err
	}
	defer close()
	if p.warmup > 0 {
		p.Printf("Warmup first %d records. Steady state results will print after the complete test summary.\n", p.warmup)
		p.Stdout.Flush()
	}
	all := newPerfStats(p.Call, p.records, p.interval, false)
	var steady *perfStats
	lost, topic := 0, p.Last("topic")
	random, began := rand.New(rand.NewPCG(0, 0)), time.Now()
	for i := range p.records {
		if p.Err() != nil {
			return p.Err()
		}
		if p.warmup > 0 && i == p.warmup {
			steady = newPerfStats(p.Call, p.records-p.warmup, p.interval, true)
			all.hush()
		}
		value, sent, counted := p.payload(random, i), time.Now(), steady
		records.Produce(p, &kgo.Record{Topic: topic, Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				lost++
				fmt.Fprintln(p.Stderr, kafkaerr.Java(err))
				return
			}
			now := time.Now()
			all.record(now, now.Sub(sent), len(value))
			if counted != nil {
				counted.record(now, now.Sub(sent), len(value))
			}
		})
		if p.throughput >= 0 {
			due := began.Add(time.Duration(float64(i+1) / p.throughput * float64(time.Second)))
			select {
			case <-time.After(time.Until(due)):
			case <-p.Done():
			}
		}
	}
	if err := records.Flush(p); err != nil {
		return err
	}
	all.printTotal()
	if steady != nil {
		steady.printTotal()
	}
	if p.Has("print-metrics") {
		fmt.Fprintln(p.Stderr, "WARN this client has no metrics of its own to print")
	}
	if lost > 0 {
		return tool.Terse("%d of %d records were not written to topic %s", lost, p.records, topic)
	}
	return nil
}

// payload returns the value of a record. The caller owns it.
func (p *producerPerf) payload(random *rand.Rand, i int64) []byte {
	switch {
	case p.payloads != nil:
		return p.payloads[random.IntN(len(p.payloads))]
	case p.Has("payload-monotonic"):
		return strconv.AppendInt(nil, i, 10)
	}
	value := make([]byte, p.size)
	letters, left := uint64(0), 0
	for i := range value { // a random number has 13 letters
		if left == 0 {
			letters, left = random.Uint64(), 13
		}
		value[i] = 'A' + byte(letters%26)
		letters, left = letters/26, left-1
	}
	return value
}

// perfStats are the figures of kafka-producer-perf-test: of the whole, and of a window that is printed now and then.
type perfStats struct {
	*tool.Call
	interval time.Duration
	steady   bool
	every    int64 // of this many latencies one is kept

	mu            sync.Mutex
	hushed        bool
	whole, window perfSum
	latencies     []int64 // in milliseconds
}

// perfSum is a sum of records; the latencies are milliseconds, whole ones as in Kafka's tool.
type perfSum struct {
	began                         time.Time
	count, bytes, latency, latest int64
}

func (s *perfSum) add(latency int64, bytes int) {
	s.count++
	s.bytes += int64(bytes)
	s.latency += latency
	s.latest = max(s.latest, latency)
}

// rates are records and megabytes in a second.
func (s *perfSum) rates() (records, megabytes float64) {
	elapsed := float64(max(time.Since(s.began).Milliseconds(), 1))
	return 1000 * float64(s.count) / elapsed, 1000 * float64(s.bytes) / elapsed / (1 << 20)
}

func newPerfStats(c *tool.Call, records int64, interval time.Duration, steady bool) *perfStats {
	now := time.Now()
	return &perfStats{Call: c, interval: interval, steady: steady, every: records / min(records, 500_000), whole: perfSum{began: now}, window: perfSum{began: now}}
}

func (s *perfStats) hush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hushed = true
}

func (s *perfStats) record(now time.Time, took time.Duration, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	latency := took.Milliseconds()
	if s.whole.count%s.every == 0 {
		s.latencies = append(s.latencies, latency)
	}
	s.whole.add(latency, bytes)
	s.window.add(latency, bytes)
	if now.Sub(s.window.began) < s.interval {
		return
	}
	if s.steady && s.whole.count == s.window.count {
		s.Printf("In steady state.\n")
	}
	if w := &s.window; !s.hushed {
		records, megabytes := w.rates()
		s.Printf("%d records sent, %.1f records/sec (%.2f MB/sec), %.1f ms avg latency, %.1f ms max latency.\n",
			w.count, records, megabytes, float64(w.latency)/float64(w.count), float64(w.latest))
		s.Stdout.Flush()
	}
	s.window = perfSum{began: now}
}

func (s *perfStats) printTotal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.Sort(s.latencies)
	at := func(share float64) int64 {
		if len(s.latencies) == 0 {
			return 0
		}
		return s.latencies[int(share*float64(len(s.latencies)))]
	}
	steady := ""
	if s.steady {
		steady = " steady state"
	}
	w := &s.whole
	records, megabytes := w.rates()
	s.Printf("%d%s records sent, %f records/sec (%.2f MB/sec), %s ms avg latency, %.2f ms max latency, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.\n",
		w.count, steady, records, megabytes, javaFixed(float64(w.latency)/float64(w.count), 2), float64(w.latest), at(0.5), at(0.95), at(0.99), at(0.999))
}
