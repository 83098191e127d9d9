package envelope

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/values/expression"
)

// Patterns match whole names, in any case of letters.
type Patterns []*javaregex.Expression

// CheckPatterns is the option of a key whose value is for ParsePatterns.
var CheckPatterns = connect.Check(func(text string) error { _, err := ParsePatterns(text); return err })

// ParsePatterns reads expressions between commas. A comma inside an expression is written \,.
func ParsePatterns(text string) (all Patterns, err error) {
	for part := range strings.SplitSeq(strings.ReplaceAll(text, `\,`, "\x00"), ",") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		e, err := expression.Parse("(?i)" + strings.ReplaceAll(part, "\x00", ","))
		if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
}

// Match reports whether any expression matches. It returns an error if an expression takes too many steps.
func (p Patterns) Match(name string) (bool, error) {
	for _, e := range p {
		if ok, err := e.Match(name); ok || err != nil {
			return ok, err
		}
	}
	return false, nil
}

// lists are the include list and the exclude list that make a filter.
type lists struct{ include, exclude *connect.Key[string] }

// formerly gives a list the name that it had in Debezium 1. Later releases ignore that name, and then capture what it was meant to keep
// out, so a configuration for a later release must not have it.
func formerly(key *connect.Key[string], former string) {
	name := key.Info().Name
	connect.Formerly(former)(key.Info())
	connect.RefuseIf(func(c connect.Config) error {
		_, renamed := c.Lookup(name)
		if value, _ := c.Lookup(former); renamed || ofDebezium1(c) || strings.TrimSpace(value) == "" {
			return nil
		}
		return fmt.Errorf("%s acts only in a file without %s. Rename the key to %s", former, prefixKey, name)
	})(key.Info())
}

// oldLists is newLists for the lists that Debezium 1 had under other names.
func oldLists(prefix, what string) lists {
	l := newLists(prefix, what)
	formerly(l.include, prefix+".whitelist")
	formerly(l.exclude, prefix+".blacklist")
	return l
}

func newLists(prefix, what string) (l lists) {
	doc := "Regular expressions for the " + what + " that are "
	l.include = connect.Optional(prefix+".include.list", "", doc+"captured.", CheckPatterns, connect.NullDefault())
	l.exclude = connect.Optional(prefix+".exclude.list", "", doc+"left out.", CheckPatterns, connect.NullDefault(),
		connect.RefuseIf(func(c connect.Config) error {
			if listOf(l.include, c) != "" && listOf(l.exclude, c) != "" {
				return fmt.Errorf("set %[1]s.include.list or %[1]s.exclude.list, not both", prefix)
			}
			return nil
		}))
	return l
}

// listOf returns the text of a key. Get would return "" while the worker has no memory for its expressions, and so let all pass.
func listOf(key *connect.Key[string], c connect.Config) string {
	text, set := c.Lookup(key.Info().Name)
	if former := key.Info().Former; !set && former != nil && ofDebezium1(c) {
		text, _ = c.Lookup(former[0])
	}
	return text
}

// List returns the text of a list of schemas, databases or tables, such as table.include.list.
func List(c connect.Config, name string) string {
	return listOf(cmp.Or(PostgreSQL.Config.Find(name), MySQL.Config.Find(name)).(*connect.Key[string]), c)
}

// WantsMessages reports whether the lists may let a message pass.
func WantsMessages(c connect.Config) bool {
	return strings.TrimSpace(listOf(messageLists.exclude, c)) != ".*"
}

// patternReader reads the keys that have CheckPatterns, and keeps the first error.
type patternReader struct {
	c   connect.Config
	err error
}

func (r *patternReader) patterns(key *connect.Key[string]) Patterns {
	p, err := ParsePatterns(listOf(key, r.c))
	if err != nil && r.err == nil {
		r.err = connect.KeyError{Key: key.Info().Name, Err: err}
	}
	return p
}

func (r *patternReader) filter(l lists) filter {
	return filter{r.patterns(l.include), r.patterns(l.exclude)}
}

type filter struct{ include, exclude Patterns }

// passes returns true with each error, so that a caller without a way to fail loses nothing.
func (f filter) passes(name string) (bool, error) {
	if included, err := f.include.Match(name); !included && len(f.include) > 0 {
		return err != nil, err
	}
	excluded, err := f.exclude.Match(name)
	return !excluded, err
}

// keyRule is one entry of message.key.columns.
type keyRule struct{ tables, columns Patterns }

func parseKeyRules(text string) (rules []keyRule, err error) {
	for entry := range strings.SplitSeq(text, ";") {
		if strings.TrimSpace(entry) == "" {
			continue
		}
		var r keyRule
		tables, columns, _ := strings.Cut(entry, ":")
		if r.tables, err = ParsePatterns(tables); err != nil {
			return nil, err
		}
		if r.columns, err = ParsePatterns(columns); err != nil {
			return nil, err
		}
		if len(r.tables) == 0 || len(r.columns) == 0 {
			return nil, fmt.Errorf("write %q as schema.table:column,column", entry)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// KeyOf returns the names of the columns of a table's key.
func (f *Frame) KeyOf(t Table) (names []string, err error) {
	var wanted Patterns
	for _, r := range f.keyRules {
		if ok, err := r.tables.Match(t.id()); err != nil {
			return nil, err
		} else if ok {
			wanted = append(wanted, r.columns...)
		}
	}
	for _, e := range wanted {
		for _, c := range t.Columns {
			if ok, err := e.Match(c.Name); err != nil {
				return nil, err
			} else if ok && !slices.Contains(names, c.Name) {
				names = append(names, c.Name)
			}
		}
	}
	if len(names) > 0 {
		return names, nil
	}
	if len(wanted) > 0 {
		// Verdict: setting message.key.columns: It names no column of this table.
		f.log.Warn("message.key.columns names no column of the table; its primary key applies", "table", t.id())
	}
	return t.Key, nil
}

// ChoosesKey reports whether message.key.columns has an entry for a table.
func (f *Frame) ChoosesKey(schema, name string) bool {
	for _, r := range f.keyRules {
		if ok, _ := r.tables.Match(Table{Schema: schema, Name: name}.id()); ok { // KeyOf reports the error
			return true
		}
	}
	return false
}
