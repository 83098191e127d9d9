package samples

import (
	"math/rand/v2"
	"regexp"
	"slices"
)

// member matches a member of an object whose value is neither an object nor an array. Its group is the value.
var member = regexp.MustCompile(`"\w+":("(?:[^"\\]|\\.)*"|[-+.\w]+)`)

var otherValues = []string{"null", "true", "0", "-1", "1.5", "1e2", "1234567.89", "0.12345678901234567890", "4294967296", "NaN", `"NaN"`, `""`,
	`"7"`, `"A"`, `"\ud800"`, "\"\xff\"", "{}", "[]", "[null]", `{"double":null}`, `{"string":"a"}`, "}"}

// AlterJSON returns a compact JSON text with up to three changes: a member is renamed, given twice, or has another value.
func AlterJSON(rng *rand.Rand, text []byte) []byte {
	for range rng.IntN(4) {
		all := member.FindAllSubmatchIndex(text, -1)
		if all == nil {
			break
		}
		at := all[rng.IntN(len(all))]
		start, value, end := at[0], at[2], at[1]
		switch rng.IntN(5) {
		case 0:
			text = slices.Concat(text[:start], []byte([]string{`"f1":`, `"a":`, `"aFloat":`, `"g":`}[rng.IntN(4)]), text[value:])
		case 1:
			text = slices.Concat(text[:end], []byte(","), text[start:])
		default:
			text = slices.Concat(text[:value], []byte(otherValues[rng.IntN(len(otherValues))]), text[end:])
		}
	}
	return text
}
