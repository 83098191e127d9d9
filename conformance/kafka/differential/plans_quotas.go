package differential

import (
	"math"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// quotas are the changes of one entity. Its parts are listed as TYPE, NAME; the default has no name.
type quotas struct {
	of  []wire.AlterClientQuotasRequestEntity
	ops []wire.AlterClientQuotasRequestOps
}

func quotasOf(parts ...*string) (q quotas) {
	for i := 0; i < len(parts); i += 2 {
		q.of = append(q.of, wire.AlterClientQuotasRequestEntity{EntityType: *parts[i], EntityName: parts[i+1]})
	}
	return q
}

func (q quotas) set(key string, value float64) quotas {
	q.ops = append(q.ops[:len(q.ops):len(q.ops)], wire.AlterClientQuotasRequestOps{Key: key, Value: value})
	return q
}

func (q quotas) remove(keys ...string) quotas {
	for _, key := range keys {
		q.ops = append(q.ops[:len(q.ops):len(q.ops)], wire.AlterClientQuotasRequestOps{Key: key, Remove: true})
	}
	return q
}

func (w *world) alterQuotas(only bool, all ...quotas) {
	w.add(Step{What: "alter quotas", Key: wire.KeyAlterClientQuotas, Version: w.at(wire.KeyAlterClientQuotas), Conn: w.on(wire.KeyAlterClientQuotas), Make: func(*Side) wire.Message {
		r := wire.NewAlterClientQuotasRequest()
		r.ValidateOnly = only
		for _, q := range all {
			r.Entries = append(r.Entries, wire.AlterClientQuotasRequestEntries{Entity: q.of, Ops: q.ops})
		}
		return r
	}})
}

var (
	aUser, aClient, anIP = ptr("user"), ptr("client-id"), ptr("ip")

	rates = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}
)

// plenty is a quota that no client reaches. The default quotas also apply to the clients of the comparison.
const plenty = 1e9

// quotasOn sets quotas of an entity, changes them, shows them in several ways and takes them away again.
func quotasOn(entity func(w *world) quotas, keys ...string) move {
	return func(w *world) {
		q := entity(w)
		set := q
		for _, key := range keys {
			set = set.set(key, plenty)
		}
		w.alterQuotas(true, set)
		w.describeQuotas(false)
		w.alterQuotas(false, set)
		w.describeQuotas(false)
		w.alterQuotas(false, q.set(keys[0], 2*plenty), quotasOf(aUser, ptr(w.name())).remove(keys[0])) // the second has none
		for _, of := range q.of {
			component := func(match int8, name *string) {
				w.describeQuotas(false, part{of.EntityType, match, name})
				w.describeQuotas(true, part{of.EntityType, match, name})
			}
			component(2, nil)
			component(1, nil)
			component(0, ptr("stranger"))
			if of.EntityName != nil {
				component(0, of.EntityName)
			}
		}
		w.alterQuotas(true, q.remove(keys...))
		w.alterQuotas(false, q.remove(keys[0], "no_such_quota"))
		w.describeQuotas(false)
		w.alterQuotas(false, q.remove(keys...))
		w.describeQuotas(false)
	}
}

var alterQuotasValid = []move{
	quotasOn(func(w *world) quotas { return quotasOf(aUser, ptr(w.name())) }, rates...),
	quotasOn(func(w *world) quotas { return quotasOf(aClient, ptr(w.name())) }, rates...),
	quotasOn(func(w *world) quotas { return quotasOf(aUser, ptr(w.name()), aClient, ptr(w.name())) }, rates...),
	quotasOn(func(w *world) quotas { return quotasOf(aClient, nil, aUser, ptr(w.name())) }, rates...),
	quotasOn(func(w *world) quotas { return quotasOf(aUser, nil, aClient, nil) }, rates...),
	quotasOn(func(w *world) quotas { return quotasOf(aUser, nil) }, rates...),
	quotasOn(func(w *world) quotas { return quotasOf(aClient, nil) }, rates...),
	quotasOn(func(w *world) quotas { return quotasOf(anIP, ptr("10.1.2.3")) }, "connection_creation_rate"),
	quotasOn(func(w *world) quotas { return quotasOf(anIP, ptr("fe80::1")) }, "connection_creation_rate"),
	quotasOn(func(w *world) quotas { return quotasOf(anIP, nil) }, "connection_creation_rate"),
	func(w *world) { w.alterQuotas(w.IntN(2) == 0) },
	func(w *world) { w.alterQuotas(false, quotasOf(aUser, ptr(w.name()))) },
	func(w *world) { // names with characters that ZooKeeper's paths did not take
		q := quotasOf(aUser, ptr("CN="+w.name()+", O=a/b %*"))
		w.alterQuotas(false, q.set("producer_byte_rate", 1))
		w.describeQuotas(false)
		w.alterQuotas(false, q.remove("producer_byte_rate"))
	},
}

// tried sends quotas, shows what became of them and takes away what was taken.
func tried(all func(w *world) []quotas) move {
	return func(w *world) {
		list := all(w)
		w.alterQuotas(true, list...)
		w.alterQuotas(false, list...)
		w.describeQuotas(false)
		for _, q := range list {
			away := quotas{of: q.of}
			seen := map[string]bool{}
			for _, op := range q.ops {
				if !seen[op.Key] {
					away, seen[op.Key] = away.remove(op.Key), true
				}
			}
			w.alterQuotas(false, away)
		}
		w.describeQuotas(false)
	}
}

// valued tries values of a quota, each for a user of its own.
func valued(key string, values ...float64) move {
	return func(w *world) {
		for _, value := range values {
			tried(func(w *world) []quotas { return []quotas{quotasOf(aUser, ptr(w.name())).set(key, value)} })(w)
		}
	}
}

// odd are values at the edges of what a quota may be.
var odd = []float64{0, -1, 0.5, 1.0000001, 0.9999999, 1e19, math.MaxFloat64, math.Inf(1), math.Inf(-1), math.NaN(), math.Copysign(0, -1)}

var alterQuotasBad = []move{
	valued("producer_byte_rate", odd...),
	valued("request_percentage", odd...),
	valued("controller_mutation_rate", odd...),
	func(w *world) {
		for _, value := range odd {
			tried(func(*world) []quotas {
				return []quotas{quotasOf(anIP, ptr("10.1.2.4")).set("connection_creation_rate", value)}
			})(w)
		}
	},
	tried(func(w *world) []quotas { return []quotas{quotasOf(aUser, ptr(w.name())).set("no_such_quota", 1)} }),
	tried(func(w *world) []quotas { return []quotas{quotasOf(aUser, ptr(w.name())).set("", 1)} }),
	tried(func(w *world) []quotas {
		return []quotas{quotasOf(aUser, ptr(w.name())).set("connection_creation_rate", 1)}
	}),
	tried(func(w *world) []quotas { return []quotas{quotasOf(anIP, ptr("10.1.2.5")).set("producer_byte_rate", 1)} }),
	tried(func(w *world) []quotas { // one good key beside a bad one
		return []quotas{quotasOf(aUser, ptr(w.name())).set("producer_byte_rate", 1).set("no_such_quota", 1)}
	}),
	tried(func(w *world) []quotas { // a good entity beside a bad one
		return []quotas{quotasOf(aUser, ptr(w.name())).set("producer_byte_rate", 1), quotasOf(aUser, ptr(w.name())).set("no_such_quota", 1)}
	}),
	tried(func(w *world) []quotas {
		return []quotas{quotasOf(aUser, ptr(w.name())).set("producer_byte_rate", 1).set("producer_byte_rate", 2)}
	}),
	func(w *world) { // an entity twice: Apache Kafka refuses the second and sets the first
		q := quotasOf(aUser, ptr(w.name()))
		w.alterQuotas(true, q.set("producer_byte_rate", 1), q.set("consumer_byte_rate", 2))
	},
	tried(func(w *world) []quotas { return []quotas{quotasOf().set("producer_byte_rate", 1)} }),
	tried(func(w *world) []quotas { return []quotas{quotasOf(aUser, ptr("")).set("producer_byte_rate", 1)} }),
	tried(func(w *world) []quotas {
		return []quotas{quotasOf(ptr("group"), ptr("g")).set("producer_byte_rate", 1)}
	}),
	tried(func(w *world) []quotas { return []quotas{quotasOf(ptr(""), ptr("g")).set("producer_byte_rate", 1)} }),
	func(w *world) {
		w.alterQuotas(true, quotasOf(aUser, ptr(w.name()), aUser, ptr(w.name()+"-second")).set("producer_byte_rate", 1))
	},
	tried(func(w *world) []quotas {
		return []quotas{quotasOf([...]*string{aUser, aClient}[w.IntN(2)], ptr(w.name()), anIP, ptr("10.1.2.6")).set("connection_creation_rate", 1)}
	}),
	tried(func(w *world) []quotas {
		return []quotas{quotasOf(anIP, ptr("10.1.2")).set("connection_creation_rate", 1)}
	}),
	tried(func(w *world) []quotas {
		return []quotas{quotasOf(anIP, ptr("not an address")).set("connection_creation_rate", 1)}
	}),
	tried(func(w *world) []quotas {
		return []quotas{quotasOf(anIP, ptr("1.2.3.4/8")).set("connection_creation_rate", 1)}
	}),
}
