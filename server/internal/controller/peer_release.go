package controller

import (
	"cmp"
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file keeps running nodes of old releases out of the cluster, so no other code has to work with them. A node connects to no such
// controller, and the active controller serves no such broker. A stored registration is never refused, because after a restart of all
// nodes it is that of a process which has ended. Neither is the source of a link, which is another cluster.

// checkPeerLevel refuses a running node by the highest level of metadata.MillraceFeature that it supports.
func checkPeerLevel(level int16) error {
	if level >= metadata.MinPeerLevel {
		return nil
	}
	return fmt.Errorf("it runs Millrace 0.9.0 or earlier, which cannot be in one cluster with this release (it supports %s %d, and %d is "+
		"required). Upgrade all nodes to 0.10.0 first, or stop all nodes and then start them with this release; see "+
		"docs/start/install.md#upgrades", metadata.MillraceFeature, level, metadata.MinPeerLevel)
}

// registeredLevel returns the highest level of metadata.MillraceFeature that a registering broker supports.
func registeredLevel(r *wire.BrokerRegistrationRequest) int16 {
	for _, f := range r.Features {
		if f.Name == metadata.MillraceFeature {
			return f.MaxSupportedVersion
		}
	}
	return 0
}

// AdmitController is peer.Options.Admit for the connections to controllers.
func AdmitController(features []wire.ApiVersionsResponseSupportedFeatures) error {
	for _, f := range features {
		if f.Name == metadata.MillraceFeature {
			return checkPeerLevel(f.MaxVersion)
		}
	}
	return checkPeerLevel(0)
}

// RefuseOldBroker returns the active controller's response to a request of a broker whose release is not supported, or nil if the
// request goes on to Decide. A broker that has outlived the upgrade of the controllers is told to register again, and exits when that
// is refused.
func (c *Controller) RefuseOldBroker(request wire.Message) wire.Message {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activateIfPending()
	if c.active == nil { // the active controller may be of the broker's release
		return nil
	}
	switch r := request.(type) {
	case *wire.BrokerRegistrationRequest:
		if err := cmp.Or(checkPeerLevel(registeredLevel(r)), checkContractsLevel(c.active.image, registeredLevel(r))); err != nil {
			// Verdict: harmless.
			c.log.Warn("the controller rejected a broker registration, because the broker's release is not supported", logged.RegistrationRejected,
				"broker", r.BrokerID, "reason", err)
			return &wire.BrokerRegistrationResponse{ErrorCode: kafka.UnsupportedVersion, BrokerEpoch: -1}
		}
	case *wire.BrokerHeartbeatRequest:
		b := c.active.image.Broker(r.BrokerID)
		if b != nil && b.Epoch == r.BrokerEpoch && checkPeerLevel(b.Features[metadata.MillraceFeature].Max) != nil {
			return &wire.BrokerHeartbeatResponse{ErrorCode: kafka.StaleBrokerEpoch, IsFenced: true}
		}
	}
	return nil
}
