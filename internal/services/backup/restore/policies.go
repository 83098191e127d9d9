package restore

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
)

// A restored topic may violate a topic policy: its retention is extended, and it may be older than the policy. Policies evaluate only
// changes, and exempt the copies of a link. So the backup's policies are restored after the topics, and a topic under one of the target's
// policies gets its retention while it is a copy.

func isPolicy(c configs.Change) bool { return strings.HasPrefix(c.Name, topicpolicy.KeyPrefix) }

func (r *Restore) setPolicies(ctx context.Context) error {
	changes := slices.DeleteFunc(configs.Changes(r.defaults, nil), func(c configs.Change) bool { return !isPolicy(c) })
	return r.alter(ctx, configs.Broker, map[string][]configs.Change{"": changes})
}

// checkPolicies names the target's policies that cover restored topics, and fixes the retention that they could refuse later.
func (r *Restore) checkPolicies(ctx context.Context, _ *cluster) error {
	entries, err := configs.Query{Kind: configs.Broker}.Of(ctx, r.o.Client, "")
	if err != nil {
		return err
	}
	settings := map[string]string{}
	for _, e := range entries {
		if e.Value != nil {
			settings[e.Name] = *e.Value
		}
	}
	policies, _ := topicpolicy.In(settings) // the controller also ignores those that it cannot read
	growth := r.growth().Milliseconds()
	for _, p := range policies {
		bounds := slices.ContainsFunc(p.Rules, func(rule topicpolicy.Rule) bool { return strings.TrimPrefix(rule.Key, "local.") == keyRetention })
		for _, t := range r.topics {
			if ms, limited := t.retention(); limited && bounds && p.Covers(t.Name) && !t.promoted {
				t.fixedRetention = grown(ms, growth)
			}
		}
		if covered := r.names(func(t *topic) bool { return p.Covers(t.Name) }); len(covered) > 0 {
			r.Plan.note("the topic policy %s covers %s. The partitions and the retention are restored even if they violate it, "+
				"which `millrace doctor` then reports; other settings that it refuses are skipped and named", p.Name, kafka.SomeOf(covered))
		}
	}
	return nil
}

// alterWithinPolicies applies those changes of a topic that the policies allow, and names the others.
func (r *Restore) alterWithinPolicies(ctx context.Context, name string, changes []configs.Change) error {
	editor, refused := configs.Editor{To: r.o.Client, Kind: configs.Topic}, map[string]error{}
	for _, c := range slices.Concat(changes, changes) { // twice, since a key may need one that follows it
		err := editor.Alter(ctx, name, c)
		if err != nil && !errors.Is(err, kerr.PolicyViolation) && !errors.Is(err, kerr.InvalidConfig) {
			return err
		}
		refused[c.Name] = err
	}
	for _, c := range changes {
		if err := refused[c.Name]; err != nil {
			r.Plan.note("%s: %s is not restored (%v)", name, c.Name, err)
		}
	}
	return nil
}

// readDefaultFactor asks a broker for what the trial of a topic would have shown. If the setting is not set, the broker
// describes the factor that a new topic gets with the present number of brokers.
func (r *Restore) readDefaultFactor(ctx context.Context, c *cluster) error {
	entries, err := configs.Query{Kind: configs.Broker}.Of(ctx, r.o.Client, strconv.Itoa(int(c.broker)))
	if value := entries.Value("default.replication.factor"); value != nil {
		c.factor, err = strconv.Atoi(*value)
	}
	return err
}
