package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// TestWhatCameAlong: a cluster that came from Apache Kafka tells of the quotas, credentials and reassignments that it had.
func TestWhatCameAlong(t *testing.T) {
	g := newGate(t)
	quota := func(value float64, entity ...string) *wire.ClientQuotaRecord {
		r := &wire.ClientQuotaRecord{Key: "producer_byte_rate", Value: value}
		for _, part := range entity {
			kind, name, named := strings.Cut(part, "=")
			one := wire.ClientQuotaRecordEntity{EntityType: kind}
			if named {
				one.EntityName = &name
			}
			r.Entity = append(r.Entity, one)
		}
		return r
	}
	moved := aTopic("moved", 1, 3, 1)
	partition := moved[2].(*wire.PartitionRecord)
	partition.Replicas, partition.AddingReplicas, partition.RemovingReplicas = []int32{1, 2}, []int32{2}, []int32{1}
	partition.Directories = append(partition.Directories, partition.Directories[0])
	g.apply(append(append(moved, aTopic("still", 2, 1, 1)...),
		quota(1, "user=alice"), quota(2, "user=alice", "client-id=app"), quota(3, "user"), quota(4, "ip=10.0.0.1"),
		&wire.UserScramCredentialRecord{Name: "alice", Mechanism: 1, Iterations: 4096}, &wire.UserScramCredentialRecord{Name: "alice", Mechanism: 2, Iterations: 8192},
		&wire.UserScramCredentialRecord{Name: "bob", Mechanism: 2, Iterations: 4096})...)

	quotas := func(strict bool, components ...wire.DescribeClientQuotasRequestComponents) string {
		request := wire.NewDescribeClientQuotasRequest()
		request.Strict, request.Components = strict, components
		r := describeClientQuotas(g.call(1), request).(*wire.DescribeClientQuotasResponse)
		if r.ErrorCode != kafka.None {
			return r.ErrorCode.Error()
		}
		var values []string
		for _, entry := range r.Entries {
			values = append(values, fmt.Sprint(entry.Values[0].Value))
		}
		return strings.Join(values, " ")
	}
	of := func(kind string, match int8, name ...string) wire.DescribeClientQuotasRequestComponents {
		c := wire.DescribeClientQuotasRequestComponents{EntityType: kind, MatchType: match}
		if len(name) > 0 {
			c.Match = &name[0]
		}
		return c
	}
	users := func(names ...string) string {
		request := wire.NewDescribeUserScramCredentialsRequest()
		for _, name := range names {
			request.Users = append(request.Users, wire.DescribeUserScramCredentialsRequestUsers{Name: name})
		}
		var b strings.Builder
		for _, r := range describeUserScramCredentials(g.call(0), request).(*wire.DescribeUserScramCredentialsResponse).Results {
			fmt.Fprintf(&b, "%s %d:", r.User, r.ErrorCode)
			for _, c := range r.CredentialInfos {
				fmt.Fprintf(&b, " %d×%d", c.Mechanism, c.Iterations)
			}
			b.WriteString("; ")
		}
		return b.String()
	}
	for _, test := range []struct{ what, got, want string }{
		{"all quotas", quotas(false), "4 3 1 2"},
		{"none but of nothing", quotas(true), ""},
		{"alice's", quotas(false, of("user", matchExact, "alice")), "1 2"},
		{"alice's alone", quotas(true, of("user", matchExact, "alice")), "1"},
		{"the default", quotas(false, of("user", matchDefault)), "3"},
		{"any user's and client's", quotas(false, of("user", matchSpecified), of("client-id", matchSpecified)), "2"},
		{"a name with no exact match", quotas(false, of("user", matchDefault, "alice")), "INVALID_REQUEST"},
		{"two users", quotas(false, of("user", matchDefault), of("user", matchDefault)), "INVALID_REQUEST"},
		{"an address of a user", quotas(false, of("user", matchDefault), of("ip", matchDefault)), "INVALID_REQUEST"},
		{"of an unknown type", quotas(false, of("group", matchDefault)), "UNSUPPORTED_VERSION"},
		{"all credentials", users(), "alice 0: 1×4096 2×8192; bob 0: 2×4096; "},
		{"of some", users("bob", "carol", "alice", "alice"), "bob 0: 2×4096; carol 91:; alice 92:; "},
	} {
		if test.got != test.want {
			t.Errorf("%s: %s, want %s", test.what, test.got, test.want)
		}
	}
}

// TestTransactionsOfNobody: a broker that coordinates none lists none, and knows what is wrong with a request.
func TestTransactionsOfNobody(t *testing.T) {
	g := newGate(t)
	g.o.Txns = txnCoordinator(t, nil)
	list := func(pattern string, states ...string) string {
		request := wire.NewListTransactionsRequest()
		request.TransactionalIDPattern, request.StateFilters = &pattern, states
		r := atOnce(t, g.call(2), listTransactions, request).(*wire.ListTransactionsResponse)
		return fmt.Sprint(r.ErrorCode, r.UnknownStateFilters, len(r.TransactionStates))
	}
	for _, test := range []struct{ got, want string }{
		{list("", "Ongoing", "ongoing", "ongoing"), "NONE [ongoing] 0"},
		{list("("), "INVALID_REGULAR_EXPRESSION [] 0"},
	} {
		if test.got != test.want {
			t.Errorf("%s, want %s", test.got, test.want)
		}
	}
}

// TestNobodyAuthenticates: a client that wants to is told that it cannot, and ends; it would come again and again if the connection
// were closed.
func TestNobodyAuthenticates(t *testing.T) {
	g := newGate(t)
	for _, table := range []*Table{New(g.o), NewController(g.o)} {
		ask := g.serve(table)
		shaken, authenticated := wire.NewSaslHandshakeResponse(), wire.NewSaslAuthenticateResponse()
		if err := ask(wire.NewSaslHandshakeRequest(), shaken, 1); err != nil || shaken.ErrorCode != kafka.IllegalSaslState {
			t.Errorf("SaslHandshake: %v, %v", err, shaken.ErrorCode)
		}
		if err := ask(wire.NewSaslAuthenticateRequest(), authenticated, 2); err != nil || authenticated.ErrorCode != kafka.IllegalSaslState {
			t.Errorf("SaslAuthenticate: %v, %v", err, authenticated.ErrorCode)
		}
	}
}
