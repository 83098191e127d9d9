package logdir

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// node is one directory with the smallest possible broker around it: every replica is the only one, and of class disk.
type node struct {
	t       testing.TB
	d       *Dir
	logs    *lockedBuffer
	topics  map[string][]*testReplica
	started bool

	failures, stalls, resumes, damaged atomic.Int32
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

var (
	idT = kafka.TopicID{15: 0x71, 6: 0x40}
	idU = kafka.TopicID{15: 0x72, 6: 0x40}
)

// appendedFiles matches the files whose sync an acknowledgement may depend on: segments and the journal.
const appendedFiles = "*[0-9l].[0-9l]*"

func testConfig() Config {
	defaults := func(string) string { return "" }
	c := ParseConfig(config.NewTable(BrokerKeys()...).Values(defaults), defaults)
	c.ReserveBytes = 256 << 10
	return c
}

// newNode loads the directory d1.
func newNode(t testing.TB, fsys vfs.FS, change func(*Options)) *node {
	t.Helper()
	n, err := loadNode(t, fsys, change)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// loadNode is newNode for a start that may be refused.
func loadNode(t testing.TB, fsys vfs.FS, change func(*Options)) (*node, error) {
	n := unloadedNode(t, fsys, change)
	return n, errors.Join(fsys.MkdirAll("d1", 0o755), fsys.SyncDir("."), n.load())
}

func (n *node) load() error { return Set{n.d}.Load(context.Background(), nil) }

func unloadedNode(t testing.TB, fsys vfs.FS, change func(*Options)) *node {
	n := &node{t: t, logs: &lockedBuffer{}, topics: map[string][]*testReplica{}}
	o := Options{
		Path: "d1", Handles: segment.NewHandles(fsys, 1024), Host: n, Log: slog.New(slog.NewTextHandler(n.logs, nil)), Budget: budget.New(16 << 20),
		Config: testConfig(),
	}
	if change != nil {
		change(&o)
	}
	n.d = New(o)
	n.d.Simulate(Simulation{AlwaysUnderLoad: true})
	return n
}

// skippedASegment reports whether the start left records of the journal out. No crash alone may cause that.
func (n *node) skippedASegment() bool {
	return strings.Contains(n.logs.String(), segmentMismatchWarning)
}

func (n *node) close() {
	n.t.Helper()
	n.d.Stop()
	if err := n.d.Close(); err != nil {
		n.t.Errorf("close: %v", err)
	}
}

func (n *node) Discard(path string, _ time.Duration) { n.d.Go(func() { n.d.Purge(path) }) }
func (n *node) UnlinkLater(*Log)                     {}
func (n *node) SpaceChanged()                        {}
func (n *node) Damaged(*Log)                         { n.damaged.Add(1) }
func (n *node) SkipDelays()                          {}
func (n *node) Notices() Notices                     { return notices{} }
func (n *node) Stalled(time.Duration)                { n.stalls.Add(1) }
func (n *node) Resumed(time.Duration)                { n.resumes.Add(1) }
func (n *node) BrokerEpoch() int64                   { return 1 }
func (n *node) DefaultLogConfig() commitlog.Config   { return logConfig() }
func (n *node) ProducerExpiration() time.Duration    { return time.Hour }

func (n *node) Failed(error) {
	n.failures.Add(1)
	for _, l := range n.d.Logs() {
		notices{}.Lost(l)
	}
}

// logConfig parses the settings "key", "value", ….
func logConfig(settings ...string) commitlog.Config {
	settings = append(settings, "cleanup.policy", "delete")
	c, err := commitlog.ParseConfig(func(key string) string {
		if i := slices.Index(settings, key); i >= 0 {
			return settings[i+1]
		}
		return ""
	})
	if err != nil {
		panic(err)
	}
	return c
}

// testReplica owns a log.
type testReplica struct {
	*Log
	config commitlog.Config
	epoch  int32

	mu      sync.Mutex
	waiting map[chan error]int64 // appends, with the offset that must be flushed
}

func (r *testReplica) Durable() bool                { return true }
func (r *testReplica) HighWatermark() int64         { return r.log.Flushed() }
func (r *testReplica) LogConfig() *commitlog.Config { return &r.config }

// answer answers the appends that are flushed, or all of them with an error.
func (r *testReplica) answer(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for done, offset := range r.waiting {
		if err != nil || offset <= r.log.Flushed() {
			done <- err
			delete(r.waiting, done)
		}
	}
}

type notices struct{}

func (notices) Flushed(l *Log) { l.owner.(*testReplica).answer(nil) }
func (notices) Lost(l *Log)    { l.owner.(*testReplica).answer(l.OfflineError()) }
func (notices) Deliver()       {}

// host claims or creates the logs of a topic. The first call also ends the start.
func (n *node) host(topic string, id kafka.TopicID, partitions int, settings ...string) {
	topicConfig := logConfig(settings...)
	var replicas []*testReplica
	var fresh []*Log
	for i := range int32(partitions) {
		tp := kafka.TopicPartition{Topic: topic, Partition: i}
		l, _ := Set{n.d}.Claim(tp, id, topicConfig)
		if l == nil {
			l = n.d.NewLog(tp, id)
			fresh = append(fresh, l)
		}
		replicas = append(replicas, &testReplica{Log: l, config: topicConfig, waiting: map[chan error]int64{}})
	}
	if len(fresh) > 0 {
		n.d.Queue(func() { n.d.Create(fresh, topicConfig, func() bool { return false }) }).Wait()
	}
	for _, r := range replicas {
		if r.Attach(r); r.log != nil {
			r.log.SetWriter(0, true)
		}
	}
	if n.topics[topic] = replicas; !n.started {
		n.started = true
		Set{n.d}.Start()
	}
}

// remove deletes the logs of a topic.
func (n *node) remove(topic string) {
	for _, r := range n.topics[topic] {
		r.Remove(func() { r.Delete(0) })
	}
	n.d.Queue(func() {}).Wait()
}

// log returns a log of the topic t.
func (n *node) log(partition int) *Log { return n.topics["t"][partition].Log }

func batchOf(value string) []byte { return keyedBatch(nil, value) }

func keyedBatch(key []byte, value string) []byte {
	b := record.NewBuilder(record.NewBuilderOptions())
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: key, Value: []byte(value)})
	return b.Build(nil)
}

// write appends a record without starting a round. The acknowledgement comes on the channel. In a compacted log the first byte is the key.
func (r *testReplica) write(value string) <-chan error {
	var key []byte
	if r.config.Compact {
		key = []byte(value[:1])
	}
	return r.writeBatch(keyedBatch(key, value), commitlog.AppendOptions{LeaderEpoch: r.epoch, ProduceVersion: 12})
}

// errDuplicate is the answer to a new batch that the log takes for a retry.
var errDuplicate = errors.New("the batch counts as a duplicate")

func (r *testReplica) writeBatch(batch []byte, o commitlog.AppendOptions) <-chan error {
	done := make(chan error, 1)
	if !r.Online() {
		done <- r.OfflineError()
		return done
	}
	var info commitlog.AppendInfo
	err := cmp.Or(r.dir.CheckFreeSpace(len(batch)), r.BeforeWrite(true))
	if err == nil {
		o.MayBuffer = r.dir.UnderLoad()
		info, err = r.log.Append(batch, o, time.Now())
	}
	if info.Duplicate {
		err = errDuplicate
	}
	if err != nil {
		done <- cmp.Or(r.WriteFailed(err), err)
		return done
	}
	r.mu.Lock()
	r.waiting[done] = info.Position
	r.mu.Unlock()
	if !r.Online() { // Failed may have run already, and missed this append
		r.answer(r.OfflineError())
	}
	r.QueueSync()
	return done
}

func (n *node) appendAsync(topic string, partition int32, value string) <-chan error {
	done := n.topics[topic][partition].write(value)
	n.d.StartSync()
	return done
}

func (n *node) append(topic string, partition int32, value string) error {
	return <-n.appendAsync(topic, partition, value)
}

// read returns the flushed records of a log of the topic t.
func (n *node) read(partition int32) ([]string, error) { return readValues(n.log(int(partition))) }

// readValues returns a value for each offset from the start of the log, and "" where compaction has removed the record.
func readValues(l *Log) (values []string, err error) {
	if !l.Online() {
		return nil, l.OfflineError()
	}
	start := l.log.StartOffset()
	skipTo := func(offset int64) {
		for start+int64(len(values)) < offset {
			values = append(values, "")
		}
	}
	for offset := start; offset < l.log.Flushed(); {
		s, err := l.log.Read(offset, 1, l.log.Flushed(), true)
		if err != nil || s.Range == nil {
			return values, cmp.Or(err, fmt.Errorf("no record at offset %d", offset))
		}
		data := make([]byte, s.Range.Len())
		_, err = s.Range.ReadAt(data, 0)
		s.Range.Release()
		if err != nil {
			return values, err
		}
		batch, _, err := record.Next(data)
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			return values, err
		}
		for r, err := range batch.Records(nil) {
			if err != nil {
				return values, err
			}
			if r.Offset >= start {
				skipTo(r.Offset)
				values = append(values, string(r.Value))
			}
		}
		offset = s.NextOffset
		skipTo(offset)
	}
	return values, nil
}

// values is read for a log that must be readable.
func (n *node) values(partition int32) []string {
	n.t.Helper()
	values, err := n.read(partition)
	check(n.t, "read", err, nil)
	return values
}

// killed returns the disk as the death of the process leaves it.
func killed(mem *vfs.Mem) *vfs.Mem { return mem.CrashClone(vfs.CrashOptions{All: true}) }

func check(t testing.TB, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// delay makes an operation take that long.
func delay(d time.Duration) func(vfs.Op, string) { return func(vfs.Op, string) { time.Sleep(d) } }
