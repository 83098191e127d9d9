package convert

import (
	"slices"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/invalidtext"
)

// The findings of these causes are only notes, because the schema or the settings ask for the loss.
const undeclared, replacedText = "undeclared", "replaced text"

// Losses implements connect.Lossy for a converter or a transform. It reports each cause once for each topic.
type Losses struct {
	report func(connect.Loss)

	mu       sync.Mutex
	reported map[[2]string]bool
}

// OnLoss implements connect.Lossy.
func (l *Losses) OnLoss(report func(connect.Loss)) {
	l.report, l.reported = report, map[[2]string]bool{}
}

// Lose reports a loss. text continues the sentence "Records of TOPIC".
func (l *Losses) Lose(topic, cause, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if key := [2]string{topic, cause}; l.report != nil && !l.reported[key] {
		l.reported[key] = true
		// Verdict: harmless.
		l.report(connect.Loss{Subject: topic, Cause: cause, Text: "Records of " + topic + " " + text,
			Expected: cause == undeclared || cause == replacedText})
	}
}

// checkDoubles is for a converter that writes a float64 as a double. It reports a JSON number that has more digits.
func (l *Losses) checkDoubles(topic string, d connect.Datum) {
	type key struct{}
	hasDoubles := d.Schema.Cached(key{}, func() any { return strings.Contains(d.Schema.JSON(), `"type":"double"`) }).(bool)
	if hasDoubles && hasExactNumber(d.Value) {
		// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
		l.Lose(topic, "double", "have JSON numbers with more digits than a double, which the converter has rounded. "+
			"Write such numbers as strings, or use JsonConverter.")
	}
}

// checkText is for a converter that has written a value as JSON. An error would stop a CDC source for good, so it raises a finding.
func (l *Losses) checkText(topic string, written []byte, v connect.Value) {
	if invalidtext.Replaced(written, v) {
		// Verdict: exception: A source must not stop at a value, and JSON cannot hold bytes that are not UTF-8.
		l.Lose(topic, "invalid UTF-8", "have strings that are not valid UTF-8, and the converter has replaced the invalid bytes by U+FFFD, "+
			"so different keys can be equal. Have the source give UTF-8 or bytes, or use AvroConverter.")
	}
}

func hasExactNumber(v connect.Value) bool {
	switch v.Type() {
	case connect.TypeFloat64:
		_, has := v.ExactNumber()
		return has
	case connect.TypeArray:
		return slices.ContainsFunc(v.Items(), hasExactNumber)
	case connect.TypeStruct:
		return slices.ContainsFunc(v.StructFields(), hasExactNumber)
	case connect.TypeMap:
		return slices.ContainsFunc(v.Entries(), func(e connect.Entry) bool { return hasExactNumber(e.Value) })
	}
	return false
}
