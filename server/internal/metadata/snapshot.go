package metadata

import (
	"iter"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// VersionedRecord is a metadata record together with the version in which to encode it.
type VersionedRecord struct {
	Message wire.Message
	Version int16
}

// SnapshotRecords returns the records of a snapshot of i. Replayed over the empty image, they produce i, except for its offset, epoch
// and timestamp. Features come first, since they say how to read the rest. Brokers, controllers, topics, configs, quotas, producer
// ids, ACLs, credentials and tokens follow, in Kafka's order. The record versions are those of the image's metadata.version.
//
// A record is valid only until the next one is produced, because all partition records reuse one value.
func SnapshotRecords(i *Image) iter.Seq[VersionedRecord] {
	return func(yield func(VersionedRecord) bool) {
		level := i.MetadataVersion()
		emit := func(m wire.Message) bool { return yield(VersionedRecord{m, RecordVersion(m, level)}) }
		_ = i.emitFeatures(emit) && i.emitNodes(emit) && i.emitTopics(emit) && i.emitConfigs(emit) && i.emitQuotas(emit) &&
			i.emitProducerIDs(emit) && i.emitSecurity(emit)
	}
}

func (i *Image) emitFeatures(emit func(wire.Message) bool) bool {
	if level := i.MetadataVersion(); level != 0 && !emit(&wire.FeatureLevelRecord{Name: MetadataVersionFeature, FeatureLevel: level}) {
		return false
	}
	for _, name := range slices.Sorted(maps.Keys(i.features)) {
		if name != MetadataVersionFeature && !emit(&wire.FeatureLevelRecord{Name: name, FeatureLevel: i.features[name]}) {
			return false
		}
	}
	return i.zkMigrationState == 0 || emit(&wire.ZkMigrationStateRecord{ZkMigrationState: i.zkMigrationState})
}

func (i *Image) emitNodes(emit func(wire.Message) bool) bool {
	for b := range i.Brokers() {
		m := &wire.RegisterBrokerRecord{
			BrokerID: b.ID, IsMigratingZkBroker: b.migratingZk, IncarnationID: b.Incarnation, BrokerEpoch: b.Epoch, Rack: b.Rack,
			Fenced: b.Fenced, InControlledShutdown: b.InControlledShutdown, LogDirs: b.LogDirs, CordonedLogDirs: b.CordonedDirs,
			Stamps: ConvertStamps[wire.RegisterBrokerRecordStamps](b.Stamps), Distrusted: b.Distrusted, Crashed: b.Crashed,
		}
		for _, e := range b.Endpoints {
			m.EndPoints = append(m.EndPoints, wire.RegisterBrokerRecordEndPoints{Name: e.Name, Host: e.Host, Port: e.Port, SecurityProtocol: e.Protocol})
		}
		for _, name := range slices.Sorted(maps.Keys(b.Features)) {
			f := b.Features[name]
			m.Features = append(m.Features, wire.RegisterBrokerRecordFeatures{Name: name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
		}
		if !emit(m) {
			return false
		}
	}
	for c := range i.Controllers() {
		m := &wire.RegisterControllerRecord{ControllerID: c.ID, IncarnationID: c.Incarnation, ZkMigrationReady: c.zkReady}
		for _, e := range c.Endpoints {
			m.EndPoints = append(m.EndPoints, wire.RegisterControllerRecordEndPoints{Name: e.Name, Host: e.Host, Port: e.Port, SecurityProtocol: e.Protocol})
		}
		for _, name := range slices.Sorted(maps.Keys(c.Features)) {
			f := c.Features[name]
			m.Features = append(m.Features, wire.RegisterControllerRecordFeatures{Name: name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
		}
		if !emit(m) {
			return false
		}
	}
	return true
}

func (i *Image) emitTopics(emit func(wire.Message) bool) bool {
	var m wire.PartitionRecord
	partition := func(id kafka.TopicID, number int32, p *Partition) bool {
		m = p.Record(id, number)
		return emit(&m)
	}
	for t := range i.Topics() {
		if !emit(&wire.TopicRecord{Name: t.Name, TopicID: t.ID, Born: t.CreatedMs}) {
			return false
		}
		for number, p := range t.Partitions {
			if !partition(t.ID, int32(number), p) {
				return false
			}
		}
		for _, number := range slices.Sorted(maps.Keys(t.outOfOrder)) {
			if !partition(t.ID, number, t.outOfOrder[number]) {
				return false
			}
		}
	}
	return true
}

func (i *Image) emitConfigs(emit func(wire.Message) bool) bool {
	for e := range i.configs.Ascend {
		for _, name := range slices.Sorted(maps.Keys(e.value)) {
			value := e.value[name]
			if !emit(&wire.ConfigRecord{ResourceType: int8(e.key.Type), ResourceName: e.key.Name, Name: name, Value: &value}) {
				return false
			}
		}
	}
	return true
}

func (i *Image) emitQuotas(emit func(wire.Message) bool) bool {
	for q := range i.Quotas() {
		entity := make([]wire.ClientQuotaRecordEntity, len(q.Entity))
		for n, part := range q.Entity {
			entity[n] = wire.ClientQuotaRecordEntity{EntityType: part.Type, EntityName: part.Name}
		}
		for _, key := range slices.Sorted(maps.Keys(q.Values)) {
			if !emit(&wire.ClientQuotaRecord{Entity: entity, Key: key, Value: q.Values[key]}) {
				return false
			}
		}
	}
	return true
}

func (i *Image) emitProducerIDs(emit func(wire.Message) bool) bool {
	return i.nextProducerID == 0 || emit(&wire.ProducerIdsRecord{BrokerID: kafka.NoNode, BrokerEpoch: -1, NextProducerID: i.nextProducerID})
}

func (i *Image) emitSecurity(emit func(wire.Message) bool) bool {
	for a := range i.ACLs() {
		if !emit(&wire.AccessControlEntryRecord{ID: a.ID, ResourceType: a.ResourceType, ResourceName: a.ResourceName, PatternType: a.PatternType,
			Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission}) {
			return false
		}
	}
	for c := range i.ScramCredentials() {
		if !emit(c.record()) {
			return false
		}
	}
	for t := range i.DelegationTokens() {
		if !emit(&wire.DelegationTokenRecord{Owner: t.Owner, Requester: t.Requester, Renewers: t.Renewers, IssueTimestamp: t.IssueTimestamp,
			MaxTimestamp: t.MaxTimestamp, ExpirationTimestamp: t.ExpirationTimestamp, TokenID: t.ID}) {
			return false
		}
	}
	return true
}

// Record returns the record that, replayed, gives this partition. It shares the partition's slices.
func (p *Partition) Record(topic kafka.TopicID, number int32) wire.PartitionRecord {
	r := wire.PartitionRecord{
		PartitionID: number, TopicID: topic, Replicas: p.Replicas, Isr: p.ISR, RemovingReplicas: p.Removing, AddingReplicas: p.Adding,
		Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Directories: p.Directories,
		LeaderRecoveryState: p.RecoveryState, EligibleLeaderReplicas: p.ELR, LastKnownElr: p.LastKnownELR, Link: int8(p.Link),
	}
	p.LinkCopy().WriteToRecord(&r)
	return r
}
