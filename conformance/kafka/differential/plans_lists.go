package differential

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// What tools ask of every cluster and a single fresh node has none of: reassignments, quotas, credentials, transactions, tokens.

func (w *world) listReassignments(topics []wire.ListPartitionReassignmentsRequestTopics) {
	w.add(Step{What: "list reassignments", Key: wire.KeyListPartitionReassignments, Version: w.at(wire.KeyListPartitionReassignments), Conn: w.on(wire.KeyListPartitionReassignments), Make: func(s *Side) wire.Message {
		r := wire.NewListPartitionReassignmentsRequest()
		r.Topics = topics
		return r
	}})
}

var listReassignmentsValid = []move{
	func(w *world) { w.listReassignments(nil) },
	func(w *world) {
		w.listReassignments([]wire.ListPartitionReassignmentsRequestTopics{{Name: w.topic().name, PartitionIndexes: []int32{0}}})
	},
	func(w *world) { w.listReassignments([]wire.ListPartitionReassignmentsRequestTopics{}) },
}

var listReassignmentsBad = []move{
	func(w *world) {
		w.listReassignments([]wire.ListPartitionReassignmentsRequestTopics{{Name: "nowhere", PartitionIndexes: []int32{0}}, {Name: w.topic().name, PartitionIndexes: []int32{-1, 99}}, {}})
	},
	func(w *world) { // no time
		w.listReassignments(nil)
		w.noTime()
		w.listReassignments([]wire.ListPartitionReassignmentsRequestTopics{})
		w.noTime()
		w.listReassignments([]wire.ListPartitionReassignmentsRequestTopics{{Name: w.topic().name}})
		w.noTime()
	},
}

// part is a component of a filter of quotas.
type part struct {
	kind  string
	match int8
	name  *string
}

func (w *world) describeQuotas(strict bool, parts ...part) {
	w.add(Step{What: "describe quotas", Key: wire.KeyDescribeClientQuotas, Version: w.at(wire.KeyDescribeClientQuotas), Make: func(s *Side) wire.Message {
		r := wire.NewDescribeClientQuotasRequest()
		r.Strict = strict
		for _, p := range parts {
			r.Components = append(r.Components, wire.DescribeClientQuotasRequestComponents{EntityType: p.kind, MatchType: p.match, Match: p.name})
		}
		return r
	}})
}

var describeQuotasValid = []move{
	func(w *world) { w.describeQuotas(w.IntN(2) == 0) },
	func(w *world) { w.describeQuotas(true, part{"user", 0, ptr("ada")}, part{"client-id", 1, nil}) },
	func(w *world) { w.describeQuotas(false, part{"ip", 2, nil}) },
}

var describeQuotasBad = []move{
	func(w *world) { w.describeQuotas(false, part{"", 2, nil}) },
	func(w *world) { w.describeQuotas(false, part{"user", 2, nil}, part{"user", 1, nil}) },
	func(w *world) { w.describeQuotas(false, part{"group", 2, nil}) },
	func(w *world) { w.describeQuotas(false, part{"user", [...]int8{-1, 3}[w.IntN(2)], nil}) },
	func(w *world) { w.describeQuotas(false, part{"user", 0, nil}) },
	func(w *world) { w.describeQuotas(false, part{"user", int8(1 + w.IntN(2)), ptr("ada")}) },
	func(w *world) {
		w.describeQuotas(false, part{"ip", 2, nil}, part{[...]string{"user", "client-id"}[w.IntN(2)], 2, nil})
	},
}

func (w *world) describeCredentials(users []wire.DescribeUserScramCredentialsRequestUsers) {
	w.add(Step{What: "describe credentials", Key: wire.KeyDescribeUserScramCredentials, Version: w.at(wire.KeyDescribeUserScramCredentials), Conn: w.on(wire.KeyDescribeUserScramCredentials), Make: func(s *Side) wire.Message {
		r := wire.NewDescribeUserScramCredentialsRequest()
		r.Users = users
		return r
	}})
}

var describeCredentialsValid = []move{
	func(w *world) { w.describeCredentials(nil) },
	func(w *world) { w.describeCredentials([]wire.DescribeUserScramCredentialsRequestUsers{}) },
}

var describeCredentialsBad = []move{
	func(w *world) { w.describeCredentials([]wire.DescribeUserScramCredentialsRequestUsers{{Name: "ada"}}) },
	func(w *world) {
		w.describeCredentials([]wire.DescribeUserScramCredentialsRequestUsers{{Name: "ada"}, {Name: ""}, {Name: "ada"}, {Name: "ada"}})
	},
}

// alterCredentials leaves no credential behind, which sequences that list all of them would see. Of several users Apache Kafka
// answers in no order, so each request is about one.
var alterCredentials = []move{
	alterCredential(func(r *wire.AlterUserScramCredentialsRequest) {}),
	alterCredential(remove("ada", 1)),
	alterCredential(remove("", 2)),
	alterCredential(remove("ada", 9)),
	alterCredential(upsert("ada", 1, 4095)),
	alterCredential(upsert("ada", 2, 16385)),
	alterCredential(upsert("", 1, 4096)),
	alterCredential(upsert("ada", 0, 4096)),
	alterCredential(upsert("ada", 1, 4096, 4096)),
}

func alterCredential(change func(r *wire.AlterUserScramCredentialsRequest)) move {
	return func(w *world) {
		w.add(Step{What: "alter credentials", Key: wire.KeyAlterUserScramCredentials, Version: w.at(wire.KeyAlterUserScramCredentials), Make: func(*Side) wire.Message {
			r := wire.NewAlterUserScramCredentialsRequest()
			change(r)
			return r
		}})
	}
}

func remove(user string, mechanism int8) func(*wire.AlterUserScramCredentialsRequest) {
	return func(r *wire.AlterUserScramCredentialsRequest) {
		r.Deletions = append(r.Deletions, wire.AlterUserScramCredentialsRequestDeletions{Name: user, Mechanism: mechanism})
	}
}

func upsert(user string, mechanism int8, iterations ...int32) func(*wire.AlterUserScramCredentialsRequest) {
	return func(r *wire.AlterUserScramCredentialsRequest) {
		for _, n := range iterations {
			r.Upsertions = append(r.Upsertions, wire.AlterUserScramCredentialsRequestUpsertions{Name: user, Mechanism: mechanism, Iterations: n, Salt: []byte("salt"), SaltedPassword: []byte("salted")})
		}
	}
}

// listTransactions lists those of a producer, or of an unknown one: transactions of earlier sequences may still be open.
func (w *world) listTransactions(of string, change func(r *wire.ListTransactionsRequest)) {
	w.add(Step{What: "list transactions", Key: wire.KeyListTransactions, Version: w.at(wire.KeyListTransactions), Make: func(s *Side) wire.Message {
		r := wire.NewListTransactionsRequest()
		r.ProducerIDFilters = []int64{999_999_001}
		if h, ok := s.held[of]; ok {
			r.ProducerIDFilters = []int64{h.producer}
		}
		change(r)
		return r
	}})
}

var listTransactionsValid = []move{
	func(w *world) { w.listTransactions("", func(r *wire.ListTransactionsRequest) {}) },
	func(w *world) {
		w.listTransactions("", func(r *wire.ListTransactionsRequest) {
			r.StateFilters = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}
		})
	},
	func(w *world) {
		w.listTransactions("", func(r *wire.ListTransactionsRequest) {
			r.ProducerIDFilters, r.DurationFilter, r.TransactionalIDPattern = []int64{999_999_001, 999_999_002}, 1000, ptr("a.*")
		})
	},
	func(w *world) {
		w.listTransactions("", func(r *wire.ListTransactionsRequest) { r.TransactionalIDPattern = ptr("") })
	},
}

var listTransactionsBad = []move{
	func(w *world) {
		w.listTransactions("", func(r *wire.ListTransactionsRequest) { r.StateFilters = []string{"ongoing", "", "Ongoing", "ongoing"} })
	},
	func(w *world) {
		w.listTransactions("", func(r *wire.ListTransactionsRequest) {
			r.TransactionalIDPattern, r.StateFilters = ptr([...]string{"(", "a**", "["}[w.IntN(3)]), []string{"none"}
		})
	},
}

func (w *world) describeTransactions(ids ...string) {
	w.add(Step{What: "describe transactions", Key: wire.KeyDescribeTransactions, Version: w.at(wire.KeyDescribeTransactions), Make: func(s *Side) wire.Message {
		r := wire.NewDescribeTransactionsRequest()
		r.TransactionalIDs = ids
		return r
	}})
}

var describeTransactionsValid = []move{func(w *world) { w.describeTransactions() }, func(w *world) { w.describeTransactions("a", "b") }}

var describeTransactionsBad = []move{func(w *world) { w.describeTransactions("") }, func(w *world) { w.describeTransactions("a", "", "a") }}

// unplaced are requests that are invalid on a listener without authentication. They have their default values, except what change
// sets.
func unplaced(key wire.APIKey, change func(m wire.Message)) []move {
	return []move{func(w *world) {
		w.add(Step{What: "ask for what has no place here", Key: key, Version: w.at(key), Conn: w.on(key), Make: func(s *Side) wire.Message {
			m := wire.NewRequest(key)
			if change != nil {
				change(m)
			}
			return m
		}})
	}}
}

var (
	handshakes      = unplaced(wire.KeySaslHandshake, func(m wire.Message) { m.(*wire.SaslHandshakeRequest).Mechanism = "PLAIN" })
	authentications = unplaced(wire.KeySaslAuthenticate, func(m wire.Message) { m.(*wire.SaslAuthenticateRequest).AuthBytes = []byte("\x00ada\x00secret") })
	tokensCreated   = unplaced(wire.KeyCreateDelegationToken, nil)
	tokensRenewed   = unplaced(wire.KeyRenewDelegationToken, nil)
	tokensExpired   = unplaced(wire.KeyExpireDelegationToken, nil)
	tokensDescribed = unplaced(wire.KeyDescribeDelegationToken, nil)
)
