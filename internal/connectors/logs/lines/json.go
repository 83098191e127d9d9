package lines

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// This file adds fields to a JSON object without decoding it. All texts that it reads have passed connect.CheckJSON.

// field is a field that a source gives to its events, or an object of such fields.
type field struct {
	name     string
	key      []byte // "name":
	kind     fieldKind
	value    []byte // JSON
	children []*field
}

type fieldKind uint8

// All but added and tagged leave a field alone that the event has already.
const (
	nested   fieldKind = iota
	constant           // value
	added              // value; with an existing one it makes an array, as Logstash's add_field does
	tagged             // the tags of the event
	arrival            // the time of the event
	message            // its text
	original           // its text as it came
)

// maxChildren is the number of bits with which merge notes the fields that an object has.
const maxChildren = 64

// insert puts a field at a reference such as a or [a][b].
func (f *field) insert(reference string, leaf *field) error {
	path := []string{reference}
	if len(reference) >= 2 && reference[0] == '[' && reference[len(reference)-1] == ']' {
		path = strings.Split(reference[1:len(reference)-1], "][")
	}
	for i, name := range path {
		if name == "" || strings.ContainsAny(name, "[]") {
			return errors.New("a field is written as name or as [outer][inner]")
		}
		at := slices.IndexFunc(f.children, func(c *field) bool { return c.name == name })
		if at >= 0 && (i == len(path)-1 || f.children[at].kind != nested) {
			return fmt.Errorf("another key sets %s, too", name)
		}
		if at < 0 {
			child := leaf
			if i < len(path)-1 {
				child = &field{}
			}
			child.name, child.key = name, append(connect.AppendJSONString(nil, name), ':')
			at, f.children = len(f.children), append(f.children, child)
		}
		f = f.children[at]
	}
	return nil
}

// values are the fields that differ from event to event, as JSON. The event does not get one that is nil.
type values struct {
	arrival, message, original []byte
	tags                       [][]byte
}

// merge appends an object with the children of f. An object of nil is empty.
func (f *field) merge(dst, object []byte, v *values) []byte {
	dst = append(dst, '{')
	var has uint64
	for m := (members{text: object}); m.next(); {
		dst = append(append(dst, m.key...), ':')
		if i := slices.IndexFunc(f.children, func(c *field) bool { return m.is(c.name) }); i >= 0 {
			has |= 1 << i
			dst = f.children[i].appendMerged(dst, m.value, v)
		} else {
			dst = append(dst, m.value...)
		}
		dst = append(dst, ',')
	}
	for i, c := range f.children {
		if has&(1<<i) != 0 {
			continue
		}
		before := len(dst)
		if dst = c.appendNew(append(dst, c.key...), v); len(dst) == before+len(c.key) {
			dst = dst[:before]
		} else {
			dst = append(dst, ',')
		}
	}
	return append(bytes.TrimSuffix(dst, []byte(",")), '}')
}

// appendNew appends the value of a field that the event lacks, or nothing.
func (f *field) appendNew(dst []byte, v *values) []byte {
	switch f.kind {
	case nested:
		if out := f.merge(dst, nil, v); len(out) > len(dst)+len("{}") {
			return out
		}
		return dst
	case tagged:
		if len(v.tags) == 0 {
			return dst
		}
		return appendItems(dst, []byte("[]"), v.tags, true)
	case arrival:
		return append(dst, v.arrival...)
	case message:
		return append(dst, v.message...)
	case original:
		return append(dst, v.original...)
	}
	return append(dst, f.value...)
}

// appendMerged appends the value of a field that the event has.
func (f *field) appendMerged(dst, existing []byte, v *values) []byte {
	switch {
	case existing[0] == 'n' && (f.kind == added || f.kind == tagged && len(v.tags) > 0): // null
		return f.appendNew(dst, v)
	case f.kind == nested && existing[0] == '{':
		return f.merge(dst, existing, v)
	case f.kind == added:
		return appendItems(dst, existing, [][]byte{f.value}, false)
	case f.kind == tagged && len(v.tags) > 0:
		return appendItems(dst, existing, v.tags, true)
	}
	return append(dst, existing...)
}

// appendItems appends an array with a value, or with the items of an array, and with more. once leaves out those that are there already.
func appendItems(dst, existing []byte, more [][]byte, once bool) []byte {
	start := len(dst)
	if existing[0] == '[' {
		dst = append(dst, bytes.TrimRight(existing[:len(existing)-1], spaces)...)
	} else {
		dst = append(append(dst, '['), existing...)
	}
	for _, item := range more {
		if once && hasItem(dst[start:], item) {
			continue
		}
		if len(dst) > start+1 {
			dst = append(dst, ',')
		}
		dst = append(dst, item...)
	}
	return append(dst, ']')
}

func hasItem(array, item []byte) bool {
	for m := (members{text: array}); m.next(); {
		if bytes.Equal(m.value, item) {
			return true
		}
	}
	return false
}

const spaces = " \t\r\n"

// members walks over the members of an object or the items of an array. The text begins with its bracket, and may lack the closing one.
type members struct {
	text       []byte
	at         int
	key, value []byte // the key has its quotes
}

func (m *members) next() bool {
	if m.at == 0 {
		m.at = 1
	}
	if m.skip(); m.at >= len(m.text) || m.text[m.at] == '}' || m.text[m.at] == ']' {
		return false
	}
	if m.text[0] == '{' {
		m.key = m.take()
		m.skip()
	}
	m.value = m.take()
	return true
}

// is reports whether the member has this name.
func (m *members) is(name string) bool {
	if bytes.IndexByte(m.key, '\\') < 0 {
		return string(m.key[1:len(m.key)-1]) == name
	}
	key, _ := connect.ParseJSON(m.key)
	return key.Str() == name
}

// skip passes what stands between two values.
func (m *members) skip() {
	for m.at < len(m.text) && (m.text[m.at] <= ' ' || m.text[m.at] == ',' || m.text[m.at] == ':') {
		m.at++
	}
}

// take returns the next value.
func (m *members) take() []byte {
	start := m.at
	for depth := 0; m.at < len(m.text); m.at++ {
		c := m.text[m.at]
		if depth == 0 && (c <= ' ' || c == ',' || c == ':' || c == '}' || c == ']') {
			break
		}
		switch c {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case '"':
			for m.at++; m.text[m.at] != '"'; m.at++ {
				if m.text[m.at] == '\\' {
					m.at++
				}
			}
		}
	}
	return m.text[start:m.at]
}
