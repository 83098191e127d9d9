package access

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// Owners is a filter for quota entities by one component, such as the user or the client id.
type Owners = kmsg.DescribeClientQuotasRequestComponent

// Quotas returns the quotas of the entities that have exactly the given components, or all quotas if none is given.
func Quotas(ctx context.Context, from kmsg.Requestor, of ...Owners) (all kadm.DescribedClientQuotas, err error) {
	request := kmsg.NewPtrDescribeClientQuotasRequest()
	request.Components, request.Strict = of, len(of) > 0
	response, err := request.RequestWith(ctx, from)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	for _, e := range response.Entries {
		var q kadm.DescribedClientQuota
		for _, part := range e.Entity {
			q.Entity = append(q.Entity, kadm.ClientQuotaEntityComponent{Type: part.Type, Name: part.Name})
		}
		for _, v := range e.Values {
			q.Values = append(q.Values, kadm.ClientQuotaValue{Key: v.Key, Value: v.Value})
		}
		slices.SortFunc(q.Values, func(a, b kadm.ClientQuotaValue) int { return strings.Compare(a.Key, b.Key) })
		all = append(all, q)
	}
	return all, kafkaerr.Code(response.ErrorCode, response.ErrorMessage)
}

// AlterQuotas sets and removes quotas of one entity. With checkOnly the cluster checks the request and changes nothing.
func AlterQuotas(ctx context.Context, to kmsg.Requestor, of kadm.ClientQuotaEntity, ops []kadm.AlterClientQuotaOp, checkOnly bool) error {
	var entry kmsg.AlterClientQuotasRequestEntry
	for _, part := range of {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: part.Type, Name: part.Name})
	}
	for _, op := range ops {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: op.Key, Value: op.Value, Remove: op.Remove})
	}
	request := kmsg.NewPtrAlterClientQuotasRequest()
	request.Entries, request.ValidateOnly = append(request.Entries, entry), checkOnly
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	for _, e := range response.Entries {
		err = cmp.Or(err, kafkaerr.Code(e.ErrorCode, e.ErrorMessage))
	}
	return err
}

// Owner returns the entity that a user means. ACLs name a user as the principal User:NAME, and quotas as NAME, so Owner removes that
// prefix. It keeps it if the entity has quotas under the name as given, which could otherwise be neither changed nor removed.
func Owner(ctx context.Context, from kmsg.Requestor, given kadm.ClientQuotaEntity) (kadm.ClientQuotaEntity, error) {
	at := slices.IndexFunc(given, func(part kadm.ClientQuotaEntityComponent) bool {
		return part.Type == "user" && part.Name != nil && strings.HasPrefix(*part.Name, userPrefix) && *part.Name != userPrefix
	})
	if at < 0 {
		return given, nil
	}
	var exactly []Owners
	for _, part := range given {
		filter := Owners{EntityType: part.Type, Match: part.Name, MatchType: kmsg.QuotasMatchTypeExact}
		if part.Name == nil {
			filter.MatchType = kmsg.QuotasMatchTypeDefault
		}
		exactly = append(exactly, filter)
	}
	if stored, err := Quotas(ctx, from, exactly...); err != nil || len(stored) > 0 {
		return given, err
	}
	meant := slices.Clone(given)
	meant[at].Name = new(strings.TrimPrefix(*given[at].Name, userPrefix))
	return meant, nil
}

const userPrefix = "User:"
