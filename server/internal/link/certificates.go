package link

import (
	"maps"

	"github.com/millrace-io/millrace/server/internal/login"
)

// TLS returns the TLS settings of this broker's connections to sources, by link.
func (m *Manager) TLS() map[string]*login.TLS {
	m.mu.Lock()
	sources := maps.Clone(m.sources)
	m.mu.Unlock()
	all := make(map[string]*login.TLS)
	for name, s := range sources {
		if entry, err := s.currentEntry(); err == nil && entry.TLS() != nil { // the next connection reports the error
			all[name] = entry.TLS()
		}
	}
	return all
}
