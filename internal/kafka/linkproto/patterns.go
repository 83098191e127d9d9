package linkproto

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Patterns choose topics or groups by their whole names.
type Patterns []*javaregex.Expression

// ParsePatterns reads the value of link.topics or link.groups.
func ParsePatterns(list string) (all Patterns, err error) {
	for _, text := range config.ParseList(list) {
		e, err := javaregex.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("%.500q is not a regular expression: %w", text, err)
		}
		all = append(all, e)
	}
	return all, nil
}

// ValidPatterns is the validator of a setting that has patterns.
func ValidPatterns() config.Validator {
	return config.Func("regular expressions of Java", func(value string) error {
		_, err := ParsePatterns(value)
		return err
	})
}

// PatternsOf returns the patterns of a setting, which was checked when it was set.
func PatternsOf(settings map[string]string, key string) Patterns {
	all, _ := ParsePatterns(settings[key])
	return all
}

// Match reports whether any pattern matches. One that takes too long does not.
func (all Patterns) Match(name string) bool {
	return slices.ContainsFunc(all, func(e *javaregex.Expression) bool {
		is, _ := e.Match(name)
		return is
	})
}

// Names returns the patterns that are plain names.
func (all Patterns) Names() (names []string) {
	for _, e := range all {
		if name := strings.ReplaceAll(e.String(), `\.`, "."); kafka.CheckTopicName(name) == nil {
			names = append(names, name)
		}
	}
	return names
}
