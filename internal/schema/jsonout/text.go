// Package jsonout writes the JSON of a decoded record within the record's budget of memory.
package jsonout

import (
	"bytes"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/system/work"
)

// A schema can make the JSON thousands of times as large as its record. So JSON beyond bufferBytes is at first only measured, and is
// written in a second pass if the account allows all of it.
const bufferBytes = 1 << 20

// keptMembers is the largest capacity of the members slice that a Text keeps between records.
const keptMembers = 1 << 10

// Text is the JSON of one record at a time. Its zero value is ready, and it reuses its buffers.
type Text struct {
	// B is the JSON, to which writers append. Charge may drop its beginning, so only Wrap and Member take an earlier offset in it.
	B       []byte
	Account *work.Account

	buffer  []byte
	limit   int      // the length of B beyond which bytes are only measured, and then dropped
	dropped int      // bytes that were only measured
	charged int      // bytes of the JSON that have been charged to Account
	members []Member // of the maps that are open
}

// Write calls pass, which appends a value to B, and returns a copy of that JSON. It calls pass again if the JSON is large.
// The error of an exhausted account takes precedence.
func (t *Text) Write(account *work.Account, pass func() error) ([]byte, error) {
	before := account.Used()
	t.B, t.Account, t.limit, t.dropped, t.charged, t.members = t.buffer[:0], account, bufferBytes, 0, 0, t.members[:0]
	defer t.release()
	err := pass()
	if cap(t.B) <= 2*bufferBytes {
		t.buffer = t.B
	}
	if err = t.outcome(err); err != nil {
		return nil, err
	}
	if t.dropped == 0 {
		return bytes.Clone(t.B), nil
	}
	account.Give(int(account.Used()-before) - 2*t.charged) // the second pass charges all but the JSON again
	t.B, t.limit, t.dropped = make([]byte, 0, t.charged), math.MaxInt, 0
	if err = t.outcome(pass()); err != nil {
		return nil, err
	}
	return t.B, nil
}

func (t *Text) outcome(err error) error {
	if t.charge(); t.Account.Err() != nil {
		return t.Account.Err()
	}
	return err
}

func (t *Text) release() {
	t.B, t.Account = nil, nil
	if cap(t.members) > keptMembers {
		t.members = nil
	}
}

// Charge charges what the JSON has grown by, and reports whether it may grow further. A writer calls it before each member and element.
func (t *Text) Charge() bool {
	if last := len(t.B) - 1; last > t.limit {
		t.B[0] = t.B[last] // for Comma
		t.B, t.dropped = t.B[:1], t.dropped+last
	}
	return t.charge()
}

// charge counts each byte twice, since sorting a map copies it, and so do most callers.
func (t *Text) charge() bool {
	grown := max(0, t.dropped+len(t.B)-t.charged)
	t.charged += grown
	return t.Account.Take(2 * grown)
}

// Byte appends a byte.
func (t *Text) Byte(c byte) { t.B = append(t.B, c) }

// Raw appends text that is JSON already.
func (t *Text) Raw(text string) { t.B = append(t.B, text...) }

// Comma begins the next member or element.
func (t *Text) Comma() {
	if last := t.B[len(t.B)-1]; last != '{' && last != '[' {
		t.B = append(t.B, ',')
	}
}

// Wrap turns the value that begins at an offset of B into an object with one member. The label is its name in quotes, and a colon.
func (t *Text) Wrap(start int, label string) {
	if t.dropped > 0 { // only the length counts
		start = len(t.B)
	}
	t.Account.Step(len(t.B) - start)
	t.B = append(slices.Insert(t.B, start, []byte("{"+label)...), '}')
}
