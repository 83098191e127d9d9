// Package redact hides secrets in what people read: errors, logs, and the settings of connectors.
package redact

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
)

// Hidden replaces a secret.
const Hidden = "[hidden]"

var (
	address = regexp.MustCompile(`[a-zA-Z][a-zA-Z0-9+.-]*://[^\s"<>]+`)
	login   = regexp.MustCompile(`^([^:]+://)[^/?#]*@`)
	// password is a login whose password has characters that would end an address, or its host.
	password = regexp.MustCompile(`://[^/@:\s]*:[^/\s]*@`)
	// A name has one of the long words anywhere, or ends in one of the short ones.
	parameter = regexp.MustCompile(`(?i)([?&;#](?:[^=&;#]*(?:token|secret|passw|signature|credential|api-?_?key|access-?_?key)[^=&;#]*|` +
		`(?:[^=&;#]*[-_.])?(?:key|sig|auth|authorization|pass|pwd|code|jwt))=)[^&;#]+`)
	// assignment is a secret outside an address: in a connection string, in JAAS, in JSON, or in a header.
	assignment = regexp.MustCompile(`(?i)(\b(?:[\w.-]*(?:password|secret|token|api[_-]?key|signature)|sig|pwd)(?:=|\s+=\s*|"\s*:\s*))` +
		`(?:"(?:[^"\\]|\\.)*"|"[^"]*"|'[^']*'|[^&;\s"]+)|` +
		`(\b(?:authorization|cookie|x-[\w-]*(?:key|token))\s*:\s*(?:(?:basic|bearer|apikey|token|splunk|ssws|key|geniekey)\s+)?)[^|,\s"]+`)

	// secretName also matches headers and the text of a pipeline, since any part of them may be a secret.
	secretName = regexp.MustCompile(`(?i)(password|passwd|pwd|passphrase|secret|token|credentials?|[._]key|(api|secret|private)-?key|` +
		`jaas\.config|user\.info|authorization|cloud[._]auth|^headers|(http|request|custom)[._]headers|^transforms\..*\.pipeline)$`)
	// reference matches a variable of a config provider, such as ${file:/etc/secrets:password}.
	reference = regexp.MustCompile(`^\$\{[^{}]*\}$`)
	// mayBeSecret are the parts of an address that no name marks: a login with any characters, the value of each parameter, and a long
	// segment of the path, such as a webhook has.
	mayBeSecret = regexp.MustCompile(`(://)[^,]*(@)|([?&;#][^=&;#]*=)[^&;#]+|(://[^/?#]*)|(/)[^/?#,]{20,}`)
)

// Text hides the secrets in a message: logins in addresses, and the values of parameters and headers whose names say so.
func Text(text string) string {
	if !strings.ContainsAny(text, ":=") {
		return text
	}
	text = address.ReplaceAllStringFunc(withoutPasswords(text), func(url string) string {
		return parameter.ReplaceAllString(login.ReplaceAllString(url, "${1}"+Hidden+"@"), "${1}"+Hidden)
	})
	return assignment.ReplaceAllString(text, "${1}${2}"+Hidden)
}

// withoutPasswords hides logins that have a password. An @ in a secret parameter may also end a login, so both sides of it are hidden.
func withoutPasswords(text string) string {
	text = address.ReplaceAllStringFunc(text, func(url string) string {
		return parameter.ReplaceAllStringFunc(url, func(pair string) string {
			if name, value, _ := strings.Cut(pair, "="); strings.Contains(value, "@") {
				return name + "=" + Hidden + "@" + Hidden
			}
			return pair
		})
	})
	return password.ReplaceAllLiteralString(text, "://"+Hidden+"@")
}

// IsSecret reports whether the name of a setting says that its value may be a secret.
func IsSecret(name string) bool { return secretName.MatchString(name) }

// Setting hides every part of a setting's value that may be a secret. It hides more than Text does.
// declared says that the plugin declares the setting as a password.
func Setting(name, value string, declared bool) string {
	switch {
	case value == "" || reference.MatchString(value):
		return value
	case declared || IsSecret(name):
		return Hidden
	}
	return Text(address.ReplaceAllStringFunc(withoutPasswords(value), func(url string) string {
		return mayBeSecret.ReplaceAllStringFunc(url, func(part string) string {
			groups := mayBeSecret.FindStringSubmatch(part)
			if host := groups[4]; host != "" {
				return host
			}
			return groups[1] + groups[3] + groups[5] + Hidden + groups[2]
		})
	}))
}

// Error hides the secrets in the text of an error, which wraps the given one.
func Error(err error) error {
	if err == nil {
		return nil
	}
	return redacted{err}
}

type redacted struct{ error }

func (r redacted) Error() string { return Text(r.error.Error()) }
func (r redacted) Unwrap() error { return r.error }

// Log hides the secrets in the texts and the errors that are the attributes of a log.
type Log struct{ slog.Handler }

// Handle implements slog.Handler.
func (l Log) Handle(ctx context.Context, r slog.Record) error {
	clean := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		clean.AddAttrs(attribute(a))
	}
	return l.Handler.Handle(ctx, clean)
}

// WithAttrs implements slog.Handler.
func (l Log) WithAttrs(all []slog.Attr) slog.Handler {
	clean := make([]slog.Attr, len(all))
	for i, a := range all {
		clean[i] = attribute(a)
	}
	return Log{l.Handler.WithAttrs(clean)}
}

// WithGroup implements slog.Handler.
func (l Log) WithGroup(name string) slog.Handler { return Log{l.Handler.WithGroup(name)} }

func attribute(a slog.Attr) slog.Attr {
	switch v := a.Value.Any().(type) {
	case string:
		return slog.String(a.Key, Text(v))
	case error:
		return slog.Any(a.Key, Error(v))
	}
	return a
}
