package pattern

import (
	"strings"

	"github.com/millrace-io/millrace/internal/system/work"
)

// ReplaceAll replaces every match as Ruby's gsub does. In the replacement, \0 and \& are the match, \1 to \9 and \k<name> are
// groups, \` and \' the text before and after the match, and \\ is a backslash. Without a match it returns s itself.
func (re *Regexp) ReplaceAll(a *work.Account, s, replacement string) string {
	var buf [20]int
	match := re.Find(a, buf[:], s, 0)
	if match == nil {
		return s
	}
	out := output{account: a}
	out.text.Grow(len(s) + len(replacement))
	done := 0
	for ; match != nil; match = re.Find(a, match, s, after(s, match)) {
		out.write(s[done:match[0]])
		re.expand(&out, replacement, s, match)
		done = match[1]
	}
	out.write(s[done:])
	return out.text.String()
}

// output is a text that stops growing when its account is exhausted.
type output struct {
	text    strings.Builder
	account *work.Account
}

func (o *output) write(s string) {
	if o.account == nil || o.account.Take(len(s)) {
		o.text.WriteString(s)
	}
}

// after returns where the search goes on after a match.
func after(s string, match []int) int {
	if match[0] == match[1] {
		return match[1] + charSize(s, match[1])
	}
	return match[1]
}

func (re *Regexp) expand(out *output, replacement, s string, match []int) {
	for {
		i := strings.IndexByte(replacement, '\\')
		if i < 0 || i == len(replacement)-1 {
			out.write(replacement)
			return
		}
		out.write(replacement[:i])
		text, size := re.reference(replacement[i:], s, match)
		out.write(text)
		replacement = replacement[i+size:]
	}
}

// reference returns the text for the reference with which ref begins, and the length of that reference.
func (re *Regexp) reference(ref, s string, match []int) (text string, size int) {
	group := func(n int) string {
		if 2*n >= len(match) || match[2*n] < 0 {
			return ""
		}
		return s[match[2*n]:match[2*n+1]]
	}
	switch c := ref[1]; {
	case c == '0' || c == '&':
		return group(0), 2
	case c-'1' < 9:
		if len(re.groups) > 0 && re.groups[0] != "" { // Ruby has no numbers for groups with names
			return "", 2
		}
		return group(int(c - '0')), 2
	case c == '`':
		return s[:match[0]], 2
	case c == '\'':
		return s[match[1]:], 2
	case c == '\\':
		return `\`, 2
	case strings.HasPrefix(ref, `\k<`) && strings.Contains(ref, ">"):
		size = strings.IndexByte(ref, '>') + 1
		for i, name := range re.groups {
			if name == ref[3:size-1] && match[2*i+2] >= 0 {
				text = group(i + 1)
			}
		}
		return text, size
	}
	return ref[:2], 2
}

// Split splits s as Ruby's String#split does: the groups of each separator are among the parts, and empty parts at the end are dropped.
func (re *Regexp) Split(s string) []string {
	var parts []string
	var buf [20]int
	done := 0
	for match := re.Find(nil, buf[:], s, 0); match != nil; match = re.Find(nil, match, s, after(s, match)) {
		if match[1] == done { // an empty separator at the start of a part separates nothing
			continue
		}
		parts = append(parts, s[done:match[0]])
		for group := match[2:]; len(group) > 0; group = group[2:] {
			if group[0] >= 0 {
				parts = append(parts, s[group[0]:group[1]])
			}
		}
		done = match[1]
	}
	parts = append(parts, s[done:])
	for len(parts) > 0 && parts[len(parts)-1] == "" {
		parts = parts[:len(parts)-1]
	}
	return parts
}
