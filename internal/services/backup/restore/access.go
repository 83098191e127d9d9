package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

func (r *Restore) checkQuotas(ctx context.Context, c *cluster) error {
	if !r.o.has(Quotas) || len(r.settings.Quotas) == 0 {
		return nil
	}
	if err := r.chooseQuotas(ctx, c); err != nil {
		return err
	}
	r.Plan.Quotas = len(r.quotas)
	err := r.alterQuotas(ctx, true)
	if errors.Is(err, kerr.InvalidRequest) {
		r.Plan.refuse("%v; --without quotas leaves them out", err)
		return nil
	}
	return err
}

func (r *Restore) setQuotas(ctx context.Context) error { return r.alterQuotas(ctx, false) }

func entityOf(q format.Quota) (entity kadm.ClientQuotaEntity) {
	for _, kind := range slices.Sorted(maps.Keys(q.Entity)) {
		entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: q.Entity[kind]})
	}
	return entity
}

func (r *Restore) alterQuotas(ctx context.Context, checkOnly bool) error {
	return parallel.Each(ctx, r.quotas, parallel.Requests, func(ctx context.Context, q format.Quota) error {
		entity := entityOf(q)
		var ops []kadm.AlterClientQuotaOp
		for _, key := range slices.Sorted(maps.Keys(q.Values)) {
			ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Value: q.Values[key]})
		}
		if err := access.AlterQuotas(ctx, r.o.Client, entity, ops, checkOnly); err != nil {
			return fmt.Errorf("the quotas of %s: %w", entity, err)
		}
		return nil
	})
}

// checkUsers chooses the SCRAM credentials to add. An existing user keeps its password and gets no second one, because the brokers or this
// command may authenticate as that user.
func (r *Restore) checkUsers(ctx context.Context, _ *cluster) error {
	if !r.o.has(Users) || len(r.settings.Users) == 0 {
		return nil
	}
	existing, err := kadm.NewClient(r.o.Client).DescribeUserSCRAMs(ctx)
	if err != nil {
		return err
	}
	var kept, keyless, added []string
	for _, u := range slices.SortedStableFunc(slices.Values(r.settings.Users), byName) {
		switch _, exists := existing[u.Name]; {
		case exists:
			kept = append(kept, u.Name)
		case len(u.StoredKey) == 0:
			keyless = append(keyless, u.Name)
		default:
			r.users, added = append(r.users, u), append(added, u.Name)
		}
	}
	r.Plan.Users = len(slices.Compact(added))
	if len(kept) > 0 {
		r.Plan.note("these users exist, and keep their passwords: %s", kafka.SomeOf(slices.Compact(kept)))
	}
	if len(keyless) > 0 {
		r.Plan.note("the backup has no keys of these users, so create them again: %s", kafka.SomeOf(slices.Compact(keyless)))
	}
	return nil
}

func byName(a, b format.User) int { return strings.Compare(a.Name, b.Name) }

func (r *Restore) addUsers(ctx context.Context) error {
	var all []access.Credential
	for _, u := range r.users {
		all = append(all, access.Credential{User: u.Name, Mechanism: kadm.ScramMechanism(u.Mechanism), Iterations: u.Iterations,
			Keys: backupproto.Keys{Salt: u.Salt, StoredKey: u.StoredKey, ServerKey: u.ServerKey}})
	}
	return access.StoreCredentials(ctx, r.o.Client, all)
}

// checkACLs refuses a cluster that would give protected records to every client.
func (r *Restore) checkACLs(ctx context.Context, c *cluster) error {
	if !r.o.has(ACLs) || len(r.settings.ACLs) == 0 {
		return nil
	}
	r.Plan.ACLs = len(r.settings.ACLs)
	present, err := access.Rules(ctx, r.o.Client, nil)
	if errors.Is(err, kerr.SecurityDisabled) {
		r.Plan.refuse("the backup has ACLs, and this cluster has no authorizer; --without acls restores the topics unprotected")
		return nil
	}
	if err == nil {
		r.checkMergedACLs(ctx, c, present)
	}
	return err
}

func (r *Restore) addACLs(ctx context.Context) error {
	if !r.o.has(ACLs) {
		return nil
	}
	rules := r.savedRules()
	rank := func(rule access.Rule) int { return copyrules.ACLChange{Entry: rule.Entry()}.Rank() }
	slices.SortStableFunc(rules, func(a, b access.Rule) int { return rank(a) - rank(b) })
	for some := range slices.Chunk(rules, resourcesAtOnce) {
		if err := access.AddRules(ctx, r.o.Client, some); err != nil {
			return err
		}
	}
	return nil
}
