package jdbc

import (
	"encoding/json"
	"strconv"
	"strings"
)

// floatDigits is how many digits a float64 always keeps.
const floatDigits = 15

// roundsInJSON reports whether a document has a number that MySQL would round. It keeps integers of 64 bits, and makes floats of the rest.
func roundsInJSON(document string) bool {
	if !hasLongNumber(document) {
		return false
	}
	tokens := json.NewDecoder(strings.NewReader(document))
	tokens.UseNumber()
	for {
		token, err := tokens.Token()
		if err != nil { // the server validates a text that is not JSON
			return false
		}
		if number, is := token.(json.Number); is && !keptInJSON(number.String()) {
			return true
		}
	}
}

// hasLongNumber is a quick check, so that most documents need not be decoded.
func hasLongNumber(text string) bool {
	run := 0
	for i := 0; i < len(text) && run <= floatDigits; i++ {
		if c := text[i]; c >= '0' && c <= '9' {
			run++
		} else if c != '.' {
			run = 0
		}
	}
	return run > floatDigits
}

func keptInJSON(number string) bool {
	_, errSigned := strconv.ParseInt(number, 10, 64)
	_, errUnsigned := strconv.ParseUint(number, 10, 64)
	float, _ := strconv.ParseFloat(number, 64) // an infinity has no digits
	return errSigned == nil || errUnsigned == nil || significant(number) == significant(strconv.FormatFloat(float, 'e', -1, 64))
}

// significant returns the digits of a number without the zeros at both ends.
func significant(number string) string {
	digits, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(digits, ".", "", 1), "-0")
}
