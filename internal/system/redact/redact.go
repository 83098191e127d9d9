// Package redact hides secrets in what people read: errors, logs, and the settings of connectors.
//
// Three rules do not depend on the form of a secret. An address shows only its host. A setting shows only if it is known to be harmless.
// A message does not repeat the secrets of its configuration. The patterns of this file are for secrets from other places.
package redact

import (
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"unicode/utf8"
)

// Hidden replaces a secret.
const Hidden = "[hidden]"

var (
	// unparsed is the part of a login that package url quotes in its errors.
	unparsed = regexp.MustCompile(`(invalid (?:port|URL escape) )"(?:[^"\\]|\\.)*"`)
	// oracleLogin is the login of a JDBC address of Oracle, which has no slashes before it.
	oracleLogin = regexp.MustCompile(`(?i)(jdbc:oracle:\w+:)[^\s/@]+/\S*@`)
	// bareLogin is the password of a login without a scheme, as in the addresses of MySQL's driver for Go.
	bareLogin = regexp.MustCompile(`(^|[\s=])([\w.-]+:)[^\s/@\[]+@([\w.-]+[:/(])`)
	// wholeHeader is a header that has several secrets, up to its end.
	wholeHeader = regexp.MustCompile(`(?i)\b(cookie\s*:\s*|authorization\s*:\s*(?:digest|aws4-[\w-]+)\s+)[^|\n]+`)
	// basicLogin may be the value of an Authorization header without its name, as a server repeats it.
	basicLogin = regexp.MustCompile(`Basic [A-Za-z0-9+/]{4,}={0,2}`)
	// escaped is a secret in JSON that was made a string.
	escaped = regexp.MustCompile(`(?i)((?:password|passwd|passphrase|secret|token|key|authorization)\\+"\s*:\s*\\+").*?(\\+"\s*[,}])`)
	// assignment is a secret outside an address: in a connection string, in JAAS, in JSON, in a pipeline, or in a header.
	assignment = regexp.MustCompile(`(?i)(\b(?:[\w.-]*(?:password|passwd|passphrase|secret|token|signature|` +
		`(?:api|access|account|private|secret)[_-]?key)|sig|pwd)(?:\s*=>\s*|=|\s+=\s*|["']\s*:\s*)|"(?:authorization|cookie)"\s*:\s*)` +
		`(?:"(?:[^"\\]|\\.)*"|"[^"]*"|'[^']*'|[^&;\s"]+)|` +
		`(\b(?:authorization|cookie|x-[\w-]*(?:key|token))\s*:\s*(?:(?:basic|bearer|apikey|token|splunk|ssws|key|geniekey)\s+)?)[^|,\s"]+`)
)

// Text hides the secrets in a message: the known ones, all of an address but its host, and values whose names say so.
func Text(text string, known ...Secret) string {
	if text = withoutBasicLogins(Replace(text, known)); !strings.ContainsAny(text, ":=") {
		return text
	}
	text = withoutAddresses(oracleLogin.ReplaceAllString(text, "${1}"+Hidden+"@"), lengthInSentence)
	text = unparsed.ReplaceAllString(text, "${1}"+Hidden)
	text = bareLogin.ReplaceAllString(escaped.ReplaceAllString(text, "${1}"+Hidden+"${2}"), "${1}${2}"+Hidden+"@${3}")
	return assignment.ReplaceAllString(wholeHeader.ReplaceAllString(text, "${1}"+Hidden), "${1}${2}"+Hidden)
}

// withoutBasicLogins hides NAME:PASSWORD in base64. It leaves other words after "Basic", such as "authentication".
func withoutBasicLogins(text string) string {
	const scheme = "Basic "
	if !strings.Contains(text, scheme) {
		return text
	}
	return basicLogin.ReplaceAllStringFunc(text, func(found string) string {
		login, _ := base64.StdEncoding.DecodeString(found[len(scheme):]) // of a login that is cut short, it returns the start
		if name, _, is := strings.Cut(string(login), ":"); is && utf8.ValidString(name) {
			return scheme + Hidden
		}
		return found
	})
}

// With is Text after hide, which replaces known secrets and may be nil. In the other order, hide would miss a secret that Text has cut.
func With(hide func(string) string, text string) string {
	if hide != nil {
		text = hide(text)
	}
	return Text(text)
}

// Error hides the secrets in the text of an error, which wraps the given one.
func Error(err error, known ...Secret) error {
	if err == nil {
		return nil
	}
	return redacted{err, known}
}

type redacted struct {
	error
	known []Secret
}

func (r redacted) Error() string { return Text(r.error.Error(), r.known...) }
func (r redacted) Unwrap() error { return r.error }

// Log hides the secrets in the messages and the attributes of a log.
type Log struct {
	slog.Handler
	Hide func(string) string // see With
}

// Handle implements slog.Handler.
func (l Log) Handle(ctx context.Context, r slog.Record) error {
	clean := slog.NewRecord(r.Time, r.Level, With(l.Hide, r.Message), r.PC)
	for a := range r.Attrs {
		clean.AddAttrs(l.attribute(a))
	}
	return l.Handler.Handle(ctx, clean)
}

// WithAttrs implements slog.Handler.
func (l Log) WithAttrs(all []slog.Attr) slog.Handler {
	clean := make([]slog.Attr, len(all))
	for i, a := range all {
		clean[i] = l.attribute(a)
	}
	return Log{l.Handler.WithAttrs(clean), l.Hide}
}

// WithGroup implements slog.Handler.
func (l Log) WithGroup(name string) slog.Handler { return Log{l.Handler.WithGroup(name), l.Hide} }

// attribute makes a text of any value that has a secret, and leaves the others as they are.
func (l Log) attribute(a slog.Attr) slog.Attr {
	switch v := a.Value.Resolve(); v.Kind() {
	case slog.KindString, slog.KindAny, slog.KindGroup:
		text := fmt.Sprint(v.Any())
		if clean := With(l.Hide, text); clean != text {
			return slog.String(a.Key, clean)
		}
	}
	return a
}
