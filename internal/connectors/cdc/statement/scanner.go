package statement

import "strings"

// Bits of sql_mode.
const (
	ansiQuotes         = 1 << 2
	squareBrackets     = 1 << 10 // MariaDB's MSSQL
	noBackslashEscapes = 1 << 20
)

type class uint8

const (
	end     class = iota
	word          // a keyword, a name or a number
	name          // in quotes or after a dot, and so no keyword
	literal       // with its quotes
	symbol
)

type token struct {
	class class
	text  string
}

// is reports whether the token is one of some keywords or symbols.
func (t token) is(texts ...string) bool {
	for _, text := range texts {
		// Equal lengths keep out letters such as ſ, which fold to ASCII.
		if (t.class == word || t.class == symbol) && len(t.text) == len(text) && strings.EqualFold(t.text, text) {
			return true
		}
	}
	return false
}

func (t token) isName() bool { return (t.class == word || t.class == name) && t.text != "" }

// scanner has one token at a time, since a statement may have a gigabyte.
type scanner struct {
	token
	session   Session
	rest      string
	versioned bool // inside /*! … */
}

func (s *scanner) next() {
	qualified := s.is(".") && s.rest != "" && inWord(s.rest[0])
	s.skipSpace()
	if s.rest == "" {
		s.token = token{}
		return
	}
	mode := s.session.SQLMode
	switch c := s.rest[0]; {
	case c == '\'':
		s.consume(literal, s.quotedLength(c, mode&noBackslashEscapes == 0))
	case c == '"': // a name in every mode: SET STATEMENT logs another sql_mode than that with which the server has read the text
		s.quotedName(c, mode&(ansiQuotes|noBackslashEscapes) == 0)
	case c == '`':
		s.quotedName(c, false)
	case c == '[' && mode&squareBrackets != 0:
		s.quotedName(']', false)
	case qualified:
		s.consume(name, span(s.rest, inWord))
	case inWord(c):
		s.consume(word, span(s.rest, inWord))
	default:
		s.consume(symbol, 1)
	}
}

func (s *scanner) consume(c class, length int) {
	s.token, s.rest = token{c, s.rest[:length]}, s.rest[length:]
}

func (s *scanner) quotedName(closing byte, escapes bool) {
	s.consume(name, s.quotedLength(closing, escapes))
	quote := string(rune(closing))
	s.text = strings.ReplaceAll(strings.TrimSuffix(s.text[1:], quote), quote+quote, quote)
}

// quotedLength counts both quotes.
func (s *scanner) quotedLength(closing byte, escapes bool) int {
	for i := 1; i < len(s.rest); i++ {
		switch c := s.rest[i]; {
		case c == '\\' && escapes, c == closing && i+1 < len(s.rest) && s.rest[i+1] == closing:
			i++
		case c == closing:
			return i + 1
		}
	}
	return len(s.rest)
}

// skipSpace also passes comments. It enters each /*!VERSION … */, because the server logs one that it has not run without the !.
func (s *scanner) skipSpace() {
	for s.rest != "" {
		switch text := s.rest; {
		case text[0] <= ' ':
			s.rest = text[1:]
		case text[0] == '#', strings.HasPrefix(text, "--") && (len(text) == 2 || text[2] <= ' '):
			_, s.rest, _ = strings.Cut(text, "\n")
		case strings.HasPrefix(text, "/*!"), s.session.MariaDB && strings.HasPrefix(text, "/*M!"):
			_, s.rest, s.versioned = strings.Cut(text, "!")
			if digits := span(s.rest, isDigit); digits >= 5 {
				s.rest = s.rest[min(digits, 6):]
			}
		case strings.HasPrefix(text, "/*"):
			_, s.rest, _ = strings.Cut(text[2:], "*/")
		case s.versioned && strings.HasPrefix(text, "*/"):
			s.rest, s.versioned = text[2:], false
		default:
			return
		}
	}
}

// take passes the token if it is one of some keywords or symbols.
func (s *scanner) take(texts ...string) bool {
	found := s.is(texts...)
	if found {
		s.next()
	}
	return found
}

// takeAll passes any number of such tokens.
func (s *scanner) takeAll(texts ...string) {
	for s.is(texts...) {
		s.next()
	}
}

// skip passes a token, or all between two parentheses.
func (s *scanner) skip() {
	for depth := 0; s.class != end; {
		if s.is("(") {
			depth++
		} else if s.is(")") {
			depth--
		}
		s.next()
		if depth <= 0 {
			return
		}
	}
}

// skipTo stops at one of some keywords or symbols outside parentheses.
func (s *scanner) skipTo(texts ...string) {
	for s.class != end && !s.is(texts...) {
		s.skip()
	}
}

// skipPast is skipTo, and passes that token too. It reports whether there was one.
func (s *scanner) skipPast(text string) bool {
	s.skipTo(text)
	return s.take(text)
}

func span(text string, fits func(byte) bool) (n int) {
	for n < len(text) && fits(text[n]) {
		n++
	}
	return n
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func inWord(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || isDigit(c) || c == '_' || c == '$' || c >= 0x80
}
