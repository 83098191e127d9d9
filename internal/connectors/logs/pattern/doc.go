// Package pattern finds the named parts of a text, by Ruby's regular expressions and by grok.
//
// It backtracks as Oniguruma does, so that an expression of a Logstash pipeline gives the same captures here:
//
//	grok.go, library.go   %{NAME:field} -> one expression
//	parse.go, class.go    expression    -> tree
//	compile.go, guard.go  tree          -> program, with the bytes at which each branch can succeed
//	match.go, run.go      program, text -> offsets
//
// An expression has two programs. The fast one takes a run of characters in one instruction, and may take a number of steps
// in proportion to the text. A text that needs more is matched again by the linear one, which remembers the outcome of each
// branch at each position (memo.go). So the time grows linearly with the text, and no match needs a timeout. The exception is a
// capture inside an atomic group or a look-around: such a group is run again from each position, which can take quadratic time.
// So can a loop over all matches, unless it uses a Scan. A caller bounds both with a work.Account, which each search charges.
// Back references are refused, because with them the outcome of a branch depends on the captures.
//
// As in Ruby, \w, \d and \s are ASCII, \b and [[:alpha:]] know Unicode, \h is a hex digit, and ^ and $ match at each line.
// A byte that is not UTF-8 counts as one character, U+FFFD. A text must be shorter than 2 GiB.
package pattern
