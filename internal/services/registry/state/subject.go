package state

import (
	"strings"
	"unicode"
)

// A subject may belong to a context, which has schema ids of its own. Its qualified name is then ":.context:subject". Any other subject is
// in the default context, which is called ".".
const (
	DefaultContext = "."
	globalContext  = ".__GLOBAL" // its config and mode hold where a context has none
	anyContext     = "*"         // ":*:" in a search
)

// DefaultPrefix is the prefix of a search within the default context.
const DefaultPrefix = ":" + DefaultContext + ":"

// HasPrefix reports whether a search for a prefix finds a subject. After ":*:" the prefix is that of a name in any context, and after
// ":.:" of one in the default context. Any other prefix is compared with the qualified name, so "" finds all subjects.
func HasPrefix(qualified, prefix string) bool {
	context, name := Split(qualified)
	if rest, found := strings.CutPrefix(prefix, ":*:"); found {
		return strings.HasPrefix(name, rest)
	}
	if rest, found := strings.CutPrefix(prefix, DefaultPrefix); found {
		return context == DefaultContext && strings.HasPrefix(name, rest)
	}
	return strings.HasPrefix(qualified, prefix)
}

// Split splits a qualified name into its context and its subject.
func Split(qualified string) (context, subject string) {
	if rest, found := strings.CutPrefix(qualified, ":*:"); found {
		return anyContext, rest
	}
	if !strings.HasPrefix(qualified, ":.") {
		return DefaultContext, qualified
	}
	context, subject, _ = strings.Cut(qualified[1:], ":")
	return context, subject
}

// Join is the inverse of Split.
func Join(context, subject string) string {
	if context == DefaultContext || context == "" {
		return subject
	}
	return ":" + context + ":" + subject
}

// Normal gives a subject its one spelling: ":.:a" is "a", ":.x" is the context ":.x:".
func Normal(qualified string) string { return Join(Split(qualified)) }

// Context is the context of a subject.
func Context(qualified string) string {
	context, _ := Split(qualified)
	return context
}

// ResolveReference returns the qualified name of a subject that a schema of the subject other references. An unqualified reference is in
// the context of other.
func ResolveReference(other, subject string) string {
	if strings.HasPrefix(subject, ":.") {
		return Normal(subject)
	}
	return Join(Context(other), subject)
}

// ValidSubject reports whether schemas may be registered under a subject.
func ValidSubject(qualified string) bool {
	_, subject := Split(qualified)
	return ValidName(qualified) && subject != "__GLOBAL" && subject != "__EMPTY"
}

// ValidName reports whether a subject or a context can be the name of anything.
func ValidName(qualified string) bool {
	return len(qualified) <= 64<<10 && !strings.ContainsFunc(qualified, unicode.IsControl)
}
