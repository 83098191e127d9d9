package watch

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// checkConnections reports the listeners that accept no connection, and the running nodes that this one cannot connect to.
func (f *Watcher) checkConnections(_ context.Context, r *finding.Round) error {
	n := f.node.Parts()
	if text := connectionLimit(n); text != "" {
		r.See(finding.NodeConnectionLimit, finding.NodeSubject(n.NodeID), text)
	}
	see := func(role string, failure peer.Failure) {
		subject := finding.NodeSubject(n.NodeID) + "/" + finding.Subject("peer", strconv.Itoa(int(failure.Node)))
		r.See(finding.NodePeerUnreachable, subject,
			fmt.Sprintf("node %d cannot connect to %s %d at %s: %s", n.NodeID, role, failure.Node, failure.At, cause(failure.Err)))
	}
	for _, failure := range n.Controllers.Failures() {
		if failure.Rejected && failure.Node >= 0 { // node.down and quorum.no_leader report a controller that does not answer
			see("controller", failure)
		}
	}
	// A dedicated controller need not reach the brokers. Without a leader, the metadata does not say which brokers are running.
	if leader, _ := n.Quorum.Leader(); !n.IsBroker || leader == kafka.NoNode {
		return nil
	}
	for _, failure := range n.Brokers.Failures() {
		if b := n.Loader.Image().Broker(failure.Node); b != nil && !b.Fenced {
			see("broker", failure)
		}
	}
	return nil
}

// refusalRetention is how long a refused request is reported.
const refusalRetention = 10 * time.Minute

// checkClients reports the clients whose request versions the broker could not serve.
func (f *Watcher) checkClients(_ context.Context, r *finding.Round) error {
	n := f.node.Parts()
	for _, c := range n.Census.Refusals(time.Now().Add(-refusalRetention)) {
		r.See(finding.NodeClientRefused, finding.NodeSubject(n.NodeID)+"/"+finding.Subject("client", cmp.Or(c.ClientID, "-")),
			fmt.Sprintf("node %d has refused a request of the client %q (%s at %s): %s", n.NodeID, c.ClientID, c.Principal, c.Host, c.Reason))
	}
	return nil
}

// connectionLimit describes the first listener that is at its limit, or returns "".
func connectionLimit(n *observe.Parts) string {
	for _, l := range n.Listeners {
		if s, saturated := l.Saturation(); saturated {
			return fmt.Sprintf("the listener %s of node %d accepts no more connections: %d are open, %d of them from %s; the limit is %s",
				l.Name(), n.NodeID, s.Open, s.OfBusiest, s.Busiest, s.Limit)
		}
	}
	return ""
}
