package mirror

import "context"

// provenance.initial.source names the primary region. For each topic of the primary, another region is a standby until its clients
// write to that topic, and again after a failback. Records and offsets flow from a standby to the primary. Configurations, ACLs and
// partition counts do not.

// intoPrimary reports whether the flow's target is the primary.
func (f Flow) intoPrimary() bool { return f.provenance && keyInitialSource.Get(f.config) == f.Target }

// sourceWrites returns a number for each topic of the target, which changes when it gets a record from the source's clients. It is 0
// before the first one.
func (s *session) sourceWrites(ctx context.Context, l *ledger) (map[item]int64, error) {
	if err := l.load(ctx, l.source, l.target); err != nil {
		return nil, err
	}
	target, err := s.survey(ctx, s.target)
	if err != nil {
		return nil, err
	}
	stored, err := s.target.states(ctx)
	sums := map[string]int64{}
	for tp, p := range stored.current(target) {
		for origin := range p.Held {
			if origin.Cluster == l.source.id {
				sums[tp.Topic] += p.heldBefore(origin)
			}
		}
	}
	writes := map[item]int64{}
	for topic := range target.topics {
		writes[item{Kind: "failback", Cluster: l.source.id, Topic: topic}] = sums[topic]
	}
	return writes, err
}

// standbyTopics returns the topics of the target for which the source is only a standby. l is the ledger of the settings.
func (s *session) standbyTopics(ctx context.Context, l *ledger) (map[string]bool, error) {
	if !s.intoPrimary() {
		return nil, nil
	}
	writes, err := s.sourceWrites(ctx, l)
	standby := map[string]bool{}
	for it, now := range writes {
		standby[it.Topic] = now == 0 || now == entryOf[int64](l, it)
	}
	return standby, err
}

// recordFailback makes the source a standby again, if the target is the primary.
func (s *session) recordFailback(ctx context.Context) error {
	if !s.intoPrimary() {
		return nil
	}
	l := s.ledger(settingsLedger, promoter, keySyncsReplicas)
	defer l.Close()
	writes, err := s.sourceWrites(ctx, l)
	if err != nil {
		return err
	}
	for it, now := range writes {
		if now == entryOf[int64](l, it) {
			delete(writes, it)
		}
	}
	_, err = swap(ctx, l, l.target, writes) // only a concurrent failback can win
	return err
}

// mayGrow reports whether the target may get the partitions that a topic has only in the source. More partitions move the keys of the
// primary's producers, so a standby adds them only once they have records, which could not be copied otherwise.
func (s *session) mayGrow(ctx context.Context, topic string, partitions int) (bool, error) {
	if !s.intoPrimary() {
		return true, nil
	}
	standby, err := s.standbyTopics(ctx, s.ledger(settingsLedger, readOnly, keySyncsReplicas))
	if err != nil || !standby[topic] {
		return err == nil, err
	}
	_, ends, err := bounds(ctx, s.source.admin, topic)
	for n, end := range ends[topic] {
		if int(n) >= partitions && end.Offset > 0 {
			return true, nil
		}
	}
	return false, err
}

// growthDue reports whether the primary lacks partitions that it may get by now.
func (in *inflow) growthDue(ctx context.Context, target *upstream) bool {
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(in.flow.config))
	defer cancel()
	for topic, t := range target.topics {
		if in.flow.intoPrimary() && len(t.Partitions) < len(in.topics[topic].Partitions) {
			if due, _ := in.flow.mayGrow(ctx, topic, len(t.Partitions)); due { // after an error, the next refresh asks again
				return true
			}
		}
	}
	return false
}
