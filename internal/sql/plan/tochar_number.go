package plan

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
)

// numberPattern splits a pattern into FM, a text, the places before the point, the point, the places behind it, and a text.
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
	padded, before, places, decimals, after := parts[1] == "", parts[2], parts[3], parts[5], parts[6]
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
	if room := strings.Count(places, "9") + strings.Count(places, "0"); len(whole) > room {
		whole, fraction = strings.Repeat("#", room), strings.Repeat("#", len(decimals))
		showsPoint = parts[4] != ""
	} else if whole == "0" && fraction != "" {
		whole = ""
	}
	number := fillPlaces(places, whole)
	blanks := len(places) - len(number)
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

// fillPlaces writes digits into the places before the point, from the right. It leaves out the places before the first digit or 0.
func fillPlaces(places, digits string) string {
	filled, zero := []byte(places), strings.IndexByte(places, '0')
	at := len(places)
	for at > 0 && (digits != "" || zero >= 0 && at > zero) {
		at--
		switch {
		case places[at] != '9' && places[at] != '0':
			filled[at] = ','
		case digits == "":
			filled[at] = '0'
		default:
			filled[at], digits = digits[len(digits)-1], digits[:len(digits)-1]
		}
	}
	return string(filled[at:])
}
