// Package rights decides what a user of the console may see and do, by the roles of a rights file.
package rights

import "strings"

// Kind is a kind of resource.
type Kind int

// The kinds. The cluster has no name here: a grant is that of one cluster.
const (
	Cluster Kind = iota + 1
	Topics
	Groups
	Connectors
	Subjects
)

// String returns the word of the rights file.
func (k Kind) String() string {
	return [...]string{"", "cluster", "topics", "groups", "connectors", "subjects"}[k]
}

// Level is how much a user may do with a resource. Each level includes the lower ones.
type Level int

// The levels. Read and Write are for topics, Operate is for connectors.
const (
	None Level = iota
	View
	Read
	Write
	Operate
	Manage
)

// String returns the word of the rights file.
func (l Level) String() string {
	return [...]string{"none", "view", "read", "write", "operate", "manage"}[l]
}

// Changes reports whether the level allows a change.
func (l Level) Changes() bool { return l > Read }

// Rule gives a level on the resources whose names match a pattern.
type Rule struct {
	Kind    Kind
	Level   Level
	Pattern Pattern
}

// Grant is what one user may do in one cluster.
type Grant []Rule

// Everything is the grant of a console without a rights file.
func Everything() Grant {
	return Grant{{Cluster, Manage, all}, {Topics, Manage, all}, {Groups, Manage, all}, {Connectors, Manage, all}, {Subjects, Manage, all}}
}

// AtMost returns the grant without the levels above one. Only topics keep the level Read.
func (g Grant) AtMost(level Level) Grant {
	lower := make(Grant, len(g))
	for i, r := range g {
		if r.Level = min(r.Level, level); r.Level == Read && r.Kind != Topics {
			r.Level = View
		}
		lower[i] = r
	}
	return lower
}

// On returns the level on one resource.
func (g Grant) On(kind Kind, name string) Level {
	return g.highest(kind, func(p Pattern) bool { return p.Matches(name) })
}

// OnAll returns the level that applies to every resource of a kind, whatever its name.
func (g Grant) OnAll(kind Kind) Level {
	return g.highest(kind, func(p Pattern) bool { return p == all })
}

// OnSome returns the highest level on any name.
func (g Grant) OnSome(kind Kind) Level { return g.highest(kind, func(Pattern) bool { return true }) }

func (g Grant) highest(kind Kind, applies func(Pattern) bool) (level Level) {
	for _, r := range g {
		if r.Kind == kind && r.Level > level && applies(r.Pattern) {
			level = r.Level
		}
	}
	return level
}

// Pattern is a name in which * stands for any text.
type Pattern string

const all Pattern = "*"

// Matches reports whether the whole name matches.
func (p Pattern) Matches(name string) bool {
	first, rest, open := strings.Cut(string(p), "*")
	name, found := strings.CutPrefix(name, first)
	if !found || !open {
		return found && name == ""
	}
	for {
		part, after, more := strings.Cut(rest, "*")
		if !more {
			return strings.HasSuffix(name, part)
		}
		if _, name, found = strings.Cut(name, part); !found {
			return false
		}
		rest = after
	}
}
