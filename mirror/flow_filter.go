package mirror

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/system/work"
)

// This file selects topics and groups by settings such as topics and topics.exclude. Their entries are names or regular expressions, which
// are read in Java's syntax so that MirrorMaker 2's files keep their meaning.

// topicsExclude is the default of topics.exclude.
const topicsExclude = `mm2.*\.internal, .*\.replica, __.*`

// pattern is a regular expression in Java's syntax, or else in a syntax that only Go has, such as (?P<name>x).
type pattern struct {
	java   *javaregex.Expression
	goOnly *regexp.Regexp
}

func compile(text string) (pattern, error) {
	java, err := javaregex.Parse(text)
	if err == nil {
		return pattern{java: java}, nil
	}
	if r, goErr := work.SettingPattern("^(?:" + text + ")$"); goErr == nil {
		return pattern{goOnly: r}, nil
	}
	return pattern{}, fmt.Errorf("%.500q is no regular expression: %w", text, err)
}

// matchesAny reports whether one of the patterns matches a whole name.
func matchesAny(all []pattern, name string) (matches bool, err error) {
	for _, p := range all {
		if p.java == nil {
			matches = p.goOnly.MatchString(name)
		} else {
			matches, err = p.java.Match(name)
		}
		if matches || err != nil {
			break
		}
	}
	return matches, err
}

// filter chooses topics or groups by name.
type filter struct {
	include, exclude []pattern
	includeText      []string // the text of the include patterns
	excludeText      []string // the text of the exclude patterns
}

func newFilter(include, exclude []string) (filter, error) {
	var errs []error
	patterns := func(words []string) (all []pattern) {
		for _, word := range words {
			p, err := compile(word)
			if errs = append(errs, err); err == nil {
				all = append(all, p)
			}
		}
		return all
	}
	f := filter{patterns(include), patterns(exclude), include, exclude}
	return f, errors.Join(errs...)
}

// decide reports whether a name is selected. It returns false and an error if matching a pattern has timed out.
func (f filter) decide(name string) (bool, error) {
	if included, err := matchesAny(f.include, name); !included {
		return false, err
	}
	excluded, err := matchesAny(f.exclude, name)
	return !excluded && err == nil, err
}

// has is decide without the error. The code that lists topics and groups calls decide, and reports the error there.
func (f filter) has(name string) bool {
	chosen, _ := f.decide(name)
	return chosen
}

// keep removes the topics that are not chosen, except those for which also is true.
func (f filter) keep(topics kadm.TopicDetails, also func(name string) bool) error {
	for name := range topics {
		chosen, err := f.decide(name)
		if err != nil {
			return fmt.Errorf("matching the topic %s: %w", name, err)
		}
		if !chosen && !also(name) {
			delete(topics, name)
		}
	}
	return nil
}

// literals returns the include patterns that are plain names, and whether all include patterns are.
func (f filter) literals() (names []string, all bool) {
	for _, word := range f.includeText {
		name := strings.ReplaceAll(word, `\.`, ".") // a plain dot is meant as a dot, too
		if regexp.QuoteMeta(strings.ReplaceAll(name, ".", "")) == strings.ReplaceAll(name, ".", "") {
			names = append(names, name)
		}
	}
	return names, len(names) == len(f.includeText)
}
