package nodetest_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"log/slog"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestLoadsGrowInProportion stores each structure of loadRows with 1,000 and with 10,000 items, and loads it as a start or a wake-up
// does. It compares the bytes that are allocated and the calls of the disk or the object store. Processor time has a wide bound, for
// a quadratic loop that does neither. With -v it prints the figures.
func TestLoadsGrowInProportion(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	drawn := testrun.Sample(t, 3)
	for _, row := range loadRows {
		if !drawn() {
			continue
		}
		t.Run(row.name, func(t *testing.T) {
			checkGrowth(t, 1_000, row.measure, func(large, small growthCost) bool {
				return large.allocatesInProportionTo(small) && large.calls <= 25*small.calls &&
					large.cpu <= 40*small.cpu+100*time.Millisecond
			})
		})
	}
}

// TestEverythingStoredHasARowOfGrowth keeps a new type of record or a new kind of file from being left out.
func TestEverythingStoredHasARowOfGrowth(t *testing.T) {
	listed := map[string]bool{}
	for _, row := range slices.Concat(loadRows, loadsExempt) {
		for _, kind := range row.reads {
			listed[kind] = true
		}
	}
	for _, kind := range slices.Concat(kindsOfRecords(), kindsOfFiles(t)) {
		if !listed[kind] {
			t.Errorf("%q is stored: in growth_load_rows_test.go, add it to loadRows, or say in loadsExempt why it needs no row", kind)
		}
		delete(listed, kind)
	}
	for kind := range listed {
		t.Errorf("%q is in growth_load_rows_test.go, and is not stored any more", kind)
	}
}

func kindOfRecord(family string, number int16) string {
	return fmt.Sprintf("%s record %d", family, number)
}

// kindsOfRecords asks the decoders which types they know, those of Kafka and ours.
func kindsOfRecords() (kinds []string) {
	for _, first := range []int16{0, int16(wire.FirstPrivate)} {
		for number := first; number < first+100; number++ {
			var unknown *wire.UnknownRecordError
			frame := append(binary.AppendUvarint([]byte{1}, uint64(number)), 0)
			if _, _, err := wire.DecodeMetadataRecord(frame); !errors.As(err, &unknown) {
				kinds = append(kinds, kindOfRecord("metadata", number))
			}
			for _, topic := range []wire.CoordinatorTopic{wire.GroupRecords, wire.TransactionRecords, wire.ShareRecords} {
				key := binary.BigEndian.AppendUint16(nil, uint16(number))
				if _, err := wire.DecodeCoordinatorKey(topic, key); !errors.As(err, &unknown) {
					kinds = append(kinds, kindOfRecord(topic.String(), number))
				}
			}
		}
	}
	return kinds
}

var namesAFile = regexp.MustCompile(`(File|Suffix)$`)

// kindsOfFiles finds the constants that name the node's files and objects.
func kindsOfFiles(t *testing.T) (kinds []string) {
	for dir, file := range serverSources(t) {
		for _, declaration := range file.Decls {
			constants, ok := declaration.(*ast.GenDecl)
			if !ok || constants.Tok != token.CONST || dir == "offline" {
				continue
			}
			for _, spec := range constants.Specs {
				value := spec.(*ast.ValueSpec)
				if len(value.Values) != 1 || !namesAFile.MatchString(value.Names[0].Name) {
					continue
				}
				if text, ok := value.Values[0].(*ast.BasicLit); ok && text.Kind == token.STRING {
					kinds = append(kinds, file.Name.Name+"."+value.Names[0].Name)
				}
			}
		}
	}
	return kinds
}

// loadRow is a structure that a node loads.
type loadRow struct {
	name string
	// reads are the kinds of records and files that hold it.
	reads []string
	// measure stores n items, and returns the cost of each way to load them.
	measure func(t *testing.T, n int) []growthCost
}

func named(name string, cost growthCost) growthCost {
	cost.name = name
	return cost
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// inLog is a row for a log whose leader has sent the batches that add makes for each item. It is loaded after a kill, with nothing
// below the recovery point, then after a clean stop, and again by a truncation.
func inLog(name string, segmentBytes int64, add func(i int64, batches *logBatches), reads ...string) loadRow {
	return loadRow{name, reads, func(t *testing.T, n int) (costs []growthCost) {
		var batches logBatches
		for i := range int64(n) {
			add(i, &batches)
		}
		disk, calls := vfs.NewMem(), &vfs.Rule{}
		o := commitlog.Options{Dir: "/t-0", Config: commitlog.DefaultConfig(), StartOffset: -1, Handles: segment.NewHandles(disk, 100)}
		o.Config.SegmentBytes = segmentBytes
		log := must(commitlog.Create(o))
		must(log.AppendFollower(batches.bytes, time.Now()))
		counted := vfs.NewFail(disk.Kill(), calls)
		o.Handles = segment.NewHandles(counted, 100)
		measure := func(name string, end int64, load func()) {
			before := counted.Hits(calls)
			cost := named(name, costOf(load))
			cost.calls = counted.Hits(calls) - before
			costs = append(costs, cost)
			if !log.Hot() || log.EndOffset() != end {
				t.Fatalf("%s: the log ends at %d, want %d", name, log.EndOffset(), end)
			}
		}
		measure("a start after a kill", batches.end, func() { log = must(commitlog.Open(o, time.Now())) })
		log = commitlog.OpenCold(o, must(log.Close(time.Now())))
		measure("a wake-up", batches.end, func() { log.LastStable(batches.end) })
		measure("a truncation", batches.end-1, func() { must(0, log.TruncateTo(batches.end-1)) })
		return costs
	}}
}

// logBatches are batches of one record each.
type logBatches struct {
	bytes []byte
	end   int64
	epoch int32
}

func (b *logBatches) write(producer int64, transactional bool) {
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch, o.Transactional = b.end, b.epoch, transactional
	if producer >= 0 {
		o.ProducerID, o.ProducerEpoch, o.BaseSequence = producer, 0, 0
	}
	batch := record.NewBuilder(o)
	batch.Append(record.Record{Timestamp: time.Now().UnixMilli()})
	b.bytes, b.end = append(b.bytes, batch.Build(nil)...), b.end+1
}

func (b *logBatches) abort(producer int64) {
	b.bytes = record.AppendMarker(b.bytes, b.end, b.epoch, record.Marker{ProducerID: producer, Timestamp: time.Now().UnixMilli()})
	b.end++
}

// A record that has one of these values is stored once for each item, with the item's own value in its place.
const (
	eachName   = "????"
	eachNumber = 0x7e7e7e7e
)

var eachID = kafka.UUID([]byte("an id of an " + eachName))

// forItem returns the bytes of a record for item i, and whether the item has that record. The first has those without a placeholder.
func forItem(encoded []byte, i int) (_ []byte, has bool) {
	own := bytes.ReplaceAll(encoded, []byte(eachName), fmt.Appendf(nil, "%04d", i))
	own = bytes.ReplaceAll(own, binary.BigEndian.AppendUint32(nil, eachNumber), binary.BigEndian.AppendUint32(nil, uint32(i)))
	return own, i == 0 || !bytes.Equal(own, encoded)
}

func kindsOf(family string, records ...wire.Message) (kinds []string) {
	for _, r := range records {
		kinds = append(kinds, kindOfRecord(family, r.Info().Type))
	}
	return kinds
}

// inMetadata is a row for a metadata log that has a batch for each item. It is loaded from the log, and from a snapshot.
func inMetadata(name string, records ...wire.Message) loadRow {
	return inMetadataBatches(name, math.MaxInt, records...)
}

// inMetadataBatches is inMetadata with the items in at most maxBatches.
func inMetadataBatches(name string, maxBatches int, records ...wire.Message) loadRow {
	return loadRow{name, kindsOf("metadata", records...), func(t *testing.T, n int) []growthCost {
		batches := make([][][]byte, min(n, maxBatches))
		for _, r := range records {
			encoded := wire.AppendMetadataRecord(nil, r, r.Info().MaxVersion)
			for i := range n {
				if value, has := forItem(encoded, i); has {
					at := i * len(batches) / n
					batches[at] = append(batches[at], value)
				}
			}
		}
		publish := func(image *metadata.Image, _ *metadata.Delta) { auth.New(auth.Settings{}, image.ACLs()) }
		first, second := metadata.NewLoader(publish), metadata.NewLoader(publish)
		fromLog := costOf(func() {
			for _, batch := range batches {
				must(0, first.Apply(first.Image().Offset()+1, 1, 0, batch))
			}
			first.Publish()
		})
		last, snapshot := first.Snapshot()
		fromSnapshot := costOf(func() {
			must(0, second.Restore(last+1, 1, 0, func(yield func([]byte, error) bool) {
				snapshot(func(value []byte) bool { return yield(value, nil) })
			}))
			second.Publish()
		})
		return []growthCost{named("from the log", fromLog), named("from a snapshot", fromSnapshot)}
	}}
}

// inCoordinator is a row for a partition of a coordinator. keysAndValues alternate, and a nil value is a tombstone.
func inCoordinator(name string, topic wire.CoordinatorTopic, keysAndValues ...wire.Message) loadRow {
	row := loadRow{name: name}
	var encoded []record.Record
	for pair := range slices.Chunk(keysAndValues, 2) {
		row.reads = append(row.reads, kindsOf(topic.String(), pair[0])...)
		r := record.Record{Key: wire.AppendCoordinatorKey(nil, pair[0])}
		if pair[1] != nil {
			r.Value = wire.AppendCoordinatorValue(nil, pair[1], pair[1].Info().MaxVersion)
		}
		encoded = append(encoded, r)
	}
	row.measure = func(t *testing.T, n int) []growthCost {
		log, batch := &memlog.Log{Direct: true, Max: math.MaxInt32}, record.NewBuilder(record.NewBuilderOptions())
		for i := range n {
			for _, r := range encoded {
				key, ownKey := forItem(r.Key, i)
				value, ownValue := forItem(r.Value, i)
				if ownKey || ownValue {
					batch.Append(record.Record{Key: key, Value: value})
				}
			}
		}
		must(log.Append(batch.Build(nil), func(error) {}))
		var lines strings.Builder
		c, name := newCoordinator(topic, log, slog.New(slog.NewTextHandler(&lines, nil)))
		delta := metadata.NewDelta(metadata.Empty())
		must(0, delta.Replay(&wire.TopicRecord{Name: name, TopicID: eachID}))
		must(0, delta.Replay(&wire.PartitionRecord{TopicID: eachID, Replicas: oneReplica, Isr: oneReplica, Leader: 1}))
		image := delta.Apply(2, 1, 0)
		cost := costOf(func() { c.Publish(image, delta) })
		if !strings.Contains(lines.String(), fmt.Sprintf("records=%d ", log.End)) {
			t.Fatalf("the coordinator has not loaded %d records: %s", log.End, &lines)
		}
		return []growthCost{named("a new coordinator", cost)}
	}
	return row
}

type anyCoordinator interface {
	Publish(*metadata.Image, *metadata.Delta)
}

// newCoordinator returns a coordinator that loads within Publish, and the name of its topic.
func newCoordinator(topic wire.CoordinatorTopic, log *memlog.Log, logger *slog.Logger) (anyCoordinator, string) {
	open := func(int32, int32) (coordinator.Log, error) { return log, nil }
	run := func(load func()) { load() }
	get := func(key string) string {
		if strings.HasSuffix(key, ".load.buffer.size") { // its 5 MB would hide the cost of the records
			return "1"
		}
		return ""
	}
	switch topic {
	case wire.GroupRecords:
		return group.New(group.Options{NodeID: 1, Config: must(group.ParseConfig(get)), Open: open, Go: run, Log: logger}), group.Topic
	case wire.TransactionRecords:
		return txn.New(txn.Options{NodeID: 1, Config: must(txn.ParseConfig(get)), Open: open, Go: run, Log: logger}), txn.Topic
	}
	return share.New(share.Options{NodeID: 1, Config: must(share.ParseConfig(get)), Open: open, Go: run, Log: logger}), share.Topic
}

// countedStore counts the reads of objects.
type countedStore struct {
	tier.Store
	calls int
}

func (s *countedStore) Get(ctx context.Context, key string, from, n int64) ([]byte, error) {
	s.calls++
	return s.Store.Get(ctx, key, from, n)
}

// measureTieredSegments loads a row of n segments. Uploading them all would take long. So one wide segment stands before the last, and
// its objects are then stored under the names of the others; a load reads only the index of the last.
func measureTieredSegments(t *testing.T, n int) []growthCost {
	ctx, store := t.Context(), &countedStore{Store: tier.NewMemory()}
	tiers := tier.New(tier.Options{Store: store, ClusterID: "cluster"})
	defer tiers.Close()
	end := int64(n)
	batchAt := func(offset int64) ([]byte, error) {
		b := logBatches{end: offset}
		b.write(-1, false)
		return b.bytes, nil
	}
	load := func(start int64) *tier.Partition {
		p := tiers.Partition(kafka.TopicPartition{Topic: "t"}, eachID, tier.Era{})
		must(0, p.Load(ctx, tier.Local{Start: start, End: end, Epochs: []tier.Epoch{{Start: start}}, BatchAt: batchAt}))
		return p
	}
	p := load(0)
	for _, s := range []tier.Segment{{Base: 0, End: end - 1}, {Base: end - 1, End: end}} {
		batch := must(batchAt(s.Base))
		s.Log, s.Size = bytes.NewReader(batch), int64(len(batch))
		must(0, p.Upload(ctx, s))
	}
	offsets := func(base, end int64) string { return fmt.Sprintf("%020d.%020d", base, end) }
	var wide []tier.Object
	must(0, store.List(ctx, "", func(o tier.Object) error {
		if strings.Contains(o.Key, offsets(0, end-1)) {
			wide = append(wide, o)
		}
		return nil
	}))
	for _, o := range wide {
		body := bytes.NewReader(must(store.Get(ctx, o.Key, 0, o.Size)))
		must(0, store.Delete(ctx, o.Key))
		for base := range end - 1 {
			must(0, store.Put(ctx, strings.Replace(o.Key, offsets(0, end-1), offsets(base, base+1), 1), body, o.Size))
		}
	}
	store.calls = 0
	cost := named("a new leader", costOf(func() { p = load(end - 1) }))
	cost.calls = store.calls
	if p.Start() != 0 || p.End() != end || p.Size() != end*int64(len(must(batchAt(0)))) {
		t.Fatalf("the row has %d bytes from %d to %d, want 0 to %d", p.Size(), p.Start(), p.End(), end)
	}
	return []growthCost{cost}
}
