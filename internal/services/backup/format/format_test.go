package format

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func second(n int64) time.Time { return time.Unix(1_798_000_000+n, 0).UTC() }

// fixture returns the content of testdata/v1, in which every field has a value. Those files never change.
func fixture() (Identity, *Point, *Settings, []byte) {
	batch := record.AppendMarker(nil, 41, 3, record.Marker{ProducerID: 9, Commit: true, Timestamp: 1234})
	size := int64(len(batch))
	s := &Settings{Cluster: map[string]string{"min.insync.replicas": "2"}, Groups: map[string]map[string]string{"g": {"k": "v"}},
		Topics: map[string]TopicSettings{"orders": {3, map[string]string{"retention.ms": "5"}, map[string]string{"cleanup.policy": "delete"}}},
		ACLs:   []ACL{{2, "orders", 3, "User:app", "*", 4, 3, false}},
		Quotas: []Quota{{map[string]*string{"user": new("app"), "client-id": nil}, map[string]float64{"producer_byte_rate": 1e6}}},
		Users:  []User{{"app", 1, 4096, []byte("salt"), []byte("stored"), []byte("server")}}}
	p := &Point{Header: Header{7, Partial, second(70), 4, 5, 6},
		Packs: []Pack{{store.Ref{Key: PackPrefix(7) + "A-RUN", Version: "v1"}, size,
			[]Piece{{11, 39, 42, 0, size, 1234, Checksum(batch), 3, true}, {11, 42, 45, size, 0, -1, 0, 3, false}}}},
		Settings: store.Ref{Key: SettingsKey(4, must(json.Marshal(s))), Version: "v2"}, SettingsTime: second(40),
		Topics: []Topic{{"orders", kafka.TopicID{1, 2}, true, []Partition{{Cut{11, 40, 44, 43, 7}, 8,
			[]Copy{{11, 39, 45, 3, second(69), true, false, []Mark{{38, 7, second(68)}}}, {12, 40, 40, -1, second(67), false, true, nil}}}}}},
		Groups:  []Group{{"g", true, []Offset{{"orders", 1, 41, 2, "note"}}}},
		Deleted: []Deleted{{"invoices", kafka.TopicID{3}, second(30), 3}}, Tallies: []Tally{{"RUN", 6, 7, second(60), size}},
		Keep: time.Hour, Renew: 2 * time.Hour, LastCopy: 12, Missed: 13, Reasons: []string{"why"}, Warnings: []string{"note"}}
	return Identity{1, kafka.UUID{9}, "cluster"}, p, s, batch
}

func TestTheFixtureOfVersion1IsRead(t *testing.T) {
	id, point, settings, batch := fixture()
	ctx := t.Context()
	b := must(Open(ctx, must(store.Open("testdata/v1"))))
	p := must(b.Point(ctx, 7))
	if key := p.Proof().Key(); key != "check-00000000000000000007-whole-69dd047fe4c8c704" {
		t.Errorf("the key of its proof is %s", key)
	}
	p.Digest = 0 // it is not encoded
	x := must(b.Index(ctx, p, p.Topics, nil))
	for _, pair := range [][2]any{{b.Identity, id}, {p, point}, {must(DecodePoint(must(point.Encode()))), point},
		{must(b.Settings(ctx, p)), settings}, {must(x.Read(ctx, slices.Collect(x.Pieces(11, 0))...)), [][]byte{batch}}} {
		if !reflect.DeepEqual(pair[0], pair[1]) {
			t.Errorf("got  %+v\nwant %+v", pair[0], pair[1])
		}
	}
}

func TestANewerVersionIsNotDamage(t *testing.T) {
	id, p, _, _ := fixture()
	data := must(p.Encode())
	id.Version, data[5] = 2, 2
	binary.BigEndian.PutUint32(data[headerLen-4:], Checksum(data[:headerLen-4]))
	_, ofPoint := DecodePoint(data)
	_, ofIdentity := decodeIdentity(id.Encode())
	for _, err := range []error{ofPoint, ofIdentity} {
		if err == nil || Unavailable(err) || !strings.Contains(err.Error(), "use a newer release") {
			t.Error(err)
		}
	}
}

func FuzzObjects(f *testing.F) {
	id, p, _, _ := fixture()
	f.Add(id.Encode())
	f.Add(must(p.Encode()))
	f.Add(must(p.Encode())[:100])
	f.Fuzz(func(t *testing.T, data []byte) {
		if id, err := decodeIdentity(data); err == nil && id.Version > version {
			t.Errorf("accepted %+v", id)
		}
		if p, err := DecodePoint(data); err == nil {
			if h := must(decodeHeader(must(p.Encode()))); h.header() != p.Header {
				t.Errorf("%+v became %+v", p.Header, h)
			}
		}
	})
}

// FuzzParts reaches the fields behind the checksums and the compression.
func FuzzParts(f *testing.F) {
	_, p, _, _ := fixture()
	parts, compressor := []func(*coder, *Point){(*coder).contents, (*coder).state}, record.NewCompressor()
	for _, fields := range parts {
		c := coder{memory: partMemoryMax}
		fields(&c, p)
		f.Add(c.buf)
		f.Add(c.buf[:len(c.buf)/2])
	}
	f.Add(binary.AppendVarint(nil, 8<<20))
	f.Fuzz(func(t *testing.T, plain []byte) {
		data := must(compressor.Append(nil, plain, record.CodecZstd, 1))
		for _, fields := range parts {
			p := new(Point)
			if p.decodePart(data, extent{uint32(len(data)), Checksum(data)}, fields) != nil {
				continue
			}
			if again := must(DecodePoint(must(p.Encode()))); !reflect.DeepEqual(again, p) {
				t.Errorf("%+v became %+v", p, again)
			}
		}
	})
}

// backupOf stores points, and damages those that have no time.
func backupOf(t *testing.T, points []*Point) *Backup {
	dir := t.TempDir()
	err := errors.Join(os.Mkdir(filepath.Join(dir, PointsFolder), 0o700),
		os.WriteFile(filepath.Join(dir, IdentityKey), NewIdentity("c").Encode(), 0o600))
	for _, p := range points {
		data := must(p.Encode())
		if p.Time.IsZero() {
			data[9]++
		}
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, PointKey(p.Number)), data, 0o600))
	}
	return must(Open(t.Context(), must(store.Open(must(dir, err)))))
}

func TestChooseAgreesWithAScan(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 5))
	var points []*Point
	var h Header
	for h.Number = 1; h.Number <= 60; h.Number++ {
		h.Kind, h.Time = Kind(random.IntN(3)), second(h.Number*2/3)
		switch {
		case h.Kind == Exact:
			h.LastExact, h.LastLoose = h.Number, h.Number
		case h.Kind == Loose:
			h.LastLoose = h.Number
		case random.IntN(2) == 0:
			h.Time = time.Time{}
		}
		points = append(points, &Point{Header: h})
	}
	b := backupOf(t, points)
	for at := int64(-1); at < 42; at++ {
		for accept := range Partial + 1 {
			want, last := int64(0), int64(0)
			for _, p := range points {
				if !p.Time.IsZero() && !p.Time.After(second(at)) {
					if last = p.Number; p.Kind <= accept {
						want = last
					}
				}
			}
			c, err := b.Choose(t.Context(), second(at), accept)
			if want == 0 && !errors.Is(err, ErrNoPoint) || want > 0 && (err != nil || c.Point.Number != want) ||
				(len(c.Newer) > 0) != (last > want) || (len(c.Unreadable) > 0) != (last < 60 && points[last].Time.IsZero()) {
				t.Fatalf("%s at %d: got %+v, %v; want point %d", accept, at, c, err, want)
			}
		}
	}
}

func TestTheIndexFindsEachOffsetAndNamesWhatALostPointAffects(t *testing.T) {
	const pieces = 10_000 // their list needs a second request
	random, pack := rand.New(rand.NewPCG(1, 1)), Pack{Size: pieces}
	for i := range int64(pieces) {
		pack.Pieces = append(pack.Pieces, Piece{Copy: 1, First: 2 * i, Next: 2*i + 2, Position: i, Length: 1, CRC: random.Uint32()})
	}
	p := &Point{Header: Header{Number: 3, Time: second(3)}, Topics: []Topic{
		{Name: "whole", Partitions: []Partition{{Cut: Cut{Copy: 1, Start: 101, End: 999, FirstPoint: 1}}}},
		{Name: "short", Partitions: []Partition{{Cut: Cut{Copy: 2, End: 1, FirstPoint: 2}}}}}}
	b := backupOf(t, []*Point{{Header: Header{Number: 1, Time: second(1)}, Packs: []Pack{pack}}, p})
	x := must(b.Index(t.Context(), p, p.Topics[:1], nil))
	for offset := range int64(1010) {
		if l, ok := x.Find(1, offset); ok != (offset < 1000) || ok && l.Piece != pack.Pieces[max(offset/2, 50)] {
			t.Fatalf("offset %d: %+v, %v", offset, l, ok)
		}
	}
	_, err := b.Index(t.Context(), p, p.Topics, nil)
	if !Unavailable(err) || !strings.Contains(err.Error(), "lacks records of short: ") || !strings.Contains(err.Error(), PointKey(2)) {
		t.Error(err)
	}
}

// racing omits the last object but one from its first listing.
type racing struct {
	store.Store
	listed bool
}

func (r *racing) List(ctx context.Context, prefix string) ([]store.Object, error) {
	all, err := r.Store.List(ctx, prefix)
	if !r.listed {
		all, r.listed = slices.Delete(all, len(all)-2, len(all)-1), true
	}
	return all, err
}

func TestAPointThatIsWrittenDuringTheListingIsNotLost(t *testing.T) {
	b := backupOf(t, []*Point{{Header: Header{Number: 1}}, {Header: Header{Number: 2}}, {Header: Header{Number: 3}}})
	if got := must(Open(t.Context(), &racing{Store: b.Store})).Points; len(got) != 3 {
		t.Error(got)
	}
}

func TestAPackOfAKilledRunDoesNotHideALostOne(t *testing.T) {
	p := &Point{Header: Header{Number: 5, Needs: 5}, Packs: []Pack{{Size: 10}}}
	p.Count(nil, "NEW")
	for run, want := range map[string]int64{"NEW": 0, "OLD": 5} {
		if got := p.LastShortTally([]store.Object{{Ref: store.Ref{Key: NewPackKey(5) + "-" + run}, Size: 10}}); got != want {
			t.Errorf("%s: %d", run, got)
		}
	}
}

func TestAShelfMovesToAFileIfItCan(t *testing.T) {
	dir := t.TempDir()
	for folder, wantInMemory := range map[string]int{dir: 3, filepath.Join(dir, "missing"): 10} {
		t.Setenv("TMPDIR", folder)
		s, blocks := blockStore{inMemory: 2}, map[blockLocation][]byte{}
		for i := range 20 {
			block := slices.Repeat([]byte{byte(i)}, 100_000+i)
			blocks[s.put(block)] = block
		}
		for at, want := range blocks {
			if !slices.Equal(s.get(at), want) {
				t.Errorf("wrong bytes at %v", at)
			}
		}
		inMemory := len(slices.DeleteFunc(s.chunks, func(c []byte) bool { return c == nil }))
		if left := must(os.ReadDir(dir)); inMemory != wantInMemory || len(left) > 0 {
			t.Errorf("%d chunks are in memory; files: %v", inMemory, left)
		}
	}
}

func TestASmallPointCannotClaimMuchMemory(t *testing.T) {
	const packs = 8_000_000
	c := coder{buf: append(binary.AppendVarint(nil, packs), make([]byte, 4*packs)...), reading: true, memory: partMemoryMax}
	var p Point
	c.contents(&p)
	if !c.bad || cap(p.Packs) > 0 {
		t.Errorf("the reader has made room for %d packs", cap(p.Packs))
	}
}

func FuzzKept(f *testing.F) {
	f.Add(Kept{Thinned: []int64{3, 9}}.Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		var k Kept
		if k.decode(data) == nil && len(k.Thinned) > 0 && !slices.Equal(k.Encode(), data) {
			t.Errorf("%x became %v", data, k.Thinned)
		}
	})
}
