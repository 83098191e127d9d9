package javadate

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// dateReader reads a time as SimpleDateFormat does: a number has as many digits as there are, unless another number follows in the
// pattern; February 30 is March 2; what follows the pattern is not looked at.
type dateReader struct {
	text string
	at   int
	set  [128]bool // letters that were read
	got  [128]int64
	zone int64         // milliseconds east of UTC
	rest time.Duration // the fraction of a second
}

// Parse returns the time that a text states.
func (f *Simple) Parse(text string) (time.Time, error) {
	r := &dateReader{text: text}
	for i, item := range f.items {
		if item.letter == 0 {
			if !strings.HasPrefix(text[r.at:], item.text) {
				return time.Time{}, fmt.Errorf("%q is expected at %d", item.text, r.at)
			}
			r.at += len(item.text)
			continue
		}
		for r.at < len(text) && (text[r.at] == ' ' || text[r.at] == '\t') {
			r.at++
		}
		beforeNumber := i+1 < len(f.items) && numeric(f.items[i+1])
		if f.isFraction(i) && r.fraction(item, beforeNumber) {
			continue
		}
		if err := r.item(item, beforeNumber); err != nil {
			return time.Time{}, fmt.Errorf("at %d: %w", r.at, err)
		}
	}
	return time.UnixMilli(r.millis(f)).Add(r.rest), nil
}

// fraction reads the digits after the point of a second, where Java counts milliseconds. With the patterns S and SS, up to three digits
// still count milliseconds, because those patterns write 5 milliseconds as 5 and 05.
func (r *dateReader) fraction(item dateItem, beforeNumber bool) bool {
	text := r.text[r.at:]
	if beforeNumber {
		text = text[:min(len(text), item.count)]
	}
	digits := text[:len(text)-len(strings.TrimLeft(text, "0123456789"))]
	if digits == "" || item.count < 3 && len(digits) <= 3 {
		return false
	}
	nanos, _ := strconv.Atoi((digits + "00000000")[:9])
	r.at, r.rest = r.at+len(digits), time.Duration(nanos)
	return true
}

func numeric(item dateItem) bool {
	return strings.IndexByte("yYwWDdFuHkKhmsS", item.letter) >= 0 && item.letter != 0 || (item.letter == 'M' || item.letter == 'L') && item.count <= 2
}

func (r *dateReader) item(item dateItem, beforeNumber bool) (err error) {
	letter := item.letter
	if letter == 'L' {
		letter = 'M'
	}
	r.set[letter] = true
	switch {
	case strings.IndexByte("wWFuY", letter) >= 0:
		return fmt.Errorf("the letter %c is for writing only: use days and months", letter)
	case letter == 'G':
		r.got['G'], err = r.word([]string{"BC", "AD"}, 2)
	case letter == 'a':
		r.got['a'], err = r.word([]string{"AM", "PM"}, 2)
	case letter == 'E':
		_, err = r.word([]string{"Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"}, 3)
	case letter == 'M' && item.count > 2:
		names := make([]string, 12)
		for m := range names {
			names[m] = time.Month(m + 1).String()
		}
		r.got['M'], err = r.word(names, 3)
		r.got['M']++
	case strings.IndexByte("zZX", letter) >= 0:
		r.zone, err = r.offset(letter)
	default:
		limit := len(r.text)
		if beforeNumber {
			limit = item.count
		}
		start := r.at
		r.got[letter], err = r.number(limit)
		if letter == 'y' && item.count <= 2 && r.at-start == 2 && r.text[start] != '-' && err == nil { // the year that is at most 80 years ago
			since := int64(time.Now().UTC().Year() - 80)
			year := since/100*100 + r.got['y']
			if year < since {
				year += 100
			}
			r.got['y'] = year
		}
	}
	return err
}

// number reads an integer of at most this many characters.
func (r *dateReader) number(maxDigits int) (int64, error) {
	rest := r.text[r.at:]
	rest = rest[:min(len(rest), maxDigits)]
	n, i, sign := int64(0), 0, int64(1)
	if strings.HasPrefix(rest, "-") {
		i, sign = 1, -1
	}
	start := i
	for ; i < len(rest) && rest[i] >= '0' && rest[i] <= '9'; i++ {
		if n = n*10 + int64(rest[i]-'0'); n > 1<<31-1 {
			return 0, errors.New("the number is too large")
		}
	}
	if i == start {
		return 0, errors.New("a number is expected")
	}
	r.at += i
	return sign * n, nil
}

// word reads one of some names, in full or its first letters, in any case.
func (r *dateReader) word(names []string, short int) (int64, error) {
	rest := r.text[r.at:]
	for _, full := range []bool{true, false} {
		for i, name := range names {
			if !full {
				name = name[:short]
			}
			if len(rest) >= len(name) && strings.EqualFold(rest[:len(name)], name) {
				r.at += len(name)
				return int64(i), nil
			}
		}
	}
	return 0, fmt.Errorf("one of %s is expected", strings.Join(names, ", "))
}

// zoneHours are the names of time zones that Java reads and that mean one thing, longest first.
var zoneHours = []struct {
	name  string
	hours float64
}{
	{"Coordinated Universal Time", 0}, {"CEST", 2}, {"EEST", 3}, {"UTC", 0}, {"GMT", 0}, {"CET", 1}, {"EET", 2}, {"MSK", 3}, {"JST", 9},
	{"EST", -5}, {"EDT", -4}, {"CST", -6}, {"CDT", -5}, {"MST", -7}, {"MDT", -6}, {"PST", -8}, {"PDT", -7}, {"UT", 0},
}

func (r *dateReader) offset(letter byte) (int64, error) {
	rest := r.text[r.at:]
	if letter == 'X' && strings.HasPrefix(rest, "Z") {
		r.at++
		return 0, nil
	}
	var hours float64
	if letter != 'X' {
		for _, z := range zoneHours {
			if len(rest) >= len(z.name) && strings.EqualFold(rest[:len(z.name)], z.name) {
				r.at, rest, hours = r.at+len(z.name), rest[len(z.name):], z.hours
				if z.name != "GMT" || rest == "" || rest[0] != '+' && rest[0] != '-' {
					return int64(hours * 3_600_000), nil
				}
				break
			}
		}
	}
	if rest == "" || rest[0] != '+' && rest[0] != '-' {
		return 0, errors.New("a time zone is expected, such as +0200")
	}
	sign := int64(1)
	if rest[0] == '-' {
		sign = -1
	}
	r.at++
	hour, err := r.number(2)
	if err != nil {
		return 0, err
	}
	minute := int64(0)
	if r.at < len(r.text) && r.text[r.at] == ':' {
		r.at++
		minute, err = r.number(2)
	} else if r.at < len(r.text) && r.text[r.at] >= '0' && r.text[r.at] <= '9' {
		minute, err = r.number(2)
	}
	if err != nil || hour < 0 || hour > 23 || minute < 0 || minute > 59 {
		return 0, errors.New("a time zone is expected, such as +0200")
	}
	return sign * (hour*60 + minute) * 60_000, nil
}

func (r *dateReader) millis(f *Simple) int64 {
	or := func(letter byte, otherwise int64) int64 {
		if r.set[letter] {
			return r.got[letter]
		}
		return otherwise
	}
	year := or('y', 1970)
	if r.set['G'] && r.got['G'] == 0 {
		year = 1 - year
	}
	day := f.dayOf(year, or('M', 1), or('d', 1))
	if r.set['D'] && !r.set['d'] && !r.set['M'] {
		day = f.dayOf(year, 1, 1) + r.got['D'] - 1
	}
	var hour int64
	switch {
	case r.set['H']:
		hour = r.got['H']
	case r.set['k']:
		hour = r.got['k'] % 24
	case r.set['K']:
		hour = r.got['K'] + 12*r.got['a']
	case r.set['h']:
		hour = r.got['h']%12 + 12*r.got['a']
	default:
		hour = 12 * r.got['a']
	}
	return day*dayMs + hour*3_600_000 + or('m', 0)*60_000 + or('s', 0)*1000 + or('S', 0) - r.zone
}
