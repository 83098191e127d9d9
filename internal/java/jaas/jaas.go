// Package jaas reads Java's login configuration: one module, as sasl.jaas.config has it, or a file with sections of them.
//
//	KafkaServer {
//	  org.apache.kafka.common.security.plain.PlainLoginModule required  // a comment
//	    user_alice="secret" user_bob="it\"s";
//	};
//
// Errors quote none of the text, which has passwords.
package jaas

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Module is a login module with its options.
type Module struct {
	Class   string
	Options map[string]string
}

// Parse reads the value of sasl.jaas.config.
func Parse(text string) (Module, error) {
	s := &scanner{rest: text}
	if s.skip(); s.rest == "" {
		return Module{}, errors.New("it is not set")
	}
	m, err := s.module()
	switch {
	case err != nil:
		return Module{}, err
	case !s.take(';'):
		return Module{}, errors.New("want one login module with its options, and a semicolon at the end")
	}
	for s.take(';') {
	}
	if s.rest != "" {
		return Module{}, errors.New("there is more than one login module, or a semicolon among the options")
	}
	return m, nil
}

// Text returns the module as a value of sasl.jaas.config.
func (m Module) Text() string {
	escapes := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	text := `"` + escapes.Replace(m.Class) + `" required`
	for _, name := range slices.Sorted(maps.Keys(m.Options)) {
		text += ` "` + escapes.Replace(name) + `"="` + escapes.Replace(m.Options[name]) + `"`
	}
	return text + ";"
}

// Is reports whether the class of the module has a name, without its package.
func (m Module) Is(name string) bool { return m.Class[strings.LastIndexByte(m.Class, '.')+1:] == name }

const blanks = " \t\r\n\f"

type scanner struct {
	rest   string
	inFile bool // braces end a word
}

// skip passes over blanks and comments.
func (s *scanner) skip() {
	for {
		switch s.rest = strings.TrimLeft(s.rest, blanks); {
		case strings.HasPrefix(s.rest, "//"):
			_, s.rest, _ = strings.Cut(s.rest, "\n")
		case strings.HasPrefix(s.rest, "/*"):
			_, s.rest, _ = strings.Cut(s.rest[2:], "*/")
		default:
			return
		}
	}
}

func (s *scanner) take(sign byte) (found bool) {
	s.skip()
	s.rest, found = strings.CutPrefix(s.rest, string(sign))
	return found
}

// word reads a text in quotes, or up to a blank, a semicolon or one of further signs.
func (s *scanner) word(signs string) (string, error) {
	if s.rest != "" && (s.rest[0] == '"' || s.rest[0] == '\'') {
		return s.quoted()
	}
	if s.inFile {
		signs += "{}"
	}
	end := strings.IndexAny(s.rest+" ", blanks+";"+signs)
	word := s.rest[:end]
	s.rest = s.rest[end:]
	return word, nil
}

// quoted reads the escapes of java.io.StreamTokenizer.
func (s *scanner) quoted() (string, error) {
	var word []byte
	for i := 1; i < len(s.rest); i++ {
		c := s.rest[i]
		if c == s.rest[0] {
			s.rest = s.rest[i+1:]
			return string(word), nil
		}
		if c == '\\' && i+1 < len(s.rest) {
			i++
			c = s.rest[i]
			if at := strings.IndexByte("abfnrtv", c); at >= 0 {
				c = "\a\b\f\n\r\t\v"[at]
			} else if c >= '0' && c <= '7' {
				digits := min(3, len(s.rest)-i)
				n, err := strconv.ParseUint(s.rest[i:i+digits], 8, 8)
				for ; err != nil; n, err = strconv.ParseUint(s.rest[i:i+digits], 8, 8) {
					digits--
				}
				word, i = append(word, string(rune(n))...), i+digits-1
				continue
			}
		}
		word = append(word, c)
	}
	return "", errors.New("a quote is not closed")
}

// module reads up to the semicolon.
func (s *scanner) module() (m Module, err error) {
	var flag string
	for _, word := range []*string{&m.Class, &flag} {
		s.skip()
		if *word, err = s.word("="); err != nil {
			return m, err
		}
	}
	if m.Class == "" || flag == "" || s.take('=') {
		return m, errors.New("want the class of a login module, then required, then its options")
	}
	m.Options = make(map[string]string)
	for s.skip(); s.rest != "" && s.rest[0] != ';' && !(s.inFile && s.rest[0] == '}'); s.skip() {
		name, err := s.word("=")
		if err != nil {
			return m, err
		}
		if !s.take('=') {
			return m, errors.New(`an option is not name="value"`)
		}
		s.rest = strings.TrimLeft(s.rest, blanks)
		if m.Options[name], err = s.word(""); err != nil {
			return m, err
		}
	}
	return m, nil
}
