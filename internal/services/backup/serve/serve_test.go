package serve

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// world writes a backup of the topic t by hand.
type world struct {
	store.Store
	t            testing.TB
	point        format.Point
	gets, gotten atomic.Int64
	broken       atomic.Pointer[error] // the result of each Get
	failures     chan error
}

func (w *world) Get(ctx context.Context, ref store.Ref, position, length int64) ([]byte, error) {
	if err := w.broken.Load(); err != nil {
		return nil, *err
	}
	w.gets.Add(1)
	w.gotten.Add(length)
	return w.Store.Get(ctx, ref, position, length)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newWorld(t testing.TB, partitions int) *world {
	w := &world{Store: must(store.Open(t.TempDir())), t: t, failures: make(chan error, 100)}
	w.point.Header = format.Header{Number: 1, Needs: 1, LastExact: 1, LastLoose: 1, Time: time.Unix(1_800_000_000, 0)}
	w.point.Topics = []format.Topic{{Name: "t", ID: kafka.TopicID{1}, Partitions: make([]format.Partition, partitions)}}
	for i := range partitions {
		*w.cut(i) = format.Cut{Copy: format.CopyID(i + 1), FirstPoint: 1}
	}
	return w
}

func (w *world) cut(partition int) *format.Cut { return &w.point.Topics[0].Partitions[partition].Cut }

// pack writes a pack with the same piece for each partition. Each word takes an offset, which is also its timestamp: a value,
// PRODUCER:VALUE, PRODUCER:commit, PRODUCER:abort, "opened", or "-" for a record that compaction has removed.
func (w *world) pack(words string) {
	var data []byte
	first, next := w.cut(0).End, w.cut(0).End
	for word := range strings.FieldsSeq(words) {
		o := record.NewBuilderOptions()
		if producer, rest, has := strings.Cut(word, ":"); has {
			o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional, word = int64(producer[0]), 0, 0, true, rest
		}
		switch o.BaseOffset, o.LeaderEpoch = next, 0; word {
		case "-":
		case "opened":
			data = record.AppendOpened(data, next, 0, "", 0, next)
		case "commit", "abort":
			data = record.AppendMarker(data, next, 0, record.Marker{ProducerID: o.ProducerID, Commit: word == "commit"})
		default:
			b := record.NewBuilder(o)
			b.Append(record.Record{Value: []byte(word), Timestamp: next})
			data = b.Build(data)
		}
		next++
	}
	var pack format.Pack
	for i := range w.point.Topics[0].Partitions {
		pack.Pieces = append(pack.Pieces, format.Piece{Copy: w.cut(i).Copy, First: first, Next: next, Position: pack.Size,
			Length: int64(len(data)), MaxTimestamp: next - 1, CRC: format.Checksum(data), Transactional: strings.Contains(words, ":")})
		pack.Size, w.cut(i).End = pack.Size+int64(len(data)), next
	}
	pack.Ref = must(w.Put(w.t.Context(), format.NewPackKey(1), bytes.Repeat(data, len(pack.Pieces))))
	w.point.Packs = append(w.point.Packs, pack)
}

func (w *world) serve() *Server {
	ctx := w.t.Context()
	must(w.Put(ctx, format.IdentityKey, format.NewIdentity("source").Encode()))
	must(w.Put(ctx, format.PointKey(1), must((&format.Point{Header: w.point.Header, Packs: w.point.Packs}).Encode())))
	b := must(format.Open(ctx, w))
	view := NewView(b, &w.point, w.point.Topics, &format.Settings{}, must(b.Index(ctx, &w.point, w.point.Topics, nil)))
	view.Store = w // without repetitions
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	s := must(Start(view, l, l.Addr().String(), func(err error) { w.failures <- err }))
	w.t.Cleanup(s.Close)
	w.gets.Store(0)
	w.gotten.Store(0)
	return s
}

func (w *world) client(s *Server, options ...kgo.Opt) *kgo.Client {
	c := must(kgo.NewClient(append(options, kgo.SeedBrokers(fmt.Sprintf("127.0.0.1:%d", s.broker.Port)))...))
	w.t.Cleanup(c.Close)
	return c
}

func fetchOf(maxBytes int32, offsets map[int32]int64) *wire.FetchRequest {
	t := wire.FetchRequestTopics{Topic: "t"}
	for p, offset := range offsets {
		t.Partitions = append(t.Partitions, wire.FetchRequestPartitions{Partition: p, FetchOffset: offset, PartitionMaxBytes: maxBytes})
	}
	return &wire.FetchRequest{MaxBytes: maxBytes, Topics: []wire.FetchRequestTopics{t}}
}

// received returns what a client decodes from the response to a fetch of one topic.
func received(t *testing.T, s *Server, request *wire.FetchRequest, link bool) []wire.FetchResponsePartitions {
	t.Helper()
	var out bytes.Buffer
	h, response := wire.RequestHeader{Key: wire.KeyFetch, Version: 12}, wire.NewFetchResponse()
	unsent := sendFetched(&out, h, request, s.fetch(request, link))
	_, body, err := wire.ParseResponseHeader(out.Bytes()[wire.FrameHead:], h.Key, h.Version)
	if err := cmp.Or(unsent, err, wire.Decode(response, h.Version, body)); err != nil {
		t.Fatal(err)
	}
	return response.Responses[0].Partitions
}

// advance fetches once, moves the offsets, and returns those of the batches that have records.
func advance(t *testing.T, s *Server, link bool, level kafka.IsolationLevel, maxBytes int32, offsets map[int32]int64) (got []int64) {
	t.Helper()
	request, size := fetchOf(maxBytes, offsets), 0
	request.IsolationLevel = int8(level)
	for _, p := range received(t, s, request, link) {
		for size += len(p.Records); len(p.Records) > 0; {
			h, rest, err := record.SplitChecked(p.Records)
			if err != nil || h.BaseOffset < offsets[p.PartitionIndex] {
				t.Fatalf("a batch at offset %d for %v: %v", h.BaseOffset, offsets, err)
			}
			if p.Records, offsets[p.PartitionIndex] = rest, h.NextOffset(); h.Count > 0 {
				got = append(got, h.BaseOffset)
			}
		}
		if offsets[p.PartitionIndex] == p.HighWatermark {
			delete(offsets, p.PartitionIndex)
		}
	}
	if size == 0 {
		t.Fatalf("an empty answer at %v", offsets)
	}
	return got
}

func TestEachReaderGetsItsBatchesFromAnyOffsetAndReachesTheEnd(t *testing.T) {
	w := newWorld(t, 1)
	w.pack("purged a 1:b 2:c - -")
	w.pack("1:abort 1:d opened")
	w.pack("2:commit 1:commit 2:open - 2:commit late")
	w.cut(0).Start, w.cut(0).End = 1, 13
	s := w.serve()
	for _, c := range []struct {
		link  bool
		level kafka.IsolationLevel
		want  []int64
	}{
		{false, kafka.ReadCommitted, []int64{1, 3, 6, 7, 9, 10}},
		{false, kafka.ReadUncommitted, []int64{1, 2, 3, 6, 7, 9, 10, 11}},
		{true, kafka.ReadUncommitted, []int64{1, 2, 3, 6, 7, 8, 9, 10, 11}},
	} {
		for _, maxBytes := range []int32{1, 150, 1 << 20} {
			for from := int64(1); from < 13; from++ {
				var got []int64
				for offsets := map[int32]int64{0: from}; len(offsets) > 0; {
					got = append(got, advance(t, s, c.link, c.level, maxBytes, offsets)...)
				}
				if i, _ := slices.BinarySearch(c.want, from); !slices.Equal(got, c.want[i:]) {
					t.Errorf("%+v, %d bytes at a time from offset %d: got %v", c, maxBytes, from, got)
				}
			}
		}
	}
}

func TestThreeBrokersReadEachPackAboutOnce(t *testing.T) {
	const packs = 8
	for _, partitions := range []int{30, 300} {
		w, brokers := newWorld(t, partitions), []map[int32]int64{{}, {}, {}}
		for range packs {
			w.pack("a b c")
		}
		for p := range int32(partitions) {
			brokers[p%3][p] = 0
		}
		s := w.serve()
		for _, offsets := range brokers {
			var got []int64
			for len(offsets) > 0 {
				got = append(got, slices.Sorted(slices.Values(advance(t, s, true, kafka.ReadUncommitted, 3000, offsets)))...)
			}
			if len(got) != partitions*packs || !slices.IsSortedFunc(got, func(a, b int64) int { return int(a/3 - b/3) }) {
				t.Fatalf("a broker did not get all batches in the order of the packs: %v", got)
			}
		}
		if size := packs * w.point.Packs[0].Size; w.gets.Load() > 3*packs || w.gotten.Load() > size {
			t.Errorf("%d partitions: %d reads of %d bytes, for %d packs of %d", partitions, w.gets.Load(), w.gotten.Load(), packs, size)
		}
	}
}

func TestOneAnswerKeepsAllReadsOfSmallPacksBusy(t *testing.T) {
	w := newWorld(t, 1)
	for range readsAtOnce + 1 {
		w.pack("a")
	}
	if got := advance(t, w.serve(), true, kafka.ReadUncommitted, 1<<20, map[int32]int64{0: 0}); len(got) <= readsAtOnce {
		t.Errorf("the answer has %d packs", len(got))
	}
}

func TestAFailedReadIsReportedAndTriedAgain(t *testing.T) {
	w := newWorld(t, 1)
	w.pack("a")
	s := w.serve()
	for cause, want := range map[error]string{io.ErrClosedPipe: "closed pipe", store.ErrMissing: "of t that were copied at 2027-01-15T08"} {
		w.broken.Store(&cause)
		got := received(t, s, fetchOf(100, map[int32]int64{0: 0}), true)[0]
		if err := <-w.failures; got.ErrorCode != kafka.KafkaStorageError || len(got.Records) > 0 || !strings.Contains(err.Error(), want) {
			t.Errorf("answered %+v, and reported %v", got, err)
		}
	}
	w.broken.Store(nil)
	if got := advance(t, s, true, kafka.ReadUncommitted, 100, map[int32]int64{0: 0}); len(got) != 1 {
		t.Errorf("after the outage: %v", got)
	}
}

func TestTheCacheIsBounded(t *testing.T) {
	w := newWorld(t, 1)
	w.pack("a")
	c := w.serve().packs
	for i := range int64(10) {
		c.load(span{0, i * cacheBytes / 4, (i + 1) * cacheBytes / 4})
	}
	if c.reading.Wait(); c.bytes > cacheBytes || len(c.byPack[0]) != 3 {
		t.Errorf("the cache counts %d bytes in %d extents", c.bytes, len(c.byPack[0]))
	}
}

func TestAClientSeeksByTimeReadsOffsetsAndCannotWrite(t *testing.T) {
	w := newWorld(t, 1)
	w.pack("a b")
	w.pack("- d e")
	w.point.Groups = []format.Group{{Name: "g", Offsets: []format.Offset{{Topic: "t", Offset: 99, Metadata: "m"}, {Topic: "other"}}}}
	c := w.client(w.serve(), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AfterMilli(2)), kgo.DisableIdempotentWrite())
	if got := c.PollFetches(t.Context()).Records(); len(got) != 2 || string(got[0].Value) != "d" {
		t.Errorf("from the timestamp 2: %v", got)
	}
	if got := must(kadm.NewClient(c).FetchOffsets(t.Context(), "g")); len(got) != 1 || got["t"][0].At != 5 || got["t"][0].Metadata != "m" {
		t.Errorf("the group has %v, want the end of t", got)
	}
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a write: %v", err)
	}
}

func FuzzRequests(f *testing.F) {
	w := newWorld(f, 2)
	w.pack("a 1:b - 1:abort")
	s := w.serve()
	for _, api := range offered {
		request := wire.NewRequest(wire.APIKey(api.ApiKey))
		if wire.APIKey(api.ApiKey) == wire.KeyFetch {
			request = fetchOf(100, map[int32]int64{0: 1, 1: 9, 2: 0})
		}
		for _, v := range []int16{api.MinVersion, api.MaxVersion} {
			f.Add(request.AppendTo(wire.AppendRequestHeader(nil, wire.RequestHeader{Key: wire.APIKey(api.ApiKey), Version: v}), v))
		}
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		var out bytes.Buffer
		h, _, malformed := wire.ParseRequestHeader(frame)
		if s.respond(&out, frame) != nil || malformed != nil {
			return
		}
		_, body, err := wire.ParseResponseHeader(out.Bytes()[wire.FrameHead:], h.Key, h.Version)
		if err := cmp.Or(err, wire.Decode(wire.NewResponse(h.Key), h.Version, body)); err != nil {
			t.Errorf("the answer to %v cannot be read: %v", h, err)
		}
	})
}

func BenchmarkSmallTransactions(b *testing.B) {
	w := newWorld(b, 1)
	w.pack(strings.Repeat("1:a 1:commit ", 7000))
	s, request := w.serve(), fetchOf(1<<20, map[int32]int64{0: 0})
	request.IsolationLevel = int8(kafka.ReadCommitted)
	b.SetBytes(w.point.Packs[0].Size)
	for b.Loop() {
		s.fetch(request, false)
	}
}

// scratched cannot read one byte of each pack.
type scratched struct {
	store.Store
	at int64
}

func (s scratched) Get(ctx context.Context, ref store.Ref, position, length int64) ([]byte, error) {
	data, err := s.Store.Get(ctx, ref, position, length)
	if i := s.at - position; strings.HasPrefix(ref.Key, format.PacksFolder) && 0 <= i && i < int64(len(data)) {
		data[i]++
		return data, store.ErrBadBlocks
	}
	return data, err
}

func TestABadSectorBetweenTwoPiecesKeepsNeitherBack(t *testing.T) {
	w := newWorld(t, 3)
	w.pack("a")
	w.Store = scratched{w.Store, w.point.Packs[0].Size / 2}
	if got := advance(t, w.serve(), true, kafka.ReadUncommitted, 1000, map[int32]int64{0: 0, 2: 0}); len(got) != 2 {
		t.Errorf("got the offsets %v", got)
	}
}

func TestAConsumerGetsTheRecordsBeforeDamageAndThoseOfOtherPartitions(t *testing.T) {
	w := newWorld(t, 2)
	w.pack("a")
	w.pack("b")
	w.pack("c")
	w.point.Packs[1].Pieces[0].CRC++
	s, offsets := w.serve(), map[int32]int64{0: 0}
	if got := advance(t, s, false, kafka.ReadCommitted, 1000, offsets); len(got) != 1 || offsets[0] != 1 {
		t.Errorf("got the offsets %v, and stands at %v", got, offsets)
	}
	for _, p := range received(t, s, fetchOf(1000, map[int32]int64{0: 1, 1: 1}), false) {
		if damaged := p.PartitionIndex == 0; damaged != (p.ErrorCode == kafka.KafkaStorageError) || damaged != (len(p.Records) == 0) {
			t.Errorf("answered %+v", p)
		}
	}
}

func TestThePiecesBehindDamageKeepNoOtherPartitionBack(t *testing.T) {
	w := newWorld(t, 2)
	const last = windowRuns / 2
	for range last + 1 {
		w.pack("a")
	}
	w.point.Packs[0].Pieces[0].CRC++
	for _, p := range received(t, w.serve(), fetchOf(1000, map[int32]int64{0: 0, 1: last}), false) {
		if damaged := p.PartitionIndex == 0; damaged != (p.ErrorCode == kafka.KafkaStorageError) || damaged != (len(p.Records) == 0) {
			t.Errorf("answered %+v", p)
		}
	}
}
