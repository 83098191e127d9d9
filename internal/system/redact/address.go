package redact

import (
	"regexp"
	"strings"
)

const (
	schemeForm = `(?:jdbc:(?:\w+:)*)?(?:[a-zA-Z]|\[hidden\])[a-zA-Z0-9+.-]*://` // a password such as postgres hides a scheme
	hostForm   = `(?:[\w.-]*|\[[0-9a-fA-F:.]+\])(?::\d{1,5})?`
)

var (
	scheme = regexp.MustCompile(schemeForm)
	// border ends the text that may belong to an address: the line ends, or another address begins.
	border   = regexp.MustCompile(`\n|[\s,"]` + schemeForm)
	hosts    = regexp.MustCompile(`^(` + hostForm + `(?:,[\w.-]+:\d{1,5})*)($|[/?#;])`)
	database = regexp.MustCompile(`^(/[\w.-]+)(?:$|[?;])`)
	inQuotes = regexp.MustCompile(`^((?:[^"\\]|\\.)*)"(?:$|[\s:,)}\]])`)
	word     = regexp.MustCompile(`^\S*`)
	// toHost reaches to the last @ that a host follows. It passes by a field such as @timestamp, and an offset such as orders-0@7.
	toHost = regexp.MustCompile(`^.*[^\s\['"]@(?:[a-zA-Z\[]|\d+\.\d)\S*`)
	toAt   = regexp.MustCompile(`^.*@\S*`)
)

// maxAddresses is how many addresses are shown between two matches of border; the rest is hidden. Each address costs a scan up to the next
// border, and a message may quote a record that has thousands.
const maxAddresses = 8

// withoutAddresses shortens each address of a text. length says how much of what follows a scheme belongs to the address.
func withoutAddresses(text string, length func(before, rest string) int) string {
	var out strings.Builder
	for count, behind := 0, 0; ; count++ { // behind is the length of the text from the next border on
		at := scheme.FindStringIndex(text)
		if at == nil {
			return out.String() + text
		}
		rest := text[at[1]:]
		if end := border.FindStringIndex(rest); end != nil {
			rest = rest[:end[0]]
		}
		if left := len(text) - at[1] - len(rest); left != behind {
			count, behind = 0, left
		}
		n, shown := len(rest), Hidden
		if count < maxAddresses {
			n = length(text[:at[0]], rest)
			shown = shorten(text[at[0]:at[1]], rest[:n])
		}
		out.WriteString(text[:at[1]] + shown)
		text = text[at[1]+n:]
	}
}

// lengthInSentence returns the length of an address within running text. Where the end is ambiguous it chooses the longer address, since a
// password may have any characters.
func lengthInSentence(before, rest string) int {
	const punctuation = `.,:;)>"'`
	if quoted := inQuotes.FindStringSubmatch(rest); quoted != nil && strings.HasSuffix(before, `"`) {
		return len(quoted[1])
	}
	first, longer := strings.TrimRight(word.FindString(rest), punctuation), ""
	if host := hosts.FindStringSubmatch(first[strings.LastIndex(first, "@")+1:]); host == nil {
		longer = toAt.FindString(rest)
	} else if host[2] == "" {
		longer = toHost.FindString(rest)
	}
	return max(len(first), len(strings.TrimRight(longer, punctuation)))
}

// shorten returns what may be shown of an address without its scheme: the host, the port, and the database of JDBC.
func shorten(scheme, address string) (shown string) {
	if strings.HasPrefix(address, "HOST:PORT") { // an example in advice
		return address
	}
	if at := strings.LastIndex(address, "@"); at >= 0 {
		if strings.ContainsAny(address[:at], "/?#;") { // the @ may end a login, or be within a parameter
			return Hidden
		}
		shown, address = Hidden+"@", address[at+1:]
	}
	host := hosts.FindStringSubmatch(address)
	if host == nil {
		return Hidden
	}
	n := len(host[1])
	if name := database.FindStringSubmatch(address[n:]); name != nil && strings.HasPrefix(scheme, "jdbc:") {
		n += len(name[1])
	}
	if len(address) <= n+1 {
		return shown + address
	}
	return shown + address[:n+1] + Hidden
}
