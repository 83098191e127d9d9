package pattern

import (
	"math"
	"strings"

	"github.com/millrace-io/millrace/internal/system/work"
)

// maxShared is the size of the longest text for which a Scan switches to the linear program, whose stack takes tens of bytes per byte of text.
const maxShared = 1 << 20

// A Scan finds the successive matches in one text. Each search may read to the end of the text before it settles for a short match, which would
// take quadratic time. So all searches of a Scan share one step budget for the fast program. Once that is used up, they share one memo of the
// linear program.
type Scan struct {
	re    *Regexp
	text  string
	steps int64 // the remaining step budget of the fast program
	memo  memo
}

// Scan returns a scan of s.
func (re *Regexp) Scan(s string) Scan { return Scan{re: re, text: s, steps: int64(fastSteps(len(s)))} }

// Find is Regexp.Find for the text. The account must not be nil, and from must not lie before the end of the last match.
func (sc *Scan) Find(a *work.Account, dst []int, from int) (offsets []int) {
	re := sc.re
	if sc.steps >= 0 || len(sc.text) > maxShared || strings.Contains(re.source, `\G`) { // \G has another outcome in each search
		before := a.Stepped()
		offsets = re.Find(a, dst, sc.text, from)
		sc.steps -= a.Stepped() - before
		return offsets
	}
	if !sc.memo.shared {
		sc.memo = newMemo(re.linear().branches)
		sc.memo.shared = true
	}
	m := machines.Get().(*machine)
	if m.memo = sc.memo; re.searchWithin(m, a, re.linear(), sc.text, from, math.MaxInt/2) {
		offsets = append(dst[:0], m.slots[:2*len(re.groups)+2]...)
	}
	m.release()
	return offsets
}
