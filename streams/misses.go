package streams

import (
	"hash/maphash"
	"slices"

	"github.com/millrace-io/millrace/streams/internal/state"
)

// maxMissedKeys limits the memory of misses. Lookups of further keys are not counted.
const maxMissedKeys = 1 << 14

var missSeed = maphash.MakeSeed()

// misses finds the records that JoinTable has looked up before their row, because the row has a later timestamp. That shows only when the
// task reaches the row, so the missed keys are remembered while the table has unprocessed records.
type misses struct {
	keys  map[uint64]int64 // the number of lookups, by the hash of the key
	early int64            // lookups whose row has followed, since the last commit
}

// noteMisses wraps the lookups of a join in a table with these stores.
func noteMisses[K, V any](t *Task, stores []*store, get func(K) (Null[V], int64, error)) func(K) (Null[V], int64, error) {
	return func(key K) (Null[V], int64, error) {
		found, time, err := get(key)
		if found.Valid || err != nil || t.env.unprocessed == nil {
			return found, time, err
		}
		for _, s := range stores {
			if err := noteMiss(t, s, key); err != nil {
				return found, time, err
			}
		}
		return found, time, nil
	}
}

func noteMiss[K any](t *Task, s *store, key K) error {
	keys, typed := s.codecs[0].(*need[K])
	rows, plain := t.stores[s.name].(*state.KeyValues)
	if !typed || !plain {
		return nil
	}
	m := t.misses[s]
	if m == nil {
		m = &misses{keys: map[uint64]int64{}}
		t.misses[s] = m
	}
	if !t.env.unprocessed(s) {
		clear(m.keys)
		return nil
	}
	bytes, err := keys.Append(t.encoder.scratch[:0], key)
	if err != nil {
		return err
	}
	_, _, filtered, err := rows.Get(bytes)
	if hash := maphash.Bytes(missSeed, bytes); !filtered && (len(m.keys) < maxMissedKeys || m.keys[hash] > 0) {
		m.keys[hash]++
	}
	return err
}

// arrived notes that the table has got a row.
func (m *misses) arrived(key []byte) {
	hash := maphash.Bytes(missSeed, key)
	m.early += m.keys[hash]
	delete(m.keys, hash)
}

// unprocessed reports whether records for a store wait in another input than the current one.
func (t *running) unprocessed(s *store) bool {
	return slices.ContainsFunc(t.inputs, func(in *input) bool {
		return in != t.reading && !in.empty() && slices.ContainsFunc(s.sources, func(n *node) bool { return n.topic == in.node.topic })
	})
}

// reportMisses adds the early lookups of a task to the metrics and the log, after a commit.
func (a *App) reportMisses(t *Task) {
	for s, m := range t.misses {
		if m.early > 0 {
			// Verdict: harmless: The application's own windows, grace periods and joins define which records count, as in Kafka Streams.
			a.warn(s.name, "streams: records found no table row in a stream-table join, because the row for their key has a newer "+
				"timestamp than the record; see docs/use/streams-time.md#table-joins",
				"store", s.name, "partition", t.Partition, "count", m.early, "total", a.counts.earlyLookups.Add(m.early))
			m.early = 0
		}
	}
}
