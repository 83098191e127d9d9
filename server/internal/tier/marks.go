package tier

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
)

// mark is a small object that says something about one offset. Its suffix says what:
//
//	.start      the partition begins there. A leader writes it before it deletes anything, and the newest stays
//	.dropped    a start of a branch that an unclean election has dropped. It applies again if that branch returns
//	.branch     which of the branches that reach this offset leads up to the log
//	.trimmed    a follower's own retention has deleted up to this offset (trimmed.go)
//
// The body has two big-endian integers. A start of an earlier release has no body.
//
//	0        4       8
//	+--------+-------+
//	| leader | epoch |
//	+--------+-------+
type mark struct {
	suffix string
	offset int64
	leader int32 // the epoch of the leader that decided it, undecided or unsigned
	epoch  int32 // of the record before the offset, which names the branch; -1 if unknown
}

const markLen = 8

const (
	// undecided is the leader of a start that only notes where tiering began. A listing may have been wrong, so it deletes nothing.
	undecided = -1
	// unsigned is the leader of a start of an earlier release. That release also deletes segments without writing a start.
	unsigned = -2
)

func markKey(dir string, offset int64, suffix string) string {
	return fmt.Sprintf("%s%020d%s", dir, offset, suffix)
}

func (p *Partition) keyOf(m mark) string { return markKey(p.dir, m.offset, m.suffix) }

func (m mark) sameObject(o mark) bool { return m.offset == o.offset && m.suffix == o.suffix }

// deletes reports whether a mark is a decision to delete, on whichever branch.
func (m mark) deletes() bool { return m.suffix != branchSuffix && m.leader != undecided }

// readMark completes a mark from its body. One that is damaged deletes nothing.
func (p *Partition) readMark(ctx context.Context, m mark, size int64) (mark, error) {
	m.leader, m.epoch = unsigned, -1
	if size == 0 {
		return m, nil
	}
	b, err := p.t.options.Store.Get(ctx, p.keyOf(m), 0, markLen)
	if err != nil {
		return m, fmt.Errorf("read %s: %w", p.keyOf(m), err)
	}
	m.leader = undecided
	if len(b) == markLen {
		m.leader, m.epoch = max(unsigned, int32(binary.BigEndian.Uint32(b))), int32(binary.BigEndian.Uint32(b[4:]))
	}
	return m, nil
}

func (p *Partition) writeMark(ctx context.Context, m mark) error {
	b := binary.BigEndian.AppendUint32(nil, uint32(m.leader))
	b = binary.BigEndian.AppendUint32(b, uint32(m.epoch))
	return p.t.options.Store.Put(ctx, p.keyOf(m), bytes.NewReader(b), markLen)
}
