package plan

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"sync"
)

// numberPattern splits a pattern into FM, a text, the digit positions before the point, the point, the digit positions behind it, and a text.
var numberPattern = sync.OnceValue(func() *regexp.Regexp {
	const text = `([^a-z0-9.,"\\]*)`
	return regexp.MustCompile(`(?i)^(FM)?` + text + `((?:[09]+(?:[,G][09]+)*)?)([.D]?)([09]*)` + text + `$`)
})

// formatNumber is to_char of a number. A 9 is a digit that may be left out, a 0 one that is always there, and FM drops the padding.
func formatNumber(v Value, pattern string) (Value, error) {
	parts := numberPattern().FindStringSubmatch(pattern)
	if parts == nil {
		return Value{}, fmt.Errorf("to_char cannot write a number as %.40q; it knows 9, 0, comma, point and FM, as in FM9,990.00", pattern)
	}
	padded, before, digitPattern, decimals, after := parts[1] == "", parts[2], parts[3], parts[5], parts[6]
	if v.Kind == Float { // PostgreSQL writes no more digits than a float always holds
		decimals = decimals[:max(0, min(len(decimals), reliableDigits(v.scale == 32)-len(fmt.Sprintf("%.0f", math.Abs(v.float())))))]
	}
	showsPoint := decimals != ""
	v, err := round(v, int64(len(decimals)), nearest)
	if err != nil {
		return Value{}, err
	}
	text, negative := strings.CutPrefix(v.exactText(), "-")
	whole, fraction, _ := strings.Cut(text, ".")
	if !padded {
		fraction = fraction[:max(len(strings.TrimRight(fraction, "0")), strings.LastIndexByte(decimals, '0')+1)]
	}
	if width := strings.Count(digitPattern, "9") + strings.Count(digitPattern, "0"); len(whole) > width {
		whole, fraction = strings.Repeat("#", width), strings.Repeat("#", len(decimals))
		showsPoint = parts[4] != ""
	} else if whole == "0" && fraction != "" {
		whole = ""
	}
	number := fillDigits(digitPattern, whole)
	blanks := len(digitPattern) - len(number)
	if negative {
		number = "-" + number
	} else {
		blanks++
	}
	if padded {
		number = strings.Repeat(" ", blanks) + number
	}
	if showsPoint {
		number += "." + fraction
	}
	return TextOf(before + number + after), nil
}

// fillDigits writes digits into the digit positions before the point, from the right. It leaves out the digit positions before the first digit or 0.
func fillDigits(pattern, digits string) string {
	filled, zero := []byte(pattern), strings.IndexByte(pattern, '0')
	at := len(pattern)
	for at > 0 && (digits != "" || zero >= 0 && at > zero) {
		at--
		switch {
		case pattern[at] != '9' && pattern[at] != '0':
			filled[at] = ','
		case digits == "":
			filled[at] = '0'
		default:
			filled[at], digits = digits[len(digits)-1], digits[:len(digits)-1]
		}
	}
	return string(filled[at:])
}
