package redact

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	// secretName also matches headers and the text of a pipeline, since any part of them may be a secret.
	secretName = regexp.MustCompile(`(?i)(password|passwd|pwd|passphrase|secret|token|credentials?|[._](key|pass|salt)|` +
		`(api|access|account|secret|private)-?key|credentials[._]json|connection[._]?string|` +
		`jaas\.config|user\.info|authorization|cloud[._]auth|^headers|(http|request|custom)[._]headers|^transforms\..*\.pipeline)$`)
	// commonName matches settings of Connect, of its clients and of its transforms, which no connector declares.
	commonName = regexp.MustCompile(`^(name|transforms|predicates|(errors|tasks|topics|topic\.creation|exactly\.once)\..*)$|` +
		`(^|\.)(class|type|converter|topics?|fields?|predicate|url|bootstrap\.servers|group\.id|protocol|mechanism|reset|ms|bytes|records)$`)
	// reference matches a variable of a config provider, such as ${file:/etc/secrets:password}.
	reference = regexp.MustCompile(`^\$\{[^{}]*\}$`)
	// plain matches a list of names, numbers, paths, patterns or hosts with ports. It has no space for a name with a value.
	plain = regexp.MustCompile(`^(?:[\pL\pN_./*+$^(){}\[\]\\|-]+(?::\d{1,5})?(?:,\s*|$))+$`)
	// addresses matches a value that has nothing before its first address.
	addresses = regexp.MustCompile(`^` + schemeForm + `.*$`)
)

// IsSecret reports whether the name of a setting says that its value may be a secret.
func IsSecret(name string) bool { return secretName.MatchString(name) }

// Setting hides a value unless both its name and its form are known to be harmless.
// declared is the type that the connector gives the setting, such as STRING or PASSWORD, and "" for none.
func Setting(name, value, declared string) string {
	switch value = strings.TrimSpace(value); {
	case value == "" || value == "true" || value == "false" || reference.MatchString(value):
		return value
	case declared == "PASSWORD" || IsSecret(name) || declared == "" && !commonName.MatchString(name):
		return Hidden
	case addresses.MatchString(value):
		return withoutAddresses(value, func(_, rest string) int { return len(strings.TrimRight(rest, ", ")) })
	case plain.MatchString(value) && !(addressName.MatchString(name) && strings.Contains(value, "/")):
		return value
	}
	return Hidden
}

var (
	addressName = regexp.MustCompile(`(?i)(ur[il]s?|endpoint|webhook)$`)
	// The first group of each of these is a secret within a value.
	loginPart    = regexp.MustCompile(`(?s)://(.*)@`)
	passwordPart = regexp.MustCompile(`(?s)://[^:]*:(.*)@`)
	pathPart     = regexp.MustCompile(`(?is)^https?://[^/?#]*[/?#](.*)`)
	queryPart    = regexp.MustCompile(`(?s)[?;](.*)`)
	headerPart   = regexp.MustCompile(`:\s*(?:\w+ )?([^|\n]+)`)
	listedPart   = regexp.MustCompile(`:\s*(?:\w+ )?([^|\n,]*[^|\s,])`)
	quotedPart   = regexp.MustCompile(`"([^"]+)"`)

	parameter = regexp.MustCompile(`[?&;]([^?&;=]+)=([^&;#]+)`)
)

// Secret is a value that is known to be secret, and the text that replaces it.
type Secret struct{ Value, Shown string }

// Replace replaces known secrets. It leaves no part of those that overlap, and does not change an earlier replacement.
func Replace(text string, known []Secret) string {
	type span struct {
		from, to int
		shown    string
	}
	var spans []span
	for _, k := range known {
		if k.Value == "" || !strings.Contains(text, k.Value) {
			continue
		}
		for _, sought := range []string{k.Value, k.Shown} {
			for at := 0; sought != ""; {
				i := strings.Index(text[at:], sought)
				if i < 0 {
					break
				}
				at += i + len(sought)
				spans = append(spans, span{at - len(sought), at, k.Shown})
			}
		}
	}
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Or(a.from-b.from, b.to-a.to) })
	var out strings.Builder
	done := 0
	for _, s := range spans {
		if s.from >= done {
			out.WriteString(text[done:s.from] + s.shown)
		}
		done = max(done, s.to)
	}
	return out.String() + text[done:]
}

// Secrets returns the secrets of a configuration as a message may repeat them.
// It leaves out short ones, which are words of other messages, too.
func Secrets(config map[string]string) (all []Secret) {
	const shortest = 8
	for name, value := range config {
		for _, login := range loginsOf(config, name) {
			if len(login) >= shortest {
				all = append(all, Secret{base64.RawStdEncoding.EncodeToString([]byte(login)), Hidden})
			}
		}
		for _, part := range secretsOf(name, strings.TrimSpace(value)) {
			if len(part) >= shortest && !reference.MatchString(part) {
				for _, form := range Forms(part) {
					all = append(all, Secret{form, Hidden})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b Secret) int { return strings.Compare(a.Value, b.Value) })
	return slices.Compact(all)
}

// loginsOf returns the forms NAME:PASSWORD of a setting. A server gets them in base64, and may repeat that without the word Basic.
func loginsOf(config map[string]string, name string) (logins []string) {
	value := strings.TrimSpace(config[name])
	if prefix, is := strings.CutSuffix(name, "password"); is {
		for _, key := range []string{"user", "username"} {
			if user := strings.TrimSpace(config[prefix+key]); user != "" {
				logins = append(logins, user+":"+value)
			}
		}
	} else if strings.HasSuffix(name, "user.info") {
		logins = append(logins, value)
	} else if addressName.MatchString(name) {
		for one := range strings.SplitSeq(value, ",") {
			if u, err := url.Parse(strings.TrimSpace(one)); err == nil && u.User != nil {
				password, _ := u.User.Password()
				logins = append(logins, u.User.Username()+":"+password)
			}
		}
	}
	return logins
}

func secretsOf(name, value string) (parts []string) {
	add := func(text string, forms ...*regexp.Regexp) {
		for _, form := range forms {
			for _, found := range form.FindAllStringSubmatch(text, -1) {
				parts = append(parts, found[1])
			}
		}
	}
	switch {
	case reference.MatchString(value):
	case strings.HasSuffix(name, ".pipeline"): // its errors quote fields and patterns
	case IsSecret(name):
		parts = []string{value}
		add(value, headerPart, listedPart, quotedPart)
	case addressName.MatchString(name) || addresses.MatchString(value):
		for _, one := range append(strings.Split(value, ","), value) {
			if one = strings.TrimSpace(one); !addresses.MatchString(one) {
				one = "http://" + one
			}
			add(one, loginPart, passwordPart, pathPart, queryPart)
			parts = append(parts, parametersOf(one)...)
			if u, err := url.Parse(one); err == nil {
				sent, _ := u.User.Password() // without its escapes
				parts = append(parts, sent)
			}
		}
	}
	return parts
}

// parametersOf returns the values in an address, with and without their escapes. Those of JDBC are mostly names that an error has to
// show, such as that of the database, so it returns only the secret ones.
func parametersOf(address string) (values []string) {
	for _, found := range parameter.FindAllStringSubmatch(address, -1) {
		if !strings.HasPrefix(address, "jdbc:") || IsSecret(found[1]) {
			sent, _ := url.QueryUnescape(found[2])
			values = append(values, found[2], sent)
		}
	}
	return values
}

// Forms returns a value as it is, and as it is escaped in quotes and in the parts of a URL.
func Forms(value string) []string {
	quoted, login := strconv.Quote(value), url.UserPassword("", value).String()
	return []string{value, quoted[1 : len(quoted)-1], url.QueryEscape(value), url.PathEscape(value), login[1:]}
}
