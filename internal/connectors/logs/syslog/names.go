package syslog

import (
	"strings"
	"sync"
)

// A source caches at most maxNames host names, and runs at most maxLookups DNS lookups at a time.
const maxNames, maxLookups = 1 << 16, 64

// names caches the reverse DNS names of senders.
type names struct {
	mu      sync.Mutex
	of      map[string]string // by address
	lookups int
}

// get returns the name of a sender, or else its address. If resolve is true, the caller looks the name up and calls store.
func (n *names) get(address string) (name string, resolve bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if name, known := n.of[address]; known {
		return name, false
	}
	if n.lookups == maxLookups {
		return address, false
	}
	if n.of == nil {
		n.of = map[string]string{}
	}
	for other := range n.of {
		if len(n.of) < maxNames {
			break
		}
		delete(n.of, other)
	}
	n.of[address] = address
	n.lookups++
	return address, true
}

func (n *names) store(address string, found []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lookups--; len(found) > 0 {
		n.of[address] = strings.TrimSuffix(found[0], ".")
	}
}
