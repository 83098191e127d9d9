package replica

import "sync"

// batcher calls a function for the items that were added: one call at a time, with all that have come meanwhile. It has no goroutine while
// it has no items.
type batcher[T any] struct {
	manager *Manager
	do      func([]T)

	mu      sync.Mutex // guards memory only, and is taken last, except for Manager.workMu
	pending []T
	running bool
}

func (b *batcher[T]) init(m *Manager, do func([]T)) { b.manager, b.do = m, do }

// add adds an item. It is dropped if the manager is closed.
func (b *batcher[T]) add(item T) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running = b.running || b.manager.spawn(b.run); b.running {
		b.pending = append(b.pending, item)
	}
}

func (b *batcher[T]) run() {
	for {
		b.mu.Lock()
		items := b.pending
		b.pending = nil
		b.running = len(items) > 0 && b.manager.ctx.Err() == nil
		running := b.running
		b.mu.Unlock()
		if !running {
			return
		}
		b.do(items)
	}
}

// spawn runs f on a goroutine that Close waits for. It returns false if the manager is closed.
func (m *Manager) spawn(f func()) bool {
	m.workMu.Lock()
	defer m.workMu.Unlock()
	switch {
	case m.closed:
		return false
	case m.simulation != nil:
		m.simulation.After(0, f)
	default:
		m.work.Go(f)
	}
	return true
}
