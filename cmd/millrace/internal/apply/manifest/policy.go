package manifest

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
)

// Policy is a TopicPolicy.
type Policy struct {
	Header
	// Text is the value of the setting topic.policy.NAME; "" if the policy is absent.
	Text string
}

func (r *reader) policy(one resource) {
	spec := one.spec.only("prefix", "partitions", "replicas", "config", "totalRetentionBytes", "state")
	p := Policy{Header: one.Header}
	p.Absent = one.absent()
	if before := len(r.problems); !p.Absent {
		p.Text = policyText(spec)
		if _, err := topicpolicy.Parse(p.Name, p.Text); err != nil && len(r.problems) == before {
			r.problem(p.Line, "%v", err)
		}
	}
	if r.claim(p.Header, "policy "+p.Name) {
		r.set.Policies = append(r.set.Policies, p)
	}
}

func policyText(spec mapping) string {
	parts := []string{"prefix=" + spec.get("prefix").required().policyWord()}
	add := func(key string, v value) {
		if strings.ContainsAny(key, ";=") {
			v.refuse("is not a topic setting")
		}
		if v.given() {
			parts = append(parts, key+"="+v.policyRule())
		}
	}
	add(topicpolicy.Partitions, spec.get("partitions"))
	add(topicpolicy.Replicas, spec.get("replicas"))
	settings := spec.get("config").mapping()
	for _, key := range slices.Sorted(slices.Values(settings.keys)) {
		add(key, settings.get(key))
	}
	if total, given := spec.get("totalRetentionBytes").integer(0, 1<<53); given {
		parts = append(parts, fmt.Sprintf("%s=..%d", topicpolicy.TotalBytes, total))
	}
	return strings.Join(parts, "; ")
}

// policyRule reads {min, max}, a list of allowed values, or the only allowed value.
func (v value) policyRule() string {
	if v.is(yaml.MappingNode) {
		bounds := v.mapping().only("min", "max")
		return bounds.get("min").policyWord() + ".." + bounds.get("max").policyWord()
	}
	if !v.is(yaml.SequenceNode) {
		return v.required().policyWord()
	}
	var allowed []string
	for _, item := range v.items() {
		allowed = append(allowed, item.required().policyWord())
	}
	if allowed == nil {
		v.refuse("allows no value")
	}
	return strings.Join(allowed, "|")
}

func (v value) policyWord() string {
	text, _ := v.setting()
	if strings.ContainsAny(text, ";|") {
		v.refuse("is %.60q; a value of a policy has neither ; nor |", text)
	}
	return text
}
