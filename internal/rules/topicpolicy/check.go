package topicpolicy

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Topic is what policies evaluate.
type Topic struct {
	Name                 string
	Partitions, Replicas int
	// Setting returns the effective value of a topic setting, which may be a broker's default.
	Setting func(key string) string
}

// Covers reports whether the policy applies to a topic. The cluster's own topics are exempt.
func (p Policy) Covers(topic string) bool {
	return strings.HasPrefix(topic, p.Prefix) && !kafka.IsInternalTopic(topic)
}

func (t *Topic) value(key string) string {
	switch key {
	case Partitions:
		return strconv.Itoa(t.Partitions)
	case Replicas:
		return strconv.Itoa(t.Replicas)
	}
	value := strings.TrimSpace(t.Setting(key))
	if whole, local := strings.CutPrefix(key, "local."); local && bound(value, 0) == -2 { // -2 means the same limit as for the whole log
		return t.value(whole)
	}
	return value
}

// number reads a value for a range. A negative retention is unlimited, and so above every bound.
func number(key, value string) float64 {
	n := bound(value, math.NaN())
	if n < 0 && strings.HasPrefix(strings.TrimPrefix(key, "local."), "retention.") {
		return math.Inf(1)
	}
	return n
}

func (t *Topic) bytes() float64 {
	return float64(t.Partitions) * number(RetentionBytes, t.value(RetentionBytes))
}

// Share returns what a topic adds to TotalBytes. That is 0 for nil, and for a topic without a limit, which is a violation by itself.
func (t *Topic) Share() float64 {
	if t == nil || !(t.bytes() < math.Inf(1)) {
		return 0
	}
	return t.bytes()
}

func (r Rule) admits(value string) bool {
	if r.Allowed == nil {
		n := number(r.Key, value)
		return r.Min <= n && n <= r.Max
	}
	elements := func(list string) []string {
		return slices.Sorted(slices.Values(config.ParseList(strings.ToLower(list))))
	}
	return slices.ContainsFunc(r.Allowed, func(allowed string) bool {
		return slices.Equal(elements(allowed), elements(value)) || bound(allowed, math.NaN()) == bound(value, math.NaN())
	})
}

// Check returns the first rule that a change violates; before is nil for a new topic. others returns the sum of the Share of the
// policy's other topics. What the change leaves alone is not evaluated, so that a topic that is older than a rule can still be managed.
func (p Policy) Check(before, after *Topic, others func() float64) error {
	for _, r := range p.Rules {
		if problem := r.problem(before, after, others); problem != "" {
			return fmt.Errorf("the topic %s violates the rule %s of the policy %s: %s", after.Name, r, p.Name, problem)
		}
	}
	return nil
}

func (r Rule) problem(before, after *Topic, others func() float64) string {
	if r.Key != TotalBytes {
		value := after.value(r.Key)
		switch {
		case r.admits(value), before != nil && before.value(r.Key) == value:
			return ""
		case math.IsInf(number(r.Key, value), 1):
			return r.Key + " is unlimited"
		}
		return fmt.Sprintf("%s is %.100s", r.Key, cmp.Or(value, "empty"))
	}
	switch bytes := after.bytes(); {
	case before != nil && bytes <= before.bytes() && after.Partitions == before.Partitions:
		return ""
	case !(bytes < math.Inf(1)):
		return RetentionBytes + " is unlimited"
	case others()+bytes > r.Max:
		return fmt.Sprintf("its partitions retain %.0f bytes, and those of the other topics %.0f", bytes, others())
	}
	return ""
}
