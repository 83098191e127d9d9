package manifest

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// parse reads the documents of the current file. named says that the user named the file.
func (r *reader) parse(data []byte, named bool) {
	text, invalid := smallfile.Text(data, smallfile.NoComments) // only the parser can tell a comment from a line of a block scalar
	data = []byte(text)
	if r.full() || !r.admit(data) {
		return
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	weights := make(map[*yaml.Node]int) // an alias may name an anchor of an earlier document
	for !r.full() {
		var document yaml.Node
		if err := decoder.Decode(&document); err == io.EOF {
			return
		} else if err != nil {
			if encoding, ok := errors.AsType[*smallfile.EncodingError](invalid); ok && strings.Contains(text, "\x00") {
				r.problem(encoding.Line, notUTF8)
			} else {
				r.syntax(data, err)
			}
			return
		}
		if invalid != nil {
			if line := substitutedLine(&document); line > 0 {
				r.problem(line, notUTF8)
				return
			}
		}
		if r.left.expanded -= weigh(&document, weights); r.left.expanded < 0 {
			r.left.expanded = 0
			r.problem(document.Line, "the aliases expand to more than %s, or one contains itself", amount.Bytes(maxExpanded))
			return
		}
		if root := r.value(document.Content[0], "", document.Content[0].Line); !root.null() {
			r.documents++
			r.document(root, named)
		}
	}
}

const notUTF8 = "the text is not UTF-8; save the file as UTF-8"

// substitutedLine returns the line of the first key or value in which an invalid byte was substituted, or 0.
func substitutedLine(n *yaml.Node) int {
	if strings.Contains(n.Value, "\ufffd") {
		return n.Line
	}
	for _, child := range n.Content {
		if line := substitutedLine(child); line > 0 {
			return line
		}
	}
	return 0
}

// admit counts the lines and list entries of a text against maxEntries before it is parsed, and reports whether they fit.
func (r *reader) admit(data []byte) bool {
	for i, b := range data {
		spaced := i+1 < len(data) && data[i+1] == ' '
		if b == '\n' || b == ',' || b == '[' || b == '{' || (b == '-' || b == '?') && spaced || b == '\r' && !bytes.HasPrefix(data[i+1:], []byte("\n")) {
			r.left.entries--
		}
	}
	if r.left.entries < 0 {
		r.problem(0, "the input has more than %s lines and list entries; apply it in parts", amount.Grouped(maxEntries))
		return false
	}
	return true
}

// syntax records an error of the parser, which has the form "yaml: line 3: REASON".
func (r *reader) syntax(data []byte, err error) {
	reason, line := strings.TrimPrefix(err.Error(), "yaml: "), 0
	if rest, ok := strings.CutPrefix(reason, "line "); ok {
		number, rest, _ := strings.Cut(rest, ": ")
		line, _ = strconv.Atoi(number)
		reason = rest
	}
	switch {
	case strings.HasPrefix(reason, "unknown anchor"): // its name may be a password that begins with *
		reason = "an alias names no anchor; put a string that begins with * in quotes"
	case bytes.Contains(data, []byte("\n\t")) || bytes.Contains(data, []byte("  \t")):
		reason += "; indent with spaces, not with tabs"
	}
	r.problem(line, "invalid YAML: %s", reason)
}

// nodeWeight is what a node weighs without its text.
const nodeWeight = 16

// weigh returns the weight of a node with its aliases written out, at most maxExpanded+1. A node that contains itself has that weight.
func weigh(n *yaml.Node, anchors map[*yaml.Node]int) int {
	const tooMuch = maxExpanded + 1
	if n.Kind == yaml.AliasNode {
		return anchors[n.Alias] // an anchor precedes its aliases
	}
	if n.Anchor != "" {
		anchors[n] = tooMuch
	}
	weight := nodeWeight + len(n.Value)
	for _, child := range n.Content {
		weight = min(weight+weigh(child, anchors), tooMuch)
	}
	if n.Anchor != "" {
		anchors[n] = weight
	}
	return weight
}
