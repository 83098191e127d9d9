package login

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/java/javaregex"
)

// shortNames map a Kerberos principal to a user name (sasl.kerberos.principal.to.local.rules).
//
//	RULE:[2:$1@$0](.*@EXAMPLE)s/@.*//g/L    of principals with two parts: the text, if it matches, with a replacement, in small letters
//	DEFAULT                                 the first part, of principals of the node's own realm
type shortNames struct {
	realm string
	rules []shortName
}

type shortName struct {
	parts        int // 0 for DEFAULT
	text         string
	match        *javaregex.Expression
	substitution *javaregex.Substitution
	all          bool
	lower, upper bool
}

var shortNameRule = regexp.MustCompile(`\ARULE:\[(\d+):([^\]]*)\](?:\(([^)]*)\))?(?:s/([^/]*)/([^/]*)/(g)?)?/?([LU])?\z`)

func parseShortNames(realm, text string) (shortNames, error) {
	all := shortNames{realm: realm}
	for _, one := range config.ParseList(text) {
		if one == "DEFAULT" {
			all.rules = append(all.rules, shortName{})
			continue
		}
		m := shortNameRule.FindStringSubmatch(one)
		if m == nil {
			return all, fmt.Errorf("%q is neither DEFAULT nor RULE:[n:string](regexp)s/pattern/replacement/g/L", one)
		}
		r := shortName{text: m[2], all: m[6] != "", lower: m[7] == "L", upper: m[7] == "U"}
		var err error
		if r.parts, err = strconv.Atoi(m[1]); err == nil && m[3] != "" {
			r.match, err = javaregex.Parse(m[3])
		}
		if err == nil && m[4] != "" {
			var from *javaregex.Expression
			if from, err = javaregex.Parse(m[4]); err == nil {
				r.substitution, err = from.Substitution(m[5])
			}
		}
		if err != nil {
			return all, fmt.Errorf("%q: %w", one, err)
		}
		all.rules = append(all.rules, r)
	}
	return all, nil
}

// partNumber finds $1 in the text of a rule.
var partNumber = regexp.MustCompile(`\$(\d)`)

// of returns the user name for a principal.
func (s shortNames) of(parts []string, realm string) (string, error) {
	whole := strings.Join(parts, "/") + "@" + realm
	for _, r := range s.rules {
		if r.parts == 0 {
			if realm == s.realm && len(parts) > 0 {
				return parts[0], nil
			}
			continue
		}
		if r.parts != len(parts) {
			continue
		}
		name := partNumber.ReplaceAllStringFunc(r.text, func(at string) string {
			if n := int(at[1] - '0'); n > 0 && n <= len(parts) {
				return parts[n-1]
			}
			return realm
		})
		name, applies, err := r.apply(name)
		if err != nil { // a later rule might make another user of the principal
			return "", fmt.Errorf("sasl.kerberos.principal.to.local.rules on the principal %s: %w", whole, err)
		}
		if !applies {
			continue
		}
		if strings.ContainsAny(name, "/@") {
			return "", fmt.Errorf("a rule of sasl.kerberos.principal.to.local.rules makes %q of the principal %s, which still has a / or an @", name, whole)
		}
		if r.lower {
			name = strings.ToLower(name)
		} else if r.upper {
			name = strings.ToUpper(name)
		}
		return name, nil
	}
	return "", fmt.Errorf("no rule of sasl.kerberos.principal.to.local.rules is for the principal %s", whole)
}

// apply matches a name and substitutes in it.
func (r shortName) apply(name string) (_ string, applies bool, err error) {
	if r.match != nil {
		if applies, err = r.match.Match(name); !applies {
			return "", false, err
		}
	}
	switch {
	case r.substitution != nil && r.all:
		name, err = r.substitution.All(name)
	case r.substitution != nil:
		name, err = r.substitution.First(name)
	}
	return name, true, err
}
