package link

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

const (
	// writersFor is for how long a refused writer is reported, and maxWriters how many are kept.
	writersFor = 10 * time.Minute
	maxWriters = 1000
	// maxClientID is the length to which client ids are truncated.
	maxClientID = 200
)

// Writer is a client that has tried to write to a copy.
type Writer struct{ Link, Topic, ClientID, Principal, Host string }

type attempts struct {
	count int64
	last  time.Time
}

// writers are the clients that this broker has refused lately.
type writers struct {
	mu      sync.Mutex
	seen    map[Writer]attempts
	refused int64
	pruned  time.Time
}

// Refused notes that a write to a copy was refused.
func (m *Manager) Refused(w Writer, now time.Time) {
	all := &m.writers
	all.mu.Lock()
	defer all.mu.Unlock()
	all.refused++
	if all.seen == nil {
		all.seen = make(map[Writer]attempts)
	}
	if now.Sub(all.pruned) > time.Minute {
		maps.DeleteFunc(all.seen, func(_ Writer, a attempts) bool { return now.Sub(a.last) > writersFor })
		all.pruned = now
	}
	w.ClientID = strings.Clone(w.ClientID[:min(len(w.ClientID), maxClientID)])
	if a, known := all.seen[w]; known || len(all.seen) < maxWriters {
		all.seen[w] = attempts{a.count + 1, now}
	}
}

// RefusedWrites returns how many writes to copies this broker has refused since its start.
func (m *Manager) RefusedWrites() int64 {
	m.writers.mu.Lock()
	defer m.writers.mu.Unlock()
	return m.writers.refused
}

// Writers returns the clients that have tried to write to the copies of a link lately, by topic.
func (m *Manager) Writers(link string, now time.Time) (list []wire.DescribeConfigsResponseWriters) {
	m.writers.mu.Lock()
	defer m.writers.mu.Unlock()
	for w, a := range m.writers.seen {
		if age := now.Sub(a.last); w.Link == link && age <= writersFor {
			list = append(list, wire.DescribeConfigsResponseWriters{
				Topic: w.Topic, ClientID: w.ClientID, Principal: w.Principal, Host: w.Host, Requests: a.count, LastMs: age.Milliseconds()})
		}
	}
	slices.SortFunc(list, func(a, b wire.DescribeConfigsResponseWriters) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.ClientID, b.ClientID),
			cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host))
	})
	return list
}
