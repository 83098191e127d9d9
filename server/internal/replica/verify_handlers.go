package replica

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/digest"
)

// This file handles the queries that a replica gets during a comparison of replicas (verify.go). It reports the replica's offsets and
// state, computes digests of its records, and stores the result.

// RunVerifyJob runs the job that a verification request describes, on the caller's goroutine. The simulator calls it in place of
// Verify.
func (m *Manager) RunVerifyJob(query verifyproto.Request) (verifyproto.Response, error) {
	return m.runVerifyJob(m.ctx, query, new(atomic.Int64))
}

func (m *Manager) runVerifyJob(ctx context.Context, query verifyproto.Request, read *atomic.Int64) (response verifyproto.Response, err error) {
	if query.Purge != nil {
		response.Purged, err = m.purgeCompacted(ctx, query.Topic, *query.Purge)
		return response, err
	}
	p, err := m.find("", query.Topic, query.Partition)
	switch {
	case err != nil:
		return response, verifyproto.Refuse(kafka.CodeOf(err), "node %d has no replica of the partition", m.nodeID)
	case !p.disk.Online():
		return response, p.disk.OfflineError()
	case query.Compare != nil:
		response.Result, err = p.compare(ctx, *query.Compare, read)
	case p.currentRole().epoch != query.Epoch:
		err = verifyproto.Refuse(kafka.FencedLeaderEpoch, "it is in leader epoch %d, not %d", p.currentRole().epoch, query.Epoch)
	case query.State != nil:
		response.State, err = p.handleStateQuery(query.State)
	case query.Digest != nil:
		response.Digest, err = p.digest(ctx, query.Digest, read)
	case query.Key != nil:
		defer p.closeAgainIfIdle()()
		pace, done := m.verifier.limiterFor(0, read)
		defer done()
		response.Key, err = digest.Source{Log: p.log, Limiter: pace}.KeyAt(ctx, query.Key.Offset)
	case query.Mark != nil:
		err = p.recordVerifyResult(query.Mark)
	default:
		err = verifyproto.Refuse(kafka.InvalidRequest, "this request does not carry that operation")
	}
	return response, err
}

// closeAgainIfIdle returns a function to call after reading the log. If the log's files were closed before the read (the log was "cold"),
// that function closes them again. That keeps a comparison from leaving idle logs open.
func (p *Partition) closeAgainIfIdle() func() {
	if p.log.Hot() {
		return func() {}
	}
	return func() { p.log.Cool() }
}

// handleStateQuery returns the replica's state for a comparison. It first pauses or resumes compaction if the query says so.
func (p *Partition) handleStateQuery(query *verifyproto.StateRequest) (*verifyproto.State, error) {
	m := p.dir.manager
	if query.Pause != 0 {
		m.verifier.setPause(cleanerPause{p.disk, query.Pause}, m.now()+verifyproto.Lease)
	}
	if query.Resume != 0 {
		m.verifier.setPause(cleanerPause{p.disk, query.Resume}, 0)
		m.verifier.paused(p.disk, m.now()) // called for its side effect: it removes the ended pause
	}
	if !query.Deep {
		return new(p.state(nil)), nil
	}
	defer p.closeAgainIfIdle()()
	expired, err := p.retentionExpiredOffset()
	open, openErr := p.openTransactions()
	if openErr != nil {
		return nil, openErr
	}
	s := p.state(open)
	s.Expired, s.Expendable = expired, expired
	// Compaction makes segments smaller and may remove their newest records. Retention by size or time can then delete different
	// segments on each replica, so any committed record may be missing on another one.
	if c := p.configWithTotalRetention(); c.Delete && (c.Compact && max(c.RetentionBytes, c.RetentionMs) >= 0 || s.Filled) {
		s.Expendable = s.High
	}
	return &s, err
}

// configWithTotalRetention returns the log's configuration, but with the retention of the whole partition instead of the local
// retention of a tiered topic. Local retention deletes only records that object storage has.
func (p *Partition) configWithTotalRetention() commitlog.Config {
	s := p.topic.settings.Load()
	c := s.log
	if c.Tiered {
		c.RetentionMs, c.RetentionBytes = s.Tier.RetentionMs, s.Tier.RetentionBytes
	}
	return c
}

// incarnationSeed seeds the hash that identifies a Partition value in verifyproto.State.Incarnation. The hash differs when a replica was
// replaced, or when the process has restarted.
var incarnationSeed = maphash.MakeSeed()

// state returns the replica's offsets and flags for a comparison, without reading any file. The caller must have obtained the list of
// open transactions before this call, so that the markers of all other transactions lie below State.End.
func (p *Partition) state(open []verifyproto.Transaction) verifyproto.State {
	m, c := p.dir.manager, p.configWithTotalRetention()
	s := verifyproto.State{Open: open, Cleaning: p.cleaning.Busy(), Compacted: c.Compact, High: p.highWatermark.Load()}
	s.Start, s.End = p.log.Bounds()
	s.Filled = c.Delete && 0 <= c.RetentionBytes && c.RetentionBytes <= p.log.Size()
	s.Intact = max(p.compactionBasis().Offset, p.disk.FirstDirty())
	s.Incarnation = maphash.Comparable(incarnationSeed, p) + uint64(p.log.TruncationGeneration())
	if t := p.tiering.Load(); t != nil {
		if s.TierEnd = -1; t.Loaded() {
			s.TierEnd = t.Copied()
		}
	}
	at := time.Duration(p.comparedAt.Load())
	s.Scrubs, s.Due = m.broker.ScrubBytesPerSecond > 0, at == 0 || m.now()-at >= m.broker.ScrubInterval
	s.Marked, s.Noted = m.differs(p.key()), p.dir.incompleteComparisons.has(p.key())
	s.Unsound = p.isCorrupt() || p.recopying.Load()
	return s
}

func (p *Partition) openTransactions() (open []verifyproto.Transaction, err error) {
	if _, hasOpenTxn, err := p.log.FirstUnstable(); err != nil || !hasOpenTxn { // this opens an idle log, which LateTransactions does not
		return nil, err
	}
	for _, t := range p.log.LateTransactions(time.UnixMilli(math.MaxInt64)) {
		open = append(open, verifyproto.Transaction{Producer: t.ProducerID, First: t.FirstOffset})
	}
	slices.SortFunc(open, func(a, b verifyproto.Transaction) int { return cmp.Compare(a.First, b.First) })
	return open[:min(len(open), verifyproto.MaxOpen)], nil
}

// clockSkew is how far the clock by which another broker applies retention is assumed to be ahead at most.
const clockSkew = 5 * time.Minute

// retentionExpiredOffset returns the offset below which the records are older than retention.ms, allowing for clockSkew
// (verifyproto.State.Expired).
func (p *Partition) retentionExpiredOffset() (int64, error) {
	c, high := p.configWithTotalRetention(), p.highWatermark.Load()
	if !c.Delete || c.RetentionMs < 0 {
		return 0, nil
	}
	kept, found, err := p.log.OffsetForTimestamp(max(p.dir.manager.wallTime().Add(clockSkew).UnixMilli()-c.RetentionMs, 0), high)
	if !found {
		return high, err
	}
	return kept.Offset, err
}

// digest reads a range of the log and computes its digest, which the leader compares with those of the other replicas.
func (p *Partition) digest(ctx context.Context, query *verifyproto.DigestRequest, read *atomic.Int64) (*verifyproto.Digest, error) {
	m := p.dir.manager
	defer p.closeAgainIfIdle()()
	pace, done := m.verifier.limiterFor(query.Rate, read)
	defer done()
	if query.Background {
		pace.limiter = p.dir.scrubber
	}
	source := digest.Source{Log: p.log, Limiter: pace}
	if query.Kind == verifyproto.OfTable {
		select {
		case m.verifier.keyTableSlot <- struct{}{}:
			defer func() { <-m.verifier.keyTableSlot }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		keys, release := m.reserveKeys(query.Offsets.High - query.Offsets.Low)
		defer release()
		source.MaxKeys = int(keys)
	}
	source.Scrub = func(ctx context.Context, visit func(*record.Header)) error {
		// Open the log first. Otherwise the scrub would close an idle log's files again before the rest of the digest is read.
		if _, err := p.log.EpochHistory(); err != nil {
			return err
		}
		begun := m.now()
		err := p.dir.scrubber.Check(ctx, p.disk, pace, visit)
		if err == nil || errors.As(err, new(*commitlog.Damage)) {
			p.comparedAt.Store(int64(max(begun, 1)))
			p.scrubbed.Store(true)
		}
		return err
	}
	d, err := source.Of(ctx, query)
	if damage, is := errors.AsType[*commitlog.Damage](err); is {
		return &verifyproto.Digest{Damage: &verifyproto.Damage{Offset: damage.From}}, nil
	}
	if err != nil {
		return nil, err
	}
	open, err := p.openTransactions()
	if err != nil {
		return nil, err
	}
	d.After = p.state(open)
	return d, nil
}

// minTableKeys is how many keys the table for the digest of a compacted log may have even when no memory is free.
const minTableKeys = 1024

// reserveKeys reserves memory for the table of keys with which the digest of a compacted log is computed, given the number of
// offsets. It returns how many keys fit. It leaves three quarters of the memory budget to clients, and does not wait for memory: a
// smaller table only needs more reads of the log.
func (m *Manager) reserveKeys(offsets int64) (keys int64, release func()) {
	keys = max(min(offsets, m.cleanerConfig().DedupeBytes/digest.KeyBytes), minTableKeys)
	memory := m.verifier.memory
	if memory == nil {
		return keys, func() {}
	}
	release = func() { memory.Release(keys * digest.KeyBytes) }
	for keys = min(keys, memory.Limit()/4/digest.KeyBytes); keys > minTableKeys; keys /= 2 {
		if memory.TryAcquire(keys * digest.KeyBytes) {
			return keys, release
		}
	}
	keys = minTableKeys
	memory.Charge(keys * digest.KeyBytes)
	return keys, release
}
