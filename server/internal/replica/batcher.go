package replica

import "sync"

// batcher passes queued items to a function in batches. Only one call runs at a time, and the next call gets all items that were
// added in the meantime. A batcher has no goroutine while its queue is empty.
type batcher[T any] struct {
	manager *Manager
	do      func([]T)

	mu      sync.Mutex // guards pending and running; only Manager.workMu may be taken while it is held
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
