package console

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// maxHits is how many matches (hits) of one search string are highlighted in a key or a value.
	maxHits = 20
	// maxBroken is how many runs of invalid UTF-8 are highlighted. Further runs are still escaped.
	maxBroken = 1000
	// These constants limit the bytes of an excerpt before the match, in the match, and after it.
	excerptBefore = 40
	excerptHit    = 200
	excerptAfter  = 200
)

// excerpt is the text around the first hit, which may lie beyond the part of a value that is shown.
type excerpt struct {
	Before string `json:"before"`
	Hit    string `json:"hit"`
	After  string `json:"after"`
}

// find adds the matches of some lowercase search strings to c.hits.
func (c *content) find(lowers ...[]byte) {
	for _, lower := range lowers {
		for from, n := 0, 0; len(lower) > 0 && n < maxHits; n++ {
			at := index(c.text[from:], lower)
			if at < 0 {
				break
			}
			from += at + len(lower)
			c.hits = append(c.hits, [2]int{from - len(lower), from})
		}
	}
}

// merged sorts spans, and joins those that overlap.
func merged(spans [][2]int) (all [][2]int) {
	slices.SortFunc(spans, func(a, b [2]int) int { return a[0] - b[0] })
	for _, p := range spans {
		if n := len(all); n > 0 && p[0] < all[n-1][1] {
			all[n-1][1] = max(all[n-1][1], p[1])
		} else {
			all = append(all, p)
		}
	}
	return all
}

// mark sets the text of a datum to the part of a content that is shown, with the spans of its hits and of its broken bytes.
func (d *datum) mark(shown []byte, c *content) {
	if len(c.hits) == 0 && utf8.Valid(shown) {
		d.Text = string(shown)
		return
	}
	var w textWriter
	hits, at := merged(c.hits), 0
	for _, hit := range hits {
		if hit[0] >= len(shown) {
			break
		}
		w.write(shown[at:hit[0]])
		from := w.units
		at = min(hit[1], len(shown))
		w.write(shown[hit[0]:at])
		d.Hits = append(d.Hits, [2]int{from, w.units})
	}
	w.write(shown[at:])
	if d.Text, d.Broken = w.String(), w.broken; len(w.broken) > 0 {
		d.Format = asBroken
	}
	if len(hits) > 0 {
		d.Excerpt = excerptOf(c.text, hits[0])
	}
}

func excerptOf(text []byte, hit [2]int) *excerpt {
	from := max(0, hit[0]-excerptBefore)
	for from > 0 && from < hit[0] && !utf8.RuneStart(text[from]) {
		from++
	}
	marked := truncate(text[hit[0]:hit[1]], excerptHit)
	rest := text[hit[0]+len(marked):]
	after := truncate(rest, excerptAfter)
	e := &excerpt{escaped(text[from:hit[0]]), escaped(marked), escaped(after)}
	if from > 0 {
		e.Before = "…" + e.Before
	}
	if len(after) < len(rest) {
		e.After += "…"
	}
	return e
}

func escaped(b []byte) string {
	var w textWriter
	w.write(b)
	return w.String()
}

// textWriter writes bytes as text, and those that are no UTF-8 as escapes.
type textWriter struct {
	strings.Builder
	units  int // of UTF-16
	broken [][2]int
}

func (w *textWriter) write(b []byte) {
	for len(b) > 0 {
		c, size := utf8.DecodeRune(b)
		if c != utf8.RuneError || size > 1 {
			w.Write(b[:size])
			w.units += utf16.RuneLen(c)
		} else {
			fmt.Fprintf(w, `\x%02x`, b[0])
			if n := len(w.broken); n > 0 && w.broken[n-1][1] == w.units {
				w.broken[n-1][1] += 4
			} else if n < maxBroken {
				w.broken = append(w.broken, [2]int{w.units, w.units + 4})
			}
			w.units += 4
		}
		b = b[size:]
	}
}
