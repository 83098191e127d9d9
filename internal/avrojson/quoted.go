package avrojson

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/twmb/avro"
)

// Avro's JSON takes a string for a decimal as the raw bytes of its unscaled value, so that "12.50" is 2112952865.76. Raw bytes can look like
// a number: the unscaled value 49 is "1". Nothing in such a string says which is meant, so it is refused.

// QuotedNumberError is the error of such a string.
type QuotedNumberError struct {
	error
	// Other is what else is wrong with the text, or nil. A caller that accepts the string as raw bytes must still act on it.
	Other error
}

var errRawNumber = errors.New("is in quotes, so Avro's JSON would take its characters for the raw bytes of the decimal, " +
	"and store another number; write the number without quotes")

// resemblesNumber reports whether a string is a number as programs print them, such as "7", "-.5", "1.250,00" or "1E+3".
func resemblesNumber[T string | []byte](text T) bool {
	digits := 0
	for i := range len(text) {
		switch c := text[i]; {
		case '0' <= c && c <= '9':
			digits++
		case i == len(text)-1:
			return false
		case c == '.', digits > 0 && (c == ',' || c == 'e' || c == 'E'):
		case (c == '-' || c == '+') && (i == 0 || text[i-1] == 'e' || text[i-1] == 'E'):
		default:
			return false
		}
	}
	return digits > 0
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
