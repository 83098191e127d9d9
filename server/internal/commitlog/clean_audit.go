package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// listAborts reads the transaction indexes, once for the whole pass. It reads all of them, so that no last stable offset hides an entry.
func (p *cleanerPass) listAborts() error {
	for _, seg := range p.all {
		entries, err := seg.Txns.Checked()
		if errors.Is(err, segment.ErrIndexCorrupt) || isMissing(err) {
			err = cmp.Or(p.audit(p.end), err)
		}
		if err != nil {
			return err
		}
		p.aborts = append(p.aborts, slices.DeleteFunc(entries, func(t AbortedTxn) bool { return t.FirstOffset >= p.bound })...)
	}
	slices.SortFunc(p.aborts, func(a, b AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return nil
}

// verifyAborts compares the transaction indexes with the markers before the pass destroys records by them. It covers every transaction
// with a batch in a segment that the pass rewrites, also below the log's start. That takes one more read of those segments, unless
// neither the indexes nor the markers show an abort.
func (p *cleanerPass) verifyAborts() error {
	if len(p.aborts) == 0 && !p.sawAbort {
		return nil
	}
	to := p.covered
	for _, t := range p.aborts {
		to = max(to, min(t.LastOffset, p.end-1)+1)
	}
	return p.audit(to)
}

// audit checks the transaction indexes up to an offset. After a rebuild the error is ErrReplaced, since the pass has the wrong list.
func (p *cleanerPass) audit(to int64) error {
	rebuilt, err := p.auditOnce(to)
	if err == nil && rebuilt {
		rebuilt, err = p.auditOnce(to) // on a disk that drops writes, passes would otherwise repeat without an error
	}
	switch {
	case p.log.truncatedSince(p.generation):
		return ErrReplaced
	case err != nil:
		return err
	case rebuilt:
		return fmt.Errorf("%w: a transaction index contradicts the batches after it was rebuilt", segment.ErrIndexCorrupt)
	case p.log.version() != p.version:
		return ErrReplaced
	}
	return nil
}

// auditOnce walks up to an offset, and at least until the transactions of the segments to rewrite have ended.
func (p *cleanerPass) auditOnce(to int64) (rebuilt bool, err error) {
	version, segs := p.log.version(), p.all
	rewritten := nextBase(segs, find(segs, p.covered-1), p.end)
	if version.generation != p.version.generation {
		return false, ErrReplaced
	}
	a := p.log.newTxnAudit(version, segs, segs[0].Base, max(to, rewritten))
	for i := 0; err == nil && i < len(segs) && segs[i].Base < a.to; i++ {
		a.beginSegment(segs, i)
		err = p.eachBatch(segs[i], segs[i].Base, func(b *segment.Batch, bytes []byte) (bool, error) {
			a.step(b, bytes)
			if b.NextOffset() >= a.to && a.open.begunBelow(rewritten) {
				a.to = min(b.NextOffset()+1, p.end)
			}
			return b.NextOffset() < a.to, nil
		})
		if err == nil {
			err = a.endSegment()
		}
	}
	return a.version != version, err
}
