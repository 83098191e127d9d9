package mirror

import "github.com/millrace-io/millrace/connect"

// translator turns offsets of the source into those of the target, by the offset syncs. Of a long history it keeps few: the older they are,
// the farther apart.
type translator struct {
	syncs map[connect.TopicPartition]*history
}

// history has the newest sync first; kept[i] and the newest lie in the same block of 1<<i upstream offsets.
type history [64]offsetSync

// add takes a sync, and reports whether the target has begun anew.
func (t *translator) add(s offsetSync) (anew bool) {
	h := t.syncs[s.TopicPartition]
	if h == nil {
		if t.syncs == nil {
			t.syncs = map[connect.TopicPartition]*history{}
		}
		h = new(history)
		t.syncs[s.TopicPartition] = h
		h.reset(s)
		return false
	}
	anew = s.downstream < h[0].downstream || s.downstream == h[0].downstream && s.upstream > h[0].upstream
	if anew || s.copy.differs(h[0].copy) || s.upstream < h[0].upstream { // a topic was made anew: all old syncs are wrong
		h.reset(s)
		return anew
	}
	h[0] = s
	for i := 1; i < len(h) && h[i].upstream>>i != s.upstream>>i; i++ {
		h[i] = s
	}
	return false
}

func (h *history) reset(s offsetSync) {
	for i := range h {
		h[i] = s
	}
}

// translate returns an offset in the target from which nothing is left out that the group has not read in the source, and false if there
// is none. Between two syncs the offset after the first is the best that is certain.
func (t *translator) translate(tp connect.TopicPartition, upstream int64) (int64, bool) {
	h := t.syncs[tp]
	if h == nil {
		return 0, false
	}
	for _, s := range h {
		switch {
		case s.upstream == upstream:
			return s.downstream, true
		case s.upstream < upstream:
			return s.downstream + 1, true
		}
	}
	return 0, false
}

// pace decides which offset syncs of a partition are worth a record.
type pace struct {
	known                bool
	synced               int64 // downstream
	upstream, downstream int64 // of the last record
	waiting              bool  // the last record has no sync yet
}

// next takes a record that is in the target, and reports whether its sync must be written now: the first, one after a gap in the source, one
// after the target has begun anew, and one when the last is too old.
func (p *pace) next(upstream, downstream, lag int64) bool {
	now := !p.known || downstream-(p.synced+1) >= lag || upstream != p.upstream+1 || downstream < p.downstream
	p.known, p.upstream, p.downstream, p.waiting = true, upstream, downstream, !now
	if now {
		p.synced = downstream
	}
	return now
}
