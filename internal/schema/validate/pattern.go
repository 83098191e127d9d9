package validate

import (
	"bytes"
	"regexp"
	"regexp/syntax"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/work"
)

// pattern is a regular expression whose matches are charged to an account.
//
// A match may run each instruction at each character, and package regexp cannot be stopped. Charging that worst case would refuse usual
// patterns, such as ^.{1,1000}$, which run few of their instructions at a time. So package regexp makes only the matches whose worst case
// is small. The others run the same program here, and are charged for the instructions that they do run.
type pattern struct {
	re      *regexp.Regexp
	program *syntax.Prog
	reason  string
}

// smallMatch is the greatest product of instructions and bytes that is charged in advance.
const smallMatch = 1 << 10

func compilePattern(text string) (*pattern, error) {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	p := &pattern{reason: "it does not match the pattern " + shortened(text)}
	if p.program, err = syntax.Compile(tree.Simplify()); err == nil && len(p.program.Inst) <= smallMatch {
		p.re, err = regexp.Compile(text)
	}
	return p, err
}

// matcher has the memory for running patterns.
type matcher struct {
	reached       []int32 // for each instruction, the last position at which it has run, plus 1
	pending, next []uint32
}

// keptInstructions bounds the memory that a matcher keeps between matches.
const keptInstructions = 1 << 12

// matches reports whether a pattern occurs in a text. It reports false if the account runs out.
func (m *matcher) matches(p *pattern, text []byte, account *work.Account) bool {
	if worst := int64(len(p.program.Inst)) * int64(len(text)+1); worst <= smallMatch {
		return account.Step(int(worst)) && p.re.Match(text)
	}
	return m.run(p, text, account)
}

// run simulates the automaton, as in Thompson's construction.
func (m *matcher) run(p *pattern, text []byte, account *work.Account) bool {
	const instructionBytes = 32
	instructions := p.program.Inst
	if !account.Take(instructionBytes*len(instructions)) || !account.Step(len(instructions)/8) {
		return false
	}
	reached, pending, next := append(m.reached[:0], make([]int32, len(instructions))...), m.pending[:0], m.next[:0]
	defer func() {
		if account.Give(instructionBytes * len(instructions)); len(instructions) <= keptInstructions {
			*m = matcher{reached, pending, next}
		}
	}()
	anchored := p.program.StartCond()&syntax.EmptyBeginText != 0
	for at, before := 0, rune(-1); ; {
		r, size := rune(-1), 0
		if at < len(text) {
			r, size = utf8.DecodeRune(text[at:])
		}
		if at == 0 || !anchored {
			pending = append(pending, uint32(p.program.Start))
		}
		ran := 0
		for ; len(pending) > 0; ran++ {
			pc := pending[len(pending)-1]
			if pending = pending[:len(pending)-1]; reached[pc] == int32(at+1) {
				continue
			}
			reached[pc] = int32(at + 1)
			switch i := &instructions[pc]; i.Op {
			case syntax.InstMatch:
				return account.Step(ran)
			case syntax.InstFail:
			case syntax.InstAlt, syntax.InstAltMatch:
				pending = append(pending, i.Out, i.Arg)
			case syntax.InstCapture, syntax.InstNop:
				pending = append(pending, i.Out)
			case syntax.InstEmptyWidth:
				if i.MatchEmptyWidth(before, r) {
					pending = append(pending, i.Out)
				}
			default:
				if size > 0 && i.MatchRune(r) {
					next = append(next, i.Out)
				}
			}
		}
		if !account.Step(2*ran) || size == 0 || ran == 0 {
			return false
		}
		pending, next, before, at = next, pending, r, at+size
	}
}

// flagGroup finds the flags in a regular expression, such as (?i).
var flagGroup = regexp.MustCompile(`\(\?[imsU-]+[:)]`)

// isRegexp checks a value of the format "regex".
func isRegexp(text []byte, account *work.Account) bool {
	// Ignoring case takes milliseconds for one wide range of characters, and does not affect whether an expression is valid.
	text = flagGroup.ReplaceAllFunc(text, func(flags []byte) []byte { return bytes.ReplaceAll(flags, []byte("i"), []byte("s")) })
	before := account.Used()
	_, _, err := account.Regexp(string(text))
	taken := int(account.Used() - before)
	account.Give(taken)
	return account.Step(taken/2+32*len(text)) && err == nil
}
