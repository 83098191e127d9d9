package syntax

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

type tokenKind uint8

const (
	tokenEnd tokenKind = iota
	tokenWord
	tokenQuoted // a name in "…" or `…`
	tokenString
	tokenNumber
	tokenSymbol
)

type token struct {
	kind    tokenKind
	text    string // without quotes
	word    string // of a word in lower case, of a symbol as it is; else ""
	at, end int
}

// parser reads tokens one at a time. Its methods panic with an *Error, which run returns.
type parser struct {
	source  string
	token   token
	last    int      // the end of the token before
	nesting int      // of expressions
	selects int      // that have begun and not ended
	current *reading // nil in a condition that stands alone
	with    []Table  // the names defined by WITH that are in scope, the innermost last
}

func (p *parser) fail(at int, format string, args ...any) {
	panic(Errorf(p.source, at, format, args...))
}

// next moves on, and returns the token that it has passed.
func (p *parser) next() token {
	passed := p.token
	p.last, p.token = passed.end, p.scan(passed.end)
	return passed
}

// peek returns the token after the current one.
func (p *parser) peek() token { return p.scan(p.token.end) }

// symbols lists the longer ones first.
const symbols = "!~* ->> #>> #> ? @> <@ !~ ~* -> <> != <= >= == || :: + - * / % ^ = < > ~ ( ) [ ] , . ;"

func (p *parser) scan(from int) token {
	at := p.skipSpace(from)
	rest := p.source[at:]
	c, _ := utf8.DecodeRuneInString(rest)
	switch {
	case rest == "":
		return token{at: at, end: at}
	case c == '\'':
		return p.scanQuoted(tokenString, at)
	case c == '"' || c == '`':
		return p.scanQuoted(tokenQuoted, at)
	case digit(rest, 0) || c == '.' && digit(rest, 1):
		return p.scanNumber(at)
	case c == '_' || unicode.IsLetter(c):
		text := rest[:len(rest)-len(strings.TrimLeftFunc(rest, inWord))]
		return token{tokenWord, text, strings.ToLower(text), at, at + len(text)}
	case strings.ContainsRune("‘’“”", c):
		p.fail(at, `%c is a typographic quote; write a string as 'text' and a name as "name"`, c)
	}
	for symbol := range strings.SplitSeq(symbols, " ") {
		if strings.HasPrefix(rest, symbol) {
			return token{tokenSymbol, symbol, symbol, at, at + len(symbol)}
		}
	}
	p.fail(at, "the character %q has no meaning here", c)
	return token{}
}

func inWord(c rune) bool { return c == '_' || c == '$' || unicode.IsLetter(c) || unicode.IsDigit(c) }

func digit(s string, i int) bool { return i < len(s) && '0' <= s[i] && s[i] <= '9' }

// skipSpace passes white space, comments and byte-order marks.
func (p *parser) skipSpace(at int) int {
	for {
		rest := strings.TrimLeftFunc(p.source[at:], func(c rune) bool { return unicode.IsSpace(c) || string(c) == smallfile.MarkUTF8 })
		at = len(p.source) - len(rest)
		switch {
		case strings.HasPrefix(rest, "--"):
			at = len(p.source) - len(strings.TrimLeftFunc(rest, func(c rune) bool { return c != '\n' && c != '\r' }))
		case strings.HasPrefix(rest, "/*"):
			comment, _, closed := strings.Cut(rest[2:], "*/")
			if !closed {
				p.fail(at, "the comment has no end")
			}
			at += len(comment) + 4
		default:
			return at
		}
	}
}

func (p *parser) scanQuoted(kind tokenKind, at int) token {
	mark := p.source[at : at+1]
	for end := at + 1; ; end++ {
		n := strings.Index(p.source[end:], mark)
		if n < 0 {
			p.fail(at, "the quote %s is not closed", mark)
		}
		if end += n + 1; strings.HasPrefix(p.source[end:], mark) {
			continue // two marks stand for one
		}
		return token{kind: kind, text: strings.ReplaceAll(p.source[at+1:end-1], mark+mark, mark), at: at, end: end}
	}
}

func (p *parser) scanNumber(at int) token {
	s, end := p.source, at
	digits := func() {
		for digit(s, end) {
			end++
		}
	}
	if digits(); end < len(s) && s[end] == '.' {
		end++
		digits()
	}
	if end < len(s) && s[end]|0x20 == 'e' {
		first := end + 1
		if first < len(s) && (s[first] == '+' || s[first] == '-') {
			first++
		}
		if digit(s, first) {
			end = first
			digits()
		}
	}
	return token{kind: tokenNumber, text: s[at:end], at: at, end: end}
}

// accept passes the current token if it is the word or the symbol.
func (p *parser) accept(word string) bool {
	if p.token.word != word {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(words ...string) {
	for _, word := range words {
		if !p.accept(word) {
			p.expected(word)
		}
	}
}

// expected fails at the current token.
func (p *parser) expected(what string) {
	if p.token.word == "create" && p.peek().word == "materialized" {
		p.fail(p.token.at, `a statement creates nothing; millrace view create NAME --key COLUMN "select …" creates a materialized view`)
	}
	if reason := refusal(p.token.word); reason != "" {
		p.fail(p.token.at, "%s", reason)
	}
	if p.token.kind == tokenEnd {
		p.fail(p.token.at, "expected %s, but the statement ends", what)
	}
	p.fail(p.token.at, "expected %s, but found %.40s", what, p.source[p.token.at:p.token.end])
}

// refusal returns why a word of SQL that this package knows is not supported, "" for other words.
func refusal(word string) string {
	switch word {
	case "create", "insert", "drop", "alter", "terminate", "pause", "resume", "show", "list":
		return word + " is not supported: there are no streams, tables or queries that keep running; select reads any topic without a declaration"
	case "print":
		return "print is not supported; write select * from TOPIC"
	case "update", "delete", "truncate", "merge":
		return word + " is not supported: statements only read"
	case "emit":
		return "emit changes and emit final are not supported; millrace sql --follow prints new records"
	case "window":
		return "ksqlDB's window is not supported; group by date_bin('5 minutes', rowtime) gives tumbling windows"
	case "within":
		return "a join within a time is not supported; add a condition on rowtime to on"
	case "partition":
		return "partition by is not supported here; it stands first in over (…)"
	case "over":
		return "over is not supported here; it follows a call, as in round(avg(amount) over (), 2)"
	case "escape", "similar", "collate":
		return word + " is not supported"
	case "isnull", "notnull":
		return word + " is not supported; write is null, or is not null"
	case "natural":
		return "natural join is not supported; write join … using (name, …)"
	}
	return ""
}

// reserved reports whether a word is a name only in quotes or after a dot.
func reserved(word string) bool {
	switch word {
	case "select", "from", "where", "group", "having", "order", "limit", "offset", "as", "on", "join", "and", "or", "not", "is", "in", "like",
		"ilike", "between", "case", "when", "then", "else", "end", "distinct", "union", "intersect", "except", "asc", "desc", "with":
		return true
	}
	return false
}

// Identifier returns a name as a statement must write it: in quotes, unless it is a plain word.
func Identifier(name string) string {
	first, _ := utf8.DecodeRuneInString(name)
	switch word := strings.ToLower(name); {
	case first != '_' && !unicode.IsLetter(first), strings.TrimLeftFunc(name, inWord) != "", reserved(word):
	case word == "true", word == "false", word == "null", clockWords[word] != "":
	default:
		return name
	}
	return quote(name, `"`)
}
