package avrojson

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/twmb/avro"
)

// Avro's JSON takes a string for a decimal as the raw bytes of its unscaled value, so that "12.50" is 2112952865.76. Raw bytes can look like
// a number: the unscaled value 49 is "1". So only the strings that are hardly ever raw bytes are refused.

// QuotedNumberError is the error of such a string.
type QuotedNumberError struct {
	error
	// Other is what else is wrong with the text, or nil. A caller that accepts the string as raw bytes must still act on it.
	Other error
}

var errRawNumber = errors.New("is in quotes, so Avro's JSON would take its characters for the raw bytes of the decimal, " +
	"and store another number; write the number without quotes")

// resemblesNumber reports whether a string is a number of at least four characters with a point, or of at least five without one.
// About one in a million strings of four random bytes passes, and fewer of the longer ones.
func resemblesNumber[T string | []byte](text T) bool {
	points := 0
	for i := range len(text) {
		switch c := text[i]; {
		case c == '.':
			points++
		case c >= '0' && c <= '9', c == '-' && i == 0:
		default:
			return false
		}
	}
	return points <= 1 && len(text)+points >= 5
}

// hasQuotedNumber reports whether a JSON text has such a string anywhere. It saves most texts from being parsed once more.
func hasQuotedNumber(text []byte) bool {
	_, strings, _ := bytes.Cut(text, []byte{'"'})
	for part := range bytes.SplitSeq(strings, []byte{'"'}) {
		if resemblesNumber(part) {
			return true
		}
	}
	return false
}

// checkRawDecimal refuses such a string if the first type that takes it is a decimal.
func (r *reader) checkRawDecimal(n *avro.SchemaNode, text string) error {
	if !resemblesNumber(text) {
		return nil
	}
	takes := func(n *avro.SchemaNode) bool { return isText(n) && (n.Type != "fixed" || n.Size == len(text)) }
	if !isDecimal(r.branch(n, takes)) {
		return nil
	}
	return fmt.Errorf("%.40q %w", text, errRawNumber)
}
