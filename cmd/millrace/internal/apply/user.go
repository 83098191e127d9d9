package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/access"
)

// user plans a KafkaUser. An obsolete password is removed first and a new one is set last, so that during the change no credential has
// permissions that it has neither before nor after.
func (r *run) user(ctx context.Context, v *view, u *manifest.User) (p plan, err error) {
	var mechanisms []kadm.ScramMechanism
	if u.Absent || u.Authentication != "" {
		if mechanisms, err = v.mechanismsOf(ctx, u.Name); err != nil {
			return p, err
		}
	}
	logsIn := u.Authentication == manifest.SCRAM && !u.Absent
	if len(mechanisms) > 0 && !logsIn {
		p.steps = append(p.steps, step{changes: []Change{{What: "password removed"}}, do: func(ctx context.Context) error {
			return access.RemovePassword(ctx, r.admin, u.Name, mechanisms...)
		}})
		if !u.Absent {
			p.notes = append(p.notes, "removing the password disconnects the clients that use it; move them to the new authentication first")
		}
	}
	exists := len(mechanisms) > 0
	for i, login := range u.Logins() {
		rules, quotas := u.Rules, u.Quotas
		if u.Absent || i > 0 && rules != nil {
			rules = []access.Rule{}
		}
		if u.Absent || i > 0 && quotas != nil {
			quotas = map[string]float64{}
		}
		if quotas != nil {
			have, err := v.quotasOf(ctx, login)
			if err != nil {
				return p, err
			}
			exists, p.steps = exists || len(have) > 0, append(p.steps, r.quotaSteps(login, quotas, have)...)
		}
		if rules != nil {
			have, err := v.rulesOf(ctx, login)
			if err != nil && (len(rules) > 0 || !errors.Is(err, kerr.SecurityDisabled)) { // a cluster without an authorizer has no ACLs
				return p, err
			}
			exists, p.steps = exists || len(have) > 0, append(p.steps, r.ruleSteps(rules, have)...)
		}
	}
	if logsIn {
		err = r.password(ctx, v, u, mechanisms, &p)
	}
	if u.Authentication == manifest.TLS && !u.Absent {
		p.notes = append(p.notes, fmt.Sprintf("apply issues no certificate; the user needs one for %s, as with tls-external", u.Logins()[0]))
	}
	for _, rule := range u.Rules {
		if warning := rule.Warning(); warning != "" && !slices.Contains(p.notes, warning) {
			p.notes = append(p.notes, warning)
		}
	}
	p.creates = !exists
	return p, err
}

// ruleSteps adds ACLs before it removes others, so that a client never loses a permission that it has both before and after the change.
func (r *run) ruleSteps(wanted, have []access.Rule) (steps []step) {
	if added := lacking(wanted, have); len(added) > 0 {
		s := step{do: func(ctx context.Context) error { return access.AddRules(ctx, r.Kafka, added) }}
		for _, rule := range added {
			s.changes = append(s.changes, Change{What: "rule", To: rule.String()})
		}
		steps = append(steps, s)
	}
	have = slices.Clone(have)
	for i := range have {
		have[i].Inactive = false // the step above has activated those that are wanted
	}
	if removed := lacking(have, wanted); len(removed) > 0 {
		s := step{do: func(ctx context.Context) error {
			_, err := access.RemoveRules(ctx, r.Kafka, removed)
			return err
		}}
		for _, rule := range removed {
			s.changes = append(s.changes, Change{What: "rule", From: rule.String()})
		}
		steps = append(steps, s)
	}
	return steps
}

// lacking returns those of the rules that are not among the others.
func lacking(rules, others []access.Rule) []access.Rule {
	has := make(map[access.Rule]bool, len(others))
	for _, rule := range others {
		has[rule] = true
	}
	return slices.DeleteFunc(slices.Clone(rules), func(rule access.Rule) bool { return has[rule] })
}

func (r *run) quotaSteps(user string, wanted, have map[string]float64) []step {
	text := func(limits map[string]float64, key string) string {
		if limit, set := limits[key]; set {
			return strconv.FormatFloat(limit, 'f', -1, 64)
		}
		return ""
	}
	var s step
	var ops []kadm.AlterClientQuotaOp
	for _, key := range keysOf(wanted, have) {
		if c := (Change{key, text(have, key), text(wanted, key)}); c.From != c.To {
			s.changes, ops = append(s.changes, c), append(ops, kadm.AlterClientQuotaOp{Key: key, Value: wanted[key], Remove: c.To == ""})
		}
	}
	if len(ops) == 0 {
		return nil
	}
	of := kadm.ClientQuotaEntity{{Type: "user", Name: &user}}
	s.do = func(ctx context.Context) error { return access.AlterQuotas(ctx, r.Kafka, of, ops, false) }
	s.check = func(ctx context.Context) error { return access.AlterQuotas(ctx, r.Kafka, of, ops, true) }
	return []step{s}
}

// keysOf returns the keys of two maps, sorted.
func keysOf[A, B any](a map[string]A, b map[string]B) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}
