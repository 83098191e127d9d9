package apply

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
)

// policy plans a TopicPolicy.
func (r *run) policy(ctx context.Context, v *view, wanted *manifest.Policy) (p plan, err error) {
	key := topicpolicy.KeyPrefix + wanted.Name
	have, err := v.defaults.get(key, func(into map[string]string) error {
		all, err := configs.ClusterDefaults(ctx, v.from)
		maps.Copy(into, all)
		return err
	})
	if err != nil || maps.Equal(policyRules(have), policyRules(wanted.Text)) {
		return p, err
	}
	change := configs.To(key, nil)
	if !wanted.Absent {
		change = configs.To(key, &wanted.Text)
		if err := r.enforcesPolicies(ctx, key); err != nil {
			return p, err
		}
	}
	alter := func(checkOnly bool) action {
		return func(ctx context.Context) error {
			return configs.Editor{To: r.Kafka, Kind: configs.Broker, CheckOnly: checkOnly}.Alter(ctx, "", change)
		}
	}
	return plan{creates: have == "", steps: []step{{changes: []Change{{"rules", have, wanted.Text}}, do: alter(false), check: alter(true)}}}, nil
}

// policyRules returns the parts of a policy by their keys, because their order and the spaces around them mean nothing.
func policyRules(text string) map[string]string {
	rules := make(map[string]string)
	for part := range strings.SplitSeq(text, ";") {
		if key, rule, found := strings.Cut(part, "="); found {
			rules[strings.TrimSpace(key)] = strings.TrimSpace(rule)
		}
	}
	return rules
}

// enforcesPolicies returns an error unless the controller enforces topic policies. It finds out by asking the controller to validate an invalid
// policy, which Apache Kafka and earlier releases would accept and ignore.
func (r *run) enforcesPolicies(ctx context.Context, key string) error {
	err := configs.Editor{To: r.Kafka, Kind: configs.Broker, CheckOnly: true}.Alter(ctx, "", configs.To(key, new("?")))
	if errors.Is(err, kerr.InvalidConfig) {
		return nil
	}
	return cmp.Or(err, errors.New("the active controller does not enforce topic policies: it runs Apache Kafka, or Millrace 0.5.0 or earlier"))
}
