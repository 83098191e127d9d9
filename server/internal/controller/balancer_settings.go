package controller

import (
	"maps"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// This file declares, reads and validates the configs of the balancer. A broker's balance.State comes from its config
// balance.broker. Open is the normal state, Fill marks a new broker that is to receive its share of replicas, Drain a broker that is
// to be emptied, Hold one to and from which nothing moves, and Demote one that leads only as a last resort.

// The config keys of the balancer, which moves replicas and leaders between brokers. These configs are its only persistent state: a
// new controller continues from them and from the ongoing reassignments.
const (
	BalanceModeKey   = "balance.mode"
	BalanceBrokerKey = "balance.broker"
	balanceRateKey   = "balance.bytes.per.second"
)

func balanceKeys() []config.Key {
	return []config.Key{
		{Name: BalanceModeKey, Extension: true, Type: config.String, Default: config.Value("off"), Valid: config.In("off", "needed", "even"),
			Update: config.ClusterWide, Importance: config.High,
			Doc: "What the balancer reassigns automatically. off: only the replicas of brokers that are being drained. needed: also replicas for " +
				"new brokers, from full disks and for internal topics, and leaders from overloaded brokers. even: also between brokers that are " +
				"merely uneven. A new cluster stores needed, or the value in the controller's file, as the default of all brokers. This setting " +
				"is specific to Millrace."},
		{Name: BalanceBrokerKey, Extension: true, Type: config.String, Valid: config.In("fill", "drain", "hold", "demote"),
			Update: config.PerBroker, Importance: config.Medium,
			Doc: "What the balancer does with one broker. fill: it gets its share of replicas; the controller sets this for a new broker and " +
				"deletes it when done. drain: it is emptied and takes no new replicas. hold: nothing is moved to or from it. demote: it leads " +
				"only as a last resort, and nothing is moved to it. It cannot be set in a file. This setting is specific to Millrace."},
		{Name: balanceRateKey, Extension: true, Type: config.Long, Default: config.Value("67108864"), Valid: config.AtLeast(1),
			Update: config.ClusterWide, Importance: config.Medium,
			Doc: "How many bytes per second a broker sends to replicas that a reassignment adds, and receives for them, until they are in sync. " +
				"With balance.mode=off it applies only while a broker is being drained. This setting is specific to Millrace."},
	}
}

// balanceMode returns the effective balance.mode for the given layers of broker configs, or Off if the value is invalid.
func balanceMode(keys *config.Table, layers []config.Layer) balance.Mode {
	value, _ := keys.Effective(BalanceModeKey, layers...)
	if mode, ok := balance.ParseMode(strings.TrimSpace(value)); ok {
		return mode
	}
	return balance.Off
}

func (v *view) balanceMode() balance.Mode { return balanceMode(v.brokerKeys, v.brokerLayers()) }

// balanceRate returns the effective balance.bytes.per.second for the given layers of broker configs.
func balanceRate(keys *config.Table, layers []config.Layer) int64 {
	for i := range len(layers) + 1 { // skip invalid values, which a release that did not know the key may have stored
		value, _ := keys.Effective(balanceRateKey, layers[i:]...)
		if rate, err := config.ParseInt64(value); err == nil && rate > 0 {
			return rate
		}
	}
	return quota.NoLimit
}

// AddingReplicasThrottle returns a broker's replication throttle, in bytes per second, for replicas that reassignments are adding.
// layers are the broker's configs. There is no limit while the balancer is off and no broker is being drained.
func AddingReplicasThrottle(image *metadata.Image, keys *config.Table, layers []config.Layer) int64 {
	if balanceMode(keys, layers) == balance.Off && !anyBrokerInState(image, balance.Drain) {
		return quota.NoLimit
	}
	return balanceRate(keys, layers)
}

// balanceStateOf returns the value of a broker's config balance.broker, or balance.Open if it is not set.
func balanceStateOf(image *metadata.Image, id int32) balance.State {
	return balanceStateIn(image.Config(kafka.ResourceBroker, nodeName(id)))
}

func balanceStateIn(configs map[string]string) balance.State {
	if state, ok := balance.ParseState(strings.TrimSpace(configs[BalanceBrokerKey])); ok {
		return state
	}
	return balance.Open
}

// anyBrokerInState reports whether any broker, registered or not, has the given value of balance.broker.
func anyBrokerInState(image *metadata.Image, state balance.State) bool {
	for name := range image.ConfigResources(kafka.ResourceBroker) {
		if name != "" && balanceStateIn(image.Config(kafka.ResourceBroker, name)) == state {
			return true
		}
	}
	return false
}

// IsDraining reports whether a broker has balance.broker=drain. Its replicas are then moved away, and it accepts no new ones.
func IsDraining(image *metadata.Image, id int32) bool {
	return balanceStateOf(image, id) == balance.Drain
}

// IsDemoted reports whether an operator has demoted a broker.
func IsDemoted(image *metadata.Image, id int32) bool {
	return balanceStateOf(image, id) == balance.Demote
}

// balanceStateRecord returns the record that sets balance.broker for a broker. The state balance.Open deletes the config.
func balanceStateRecord(id int32, state balance.State) record {
	if state == balance.Open {
		return configRecord(kafka.ResourceBroker, nodeName(id), BalanceBrokerKey, nil)
	}
	return configRecord(kafka.ResourceBroker, nodeName(id), BalanceBrokerKey, config.Value(state.String()))
}

// initialBalanceModeRecords returns the record that stores balance.mode as a cluster-wide config, if none is stored yet. It enables the
// balancer in a cluster that has neither brokers nor topics, and it publishes a mode from the controller's configuration file, which
// the brokers cannot read. In any other cluster the balancer stays off, because an upgrade must not start moving terabytes.
func (v *view) initialBalanceModeRecords() []record {
	mode := v.balanceMode()
	file, inFile := v.static[BalanceModeKey]
	if _, stored := v.image.Config(kafka.ResourceBroker, "")[BalanceModeKey]; stored {
		if inFile && strings.TrimSpace(file) != mode.String() {
			// Verdict: harmless.
			v.log.Warn("the dynamic cluster-wide "+BalanceModeKey+" overrides the one in this node's file (server.properties); "+
				"change it with `millrace cluster balance --mode`", logged.BalanceModeOverridden, "cluster", mode.String(), "file", file)
		}
		return nil
	}
	if !inFile && v.balanceNewCluster && v.image.NumBrokers()+v.image.NumTopics() == 0 {
		mode = balance.Needed
	}
	if mode == balance.Off {
		return nil
	}
	return []record{configRecord(kafka.ResourceBroker, "", BalanceModeKey, config.Value(mode.String()))}
}

// newBrokerRecords returns the record that sets balance.broker when an unregistered broker without replicas registers. If the
// balancer is on and the cluster has partitions, the value is "fill", which makes the balancer move replicas to the broker.
// Otherwise any old value is deleted.
func (v *view) newBrokerRecords(id int32) []record {
	if v.index.hasReplicas(id) {
		return nil
	}
	state := balance.Open
	if v.balanceMode() != balance.Off && v.image.NumPartitions() > 0 {
		state = balance.Fill
	}
	if balanceStateOf(v.image, id) == state {
		return nil
	}
	return []record{balanceStateRecord(id, state)}
}

// removedBrokerRecords returns the record that deletes balance.broker when a broker is unregistered. A draining broker that still has
// replicas keeps the config, so that the drain continues.
func (v *view) removedBrokerRecords(id int32) []record {
	if state := balanceStateOf(v.image, id); state == balance.Open || state == balance.Drain && v.index.hasReplicas(id) {
		return nil
	}
	return []record{balanceStateRecord(id, balance.Open)}
}

// changesOnlyBrokerState reports whether a config change affects only balance.broker. Any broker may forward such a change, because
// the broker that it concerns may be down.
func changesOnlyBrokerState(old, wanted map[string]string, requestKeys []string) bool {
	others := func(m map[string]string) map[string]string {
		m = maps.Clone(m)
		delete(m, BalanceBrokerKey)
		return m
	}
	return len(requestKeys) == 1 && requestKeys[0] == BalanceBrokerKey && maps.Equal(others(old), others(wanted))
}

// checkBalance validates the changed balancer configs of one broker, or the cluster-wide ones if id is NoNode. The controller
// itself uses these configs, so it validates them regardless of the listener at which the request arrived.
func (v *view) checkBalance(id int32, old, wanted map[string]string) error {
	for _, key := range []string{BalanceModeKey, BalanceBrokerKey, balanceRateKey} {
		value, set := wanted[key]
		k, known := v.brokerKeys.Lookup(key)
		if before, was := old[key]; !known || !set || was && before == value {
			continue
		}
		switch err := k.Check(value); {
		case err != nil:
			return kafka.InvalidRequest.Errorf("%v", err)
		case key == BalanceModeKey && id != kafka.NoNode:
			return kafka.InvalidRequest.Errorf("%s is set for the cluster; for one broker there is %s", key, BalanceBrokerKey)
		case key == BalanceBrokerKey && (id == kafka.NoNode || v.image.Broker(id) == nil && !v.index.hasReplicas(id)):
			return kafka.InvalidRequest.Errorf("%s is set for one broker, which is registered or has replicas", key)
		}
	}
	if balanceStateIn(wanted) == balance.Drain && balanceStateIn(old) != balance.Drain {
		return v.checkDrain(id)
	}
	return nil
}

// checkDrain rejects the drain of a broker if it could never finish. Drains that the same request has already started are taken into
// account.
func (v *view) checkDrain(id int32) error {
	if v.drainModel == nil {
		model := v.balancerSnapshot().cluster()
		v.drainModel = &model
	}
	if err := balance.CheckDrain(*v.drainModel, id); err != nil {
		return kafka.InvalidRequest.Errorf("%v", err)
	}
	for i := range v.drainModel.Brokers {
		if b := &v.drainModel.Brokers[i]; b.ID == id {
			b.State = balance.Drain
		}
	}
	return nil
}
