// Package certname turns the subject of a client certificate into the name of a principal, as Apache Kafka does.
package certname

import (
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/java/javaregex"
)

// Rules are ssl.principal.mapping.rules.
type Rules []rule

type rule struct {
	pattern     *javaregex.Expression // nil: the name as it is
	replacement string
	letters     string // "L" or "U" converts the whole result to lower or upper case
}

// oneRule is DEFAULT, or RULE:pattern/replacement/ with an L or a U behind it. A backslash keeps a slash from ending a part.
var oneRule = regexp.MustCompile(`^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)`)

// ParseRules reads a list of rules.
func ParseRules(text string) (Rules, error) {
	var rules Rules
	for rest := strings.TrimSpace(text); rest != ""; {
		m := oneRule.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf("%q does not begin with DEFAULT or RULE:pattern/replacement/, with L or U behind it or nothing", rest)
		}
		r := rule{replacement: m[3], letters: m[4]}
		if m[1] == "" {
			var err error
			if r.pattern, err = javaregex.Parse(m[2]); err != nil {
				return nil, fmt.Errorf("the pattern %q: %w", m[2], err)
			}
		}
		rules = append(rules, r)
		rest = strings.TrimSpace(rest[len(m[0]):])
	}
	if len(rules) == 0 {
		return Rules{{}}, nil
	}
	return rules, nil
}

// Map returns the principal name that the first matching rule gives for a subject name. If a match times out, the client is refused, because a
// later rule might give it another principal.
func (r Rules) Map(name string) (string, error) {
	for _, one := range r {
		if one.pattern == nil {
			return name, nil
		}
		groups, err := one.pattern.Groups(name)
		if err != nil {
			return "", fmt.Errorf("ssl.principal.mapping.rules on the name %q: %w", name, err)
		}
		if groups == nil {
			continue
		}
		mapped := expand(one.replacement, groups)
		switch one.letters {
		case "L":
			mapped = strings.ToLower(mapped)
		case "U":
			mapped = strings.ToUpper(mapped)
		}
		if mapped == "" {
			break
		}
		return mapped, nil
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules is for the name %q", name)
}

// expand puts groups in the place of $1, $2, …, by Java's rules: as many digits count as there are groups for, a number without
// a group stays as it is, and a backslash takes the meaning from what follows.
func expand(text string, groups []string) string {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && i+1 < len(text):
			i++
			b.WriteByte(text[i])
		case text[i] == '$':
			number, end := -1, i+1
			for ; end < len(text); end++ {
				n, err := strconv.Atoi(text[i+1 : end+1])
				if text[end] < '0' || text[end] > '9' || err != nil || n >= len(groups) {
					break
				}
				number = n
			}
			if number < 0 {
				b.WriteByte('$')
				continue
			}
			b.WriteString(groups[number])
			i = end - 1
		default:
			b.WriteByte(text[i])
		}
	}
	return b.String()
}

// attributes are those that Java writes by a name in RFC 2253's form. Others are numbers, and their values are hexadecimal.
var attributes = map[string]string{"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID"}

// Distinguished writes the name in a certificate as Java does, since rules and access control entries are written for that:
// CN=orders,OU=Shop,O=Example
func Distinguished(raw []byte) (string, error) {
	var sets []asn1.RawValue
	if rest, err := asn1.Unmarshal(raw, &sets); err != nil || len(rest) > 0 {
		return "", fmt.Errorf("the name in the certificate is damaged (%v)", err)
	}
	type attribute struct {
		Type  asn1.ObjectIdentifier
		Value asn1.RawValue
	}
	var parts []string
	for i := len(sets) - 1; i >= 0; i-- {
		var pairs []string
		for rest := sets[i].Bytes; len(rest) > 0; {
			var a attribute
			var err error
			if rest, err = asn1.Unmarshal(rest, &a); err != nil {
				return "", fmt.Errorf("the name in the certificate is damaged: %w", err)
			}
			name, known := attributes[a.Type.String()]
			var value string
			if _, err := asn1.Unmarshal(a.Value.FullBytes, &value); !known || err != nil {
				if !known {
					name = a.Type.String()
				}
				pairs = append(pairs, name+"=#"+hex.EncodeToString(a.Value.FullBytes))
				continue
			}
			pairs = append(pairs, name+"="+escape(value))
		}
		parts = append(parts, strings.Join(pairs, "+"))
	}
	return strings.Join(parts, ","), nil
}

var escapes = strings.NewReplacer(",", `\,`, "=", `\=`, "+", `\+`, "<", `\<`, ">", `\>`, "#", `\#`, ";", `\;`, `"`, `\"`, `\`, `\\`, "\x00", `\00`)

// escape has a value read back as it is; blanks at its ends count.
func escape(value string) string {
	inner := strings.Trim(value, " ")
	before := strings.Index(value, inner)
	if inner == "" {
		before = len(value)
	}
	return strings.Repeat(`\ `, before) + escapes.Replace(inner) + strings.Repeat(`\ `, len(value)-before-len(inner))
}
