package work

import (
	"context"
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
)

const (
	// instructionBytes is the memory for an instruction of a pattern, with its share of the matcher.
	instructionBytes = 256
	// classBytes is the memory for the ranges of a Unicode class such as \pL.
	classBytes = 8 << 10
	// Each instruction of an anchored pattern with up to maxOnePass instructions has a copy of the character ranges that may follow. Each
	// bound of a range takes boundBytes.
	maxOnePass, boundBytes = 1000, 12
	// namePatternBytes has space for a list of names that fills a string of Kafka's protocol.
	namePatternBytes = 16 << 20
	// namePatternFree is enough for a usual pattern, which needs no pool.
	namePatternFree = 64 << 10
	// nameSteps bounds the match of one name of up to MaxName characters, to some tens of milliseconds.
	nameSteps = 1 << 20
	// MaxName is the length of the longest name of a topic.
	MaxName = 249
	// settingPatternBytes has space for some thousands of names.
	settingPatternBytes = 64 << 20
)

// ErrBusy refuses a pattern that fits once others are released.
var ErrBusy = errors.New("other large regular expressions take the memory for this one; try again later, or shorten it")

var errSlow = errors.New("it takes too many steps to match a name; use fewer repetitions")

// Patterns limits the total memory of the regular expressions that clients have sent to match names.
type Patterns struct{ pool *Pool }

// RequestPatterns are those that the brokers of this process hold for a moment.
var RequestPatterns = NewPatterns()

// NewPatterns has space for four of the largest patterns.
func NewPatterns() Patterns { return Patterns{NewPool(4*namePatternBytes, nil)} }

// Compile is for a pattern of whole names, and never waits. Unless it fails, the caller calls release when it has dropped the expression.
func (p Patterns) Compile(pattern string) (re *regexp.Regexp, release func(), err error) {
	for _, limit := range []int64{namePatternFree, namePatternBytes / 16, namePatternBytes} {
		loan, a := limit-namePatternFree, Account{Bytes: limit}
		if loan > 0 && !p.pool.TryAcquire(loan) {
			return nil, nil, ErrBusy
		}
		if re, _, err = a.Regexp(pattern); err == nil && slow(pattern) {
			err = errSlow
		} else if err == nil {
			kept := max(0, a.Used()-namePatternFree)
			p.pool.Release(loan - kept)
			return re, func() { p.pool.Release(kept) }, nil
		}
		if p.pool.Release(loan); a.Err() == nil {
			break
		}
	}
	return nil, nil, err
}

// CompileStored is Compile for a pattern that was accepted before, perhaps without a limit. It waits for memory, and refuses no size.
func (p Patterns) CompileStored(pattern string) (re *regexp.Regexp, release func(), err error) {
	if re, release, err = p.Compile(pattern); err == nil {
		return re, release, nil
	}
	_ = p.pool.Acquire(context.Background(), namePatternBytes) // it fails only with its context
	release = func() { p.pool.Release(namePatternBytes) }
	if re, err = regexp.Compile(pattern); err != nil {
		release()
		return nil, nil, err
	}
	return re, release, nil
}

// SettingPattern compiles the regular expression of a setting, unless it takes too much memory.
func SettingPattern(pattern string) (*regexp.Regexp, error) {
	re, _, err := (&Account{Bytes: settingPatternBytes}).Regexp(pattern)
	return re, err
}

// Regexp charges a regular expression and compiles it. It also returns the number of its instructions.
func (a *Account) Regexp(pattern string) (*regexp.Regexp, int, error) {
	classes := strings.Count(pattern, `\p`) + strings.Count(pattern, `\P`)
	if !a.Take(len(pattern)*instructionBytes + classes*classBytes) {
		return nil, 0, a.Err()
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if a.Give(len(pattern) * instructionBytes); err != nil {
		return nil, 0, err
	}
	bounds := map[rune]bool{}
	size := instructions(tree, bounds)
	if !a.Take(size*instructionBytes + min(size, maxOnePass)*len(bounds)*boundBytes) {
		return nil, 0, a.Err()
	}
	re, err := regexp.Compile(pattern)
	return re, size, err
}

// instructions returns about how many a pattern compiles to, and collects the bounds of its ranges of characters.
// A match may run each instruction at each character.
func instructions(re *syntax.Regexp, bounds map[rune]bool) int {
	n := 1
	if re.Op == syntax.OpLiteral {
		n = len(re.Rune)
	}
	for _, r := range re.Rune {
		bounds[r] = true
	}
	for _, sub := range re.Sub {
		n += instructions(sub, bounds)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return n
}

// slow reports whether a pattern may take more than nameSteps for a name.
func slow(pattern string) bool {
	tree, err := syntax.Parse(pattern, syntax.Perl)
	return err == nil && new(reach).pass(tree.Simplify()) > nameSteps
}

// reach is the first and the last position in a name at which a match may be.
type reach struct{ first, last int }

// pass moves beyond a simplified pattern, and returns about how many steps that takes at worst. An instruction runs once for each position.
func (r *reach) pass(re *syntax.Regexp) (steps int) {
	if re.Op == syntax.OpStar || re.Op == syntax.OpPlus {
		r.last = MaxName
	}
	before, positions := *r, max(0, min(r.last, MaxName)-r.first+1)
	switch re.Op {
	case syntax.OpLiteral: // attempts overlap only where its first character recurs
		r.first, r.last = r.first+len(re.Rune), r.last+len(re.Rune)
		return len(re.Rune) + positions*strings.Count(string(re.Rune), string(re.Rune[0]))
	case syntax.OpCharClass, syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		r.first, r.last = r.first+1, r.last+1
	case syntax.OpAlternate:
		r.first = MaxName
		for _, sub := range re.Sub {
			branch := before
			steps += branch.pass(sub)
			r.first, r.last = min(r.first, branch.first), max(r.last, branch.last)
		}
	default:
		for _, sub := range re.Sub {
			steps += r.pass(sub)
		}
		if re.Op == syntax.OpStar || re.Op == syntax.OpQuest {
			r.first = before.first
		}
	}
	return steps + positions
}
