package watch

import (
	"context"
	"fmt"
	"hash/crc32"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/observe"
)

// WatchStart watches the node's startup until the function that it returns is called.
func (f *Watcher) WatchStart() (end func()) {
	return f.Board.Add(finding.Source{Name: "the start", Check: func(_ context.Context, r *finding.Round) error {
		step, position := f.startWait()
		r.Due(finding.NodeStartStalled, finding.NodeSubject(f.NodeID), position, fmt.Sprintf("the startup of node %d is stalled: %s", f.NodeID, step))
		return nil
	}})
}

// startWait describes the present step. position changes with each step, and while one advances.
func (f *Watcher) startWait() (step string, position int64) {
	n := f.node.Parts()
	step = f.node.StartStep()
	position = int64(crc32.ChecksumIEEE([]byte(step)))
	if replicas := n.Replicas; replicas != nil {
		for _, d := range replicas.WatchDirs() {
			logs, scanned := d.Recovering()
			created, _ := d.Jobs()
			position += scanned + created
			if len(logs) > 0 {
				step += fmt.Sprintf("; it reads %s", d.File(logs[0].String()))
			}
		}
	}
	if n.Stage == observe.Registering && !isClosed(n.Broker.Ready()) {
		what, reached := n.Broker.StartWait(n.Loader.Image().Offset())
		step = "the broker waits for " + what
		position += reached
	}
	if obstacle := n.Obstacle(); obstacle != "" {
		step += "; " + obstacle
	}
	return step, position
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
