package server

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// limits has the state for applying connection limits. A limit may name a host, whose addresses are looked up in the background, so that no
// metadata publisher waits for DNS. A limit on a host applies as soon as its address is known. If a later lookup fails, the last known
// address stays.
type limits struct {
	clustered bool       // see Config.clustered
	limiting  sync.Mutex // held while limits are read and set, so that the newest stay
	// encrypted are the TLS settings of the listeners. They are complete before the metadata is loaded.
	encrypted []*login.TLS
	addresses struct {
		*refresher
		known map[string][]netip.Addr // under limiting
	}
}

// lookupTimeout is the total timeout for resolving the host names.
const lookupTimeout = 2 * time.Second

// limitConnections is a metadata.Publisher: the limits and TLS settings of connections (KIP-226) and the quotas of clients may change
// while the node runs.
func (n *node) limitConnections(image *metadata.Image, delta *metadata.Delta) {
	if delta.QuotasChanged() || delta.Base().Offset() < 0 {
		n.ofBroker.Rates.Set(quotasOf(image))
	}
	for r := range delta.ChangedConfigs() {
		if r.Type == kafka.ResourceBroker && (r.Name == "" || r.Name == strconv.Itoa(int(n.nodeID))) {
			for _, tls := range n.encrypted {
				tls.SettingsChanged()
			}
			if n.setLimits() {
				n.addresses.changed()
			}
			return
		}
	}
}

// quotasOf converts the client quotas of an image to the limits that package quota enforces.
func quotasOf(image *metadata.Image) (limits []quota.Limit) {
	for q := range image.Quotas() {
		limit := quota.Limit{}
		for _, part := range q.Entity {
			name := new(string) // the default has none
			if part.Name != nil {
				name = part.Name
			}
			switch part.Type {
			case "user":
				limit.User = name
			case "client-id":
				limit.Client = name
			case "ip":
				limit.IP = name
			}
		}
		for key, value := range q.Values {
			var known bool
			if limit.Kind, known = quota.KindOf(key); known {
				limit.Value = value
				limits = append(limits, limit)
			}
		}
	}
	return limits
}

// setLimits has the limits hold that the newest image says, and reports whether these name hosts.
func (n *node) setLimits() (names bool) {
	n.limiting.Lock()
	defer n.limiting.Unlock()
	limits, _ := n.parseLimits(func(host string) ([]netip.Addr, error) {
		names = true
		return n.addresses.known[host], nil
	})
	ofController, ofBroker := max(ownDescriptors().connections-n.spare, 16), 0
	if n.broker != nil { // the controller's listeners are for the nodes of the cluster then
		ofBroker = ofController - controllerShare(ofController, n.clustered)
		ofController -= ofBroker
	}
	n.ofBroker.Set(within(limits, ofBroker))
	n.ofController.Set(within(limits, ofController))
	return names
}

// within has limits allow no more connections than there are descriptors for.
func within(limits listener.Limits, descriptors int) listener.Limits {
	if descriptors < limits.Connections {
		limits.Connections, limits.Why = descriptors, "the descriptors that the process may have (ulimit -n)"
	}
	return limits
}

// lookUp finds the addresses of the hosts that limits name, and has the limits hold.
func (n *node) lookUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found := map[string][]netip.Addr{}
	_, err := n.parseLimits(func(host string) (ips []netip.Addr, err error) {
		ips, err = resolve(ctx, host)
		found[host] = ips
		return ips, err
	})
	if err != nil && ctx.Err() != context.Canceled {
		// Verdict: harmless.
		n.log.Warn("a connection limit cannot be applied; check max.connections.per.ip.overrides", logged.ConnectionLimitNotApplied, "err", err)
	}
	n.limiting.Lock()
	for host, ips := range found {
		if len(ips) == 0 {
			found[host] = n.addresses.known[host]
		}
	}
	n.addresses.known = found
	n.limiting.Unlock()
	n.setLimits()
}

// resolve looks a name up; tests have name servers of their own.
var resolve = func(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// parseLimits reads the limits of the newest image; names says what is known of hosts that are named.
func (n *node) parseLimits(names func(host string) ([]netip.Addr, error)) (listener.Limits, error) {
	layers := n.layers(n.loader.Image())
	return listener.ParseLimits(func(key string) (string, bool) { return n.brokerKeys.Effective(key, layers...) }, n.names, func(host string) ([]netip.Addr, error) {
		if ip, is := listener.Address(host); is {
			return []netip.Addr{ip}, nil
		}
		return names(host)
	})
}
