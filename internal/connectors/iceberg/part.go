package iceberg

import "github.com/millrace-io/millrace/connect"

// unknown is an offset that the task does not know.
const unknown = -1

// part is the state of one assigned partition.
type part struct {
	tp      connect.TopicPartition
	topicID string
	problem string // why the partition is paused; "": it is not

	resume int64        // where the records begin that a table may lack, unless the table says otherwise
	next   int64        // the offset after the last record that was taken since the last rewind
	last   connect.Mark // that record; zero once it is reported as done
	// lowest is the lowest offset of the tables, until the first record has shown whether the consumer group is ahead of it.
	lowest int64

	// rewound says that the next Put may have records that were read before a rewind. The worker has forgotten them, so they could not
	// get into the dead-letter queue. That Put rewinds again, and takes no record of the partition, which ignoring says.
	rewound, ignoring bool
}

func newPart(tp connect.TopicPartition) *part {
	return &part{tp: tp, resume: unknown, next: unknown, lowest: unknown}
}

func (p *part) rewind(t *connect.SinkContext, offset int64) {
	t.Rewind(p.tp, offset)
	p.resume, p.next, p.last, p.rewound = offset, unknown, connect.Mark{}, true
}

func (p *part) beginPut(t *connect.SinkContext) {
	if p.ignoring = false; p.rewound {
		p.rewindInPut(t, p.resume)
	}
}

func (p *part) rewindInPut(t *connect.SinkContext, offset int64) {
	p.rewind(t, offset)
	p.rewound, p.ignoring = false, true
}

// admits reports whether Put takes a record. Otherwise it was taken, or comes again.
func (p *part) admits(t *connect.SinkContext, offset int64) bool {
	if p.ignoring {
		return false
	}
	lowest := p.lowest
	p.lowest = unknown
	switch {
	case p.problem != "":
		p.rewindInPut(t, offset)
	case lowest != unknown && lowest < offset:
		p.rewindInPut(t, lowest)
	}
	return !p.ignoring && offset >= p.next
}

func (p *part) took(m connect.Mark) {
	if p.resume == unknown {
		p.resume = m.Offset()
	}
	p.next, p.last = m.Offset()+1, m
}

// done follows a commit that has all records which were taken.
func (p *part) done(t *connect.SinkContext) {
	if !p.last.IsZero() {
		t.DoneThrough(p.last)
		p.resume, p.last = p.next, connect.Mark{}
	}
}
