package kafkatools

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// quotaEntities lists the entity types of quotas, with their names in the protocol and in the output.
var quotaEntities = []struct{ kind, protocol, shown string }{
	{"users", "user", "user-principal"},
	{"clients", "client-id", "client-id"},
	{"ips", "ip", "ip"},
}

func quotaEntity(kind string) string {
	for _, e := range quotaEntities {
		if e.kind == kind {
			return e.protocol
		}
	}
	return kind
}

// alterUsers alters the quotas or the SCRAM credentials of users, or the quotas of clients.
func (s *configsTool) alterUsers(added map[string]string, deleted []string) error {
	quotas := false
	classify := func(keys []string) (scram, unknown []string) {
		for _, key := range keys {
			switch key {
			case "producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate":
				quotas = true
			case "SCRAM-SHA-256", "SCRAM-SHA-512":
				scram = append(scram, key)
			default:
				unknown = append(unknown, key)
			}
		}
		return scram, unknown
	}
	scramAdded, unknownAdded := classify(slices.Sorted(maps.Keys(added)))
	scramDeleted, unknownDeleted := classify(deleted)
	if s.kinds[0] == "clients" || len(s.kinds) == 2 {
		if bad := append(unknownAdded, scramAdded...); len(bad) > 0 {
			return tool.Terse("Only quota configs can be added for 'clients' using --bootstrap-server. Unexpected config names: %s", scala("Set", bad))
		}
		if bad := append(unknownDeleted, scramDeleted...); len(bad) > 0 {
			return tool.Terse("Only quota configs can be deleted for 'clients' using --bootstrap-server. Unexpected config names: %s", scala("ArrayBuffer", bad))
		}
	} else {
		if len(unknownAdded) > 0 {
			return tool.Terse("Only quota and SCRAM credential configs can be added for 'users' using --bootstrap-server. Unexpected config names: %s", scala("Set", unknownAdded))
		}
		if len(unknownDeleted) > 0 {
			return tool.Terse("Only quota and SCRAM credential configs can be deleted for 'users' using --bootstrap-server. Unexpected config names: %s", scala("ArrayBuffer", unknownDeleted))
		}
		if len(scramAdded)+len(scramDeleted) > 0 {
			if slices.Contains(s.names, "") {
				return tool.Terse("The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using --bootstrap-server.")
			}
			if quotas {
				return tool.Terse("Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.")
			}
		}
	}
	if quotas {
		return s.alterQuotas(added, deleted)
	}
	return s.alterCredentials(added, scramDeleted)
}

// quotas returns the quotas that are set for exactly these kinds of entities, for the named ones if they are
// named.
func (s *configsTool) quotas() (kadm.DescribedClientQuotas, error) {
	if len(s.names) > len(s.kinds) {
		return nil, tool.Terse("More entity names specified than entity types")
	}
	var owners []access.Owners
	for i, kind := range s.kinds {
		c := access.Owners{EntityType: quotaEntity(kind)}
		switch {
		case i >= len(s.names):
			c.MatchType = kmsg.QuotasMatchTypeAny
		case s.names[i] == "":
			c.MatchType = kmsg.QuotasMatchTypeDefault
		default:
			c.MatchType, c.Match = kmsg.QuotasMatchTypeExact, kmsg.StringPtr(s.names[i])
		}
		owners = append(owners, c)
	}
	all, err := access.Quotas(s, s.nodes(), owners...)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b kadm.DescribedClientQuota) int {
		return strings.Compare(entityText(a.Entity), entityText(b.Entity))
	})
	return all, nil
}

// entityText is an entity as kafka-configs shows it: user-principal 'alice', the default client-id.
func entityText(entity kadm.ClientQuotaEntity) string {
	var parts []string
	for _, e := range quotaEntities {
		for _, c := range entity {
			if c.Type != e.protocol {
				continue
			}
			if c.Name == nil || *c.Name == "" {
				parts = append(parts, "the default "+e.shown)
			} else {
				parts = append(parts, fmt.Sprintf("%s '%s'", e.shown, *c.Name))
			}
		}
	}
	return strings.Join(parts, ", ")
}

func (s *configsTool) describeQuotas() error {
	all, err := s.quotas()
	if err != nil {
		return err
	}
	for _, q := range all {
		var values []string
		for _, v := range q.Values {
			values = append(values, v.Key+"="+config.FormatFloat(v.Value, 64))
		}
		s.Printf("Quota configs for %s are %s\n", entityText(q.Entity), strings.Join(values, ", "))
	}
	return nil
}

func (s *configsTool) alterQuotas(added map[string]string, deleted []string) error {
	if len(s.kinds) != len(s.names) {
		return tool.Terse("Exactly one entity name must be specified for every entity type")
	}
	old, err := s.quotas()
	if err != nil {
		return err
	}
	var missing []string
	for _, key := range deleted {
		if len(old) == 0 || !slices.ContainsFunc(old[0].Values, func(v kadm.ClientQuotaValue) bool { return v.Key == key }) {
			missing = append(missing, key)
		}
	}
	if len(missing) > 0 {
		return tool.Terse("Invalid config(s): %s", strings.Join(missing, ","))
	}
	var entry kadm.AlterClientQuotaEntry
	for i, kind := range s.kinds {
		e := kadm.ClientQuotaEntityComponent{Type: quotaEntity(kind)}
		if s.names[i] != "" {
			e.Name = kmsg.StringPtr(s.names[i])
		}
		entry.Entity = append(entry.Entity, e)
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		value, err := strconv.ParseFloat(added[key], 64)
		if err != nil {
			return tool.Terse("Cannot parse quota configuration value for %s: %s", key, added[key])
		}
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Value: value})
	}
	for _, key := range deleted {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
	}
	return access.AlterQuotas(s, s.nodes(), entry.Entity, entry.Ops, false)
}

// scala writes names as Scala writes a collection.
func scala(collection string, names []string) string {
	return collection + "(" + strings.Join(names, ", ") + ")"
}

var credential = regexp.MustCompile(`^(?:iterations=(-?[0-9]*),)?password=(.*)$`)

func (s *configsTool) alterCredentials(added map[string]string, deleted []string) error {
	mechanism := func(name string) kadm.ScramMechanism {
		if name == "SCRAM-SHA-256" {
			return kadm.ScramSha256
		}
		return kadm.ScramSha512
	}
	var deletions []kadm.DeleteSCRAM
	for _, name := range deleted {
		deletions = append(deletions, kadm.DeleteSCRAM{User: s.names[0], Mechanism: mechanism(name)})
	}
	var upserts []kadm.UpsertSCRAM
	for _, name := range slices.Sorted(maps.Keys(added)) {
		m := credential.FindStringSubmatch(added[name])
		if m == nil {
			return tool.Terse("Invalid credential property %s=%s", name, added[name])
		}
		iterations := 4096 // Kafka's default, which is also the least
		if m[1] != "" && m[1] != "-1" {
			n, err := strconv.Atoi(m[1])
			if err != nil {
				return tool.Terse("For input string: \"%s\"", m[1])
			}
			iterations = n
		}
		if iterations < 4096 {
			return tool.Terse("Iterations %d is less than the minimum 4096 required for %s", iterations, name)
		}
		upserts = append(upserts, kadm.UpsertSCRAM{User: s.names[0], Mechanism: mechanism(name), Iterations: int32(iterations), Password: m[2]})
	}
	if err := s.brokersOnly("credentials of users"); err != nil {
		return err
	}
	return access.AlterCredentials(s, kadm.NewClient(s.brokers), deletions, upserts)
}

func (s *configsTool) describeCredentials() error {
	if err := s.brokersOnly("credentials of users"); err != nil {
		return err
	}
	described, err := kadm.NewClient(s.brokers).DescribeUserSCRAMs(s, s.names...)
	if err != nil {
		return err
	}
	for _, d := range described.Sorted() {
		if errors.Is(d.Err, kerr.ResourceNotFound) {
			continue // skip a user without credentials
		}
		if d.Err != nil {
			name := d.Err.Error()
			if code, ok := d.Err.(*kerr.Error); ok {
				class := kafkaerr.Exception(code)
				name = class[strings.LastIndexByte(class, '.')+1:]
			}
			text := cmp.Or(d.ErrMessage, kafkaerr.Explain(d.Err).Error())
			s.Printf("Error retrieving SCRAM credential configs for user-principal '%s': ExecutionException: org.apache.kafka.common.errors.%s: %s\n", d.User, name, text)
			continue
		}
		var infos []string
		for _, i := range d.CredInfos {
			infos = append(infos, fmt.Sprintf("%s=iterations=%d", i.Mechanism, i.Iterations))
		}
		s.Printf("SCRAM credential configs for user-principal '%s' are %s\n", d.User, strings.Join(infos, ", "))
	}
	return nil
}
