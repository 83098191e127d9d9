package backup

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

const (
	// A pack is sealed when it has packBytes. The answer for one partition is never split, so it may have more.
	packBytes = 24 << 20
	// pieceBytes bounds what a reader must load to check one batch, unless that batch is larger.
	pieceBytes = 1 << 20
	// uploadsMax packs are in memory besides the open one. Fetching pauses while they all wait for the store.
	uploadsMax = 4
)

// packer collects record batches in packs, the backup's data objects, and uploads these in the background.
type packer struct {
	put   func(ctx context.Context, key string, content []byte) (store.Ref, error)
	runID string // ends the keys of its packs

	arrived []byte // the batches of the open pack
	runs    []run  // their positions are in arrived
	uploads []*upload
	stored  []format.Pack // since the last point
}

// run is a sequence of batches of one copy that arrived together.
type run struct {
	format.Piece
	partition kafka.TopicPartition
}

type upload struct {
	done sync.WaitGroup
	pack format.Pack
	err  error
}

// join extends p by the piece that follows it in the buffer, if they may be one piece.
func join(p *format.Piece, next format.Piece) bool {
	if p.Copy != next.Copy || p.Length+next.Length > pieceBytes {
		return false
	}
	p.Next, p.Epoch, p.Length = next.Next, next.Epoch, p.Length+next.Length
	p.MaxTimestamp, p.Transactional = max(p.MaxTimestamp, next.MaxTimestamp), p.Transactional || next.Transactional
	return true
}

func (k *packer) add(of kafka.TopicPartition, piece format.Piece, batch []byte) {
	piece.Position, piece.Length = int64(len(k.arrived)), int64(len(batch))
	if len(k.arrived)+len(batch) > cap(k.arrived) && len(k.arrived) > pieceBytes { // a busy source: grow once
		k.arrived = slices.Grow(k.arrived, packBytes+partitionFetchBytes)
	}
	k.arrived = append(k.arrived, batch...)
	if n := len(k.runs); n == 0 || !join(&k.runs[n-1].Piece, piece) {
		k.runs = append(k.runs, run{piece, of})
	}
}

func (k *packer) full() bool { return len(k.arrived) >= packBytes }

// seal sorts the open pack, so that a topic is one range of it, and starts its upload.
func (k *packer) seal(ctx context.Context, point int64) error {
	if err := k.await(uploadsMax - 1); err != nil || len(k.runs) == 0 {
		return err
	}
	slices.SortFunc(k.runs, func(a, b run) int {
		return cmp.Or(cmp.Compare(a.partition.Topic, b.partition.Topic), cmp.Compare(a.partition.Partition, b.partition.Partition),
			cmp.Compare(a.Copy, b.Copy), cmp.Compare(a.First, b.First))
	})
	var pieces []format.Piece
	content := make([]byte, 0, len(k.arrived))
	for _, r := range k.runs {
		batches := k.arrived[r.Position:][:r.Length]
		r.Position, content = int64(len(content)), append(content, batches...)
		if n := len(pieces); n == 0 || !join(&pieces[n-1], r.Piece) {
			pieces = append(pieces, r.Piece)
		}
	}
	u := &upload{pack: format.Pack{Size: int64(len(content)), Pieces: pieces}}
	u.done.Go(func() {
		for i, p := range pieces {
			pieces[i].CRC = format.Checksum(content[p.Position:][:p.Length])
		}
		u.pack.Ref, u.err = k.put(ctx, format.NewPackKey(point)+"-"+k.runID, content)
	})
	k.arrived, k.runs, k.uploads = k.arrived[:0], k.runs[:0], append(k.uploads, u)
	return nil
}

// await waits until at most n uploads remain. A failed upload remains, so no later point can omit its pack.
func (k *packer) await(n int) error {
	for ; len(k.uploads) > n; k.uploads = k.uploads[1:] {
		u := k.uploads[0]
		u.done.Wait()
		if u.err != nil {
			return u.err
		}
		k.stored = append(k.stored, u.pack)
	}
	return nil
}

// flush stores all batches, and returns the packs that a point must list.
func (k *packer) flush(ctx context.Context, point int64) (packs []format.Pack, err error) {
	if err := cmp.Or(k.seal(ctx, point), k.await(0)); err != nil {
		return nil, err
	}
	packs, k.stored = k.stored, nil
	if len(packs) == 0 || packs[0].Size <= pieceBytes { // a quiet source does not need the large buffer
		k.arrived, k.runs = nil, nil
	}
	return packs, nil
}

// close waits for the uploads, whose context has ended.
func (k *packer) close() {
	for _, u := range k.uploads {
		u.done.Wait()
	}
}
