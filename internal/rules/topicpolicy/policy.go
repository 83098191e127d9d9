// Package topicpolicy bounds the topics whose names have a prefix. The controller enforces policies, and clients check existing
// topics against them.
//
// A policy is the cluster-wide broker setting topic.policy.NAME, so it needs no record type of its own:
//
//	prefix=shop.; partitions=..12; replicas=3; cleanup.policy=delete|compact; retention.ms=60000..604800000; total.retention.bytes=..1000000
//
// A rule is a range of numbers with either end open, or a list of allowed values.
package topicpolicy

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
)

// KeyPrefix begins the settings that hold policies.
const KeyPrefix = "topic.policy."

// The rules that are not about a topic setting.
const (
	Partitions = "partitions"
	Replicas   = "replicas"
	// TotalBytes is the sum of retention.bytes over all partitions of the policy's topics.
	TotalBytes = "total.retention.bytes"
)

// RetentionBytes is the topic setting behind TotalBytes.
const RetentionBytes = "retention.bytes"

// Policy is the rules for one prefix. A topic must satisfy all policies that match it.
type Policy struct {
	Name, Prefix string
	Rules        []Rule
}

// Rule bounds one value.
type Rule struct {
	Key      string
	Allowed  []string // nil for a range
	Min, Max float64  // infinite at an open end
	text     string
}

func (r Rule) String() string { return r.Key + "=" + r.text }

// Parse reads the value of topic.policy.NAME.
func Parse(name, text string) (Policy, error) {
	p, seen := Policy{Name: name}, map[string]bool{}
	if kafka.CheckTopicName(name) != nil {
		return p, fmt.Errorf("the name of a policy has letters, digits, '.', '_' and '-', unlike %.100q", name)
	}
	for part := range strings.SplitSeq(text, ";") {
		key, value, found := strings.Cut(part, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		switch {
		case key == "" && !found:
			continue
		case !found || key == "":
			return p, fmt.Errorf("%.100q is not of the form KEY=MIN..MAX or KEY=A|B", part)
		case seen[key]:
			return p, fmt.Errorf("%s is given twice", key)
		case key == "prefix":
			p.Prefix = value
		default:
			r, err := parseRule(key, value)
			if err != nil {
				return p, fmt.Errorf("%.200s: %w", r, err)
			}
			p.Rules = append(p.Rules, r)
		}
		seen[key] = true
	}
	switch {
	case !seen["prefix"]:
		return p, errors.New("prefix is missing; an empty one matches all topics")
	case kafka.CheckTopicName(p.Prefix+"x") != nil:
		return p, fmt.Errorf("no topic name begins with %.100q; a prefix has no *", p.Prefix)
	case len(p.Rules) == 0:
		return p, errors.New("the policy has no rule")
	}
	return p, nil
}

func parseRule(key, text string) (Rule, error) {
	r := Rule{Key: key, text: text}
	low, high, isRange := strings.Cut(text, "..")
	if key == TotalBytes && (!isRange || low != "") {
		return r, errors.New("it has only an upper bound, as in ..1000000")
	}
	if !isRange {
		for value := range strings.SplitSeq(text, "|") {
			r.Allowed = append(r.Allowed, strings.TrimSpace(value))
		}
		return r, nil
	}
	r.Min, r.Max = bound(low, math.Inf(-1)), bound(high, math.Inf(1))
	if !(r.Min <= r.Max) || r.Max < 0 || low+high == "" {
		return r, errors.New("a range has plain numbers, the smaller one first; leave the second out for no upper bound")
	}
	return r, nil
}

// bound returns NaN for what is not a number.
func bound(text string, open float64) float64 {
	if strings.TrimSpace(text) == "" {
		return open
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(text), 64) // Java's syntax would read 7d as 7
	if err != nil {
		return math.NaN()
	}
	return n
}

// In returns the policies among the cluster's settings, by name, and an error for those that cannot be read. An earlier release
// stores any value.
func In(settings map[string]string) (all []Policy, err error) {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		name, is := strings.CutPrefix(key, KeyPrefix)
		if !is {
			continue
		}
		if p, invalid := Parse(name, settings[key]); invalid != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", key, invalid))
		} else {
			all = append(all, p)
		}
	}
	return all, err
}

// CheckKeys returns an error for a rule that no topic could satisfy, given the table of topic settings.
func (p Policy) CheckKeys(settings *config.Table) error {
	for _, r := range p.Rules {
		k, known := settings.Lookup(r.Key)
		if r.Key == Partitions || r.Key == Replicas || r.Key == TotalBytes {
			k, known = &config.Key{Name: r.Key, Type: config.Long, Valid: config.AtLeast(1)}, true
		}
		if !known {
			return settings.Unknown(r.Key)
		}
		if r.Allowed == nil && !slices.Contains([]config.Type{config.Short, config.Int, config.Long, config.Double}, k.Type) {
			return fmt.Errorf("%s is not a number; list its values, as in A|B", r.Key)
		}
		for _, value := range r.Allowed {
			if err := k.Check(value); err != nil {
				return err
			}
		}
	}
	return nil
}
