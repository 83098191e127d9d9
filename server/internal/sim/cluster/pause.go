package cluster

import "time"

// pause is what waits for a process that is stopped, as by SIGSTOP or the migration of a virtual machine.
type pause struct {
	messages, timers []func()
}

// pause stops the process of a node for a while.
func (w *world) pause(n *node, d time.Duration) {
	if n.step == nil || n.paused != nil {
		return
	}
	p := new(pause)
	n.paused = p
	w.report.Pauses++
	w.note("controller %d pauses for %v", n.id, d.Round(time.Millisecond))
	w.after(d, func() {
		if n.paused == p {
			w.resume(n)
		}
	})
}

// resume continues a paused process. It may look at the clock before or after it reads its sockets.
func (w *world) resume(n *node) {
	p := n.paused
	if p == nil {
		return
	}
	n.paused = nil
	if w.one(2) {
		w.turn(n)
	}
	for _, receive := range p.messages {
		receive()
	}
	w.turn(n)
	for _, do := range p.timers {
		w.later(n, 0, do)
	}
}

// runs reports whether the process of a node is neither down nor paused.
func (n *node) runs() bool { return n.step != nil && n.paused == nil }
