package javaregex

import (
	"regexp"
	"time"

	"github.com/dlclark/regexp2/v2"

	"github.com/millrace-io/millrace/internal/system/work"
)

// matchTimeMax bounds one call of the backtracking engine. Names of topics and users take microseconds; the rest is a margin
// for a loaded machine.
const matchTimeMax = time.Second

// engine runs one compiled expression.
type engine interface {
	match(s string) (bool, error)
	// find returns up to maxMatches matches (all for -1), each as the byte offsets of its groups; nil for none or an error.
	find(s string, maxMatches int) ([][]int, error)
	groups() int
	group(name string) int // -1 for an unknown name
}

type linear struct{ *regexp.Regexp }

func compileLinear(text string) (engine, error) {
	r, err := work.SettingPattern(text)
	return linear{r}, err
}

func (l linear) match(s string) (bool, error) { return l.MatchString(s), nil }
func (l linear) groups() int                  { return l.NumSubexp() }
func (l linear) group(name string) int        { return l.SubexpIndex(name) }

func (l linear) find(s string, maxMatches int) ([][]int, error) {
	return l.FindAllStringSubmatchIndex(s, maxMatches), nil
}

type backtracking struct{ *regexp2.Regexp }

func compileBacktracking(text string) (engine, error) {
	// In RE2's mode \d, \s and \w are ASCII, as in Java. Java numbers named and unnamed groups in one sequence.
	r, err := regexp2.Compile(text, regexp2.RE2, regexp2.OptionMaintainCaptureOrder())
	if err != nil {
		return nil, err
	}
	r.MatchTimeout = matchTimeMax
	return backtracking{r}, nil
}

func (b backtracking) match(s string) (bool, error) { return b.MatchString(s) }
func (b backtracking) groups() int                  { return len(b.GetGroupNumbers()) - 1 }

func (b backtracking) group(name string) int {
	if n := b.GroupNumberFromName(name); name != "" && n <= b.groups() {
		return n
	}
	return -1
}

func (b backtracking) find(s string, maxMatches int) (all [][]int, err error) {
	began := time.Now()
	m, err := b.FindStringMatch(s)
	for ; m != nil; m, err = b.FindNextMatch(m) {
		var at []int
		for _, g := range m.Groups() {
			if len(g.Captures) == 0 {
				at = append(at, -1, -1)
				continue
			}
			from, length := g.ByteRange()
			at = append(at, from, from+length)
		}
		if all = append(all, at); len(all) == maxMatches {
			break
		}
		if time.Since(began) > matchTimeMax { // the engine bounds each match, not their sum
			return nil, regexp2.ErrMatchTimeout
		}
	}
	if err != nil {
		return nil, err
	}
	return all, nil
}
