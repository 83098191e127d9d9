package worker

import (
	"context"
	"net"
	"net/url"
	"time"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

func init() { reloadEvery = 20 * time.Millisecond }

// Opened is what a worker logs at its start if its REST API listens there.
func (w *Worker) Opened(scheme string, admin bool, listener net.Listener) string {
	if admin {
		return w.opened(nil) // of another list
	}
	return w.opened([]*httpserver.Address{{URL: &url.URL{Scheme: scheme}, Listener: listener}})
}

// Builtin returns the classes that every worker has.
var Builtin = builtin

// LimitChanged reports whether a source starts again after a record that was too large.
var LimitChanged = limitChanged

// Settings is the table of a worker's own settings.
var Settings = settings

// HasConsumedAll reports whether `capture verify` would stop waiting for a sink of one topic.
func HasConsumedAll(ctx context.Context, w *Worker, sink string, props map[string]string) (bool, error) {
	a := &api{w}
	admin, err := a.sinkAdmin(props)
	if err != nil {
		return false, err
	}
	defer admin.Close()
	p := verifyKafka{api: a, admin: admin, group: groupOf(sink, props), sinkProps: props}
	ends, err := p.Ends(ctx, props["topics"])
	if err != nil {
		return false, err
	}
	return p.Consumed(ctx, props["topics"], ends)
}

// RaisesAlert reports whether an obstacle of a task is a finding.
var RaisesAlert = raisesAlert

// AsServed applies to Handler the limits that Serve applies to its listeners.
func (w *Worker) AsServed() { w.localOnly = w.servesLocalOnly() }
