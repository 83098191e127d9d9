package commitlog

import (
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestSpillAgreesWithAMap changes a spill at random on a disk that is sometimes full, with walks and expiry under way. Each walk
// must visit exactly the producers of its beginning.
func TestSpillAgreesWithAMap(t *testing.T) {
	testrun.NeedsWhole(t)
	for seed := range uint64(2) {
		r := rand.New(rand.NewPCG(seed, 0))
		disk := vfs.NewFail(vfs.NewMem())
		s := newSpill(segment.NewHandles(disk, 4), "/spill")
		table := &producerTable{spill: s}
		twin := map[int64]producer{}
		var w *producerWalk
		var unvisited map[int64]producer
		expireFrom, walks := int64(math.MinInt64), 0
		for now := range int64(60_000) {
			if now%200 == 0 {
				disk.Clear()
				disk.Add(&vfs.Rule{Ops: vfs.OpWrite, Err: syscall.ENOSPC, Short: true, Skip: r.IntN(200), Times: 3})
			}
			id := []int64{r.Int64N(20_000), now, -now}[r.IntN(3)]
			want, known := twin[id]
			got, err := s.take(id)
			if err != nil || (got != nil) != known || known && *got != want {
				t.Fatalf("seed %d: producer %d is %+v, %v; want %+v", seed, id, got, err, want)
			}
			delete(twin, id)
			p := producer{id: id, timestamp: now, txnFirst: []int64{-1, now}[r.IntN(100)/99]}
			p.add(batchMetadata{lastOffset: now})
			if err := s.put(&p); err == nil {
				twin[id] = p
			} else if !IsFull(err) {
				t.Fatal(err)
			}
			if now%700 != 0 {
				continue
			}
			if w == nil || w.done() {
				if len(unvisited) > 0 {
					t.Fatalf("seed %d: a walk left out %d producers", seed, len(unvisited))
				}
				unvisited, walks = maps.Clone(twin), walks+1
				w = table.walk(func(e SnapshotEntry) {
					if was, ok := unvisited[e.ProducerID]; !ok || was.entry() != e {
						t.Fatalf("seed %d: a walk visits %+v, which was %+v", seed, e, was)
					}
					delete(unvisited, e.ProducerID)
				})
			}
			limit := now - 20_000
			next, done, err := s.expire(expireFrom, limit)
			if err := errors.Join(err, w.step()); err != nil {
				t.Fatal(err)
			}
			maps.DeleteFunc(twin, func(id int64, p producer) bool { return p.expired(limit) && id >= expireFrom && (done || id < next) })
			if expireFrom = next; done {
				expireFrom = math.MinInt64
			}
			if s.numProducers != len(twin) {
				t.Fatalf("seed %d: %d producers, want %d", seed, s.numProducers, len(twin))
			}
		}
		if walks < 10 {
			t.Errorf("seed %d: only %d walks", seed, walks)
		}
	}
}

// idOrders are the orders in which snapshots have their producers.
var idOrders = map[string]func(ids []int64){
	"ascending":  func([]int64) {},
	"descending": slices.Reverse[[]int64],
	"shuffled": func(ids []int64) {
		rand.New(rand.NewPCG(1, 2)).Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	},
	"by the hash of earlier releases": func(ids []int64) {
		hash := func(id int64) int64 { return int64(uint64(id) * 0x9e3779b97f4a7c15 >> 33) }
		slices.SortFunc(ids, func(a, b int64) int { return int(hash(a) - hash(b)) })
	},
}

func idsInOrder(n int, order func([]int64)) []int64 {
	ids := make([]int64, n)
	for i := range ids {
		ids[i] = int64(i)
	}
	order(ids)
	return ids
}

// In any order an insertion takes at most three calls of the disk, and the file stays in proportion.
func TestSpillGrowsByOnePage(t *testing.T) {
	for name, order := range idOrders {
		calls := &vfs.Rule{}
		disk := vfs.NewFail(vfs.NewMem(), calls)
		s := newSpill(segment.NewHandles(disk, 4), "/spill")
		const n = 10_000
		for _, id := range idsInOrder(n, order) {
			before := disk.Hits(calls)
			if err := s.put(&producer{id: id}); err != nil {
				t.Fatal(err)
			}
			if took := disk.Hits(calls) - before; took > 3 {
				t.Fatalf("%s: producer %d took %d calls", name, id, took)
			}
		}
		if took := disk.Hits(calls); took > n*11/10 || s.size() > 2*n*spillSlotBytes {
			t.Errorf("%s: %d producers took %d calls and %d bytes", name, n, took, s.size())
		}
	}
}
