package validate

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// document is an index of a JSON text: a list of its values and member names, in the order of the text. The children of an array follow it.
// So do those of an object, as pairs of a name and a value.
type document struct {
	text      []byte
	tokens    []token
	unescaped []byte  // the content of the strings that have escapes
	order     []int32 // scratch space for the names of a large object
}

type token struct {
	kind format.Kind
	// escaped says that a string is in document.unescaped. replaced marks a name that its object repeats later; as in most parsers, the last
	// member counts. declared marks a name that a schema has among its properties.
	escaped, replaced, declared bool
	// start and size locate a string without its quotes, or another scalar. The size of an array or an object is the count of its children.
	start, size int32
	next        int32 // the token that follows this one and its children
}

const (
	// tokenBytes is the memory of a token, with the space of a slice that grows.
	tokenBytes = 32
	// keptTokens and keptUnescaped bound the memory that a document keeps between records.
	keptTokens, keptUnescaped = 1 << 11, 1 << 14
	// fewMembers is the size up to which the names of an object are compared in pairs.
	fewMembers = 24
)

// lenient accepts a repeated name, and the escape of half a surrogate pair, which JavaScript writes for a truncated string.
var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// parse indexes a text. It returns why that is not JSON, or "". If the account runs out, the document is incomplete.
func (d *document) parse(text []byte, account *work.Account) (problem string) {
	switch {
	case len(text) > math.MaxInt32:
		return "the JSON has more than 2 GiB"
	case !utf8.Valid(text):
		return "it is not JSON, because it is not valid UTF-8"
	case !jsontext.Value(text).IsValid(lenient...):
		return syntaxProblem(text)
	}
	d.text, d.tokens, d.unescaped = text, d.tokens[:0], d.unescaped[:0]
	open, depth := int32(-1), 0 // the innermost container. Until it is closed, its field next has the one around it
	for at := 0; at < len(text); {
		c := text[at]
		if c <= ' ' || c == ',' || c == ':' {
			at++
			continue
		}
		if c == '}' || c == ']' {
			outer := d.tokens[open].next
			d.close(open, account)
			open, depth, at = outer, depth-1, at+1
			continue
		}
		if !account.Take(tokenBytes) || !account.Step(stepsPerValue) {
			return ""
		}
		if open >= 0 {
			d.tokens[open].size++
		}
		t := token{start: int32(at), next: int32(len(d.tokens) + 1)}
		switch c {
		case '{', '[':
			if depth++; depth > format.MaxDepth {
				return fmt.Sprintf("the JSON is nested more than %d levels deep", format.MaxDepth)
			}
			t.kind, t.next, open = format.Kind(c), open, int32(len(d.tokens))
			at++
		case '"':
			at = d.readString(&t, at, account)
		default:
			at = d.readScalar(&t, at)
		}
		d.tokens = append(d.tokens, t)
	}
	return ""
}

// syntaxProblem says where a text stops being JSON. The decoder's own message would quote it.
func syntaxProblem(text []byte) string {
	decoder := jsontext.NewDecoder(bytes.NewBuffer(text), lenient...)
	_, err := decoder.ReadValue()
	at := decoder.InputOffset()
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "the JSON ends before it is complete"
	} else if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		at = syntax.ByteOffset
	}
	return fmt.Sprintf("it is not valid JSON at byte %d", at)
}

// readString completes the token of the string at an offset, and returns its end.
func (d *document) readString(t *token, at int, account *work.Account) int {
	text, end := d.text, at+1
	for ; text[end] != '"'; end++ {
		if text[end] == '\\' {
			t.escaped = true
			end++
		}
	}
	t.kind, t.start, t.size = format.String, int32(at+1), int32(end-at-1)
	if t.escaped && account.Take(2*(end-at)) {
		t.start = int32(len(d.unescaped))
		d.unescaped, _ = jsontext.AppendUnquote(d.unescaped, text[at:end+1]) // it writes U+FFFD for half a surrogate pair
		t.size = int32(len(d.unescaped)) - t.start
	} else {
		t.escaped = false
	}
	return end + 1
}

// readScalar completes the token of the number or the literal at an offset, and returns its end.
func (d *document) readScalar(t *token, at int) int {
	text, end := d.text, at
	for end < len(text) && text[end] > ' ' && text[end] != ',' && text[end] != '}' && text[end] != ']' {
		end++
	}
	switch t.size = int32(end - at); text[at] {
	case 'n':
		t.kind = format.Null
	case 't', 'f':
		t.kind = format.Bool
	default:
		t.kind = format.Number
	}
	return end
}

// close ends a container, and marks the members that later ones replace.
func (d *document) close(container int32, account *work.Account) {
	t := &d.tokens[container]
	if t.next = int32(len(d.tokens)); t.kind != format.Object {
		return
	}
	t.size /= 2
	names := d.order[:0]
	for name := container + 1; name < t.next; name = d.tokens[name+1].next {
		names = append(names, name)
	}
	d.order = names
	reach := len(names) // how many later names each is compared with
	if len(names) > fewMembers {
		account.Step(16 * stepsPerValue * len(names))
		slices.SortFunc(names, func(a, b int32) int { return cmp.Or(bytes.Compare(d.content(a), d.content(b)), cmp.Compare(a, b)) })
		reach = 1
	}
	account.Step(reach * len(names))
	for i, name := range names {
		size := d.tokens[name].size
		for _, later := range names[i+1 : min(i+1+reach, len(names))] {
			if d.tokens[later].size == size && bytes.Equal(d.content(name), d.content(later)) {
				d.tokens[name].replaced = true
				t.size--
				break
			}
		}
	}
}

// release forgets the text, and the memory that a large one has needed.
func (d *document) release() {
	if d.text = nil; cap(d.tokens) > keptTokens || cap(d.unescaped) > keptUnescaped {
		*d = document{}
	}
}

// content returns the text of a scalar or a name, without quotes and escapes.
func (d *document) content(at int32) []byte {
	t := &d.tokens[at]
	if t.escaped {
		return d.unescaped[t.start : t.start+t.size]
	}
	return d.text[t.start : t.start+t.size]
}

// items yields the position and the token of each item of an array.
func (d *document) items(array int32) iter.Seq2[int, int32] {
	return func(yield func(int, int32) bool) {
		for i, item := 0, array+1; item < d.tokens[array].next && yield(i, item); i++ {
			item = d.tokens[item].next
		}
	}
}

// names yields the position and the token of each name of an object, except the replaced ones. The member's value is the next token.
func (d *document) names(object int32) iter.Seq2[int, int32] {
	return func(yield func(int, int32) bool) {
		i := 0
		for name := object + 1; name < d.tokens[object].next; name = d.tokens[name+1].next {
			if d.tokens[name].replaced {
				continue
			}
			if !yield(i, name) {
				return
			}
			i++
		}
	}
}

// span returns the number of tokens of a value, which bounds the work of listing its children.
func (d *document) span(at int32) int { return int(d.tokens[at].next - at) }

// pathTo returns the steps from a token out to the root. The token of a name stands for its member.
func (d *document) pathTo(target int32) (p path) {
	for at := int32(0); at != target; {
		if d.tokens[at].kind == format.Array {
			for i, item := range d.items(at) {
				if target < d.tokens[item].next {
					p.inItem(i)
					at = item
					break
				}
			}
			continue
		}
		name := at + 1
		for target >= d.tokens[name+1].next {
			name = d.tokens[name+1].next
		}
		if d.tokens[name].declared {
			p.inField(string(d.content(name)))
		} else {
			p.inField(anyName)
		}
		at = min(name+1, target)
	}
	slices.Reverse(p)
	return p
}
