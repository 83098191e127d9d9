package commitlog

import (
	"fmt"
	"math"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// proveAborts compares the transaction indexes with the markers before the pass destroys records by them. It reads nothing if neither
// shows an abort. After a rebuild the error is ErrReplaced, since the keys were read with the wrong index.
func (p *pass) proveAborts(version logVersion) error {
	l := p.log
	listed, err := l.AbortedTxns(l.start.Load(), p.bound)
	if err != nil {
		return err
	}
	to := p.decided
	for _, t := range listed {
		to = max(to, min(t.LastOffset, l.EndOffset()-1)+1)
	}
	rebuilt := 0
	if len(listed) > 0 || p.sawAbort {
		rebuilt, err = p.audit(to)
	}
	if err == nil && rebuilt > 0 {
		rebuilt, err = p.audit(to)
	}
	switch {
	case l.cutSince(p.generation):
		return ErrReplaced
	case err != nil:
		return err
	case rebuilt > 0:
		return fmt.Errorf("%w: a transaction index contradicts the batches after it was rebuilt", segment.ErrIndexCorrupt)
	case l.version() != version:
		return ErrReplaced
	}
	return nil
}

// audit walks the log up to an offset, and returns how many transaction indexes it has rebuilt.
func (p *pass) audit(to int64) (rebuilt int, err error) {
	version := p.log.version()
	segs, _, _, err := p.log.cleaning()
	if err != nil {
		return 0, err
	}
	a := p.log.newTxnAudit(version, segs, to)
	for i := 0; i < len(segs) && segs[i].Base < to; i++ {
		a.enter(segs[i])
		err := p.each(segs[i], segs[i].Base, func(b *segment.Batch, bytes []byte) (bool, error) {
			a.step(b, bytes)
			return b.NextOffset() < to, nil
		})
		if err == nil {
			err = a.leave(nextBase(segs, i, math.MaxInt64))
		}
		if err != nil {
			return a.rebuilt, err
		}
	}
	return a.rebuilt, nil
}
