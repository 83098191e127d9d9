package plan

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
)

// This file reads what a view has stored: values in the form of packed.go, and keys in that of AppendKey.

var errStored = errors.New("the bytes are no values of SQL")

// ReadValues is UnpackAll for bytes that may be damaged. The values point into them.
func ReadValues(dst []Value, packed string) ([]Value, error) {
	for rest := BytesOf(packed); len(rest) > 0; {
		size := packedSize(rest)
		if size == 0 {
			return nil, errStored
		}
		var v Value
		if unpack(rest, &v); !v.isWellFormed() {
			return nil, errStored
		}
		dst, rest = append(dst, v), rest[size:]
	}
	return dst, nil
}

// packedSize returns the length of the first value, or 0 if that is cut off.
func packedSize(b []byte) int {
	tag, at := b[0], 1
	skipNumber := func() (n uint64) {
		size := 0
		if at < len(b) {
			n, size = binary.Uvarint(b[at:])
		}
		if at += size; size <= 0 {
			at = len(b) + 1
		}
		return n
	}
	if tag&hasMarks != 0 {
		at += 2
	}
	if tag&hasNumber != 0 {
		skipNumber()
		skipNumber()
	}
	for _, part := range []byte{hasText, hasBig} {
		if tag&part != 0 {
			length := skipNumber()
			at += int(min(length, uint64(len(b))))
		}
	}
	if at > len(b) {
		return 0
	}
	return at
}

// isWellFormed checks what the functions of values rely on.
func (v Value) isWellFormed() bool {
	switch {
	case v.Kind > Clock, v.origin > keyAsCollated:
		return false
	case v.Kind.exact():
		return 0 <= v.scale && v.scale <= 2*MaxDigits && (v.big == nil || v.big.BitLen() <= 8*MaxDigits)
	case v.Kind == JSON:
		_, valid := document(v.s)
		return valid
	}
	return true
}

// Values returns the state of an aggregate that keeps no list.
func (s *State) Values() (count, value Value) { return integer(s.count), s.value }

// StateOf is the inverse of State.Values.
func StateOf(count, value Value) State { return State{count: count.n, value: value.Clone()} }

// Size returns about how many bytes of memory a state without a list points to.
func (s *State) Size() int { return s.value.Size() }

// IntegerOf returns an integer as a value.
func IntegerOf(n int64) Value { return integer(n) }

// Bytes returns the content of a value of the kind Bytes.
func (v Value) Bytes() string { return v.s }

// KeyMatcher returns a test for results of AppendKey. It holds if one of their values is one of some texts, or the number that it spells.
func KeyMatcher(texts []string) func(key string) bool {
	wanted := make(map[string]bool)
	for _, text := range texts {
		for _, mark := range []origin{0, keyAsChar, keyAsCitext, keyAsCollated} {
			wanted[string(Value{Kind: Text, origin: mark, s: text}.AppendKey(nil))] = true
		}
		if n, is := numberOf(strings.TrimSpace(text)); is {
			wanted[string(n.AppendKey(nil))] = true
		}
	}
	return func(key string) bool {
		for size := 0; key != ""; key = key[size:] {
			if size = keySize(BytesOf(key)); wanted[key[:size]] {
				return true
			}
		}
		return false
	}
}

// keySize returns the length of the first value in a result of AppendKey. It is at least 1, whatever the bytes are.
func keySize(b []byte) int {
	first, size := binary.Uvarint(b[1:])
	at := 1 + max(size, 0)
	switch Kind(b[0]) {
	case bigKeyTag, Time, Interval:
		return at + bytes.IndexByte(b[at:], 0) + 1
	case JSON, Text, Bytes:
		return at + int(min(first, uint64(len(b)-at)))
	}
	_, size = binary.Uvarint(b[at:])
	return at + max(size, 0)
}

// bigKeyTag begins the key of a number whose digits an int64 cannot hold.
const bigKeyTag = 0xff
