package effects

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/access"
)

// OfQuotas previews a change of the quotas of one entity.
func OfQuotas(ctx context.Context, client *kgo.Client, entity kadm.ClientQuotaEntity, ops []kadm.AlterClientQuotaOp) (p Preview) {
	var removed []string
	for _, op := range ops {
		switch {
		case op.Remove:
			removed = append(removed, op.Key)
		case strings.HasSuffix(op.Key, "_byte_rate") && op.Value < minPlausible:
			p.warnf("%s is in bytes per second, so a limit of %g practically stops these clients", op.Key, op.Value)
		}
	}
	if len(removed) < len(ops) {
		return p
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	all, err := access.Quotas(ctx, client)
	isRemoved := func(v kadm.ClientQuotaValue) bool { return slices.Contains(removed, v.Key) }
	p.NoChange = err == nil && !slices.ContainsFunc(all, func(q kadm.DescribedClientQuota) bool {
		return slices.Equal(components(q.Entity), components(entity)) && slices.ContainsFunc(q.Values, isRemoved)
	})
	if p.NoChange {
		p.warnf("no such quota is set for %s", strings.Join(components(entity), " "))
	}
	return p
}

func components(entity kadm.ClientQuotaEntity) (all []string) {
	for _, c := range entity {
		all = append(all, c.String())
	}
	slices.Sort(all)
	return all
}
