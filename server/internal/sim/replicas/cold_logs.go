package replicas

import "time"

// A fetcher opens a cold log in the background, and stores the leader's answer afterwards (fetcher/open.go). Meanwhile the leader may
// change, the replica may be elected, removed or emptied, and the broker may crash.

// scheduleOpening lets the opening of a log take its time. During the faults, some take longer than a failover.
func (n *node) scheduleOpening(open func()) {
	w := n.w
	w.report.Openings++
	takes := w.sideBetween(50*time.Microsecond, 10*time.Millisecond)
	if w.chaos && w.side.IntN(4) == 0 {
		takes = w.sideBetween(10*time.Millisecond, time.Second)
	}
	n.later(takes, func() { w.workers.run(open) })
}

// sometimesUnloadLogs closes the broker's idle logs just before a response arrives. At any other moment, a client of the simulation would
// probably open them first. Runs with RecordsOnly and fixed settings leave it out, so that their known seeds stay valid.
func (n *node) sometimesUnloadLogs() {
	if w := n.w; w.chaos && (!w.RecordsOnly || w.DrawsSettings) && w.side.IntN(30) == 0 {
		w.workers.run(n.m.UnloadIdleLogs)
	}
}
