package replica

import "fmt"

// checkCommit returns an error if raising the high watermark to high would violate an invariant of replication. It is called only in
// builds with the tag "invariants". The caller holds mu.
func (p *Partition) checkCommit(high int64) error {
	r, problem := p.role.Load(), ""
	switch {
	case !r.leading:
		problem = "it is not the leader"
	case high <= p.highWatermark.Load():
		problem = "that is no increase"
	// A linked partition, which copies a partition of another cluster, has that cluster's epochs, and its leader may truncate its
	// log.
	case r.linked(): // no further check applies
	case high > p.log.EndOffset():
		problem = fmt.Sprintf("its log ends at %d", p.log.EndOffset())
	case p.log.LastEpoch() > r.epoch:
		problem = fmt.Sprintf("its log has the leader epoch %d", p.log.LastEpoch())
	case p.leaderState != nil && high > p.log.StartOffset() && !p.leaderState.ISRReached(high):
		problem = "a follower that may be in the ISR lacks records below that"
	}
	if problem == "" {
		return nil
	}
	return fmt.Errorf("%s moves its high watermark from %d to %d in leader epoch %d, but %s", p.tp(), p.highWatermark.Load(), high, r.epoch, problem)
}
