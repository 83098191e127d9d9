package controller

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

const upgradeAdvice = "Upgrade all nodes to 0.10.0 first, or stop all nodes"

func TestOnlyPeersFromTheMinimumLevelOnAreAdmitted(t *testing.T) {
	for level := range int16(metadata.OwnLevel + 2) {
		k := tierCluster{newCluster(t, 1, nil)}
		registration := k.registration(1, 1, "")
		var features []wire.ApiVersionsResponseSupportedFeatures
		if level > 0 { // the first releases do not name the feature
			features = append(features, wire.ApiVersionsResponseSupportedFeatures{Name: metadata.MillraceFeature, MaxVersion: level})
			registration.Features = append(registration.Features,
				wire.BrokerRegistrationRequestFeatures{Name: metadata.MillraceFeature, MaxSupportedVersion: level})
		}
		err, refusal := AdmitController(features), k.c.RefuseOldBroker(registration)
		if admitted := level >= 8; (err == nil) != admitted || (refusal == nil) != admitted {
			t.Fatalf("at level %d, a controller gets %v, and a broker %v", level, err, refusal)
		}
		if err != nil {
			k.says(err.Error(), upgradeAdvice)
			k.says(show(refusal), "UNSUPPORTED_VERSION")
			k.says(k.warned.String(), upgradeAdvice)
		}
	}
}

func TestAStoredRegistrationIsRefusedOnlyWhileItsProcessRuns(t *testing.T) {
	k := tierCluster{newCluster(t, 1, nil)}
	k.joinAt(1, metadata.MinPeerLevel-1)
	epoch := k.log.committed.Broker(1).Epoch
	heartbeat := &wire.BrokerHeartbeatRequest{BrokerID: 1, BrokerEpoch: epoch}
	k.says(fmt.Sprint(k.c.RefuseOldBroker(heartbeat)), kafka.StaleBrokerEpoch.String())

	upgraded := k.registration(1, 1, "")
	upgraded.Features = append(upgraded.Features,
		wire.BrokerRegistrationRequestFeatures{Name: metadata.MillraceFeature, MaxSupportedVersion: metadata.OwnLevel})
	if refusal := k.c.RefuseOldBroker(upgraded); refusal != nil {
		t.Errorf("the upgraded broker gets %s", show(refusal))
	}

	k.lose()
	if refusal := k.c.RefuseOldBroker(k.registration(1, 1, "")); refusal != nil {
		t.Errorf("a controller that is not active responds with %s", show(refusal))
	}
}
