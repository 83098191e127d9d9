package acl

import (
	"fmt"
	"strings"
)

// ParsePrincipals reads a list such as User:a;User:b.
func ParsePrincipals(value string) (map[string]bool, error) {
	users := make(map[string]bool)
	for one := range strings.SplitSeq(value, ";") {
		if one = strings.TrimSpace(one); one == "" {
			continue
		}
		if !IsPrincipal(one) {
			return nil, fmt.Errorf("want principals as User:name with semicolons between them, not %q", one)
		}
		users[one] = true
	}
	return users, nil
}

// IsPrincipal reports whether a text has the form type:name.
func IsPrincipal(text string) bool {
	kind, name, found := strings.Cut(text, ":")
	return found && kind != "" && name != ""
}
