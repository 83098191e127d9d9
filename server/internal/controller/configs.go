package controller

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/internal/work"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file handles AlterConfigs and IncrementalAlterConfigs. In its functions, old are the current configs of a resource, wanted
// are all configs that the resource will have after the change, and requestKeys are the keys that appear in the request. A link
// (kafka.ResourceLink) replicates topics from another cluster, and is stored as a config resource (links.go).

// Operations of IncrementalAlterConfigs (KIP-339).
const (
	opSet      int8 = 0
	opDelete   int8 = 1
	opAppend   int8 = 2
	opSubtract int8 = 3
)

type configResource struct {
	kind kafka.ResourceType
	name string
}

// alterConfigs handles AlterConfigs, which replaces all configs of a resource with those in the request.
func (v *view) alterConfigs(caller Caller, r *wire.AlterConfigsRequest) (decision, error) {
	response := &wire.AlterConfigsResponse{}
	count := make(map[configResource]int)
	for _, a := range r.Resources {
		count[configResource{kafka.ResourceType(a.ResourceType), a.ResourceName}]++
	}
	var records []record
	settings, policies := 0, v.newPolicyAdmission()
	for _, a := range r.Resources {
		resource := configResource{kafka.ResourceType(a.ResourceType), a.ResourceName}
		keys := make([]string, len(a.Configs))
		nullKey := ""
		wanted := make(map[string]string, len(a.Configs))
		for i, c := range a.Configs {
			keys[i] = c.Name
			if c.Value == nil {
				nullKey = c.Name
				delete(wanted, c.Name)
			} else {
				wanted[c.Name] = *c.Value
			}
		}
		if hasResult(caller, count, resource) {
			continue
		}
		changed, err := func() ([]record, error) {
			if err := checkAlteration(caller, resource, count[resource], keys, nullKey); err != nil {
				return nil, err
			}
			switch resource.kind {
			case kafka.ResourceBrokerLogger, kafka.ResourceLink:
				return nil, kafka.InvalidRequest.Errorf("resources of type %d are not altered by AlterConfigs", a.ResourceType)
			case kafka.ResourceTopic:
				keepLinkConfigs(v.image.Config(resource.kind, resource.name), wanted)
			}
			return v.alterResource(caller, resource, wanted, keys)
		}()
		if err == nil && resource.kind == kafka.ResourceTopic {
			changed, err = policies.admit(resource.name, changed)
		}
		markHasResult(caller, count, resource)
		if settings += countConfigRecords(changed); settings > maxRecordsPerRequest {
			return decision{}, tooManyRecords
		}
		records = append(records, changed...)
		response.Responses = append(response.Responses, wire.AlterConfigsResponseResponses{
			ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err), ResourceType: a.ResourceType, ResourceName: a.ResourceName})
	}
	if r.ValidateOnly {
		records = nil
	}
	return decision{records: records, response: response}, nil
}

// countConfigRecords counts the records that maxRecordsPerRequest applies to. It skips PartitionRecords: promoting a linked topic
// (making a replicated copy writable) writes one for each partition, and must work however many partitions the topic has.
func countConfigRecords(records []record) (n int) {
	for _, r := range records {
		if _, partition := r.message.(*wire.PartitionRecord); !partition {
			n++
		}
	}
	return n
}

// hasResult reports whether the response already has a result for a resource that the request names more than once. A broker
// returns one result for each occurrence, and a controller that receives the request directly returns only one.
func hasResult(caller Caller, count map[configResource]int, resource configResource) bool {
	return !caller.ViaBroker && count[resource] == 0
}

// markHasResult records that the response has a result for a resource; see hasResult.
func markHasResult(caller Caller, count map[configResource]int, resource configResource) {
	if !caller.ViaBroker {
		count[resource] = 0
	}
}

// incrementalAlterConfigs handles IncrementalAlterConfigs, which sets, deletes, appends to or subtracts from single keys (KIP-339).
func (v *view) incrementalAlterConfigs(caller Caller, r *wire.IncrementalAlterConfigsRequest) (decision, error) {
	response := &wire.IncrementalAlterConfigsResponse{}
	count := make(map[configResource]int)
	for _, a := range r.Resources {
		count[configResource{kafka.ResourceType(a.ResourceType), a.ResourceName}]++
	}
	var records []record
	settings, policies := 0, v.newPolicyAdmission()
	for _, a := range r.Resources {
		resource := configResource{kafka.ResourceType(a.ResourceType), a.ResourceName}
		if hasResult(caller, count, resource) {
			continue
		}
		changed, err := v.alterIncrementally(caller, resource, count[resource], a.Configs)
		if err == nil && resource.kind == kafka.ResourceTopic {
			changed, err = policies.admit(resource.name, changed)
		}
		markHasResult(caller, count, resource)
		n := countConfigRecords(changed)
		if resource.kind == kafka.ResourceLink { // one key can delete or pause a link, which writes a record for each of its topics
			n = min(n, len(a.Configs))
		}
		if settings += n; settings > maxRecordsPerRequest {
			return decision{}, tooManyRecords
		}
		records = append(records, changed...)
		response.Responses = append(response.Responses, wire.IncrementalAlterConfigsResponseResponses{
			ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err), ResourceType: a.ResourceType, ResourceName: a.ResourceName})
	}
	if r.ValidateOnly {
		records = nil
	}
	return decision{records: records, response: response}, nil
}

// alterIncrementally returns the records that apply a request's operations to one resource. occurrences is how often the request
// names the resource.
func (v *view) alterIncrementally(caller Caller, resource configResource, occurrences int, operations []wire.IncrementalAlterConfigsRequestConfigs) ([]record, error) {
	keys := make([]string, len(operations))
	nullKey := ""
	for i, o := range operations {
		keys[i] = o.Name
		if o.Value == nil && o.ConfigOperation != opDelete {
			nullKey = o.Name
		}
	}
	if err := checkAlteration(caller, resource, occurrences, keys, nullKey); err != nil {
		return nil, err
	}
	if resource.kind == kafka.ResourceBrokerLogger {
		return nil, kafka.InvalidRequest.Errorf("levels of loggers belong to one node and are not altered through the controller")
	}
	wanted := make(map[string]string)
	for key, value := range v.image.Config(resource.kind, resource.name) {
		wanted[key] = value
	}
	last := make(map[string]int, len(operations))
	for i, key := range keys {
		last[key] = i
	}
	for i, o := range operations {
		if i < last[o.Name] {
			continue // in a request that is sent directly to a controller, the last operation on a key wins
		}
		switch o.ConfigOperation {
		case opSet:
			if o.Value == nil {
				delete(wanted, o.Name)
				continue
			}
			wanted[o.Name] = *o.Value
		case opDelete:
			delete(wanted, o.Name)
		case opAppend, opSubtract:
			value, err := v.alteredValue(resource.kind, wanted, o)
			if err != nil {
				return nil, err
			}
			wanted[o.Name] = value
		default:
			return nil, kafka.UnknownServerError // Kafka returns this error for an unknown operation
		}
	}
	return v.alterResource(caller, resource, wanted, keys)
}

// alteredValue returns the value of a list config after an APPEND or SUBTRACT operation.
func (v *view) alteredValue(kind kafka.ResourceType, configs map[string]string, o wire.IncrementalAlterConfigsRequestConfigs) (string, error) {
	verb := "append to"
	if o.ConfigOperation == opSubtract {
		verb = "subtract from"
	}
	if o.Value == nil {
		return "", kafka.InvalidRequest.Errorf("there is nothing to %s %s", verb, o.Name)
	}
	table := v.tableOf(kind)
	k, known := table.Lookup(o.Name)
	if !known && kind == kafka.ResourceBroker {
		return "", kafka.InvalidConfig.Errorf("cannot %s %s: %v", verb, o.Name, table.Unknown(o.Name))
	}
	if !known || k.Type != config.List {
		return "", kafka.InvalidConfig.Errorf("cannot %s %s: it is not a list", verb, o.Name)
	}
	current, set := configs[o.Name]
	if !set && k.Default != nil {
		current = *k.Default
	}
	value := alteredList(current, *o.Value, o.ConfigOperation == opSubtract)
	if len(value) > math.MaxInt16 {
		return "", kafka.InvalidConfig.Errorf("cannot %s %s: it would be longer than a value can be, %d bytes", verb, o.Name, math.MaxInt16)
	}
	return value, nil
}

// alteredList appends to a comma-separated list the elements that it lacks. With subtract, it instead removes the first occurrence
// of each element.
func alteredList(list, elements string, subtract bool) string {
	var altered []string
	change := strings.Split(strings.TrimRight(elements, ","), ",")
	has, toRemove := make(map[string]bool), make(map[string]int)
	if subtract {
		for _, e := range change {
			toRemove[e]++
		}
		change = nil
	}
	for _, e := range strings.Split(list, ",") {
		switch {
		case e == "":
		case toRemove[e] > 0:
			toRemove[e]--
		default:
			altered, has[e] = append(altered, e), true
		}
	}
	for _, e := range change {
		if !has[e] {
			altered, has[e] = append(altered, e), true
		}
	}
	return strings.Join(altered, ",")
}

// checkAlteration validates the structure of a config change for one resource. occurrences is how often the request names the
// resource, and nullKey is a key whose value is null, or "". Brokers check much of this before they forward a request, but a client
// may also send the request directly to a controller (KIP-919).
func checkAlteration(caller Caller, resource configResource, occurrences int, keys []string, nullKey string) error {
	known := false
	switch resource.kind {
	case kafka.ResourceTopic, kafka.ResourceBroker, kafka.ResourceBrokerLogger, kafka.ResourceClientMetrics, kafka.ResourceGroup, kafka.ResourceLink:
		known = true
	}
	switch {
	case !known && !caller.ViaBroker:
		return kafka.UnsupportedVersion.Errorf("unknown resource type %d", int8(resource.kind))
	case occurrences > 1:
		return kafka.InvalidRequest.Errorf("the request names the resource more than once")
	case caller.ViaBroker && hasDuplicates(keys):
		return kafka.InvalidRequest.Errorf("the request names a key more than once")
	case caller.ViaBroker && nullKey != "":
		return kafka.InvalidRequest.Errorf("the value of %s must not be null", nullKey)
	case !known:
		return kafka.InvalidRequest.Errorf("resources of type %d have no configs", int8(resource.kind))
	}
	return nil
}

func hasDuplicates(keys []string) bool {
	seen := make(map[string]bool, len(keys))
	for _, k := range keys {
		if seen[k] {
			return true
		}
		seen[k] = true
	}
	return false
}

func (v *view) tableOf(kind kafka.ResourceType) *config.Table {
	switch kind {
	case kafka.ResourceTopic:
		return v.topicKeys
	case kafka.ResourceGroup:
		return v.groupKeys
	case kafka.ResourceClientMetrics:
		return v.clientMetricsKeys
	case kafka.ResourceLink:
		return v.linkKeys
	}
	return v.brokerKeys
}

// alterResource validates the wanted configs of a resource, and returns the records that replace its current configs with them.
// requestKeys are the keys that appear in the request.
func (v *view) alterResource(caller Caller, resource configResource, wanted map[string]string, requestKeys []string) ([]record, error) {
	if resource.kind == kafka.ResourceLink {
		return v.alterLink(resource.name, wanted, requestKeys)
	}
	old := v.image.Config(resource.kind, resource.name)
	err := v.checkConfigs(caller, resource, old, wanted, requestKeys)
	var records, after []record
	if err == nil && resource.kind == kafka.ResourceTopic {
		records, after, err = v.alterTopic(v.image.Topic(resource.name), old, wanted)
	}
	if err != nil {
		return nil, err
	}
	isNamed := make(map[string]bool, len(requestKeys))
	for _, key := range requestKeys {
		isNamed[key] = true
	}
	minISR := false
	for key, value := range sorted(wanted) {
		before, was := old[key]
		// A broker reloads the file that a config names, such as a key store, even if the value is unchanged. So the
		// record is rewritten.
		again := resource.kind == kafka.ResourceBroker && isNamed[key]
		if was && before == value && !again {
			continue
		}
		records = append(records, configRecord(resource.kind, resource.name, key, &value))
		minISR = minISR || key == "min.insync.replicas"
	}
	for key := range sorted(old) {
		if _, stays := wanted[key]; !stays {
			records = append(records, configRecord(resource.kind, resource.name, key, nil))
			minISR = minISR || key == "min.insync.replicas"
		}
	}
	records = append(records, after...)
	if minISR && v.elrEnabled() {
		// The eligible leader replicas (ELR) were determined under the old min.insync.replicas, so they must be cleared.
		switch {
		case resource.kind == kafka.ResourceTopic && v.hasELR(resource.name):
			records = append(records, record{&wire.ClearElrRecord{TopicName: resource.name}, 0})
			records = append(records, v.restoreLeaderlessELR(v.image.Topic(resource.name))...)
		case resource.kind == kafka.ResourceBroker && resource.name == "":
			records = append(records, record{&wire.ClearElrRecord{}, 0})
			for t := range v.image.Topics() {
				records = append(records, v.restoreLeaderlessELR(t)...)
			}
		}
	}
	return records, nil
}

// alterTopic adds the keys that the controller maintains for tiered storage and for links (replication from another cluster) to the
// wanted configs of a topic. It returns the records that must precede the topic's ConfigRecords, and those that must follow them.
func (v *view) alterTopic(t *metadata.Topic, old, wanted map[string]string) (before, after []record, err error) {
	levelRecords, err := v.countTierPeriod(t.Name, old, wanted)
	if err != nil {
		return nil, nil, err
	}
	raised := *v
	if len(levelRecords) > 0 { // applyLinkConfigChange must see the raised feature level, or it could finalize a lower one
		raised.image = v.imageWith(levelRecords)
	}
	before, after, err = raised.applyLinkConfigChange(t, old, wanted)
	return append(levelRecords, before...), after, err
}

// restoreLeaderlessELR returns the records that undo a ClearElrRecord for the leaderless partitions of a topic. Such a partition commits
// nothing, so its eligible leader replicas lack no committed record under any min.insync.replicas. Without them, only an unclean
// election could give the partition a leader again.
func (v *view) restoreLeaderlessELR(t *metadata.Topic) (records []record) {
	for i, p := range t.Partitions {
		if p.Leader != kafka.NoNode || len(p.ELR)+len(p.LastKnownELR) == 0 {
			continue
		}
		change := &wire.PartitionChangeRecord{}
		change.SetDefaults()
		change.TopicID, change.PartitionID = t.ID, int32(i)
		change.EligibleLeaderReplicas, change.LastKnownElr = notNil(p.ELR), notNil(p.LastKnownELR)
		records = append(records, record{change, v.partitionVersion()})
	}
	return records
}

func (v *view) hasELR(topic string) bool {
	t := v.image.Topic(topic)
	return t != nil && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.ELR)+len(p.LastKnownELR) > 0 })
}

// checkConfigs validates the complete set of configs that a resource will have.
func (v *view) checkConfigs(caller Caller, resource configResource, old, wanted map[string]string, requestKeys []string) error {
	switch resource.kind {
	case kafka.ResourceTopic:
		if resource.name == "" {
			return kafka.InvalidRequest.Errorf("topics have no default resource; name a topic")
		}
		if err := kafka.CheckTopicName(resource.name); err != nil {
			return kafka.InvalidTopicException.Errorf("%v", err)
		}
		if err := v.checkTopicConfigs(wanted, old); err != nil {
			return err
		}
		if v.image.Topic(resource.name) == nil {
			return kafka.UnknownTopicOrPartition.Errorf("there is no topic %q", resource.name)
		}
		return nil
	case kafka.ResourceBroker:
		if err := v.checkPolicies(resource.name, wanted, requestKeys); err != nil {
			return err
		}
		return v.checkBrokerConfigs(caller, resource.name, old, wanted, requestKeys)
	case kafka.ResourceClientMetrics:
		return v.checkClientMetrics(resource.name, wanted)
	}
	return v.checkGroupConfigs(resource.name, wanted)
}

// checkTopicConfigs validates the complete set of configs that a topic will have. old are its current configs, or nil
// for a new topic.
func (v *view) checkTopicConfigs(wanted, old map[string]string) error {
	for key, value := range sorted(wanted) {
		if before, counted := old[key]; key == metadata.TierPeriodKey && counted && value == before {
			continue
		}
		k, ok := v.topicKeys.Lookup(key)
		if !ok {
			return unknownTopicKey(v.topicKeys, key)
		}
		if err := k.Check(value); err != nil {
			return kafka.InvalidConfig.Errorf("%v", err)
		}
	}
	layers := append([]config.Layer{{Source: config.SourceTopic, Values: wanted}}, v.brokerLayers()...)
	number := func(key string) int64 {
		value, _ := v.topicKeys.Effective(key, layers...)
		n, _ := config.ParseInt64(value)
		return n
	}
	_, hasMin := v.topicKeys.Lookup("min.compaction.lag.ms")
	_, hasMax := v.topicKeys.Lookup("max.compaction.lag.ms")
	if low, high := number("min.compaction.lag.ms"), number("max.compaction.lag.ms"); hasMin && hasMax && low > high {
		return kafka.InvalidConfig.Errorf("min.compaction.lag.ms is %d, which is more than max.compaction.lag.ms, %d", low, high)
	}
	return v.checkTiering(old, func(key string) string {
		value, _ := v.topicKeys.Effective(key, layers...)
		return value
	})
}

// checkTiering validates the tiered storage configs in combination (KIP-405, KIP-950, KIP-1241), with Kafka's error messages. The
// callback effectiveValue returns the value that a key will have, including defaults.
func (v *view) checkTiering(old map[string]string, effectiveValue func(key string) string) error {
	invalid := kafka.InvalidConfig.Errorf
	flag := func(key string) bool {
		b, _ := config.ParseBool(effectiveValue(key))
		return b
	}
	if !flag("remote.storage.enable") {
		if was, _ := config.ParseBool(old["remote.storage.enable"]); was && !flag("remote.log.delete.on.disable") {
			return invalid("It is invalid to disable remote storage without deleting remote data. " +
				"If you want to keep the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. " +
				"If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
		}
		return nil
	}
	if !v.staticBool("remote.log.storage.system.enable", false) {
		return invalid("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.")
	}
	if policy := config.ParseList(effectiveValue("cleanup.policy")); len(policy) > 1 || len(policy) == 1 && policy[0] != "delete" {
		return invalid("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	for _, unit := range []string{"bytes", "ms"} {
		number := func(key string) (string, int64) {
			n, err := config.ParseInt64(effectiveValue(key + unit))
			if err != nil {
				return key + unit, -1
			}
			return key + unit, n
		}
		totalKey, total := number("retention.")
		localKey, local := number("local.retention.")
		lagKey, lag := number("remote.copy.lag.")
		refuse := func(key string, value int64, format string, args ...any) error {
			return invalid("Invalid value %d for configuration %s: %s", value, key, fmt.Sprintf(format, args...))
		}
		if total > -1 && local == -1 {
			return refuse(localKey, local, "Value must not be -1 as %s value is set as %d.", totalKey, total)
		}
		if total > -1 && local > total {
			return refuse(localKey, local, "Value must not be more than %s property value: %d", totalKey, total)
		}
		if flag("remote.log.copy.disable") && local != -2 && local != total {
			return invalid("When `remote.log.copy.disable` is set to true, the `%s` and `%s` must be set to the identical value because there will be no more logs copied to the remote storage.", localKey, totalKey)
		}
		if local == -2 {
			local = total
		}
		if lag > 0 && local >= 0 && lag > local {
			return refuse(lagKey, lag, "Value must not exceed %s (effective value: %d)", localKey, local)
		}
	}
	return nil
}

// checkBrokerConfigs validates the dynamic configs of one broker, or the cluster-wide defaults if name is empty. As in Kafka, an
// unknown key is accepted, because it may be meant for a plug-in.
func (v *view) checkBrokerConfigs(caller Caller, name string, old, wanted map[string]string, requestKeys []string) error {
	node := kafka.NoNode
	if name != "" {
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil {
			return kafka.InvalidRequest.Errorf("a broker is named by its number, not %q", name)
		}
		switch node = int32(id); {
		case id < 0:
			return kafka.InvalidRequest.Errorf("a broker is named by its number, which is not %d", id)
		case name != nodeName(node) && balanceStateIn(wanted) != balanceStateIn(old):
			return kafka.InvalidRequest.Errorf("broker %d is named %q; write its number without a sign or leading zeros", id, name)
		case changesOnlyBrokerState(old, wanted, requestKeys) && (v.image.Broker(node) != nil || v.index.hasReplicas(node)):
		case caller.ViaBroker && int32(id) != caller.Broker:
			return kafka.InvalidRequest.Errorf("this is broker %d; send the configs of broker %d to that broker", caller.Broker, id)
		case v.image.Broker(int32(id)) == nil && v.image.Controller(int32(id)) == nil && int32(id) != v.nodeID:
			return kafka.BrokerIDNotRegistered.Errorf("there is no node %d", id)
		}
	}
	for _, key := range requestKeys {
		value, set := wanted[key]
		k, known := v.brokerKey(key)
		if name == "" && set && caller.ViaBroker && isPerBrokerListenerKey(key) {
			return kafka.InvalidRequest.Errorf("Cannot update these configs at default cluster level: Set(%s)", key)
		}
		if !known || !set || !caller.ViaBroker {
			continue // a value that was sent directly to a controller is validated by the broker that applies it
		}
		switch {
		case k.Update == config.ReadOnly:
			return kafka.InvalidRequest.Errorf("Cannot update these configs dynamically: Set(%s)", key)
		case k.Update == config.PerListener:
			return kafka.InvalidRequest.Errorf("%s is set for each listener by itself: listener.name.NAME.%s", key, key)
		case k.Update == config.PerBroker && name == "":
			return kafka.InvalidRequest.Errorf("Cannot update these configs at default cluster level: Set(%s)", key)
		}
		if err := k.Check(value); err != nil {
			return kafka.InvalidRequest.Errorf("%v", err)
		}
		if blocksAllConnections(key, value) {
			return kafka.InvalidRequest.Errorf("Invalid %s %s: no client could connect, not even to change it back", key, value)
		}
	}
	if caller.ViaBroker {
		layers := append([]config.Layer{{Source: config.SourceDynamicBroker, Values: wanted}}, v.brokerLayers()...)
		if name == "" {
			layers = slices.Delete(layers, 1, 2) // drop the current cluster-wide defaults, which wanted replaces
		}
		if err := cmp.Or(v.checkAddresses(wanted, layers), CheckTopicDefaults(v.topicKeys, layers...)); err != nil {
			return kafka.InvalidRequest.Errorf("%v", err)
		}
	}
	if v.elrEnabled() {
		const key = "min.insync.replicas"
		_, before := old[key]
		after, set := wanted[key]
		switch {
		case name != "" && (before != set || set && old[key] != after):
			return kafka.InvalidConfig.Errorf("%s cannot be set for one broker while eligible leader replicas are kept; set it for the cluster", key)
		case name == "" && before && !set:
			return kafka.InvalidConfig.Errorf("the cluster's %s cannot be removed while eligible leader replicas are kept; set it to another value", key)
		}
	}
	return v.checkBalance(node, old, wanted)
}

// brokerKey returns the declaration of a broker setting. It does not depend on this node's listeners, since a broker may have others.
func (v *view) brokerKey(name string) (*config.Key, bool) {
	switch base, is := listenerBaseKey(name); {
	case !is:
		return v.brokerKeys.Lookup(name)
	case base == "max.connections" || base == "max.connection.creation.rate":
		return v.brokerKeys.Lookup(base)
	default:
		return login.ListenerKey(base)
	}
}

// isPerBrokerListenerKey reports whether a key is a listener setting that can be set only for one broker, and not cluster-wide.
func isPerBrokerListenerKey(key string) bool {
	base, is := listenerBaseKey(key)
	return is && base != "max.connections" && base != "max.connection.creation.rate" && base != "num.network.threads"
}

// listenerBaseKey strips the listener prefix from a key. For listener.name.internal.max.connections, it returns max.connections.
func listenerBaseKey(key string) (base string, is bool) {
	rest, is := strings.CutPrefix(key, "listener.name.")
	_, base, _ = strings.Cut(rest, ".")
	return base, is
}

// blocksAllConnections reports whether a setting would make a listener refuse every connection. The configuration file may have such
// a value, but a dynamic update must not, because no client could connect to undo it.
func blocksAllConnections(key, value string) bool {
	if base, is := listenerBaseKey(key); is {
		key = base
	}
	n, err := config.ParseInt32(value)
	return err == nil && n == 0 && (key == "max.connections" || key == "max.connection.creation.rate")
}

// checkAddresses rejects max.connections.per.ip=0 without overrides, because no address could then connect to the broker.
func (v *view) checkAddresses(wanted map[string]string, layers []config.Layer) error {
	const key, exceptions = "max.connections.per.ip", "max.connections.per.ip.overrides"
	if value, set := wanted[key]; set {
		if n, err := config.ParseInt32(value); err != nil || n > 0 {
			return nil
		}
		if overrides, _ := v.brokerKeys.Effective(exceptions, layers...); strings.TrimSpace(overrides) == "" {
			return fmt.Errorf("%s can be 0 only if %s lists the addresses that may still connect", key, exceptions)
		}
	}
	return nil
}

// CheckTopicDefaults checks that every default which the broker settings supply to topics is a valid value of the topic config.
func CheckTopicDefaults(topics *config.Table, ofBrokers ...config.Layer) error {
	for k := range topics.All() {
		value, set := topics.Effective(k.Name, ofBrokers...)
		if !set {
			continue
		}
		if n, err := config.ParseInt64(value); k.Name == "retention.ms" && err == nil && n < 0 {
			continue // any negative value means unlimited retention
		}
		if err := CheckTopicDefault(k, value); err != nil {
			names := make([]string, len(k.Synonyms))
			for i, s := range k.Synonyms {
				names[i] = s.Name
			}
			return fmt.Errorf("the brokers' own %s (%s): %w", k.Name, strings.Join(names, ", "), err)
		}
	}
	return nil
}

// CheckTopicDefault validates a broker's default for a topic config. As in Kafka, retention.ms=0 is allowed only for a single topic.
// As a default it would empty every log, and the operator may have meant -1.
func CheckTopicDefault(k *config.Key, value string) error {
	if n, err := config.ParseInt64(value); k.Name == "retention.ms" && err == nil && n == 0 {
		return errors.New("0 would delete the records of all topics at once; -1 is no limit")
	}
	return k.Check(value)
}

// clientMatch lists the client attributes by which a client-metrics subscription can select clients (KIP-714).
var clientMatch = []string{"client_instance_id", "client_id", "client_software_name", "client_software_version", "client_source_address", "client_source_port"}

func (v *view) checkClientMetrics(name string, wanted map[string]string) error {
	if name == "" {
		return kafka.InvalidRequest.Errorf("a client-metrics subscription needs a name")
	}
	for key, value := range sorted(wanted) {
		k, ok := v.clientMetricsKeys.Lookup(key)
		if !ok {
			return kafka.InvalidRequest.Errorf("client metrics have no such setting: %v", v.clientMetricsKeys.Unknown(key))
		}
		if err := k.Check(value); err != nil {
			return kafka.InvalidConfig.Errorf("%v", err)
		}
		switch key {
		case "interval.ms":
			if n, _ := config.ParseInt64(value); n < 100 || n > 3_600_000 {
				return kafka.InvalidRequest.Errorf("interval.ms is %d; it must lie between 100 and 3600000, which is an hour", n)
			}
		case "match":
			for _, pattern := range config.ParseList(value) {
				if err := checkClientMatch(pattern); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func trimmed(s string) string { return strings.TrimSpace(s) }

// checkGroupConfigs validates the configs of a group: the format of each value, and the bounds that the broker settings impose.
func (v *view) checkGroupConfigs(name string, wanted map[string]string) error {
	if name == "" {
		return kafka.InvalidRequest.Errorf("groups have no default resource; name a group")
	}
	for key, value := range sorted(wanted) {
		k, ok := v.groupKeys.Lookup(key)
		if !ok {
			return kafka.InvalidConfig.Errorf("a group has no such setting: %v", v.groupKeys.Unknown(key))
		}
		if err := k.Check(value); err != nil {
			return kafka.InvalidConfig.Errorf("%v", err)
		}
		b, bounded := groupBounds[key]
		if !bounded {
			continue
		}
		n, _ := config.ParseInt64(value)
		if low := v.staticInt(b.minKey, b.min); n < low {
			return kafka.InvalidConfig.Errorf("%s is %d; the brokers allow no less than %d (%s)", key, n, low, b.minKey)
		}
		if high := v.staticInt(b.maxKey, b.max); n > high {
			return kafka.InvalidConfig.Errorf("%s is %d; the brokers allow no more than %d (%s)", key, n, high, b.maxKey)
		}
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		session, heartbeat := kind+".session.timeout.ms", kind+".heartbeat.interval.ms"
		s, setS := wanted[session]
		h, setH := wanted[heartbeat]
		if !setS && !setH {
			continue
		}
		number := func(key, value string, set bool) int64 {
			if !set {
				k, _ := v.groupKeys.Lookup(key)
				value = *k.Default
			}
			n, _ := config.ParseInt64(value)
			return n
		}
		if number(session, s, setS) <= number(heartbeat, h, setH) {
			return kafka.InvalidConfig.Errorf("%s must be greater than %s", session, heartbeat)
		}
	}
	if assignor, ok := wanted["streams.assignor.name"]; ok && assignor != "sticky" {
		return kafka.InvalidConfig.Errorf("streams.assignor.name is %q; the task assignors are: sticky", assignor)
	}
	return nil
}

// minISRForELR returns the records that make min.insync.replicas the same on all nodes, which eligible leader replicas require
// (KIP-966). They set a cluster-wide default if there is none, and delete the values of individual brokers.
func (v *view) minISRForELR() []record {
	const key = "min.insync.replicas"
	if !v.elrEnabled() {
		return nil
	}
	var records []record
	if _, set := v.image.Config(kafka.ResourceBroker, "")[key]; !set {
		value := v.staticValue(key)
		if value == "" {
			value = "1"
		}
		records = append(records, configRecord(kafka.ResourceBroker, "", key, &value))
	}
	for name := range v.image.ConfigResources(kafka.ResourceBroker) {
		if _, set := v.image.Config(kafka.ResourceBroker, name)[key]; set && name != "" {
			records = append(records, configRecord(kafka.ResourceBroker, name, key, nil))
		}
	}
	return records
}

func checkClientMatch(pattern string) error {
	what, expression, ok := strings.Cut(pattern, "=")
	_, err := work.SettingPattern(trimmed(expression))
	if _, large := errors.AsType[*work.Exhausted](err); large {
		return kafka.InvalidConfig.Errorf("match holds a regular expression that is too large: %v", err)
	}
	if !ok || err != nil || !slices.Contains(clientMatch, trimmed(what)) {
		return kafka.InvalidConfig.Errorf("match holds %q; want NAME=REGEX with one of the names %s", pattern, strings.Join(clientMatch, ", "))
	}
	return nil
}
