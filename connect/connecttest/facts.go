package connecttest

import (
	"context"
	"maps"
	"sync"
)

// Facts is a [connect.FactStore] in memory. It survives crashes. To test a reset or a new configuration, give the Facts of one [Source]
// or [Sink] to the next before its task opens.
type Facts struct {
	mu  sync.Mutex
	all map[factScope]map[string]string
}

type factScope struct{ kind, system string }

// LoadFacts implements [connect.FactStore].
func (f *Facts) LoadFacts(_ context.Context, kind, system string) (map[string]string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.all[factScope{kind, system}]), nil
}

// StoreFact implements [connect.FactStore].
func (f *Facts) StoreFact(_ context.Context, kind, system, subject, text string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	scope := factScope{kind, system}
	if text == "" {
		delete(f.all[scope], subject)
		return nil
	}
	if f.all == nil {
		f.all = map[factScope]map[string]string{}
	}
	if f.all[scope] == nil {
		f.all[scope] = map[string]string{}
	}
	f.all[scope][subject] = text
	return nil
}
