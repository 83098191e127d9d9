package controller

import (
	"maps"
	"math"
	"net"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// alterQuotas handles AlterClientQuotas (KIP-546). Each entity succeeds or fails independently, and none of the operations of an
// invalid entity is applied.
func (v *view) alterQuotas(r *wire.AlterClientQuotasRequest) (decision, error) {
	response := wire.NewAlterClientQuotasResponse()
	var records []record
	times := make(map[string]int) // how often each entity appears in the request
	for i := range r.Entries {
		times[metadata.QuotaKey(quotaEntity(&r.Entries[i]))]++
	}
	for i := range r.Entries {
		e := &r.Entries[i]
		of := quotaEntity(e)
		key := metadata.QuotaKey(of)
		if times[key] == 0 {
			continue // the entity got its result at its first occurrence
		}
		result := wire.AlterClientQuotasResponseEntries{}
		message := make([]wire.ClientQuotaRecordEntity, len(e.Entity))
		for j, part := range e.Entity {
			result.Entity = append(result.Entity, wire.AlterClientQuotasResponseEntity(part))
			message[j] = wire.ClientQuotaRecordEntity(part)
		}
		err := checkQuota(e)
		if times[key] > 1 {
			err = kafka.InvalidRequest.Errorf("the request has this entity %d times", times[key])
		}
		times[key] = 0
		if err == nil {
			var values map[string]float64
			if old := v.image.Quota(of); old != nil {
				values = old.Values
			}
			for _, op := range e.Ops {
				was, set := values[op.Key]
				if op.Remove && !set || !op.Remove && set && was == op.Value {
					continue
				}
				one := &wire.ClientQuotaRecord{Entity: message, Key: op.Key, Remove: op.Remove}
				if !op.Remove {
					one.Value = op.Value
				}
				records = append(records, record{one, 0})
			}
		}
		result.ErrorCode, result.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
		response.Entries = append(response.Entries, result)
	}
	if len(records) > maxRecordsPerRequest {
		return decision{}, tooManyRecords
	}
	if r.ValidateOnly {
		records = nil
	}
	return decision{records: records, response: response}, nil
}

func quotaEntity(e *wire.AlterClientQuotasRequestEntries) []metadata.QuotaEntity {
	of := make([]metadata.QuotaEntity, len(e.Entity))
	for i, part := range e.Entity {
		of[i] = metadata.QuotaEntity{Type: part.EntityType, Name: part.EntityName}
	}
	return of
}

// checkQuota validates one entity of an AlterClientQuotas request and its operations.
func checkQuota(e *wire.AlterClientQuotasRequestEntries) error {
	parts := make(map[string]bool)
	for _, part := range e.Entity {
		switch {
		case !slices.Contains([]string{"user", "client-id", "ip"}, part.EntityType):
			return kafka.InvalidRequest.Errorf("there are no quotas of the type %q; there are user, client-id and ip", part.EntityType)
		case parts[part.EntityType]:
			return kafka.InvalidRequest.Errorf("the entity has two parts of the type %s", part.EntityType)
		case part.EntityName != nil && *part.EntityName == "":
			return kafka.InvalidRequest.Errorf("the name of the %s is empty; the default has none", part.EntityType)
		case part.EntityType == "ip" && part.EntityName != nil && !isHost(*part.EntityName):
			return kafka.InvalidRequest.Errorf("%q is not an IP address", *part.EntityName)
		}
		parts[part.EntityType] = true
	}
	switch {
	case len(parts) == 0:
		return kafka.InvalidRequest.Errorf("the entity is empty")
	case parts["ip"] && len(parts) > 1:
		delete(parts, "ip")
		return kafka.InvalidRequest.Errorf("an address has quotas of its own: ip cannot be combined with %s", strings.Join(slices.Sorted(maps.Keys(parts)), " and "))
	}
	keys := make(map[string]bool)
	for _, op := range e.Ops {
		kind, known := quota.KindOf(op.Key)
		switch {
		case keys[op.Key]:
			return kafka.InvalidRequest.Errorf("the request has %s twice for one entity", op.Key)
		case op.Remove:
		case !known || (kind == quota.Connections) != parts["ip"]:
			return kafka.InvalidRequest.Errorf("there is no quota %q for this entity", op.Key)
		case math.IsNaN(op.Value) || math.IsInf(op.Value, 0) || op.Value <= 0:
			return kafka.InvalidRequest.Errorf("%s is %v; it is a number above 0", op.Key, op.Value)
		case kind == quota.Connections && op.Value > math.MaxInt32, (kind == quota.Produce || kind == quota.Fetch) && op.Value > math.MaxInt64:
			return kafka.InvalidRequest.Errorf("%s is %v, which is too much", op.Key, op.Value)
		case kind != quota.RequestTime && kind != quota.Mutations && math.Mod(op.Value, 1) > 1e-6:
			return kafka.InvalidRequest.Errorf("%s is %v; it is a whole number", op.Key, op.Value)
		}
		keys[op.Key] = true
	}
	return nil
}

// isHost reports whether text is an IP address or a syntactically possible host name. The controller does not query DNS.
func isHost(text string) bool {
	if net.ParseIP(text) != nil {
		return true
	}
	for _, c := range text {
		if c != '-' && c != '.' && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') {
			return false
		}
	}
	return text != ""
}
