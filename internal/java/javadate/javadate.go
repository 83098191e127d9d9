// Package javadate reads and writes times by Java's patterns: those of SimpleDateFormat, of Joda-Time and of java.time.
package javadate

import (
	"errors"
	"fmt"
	"strings"
)

const dayMs = 24 * 60 * 60 * 1000

// dateItem is a pattern letter for a part of a time, or literal text.
type dateItem struct {
	letter byte // 0: text
	count  int
	text   string
}

// split divides a pattern into runs of letters and literal texts. The three kinds of patterns quote alike.
func split(pattern, letters string) (items []dateItem, err error) {
	text := func(s string) {
		if n := len(items); n > 0 && items[n-1].letter == 0 {
			items[n-1].text += s
			return
		}
		items = append(items, dateItem{text: s})
	}
	for i := 0; i < len(pattern); i++ {
		c := pattern[i]
		switch {
		case strings.HasPrefix(pattern[i:], "''"):
			text("'")
			i++
		case c == '\'':
			for i++; ; i++ {
				if i == len(pattern) {
					return nil, errors.New("Unterminated quote")
				}
				if pattern[i] == '\'' {
					if !strings.HasPrefix(pattern[i:], "''") {
						break
					}
					i++
				}
				text(pattern[i : i+1])
			}
		case c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z':
			if strings.IndexByte(letters, c) < 0 {
				return nil, fmt.Errorf("Illegal pattern character '%c'", c)
			}
			n := 1
			for i+1 < len(pattern) && pattern[i+1] == c {
				i, n = i+1, n+1
			}
			const limit = 100
			if n > limit {
				return nil, fmt.Errorf("%d letters %c in a row: at most %d", n, c, limit)
			}
			items = append(items, dateItem{letter: c, count: n})
		default:
			text(pattern[i : i+1])
		}
	}
	return items, nil
}
