package controller

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file handles AlterConfigs and IncrementalAlterConfigs. In its functions, old are the current configs of a resource, wanted
// are all configs that the resource will have after the change, and requestKeys are the keys that appear in the request. A link
// (kafka.ResourceLink) replicates topics from another cluster, and is stored as a config resource (links.go).
// The configs of each other kind of resource are validated in a file of their own, such as configs_topic.go.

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
	if resource.kind == kafka.ResourceGroup && slices.Equal(requestKeys, []string{metadata.ShareConfiguredKey}) && maps.Equal(old, wanted) {
		// The group is being deleted, which must work even if the brokers' bounds no longer allow its configs.
		return v.noteShareConfigured(resource.name, nil, nil), nil
	}
	if resource.kind == kafka.ResourceGroup && setsShareEnds(requestKeys) {
		return v.noteShareEnds(resource.name, wanted, len(requestKeys))
	}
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
	if resource.kind == kafka.ResourceGroup {
		records = append(records, v.noteShareConfigured(resource.name, old, wanted)...)
	}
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

func trimmed(s string) string { return strings.TrimSpace(s) }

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
