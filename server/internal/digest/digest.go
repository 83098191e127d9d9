// Package digest computes hashes of a log's contents, so that replicas can be compared without sending their records.
//
// The hashes are part of the protocol between brokers: a release that changes one must give it a new verifyproto.Kind.
package digest

import (
	"context"
	"errors"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// Source is a log to digest, with the limits on reading it.
type Source struct {
	Log     *commitlog.Log
	Limiter commitlog.Limiter
	// Scrub checks the log as commitlog.Log.ScrubEach does, and acts on what it finds.
	Scrub func(ctx context.Context, visit func(*record.Header)) error
	// MaxKeys bounds the keys of a table that are in memory at a time. A larger table takes several reads.
	MaxKeys int
}

// Of makes a digest, without its After. Records that retention or compaction removes meanwhile may be left out.
func (s Source) Of(ctx context.Context, request *verifyproto.DigestRequest) (*verifyproto.Digest, error) {
	sum := &sums{request: request, width: request.Positions.Width()}
	var err error
	switch request.Kind {
	case verifyproto.OfBatches:
		err = s.batches(ctx, sum)
	case verifyproto.OfRecords:
		err = s.records(ctx, sum)
	case verifyproto.OfTable:
		err = s.table(ctx, sum)
	}
	if sum.Count > verifyproto.MaxItems {
		sum.Items = nil
	}
	return &sum.Digest, err
}

// sums is a digest that is being made.
type sums struct {
	verifyproto.Digest
	request *verifyproto.DigestRequest
	width   int64
}

// add takes an item whose position is in the range.
func (s *sums) add(item verifyproto.Item) {
	h := mix(item.Hash, uint64(item.Position))
	if item.Aborted {
		h = mix(h, 1)
	}
	s.Sums[(item.Position-s.request.Positions.Low)/s.width] += h
	s.Count++
	if s.request.List && s.Count <= verifyproto.MaxItems {
		s.Items = append(s.Items, item)
	}
}

// batches hashes headers alone: the CRC in each stands for the rest of its batch, and is checked in the same read.
func (s Source) batches(ctx context.Context, sum *sums) error {
	within := sum.request.Positions
	aborted := newAborts(s.Log, sum.request.Offsets)
	next := within.Low
	take := func(h *record.Header) {
		if h.LastOffset() < next || h.BaseOffset >= within.High || next >= within.High {
			return
		}
		item := verifyproto.Item{Position: max(h.BaseOffset, next), Offset: h.BaseOffset, Aborted: aborted.has(h)}
		item.Hash = hashHeader(sum.request.Seed, h)
		sum.add(item)
		next = h.NextOffset()
	}
	if sum.request.Scrub {
		if err := s.Scrub(ctx, take); err != nil {
			return err
		}
	}
	// A scrub ends at what is flushed, which may be less than what is committed.
	err := s.walk(ctx, verifyproto.Range{Low: next, High: within.High}, func(h *record.Header, _ []byte) error {
		take(h)
		return nil
	})
	if err != nil {
		return err
	}
	return aborted.err
}

var errPageFull = errors.New("the page is full")

// records lists one page. It may end inside a batch.
func (s Source) records(ctx context.Context, sum *sums) error {
	within := sum.request.Positions
	aborted := newAborts(s.Log, sum.request.Offsets)
	sum.Next = within.High
	var unpack unpacker
	err := s.walk(ctx, within, func(h *record.Header, batch []byte) error {
		role, seed := verifyproto.Served, sum.request.Seed
		switch {
		case h.Control():
			role = verifyproto.Marker
		case aborted.has(h):
			role = verifyproto.Aborted
		}
		if h.Transactional() {
			seed = mix(seed, uint64(h.ProducerID))
		}
		err := unpack.each(batch, within, func(r *record.Record) {
			if sum.Records.Len() == verifyproto.MaxRecords {
				sum.Next = min(sum.Next, r.Offset)
				return
			}
			sum.Records = sum.Records.Append(verifyproto.Record{Offset: r.Offset, Hash: uint32(hashRecord(seed, r)), Role: role})
		})
		if err == nil && sum.Next < within.High {
			return errPageFull
		}
		return err
	})
	if err != nil && !errors.Is(err, errPageFull) {
		return err
	}
	return aborted.err
}

// KeyAt returns the beginning of the key of the record at an offset, or nil.
func (s Source) KeyAt(ctx context.Context, offset int64) (key []byte, err error) {
	at := verifyproto.Range{Low: offset, High: offset + 1}
	var unpack unpacker
	err = s.walk(ctx, at, func(_ *record.Header, batch []byte) error {
		return unpack.each(batch, at, func(r *record.Record) {
			key = append(key, r.Key[:min(len(r.Key), verifyproto.MaxKeyBytes)]...)
		})
	})
	return key, err
}
