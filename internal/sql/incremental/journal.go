package incremental

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// The state of an engine is a set of entries:
//
//	key    operator │ length │ owner │ part        value    version │ values
//	       uvarint    uvarint                               one byte   as plan.AppendValues packs them
//
// The operator is 1 plus its index in Class.Operators. The owner is the key of a group, a partition or a remembered row, as
// plan.Value.AppendKey writes it. The file of each operator describes its parts and values.
//
// Operator 0 has one entry, without owner and part. Its values are integers: the watermark, 1 if a window has closed, and for each
// operator that can have a window the time before which its windows are closed.
const formatVersion = 1

// ErrNewerFormat is the error of an entry that a later release has written.
var ErrNewerFormat = errors.New("the state has a newer format than this release reads")

var errDamaged = errors.New("an entry of the state does not fit the query's operators")

// Entry is a part of the state. A nil Value deletes its Key.
type Entry struct{ Key, Value []byte }

// storedOperator is an operator that takes the rows of a stream directly.
type storedOperator interface {
	operator
	storeAs(number int)
	// load takes an entry. The entries come in any order, and the strings and the values stay valid.
	load(owner, part string, values Row, sum digest) error
	// save writes what has changed since the last call into the journal.
	save()
	// forget removes the state of the owners that match, retracts their rows, and returns their number.
	forget(matches func(owner string) bool) int
}

// digest sums up a set of entries.
type digest struct {
	count    int64
	checksum uint64
}

func (d *digest) add(other digest) {
	d.count, d.checksum = d.count+other.count, d.checksum+other.checksum
}
func (d *digest) subtract(other digest) {
	d.count, d.checksum = d.count-other.count, d.checksum-other.checksum
}

var checksumTable = crc64.MakeTable(crc64.ECMA)

// digestOf mixes the CRC, whose changes could otherwise cancel each other in the sum.
func digestOf(key, value []byte) digest {
	sum := crc64.Update(crc64.Update(0, checksumTable, key), checksumTable, value)
	sum = (sum ^ sum>>30) * 0xbf58476d1ce4e5b9
	sum = (sum ^ sum>>27) * 0x94d049bb133111eb
	return digest{1, sum ^ sum>>31}
}

// journal collects the entries that a step changes.
type journal struct {
	isOn    bool
	entries []Entry
	bytes   []byte // that the entries point into
	total   digest // of the whole state
}

// ledger is the part of the journal that belongs to one operator.
type ledger struct {
	journal *journal
	number  int // 0 if the operator is not stored
}

func (l *ledger) storeAs(number int) { l.number = number }

// isKept reports whether the operator must remember what it has to save.
func (l *ledger) isKept() bool { return l.number > 0 && l.journal.isOn }

func (l *ledger) appendKey(b []byte, owner, part string) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(l.number)), uint64(len(owner)))
	return append(append(b, owner...), part...)
}

// encode returns an entry in the journal's memory. Its values are packed.
func (l *ledger) encode(owner, part string, values []byte) Entry {
	j := l.journal
	const block = 32 << 10
	if size := 2*binary.MaxVarintLen64 + len(owner) + len(part) + 1 + len(values); cap(j.bytes)-len(j.bytes) < size {
		j.bytes = make([]byte, 0, max(block, size))
	}
	start := len(j.bytes)
	j.bytes = l.appendKey(j.bytes, owner, part)
	middle := len(j.bytes)
	j.bytes = append(append(j.bytes, formatVersion), values...)
	return Entry{j.bytes[start:middle:middle], j.bytes[middle:len(j.bytes):len(j.bytes)]}
}

// put writes an entry in place of one with the digest was, which is zero for none. It returns the new digest.
func (l *ledger) put(owner, part string, values []byte, was digest) digest {
	e := l.encode(owner, part, values)
	sum := digestOf(e.Key, e.Value)
	if sum != was {
		l.journal.entries = append(l.journal.entries, e)
		l.journal.total.subtract(was)
		l.journal.total.add(sum)
	}
	return sum
}

// remove deletes an entry that has the digest was. It does nothing if that is zero.
func (l *ledger) remove(owner, part string, was digest) {
	if was.count > 0 {
		l.journal.entries = append(l.journal.entries, Entry{Key: l.encode(owner, part, nil).Key})
		l.journal.total.subtract(was)
	}
}

// removeKnown deletes an entry whose values the operator still has.
func (l *ledger) removeKnown(owner, part string, values []byte) {
	e := l.encode(owner, part, values)
	l.journal.entries = append(l.journal.entries, Entry{Key: e.Key})
	l.journal.total.subtract(digestOf(e.Key, e.Value))
}

// decoded is an entry that is taken apart.
type decoded struct {
	operator    uint64
	owner, part string
	values      Row
}

func decode(e Entry) (d decoded, err error) {
	if len(e.Value) == 0 || e.Value[0] == 0 {
		return d, errDamaged
	}
	if e.Value[0] > formatVersion {
		return d, fmt.Errorf("%w (%d)", ErrNewerFormat, e.Value[0])
	}
	operator, first := binary.Uvarint(e.Key)
	if first <= 0 {
		return d, errDamaged
	}
	length, second := binary.Uvarint(e.Key[first:])
	if second <= 0 || length > uint64(len(e.Key)-first-second) {
		return d, errDamaged
	}
	rest := e.Key[first+second:]
	d = decoded{operator: operator, owner: string(rest[:length]), part: string(rest[length:])}
	if d.values, err = plan.ReadValues(nil, string(e.Value[1:])); err != nil {
		return d, fmt.Errorf("%w: %w", errDamaged, err)
	}
	return d, nil
}

// isInteger is for the values of an entry.
func isInteger(v plan.Value) bool { return v.Kind == plan.Int }

// saveFrontier writes the entry of operator 0, unless there is neither a watermark nor a frozen window.
func (e *Engine) saveFrontier() {
	if e.watermark == never && !e.hasClosed {
		return
	}
	values := Row{plan.IntegerOf(e.watermark), plan.IntegerOf(0)}
	if e.hasClosed {
		values[1] = plan.IntegerOf(1)
	}
	for _, c := range e.choices {
		if c.isStored {
			values = append(values, plan.IntegerOf(c.before()))
		}
	}
	e.frontier = (&ledger{journal: &e.journal}).put("", "", plan.AppendValues(nil, values...), e.frontier)
}

// loadFrontier leaves the windows open if none has closed, because the query may have changed, and have others now.
func (e *Engine) loadFrontier(values Row, sum digest) error {
	if len(values) < 2 || !isInteger(values[0]) || !isInteger(values[1]) {
		return errDamaged
	}
	e.watermark, e.hasClosed, e.frontier, values = values[0].Int64(), values[1].Int64() != 0, sum, values[2:]
	for _, c := range e.choices {
		if !c.isStored || !e.hasClosed {
			continue
		}
		if len(values) == 0 || !isInteger(values[0]) {
			return errDamaged
		}
		if before := values[0].Int64(); c.chosen != nil {
			c.chosen.before = max(c.chosen.before, before)
		} else if before != never {
			return errors.New("windows of the state have closed, and the query needs their rows")
		}
		values = values[1:]
	}
	return nil
}
