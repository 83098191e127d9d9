package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// assignReplicas handles AssignReplicasToDirs, by which a broker reports the log directory of each of its replicas (KIP-858).
func (v *view) assignReplicas(r *wire.AssignReplicasToDirsRequest) (decision, error) {
	response := &wire.AssignReplicasToDirsResponse{}
	if err := v.checkEpoch(r.BrokerID, r.BrokerEpoch); err != nil {
		response.ErrorCode = kafka.CodeOf(err)
		return respond(response)
	}
	var records []record
	for _, d := range r.Directories {
		dirResult := wire.AssignReplicasToDirsResponseDirectories{ID: d.ID}
		for _, t := range d.Topics {
			topic := v.image.TopicByID(t.TopicID)
			list := wire.AssignReplicasToDirsResponseTopics{TopicID: t.TopicID}
			var rules electionConfig
			if topic != nil {
				rules = v.electionRules(topic.Name)
			}
			for _, requested := range t.Partitions {
				result := wire.AssignReplicasToDirsResponsePartitions{PartitionIndex: requested.PartitionIndex}
				p := topic.Partition(requested.PartitionIndex)
				switch {
				case topic == nil:
					result.ErrorCode = kafka.UnknownTopicID
				case p == nil:
					result.ErrorCode = kafka.UnknownTopicOrPartition
				case !p.HasReplica(r.BrokerID):
					result.ErrorCode = kafka.NotLeaderOrFollower
				default:
					if changed, ok := v.assignReplica(r.BrokerID, d.ID, topic, p, requested.PartitionIndex, rules); ok {
						records = append(records, changed)
					}
				}
				list.Partitions = append(list.Partitions, result)
			}
			dirResult.Topics = append(dirResult.Topics, list)
		}
		response.Directories = append(response.Directories, dirResult)
	}
	return decision{records: records, response: response}, nil
}

// assignReplica returns the record that sets the log directory of one replica, and false if nothing changes. If the directory is
// offline, the replica also loses its leadership and leaves the ISR.
func (v *view) assignReplica(broker int32, dir kafka.DirectoryID, topic *metadata.Topic, p *metadata.Partition, partition int32, rules electionConfig) (record, bool) {
	directories := slices.Clone(p.Directories)
	for len(directories) < len(p.Replicas) {
		directories = append(directories, kafka.MigratingDirectory)
	}
	directories[slices.Index(p.Replicas, broker)] = dir
	c := partitionChange{Partition: p, topic: topic.ID, partition: partition, minISR: rules.minISR, elrEnabled: v.elrEnabled(), version: max(1, v.partitionVersion()),
		directories: directories, recovery: -1, lastResort: v.lastResortRank, witness: v.requiredWitness}
	here, mayLead := v.isActiveBroker(broker) && v.isDirOnline(broker, dir), v.mayLeadAssuming(p, broker, kafka.NoNode)
	c.mayLead = func(id int32) bool { return id == broker && here || mayLead(id) }
	if dir == kafka.LostDirectory && slices.ContainsFunc(slices.Concat(p.ISR, p.ELR), func(other int32) bool { return other != broker }) {
		c.markLost(broker, lostWholeLog) // the log is damaged, and another replica is electable; the last electable replica is kept
	}
	if !v.isDirOnline(broker, dir) {
		c.isr = notNil(without(slices.Clone(p.ISR), broker))
		if rules.unclean {
			c.election = electUnclean
		}
	}
	return c.record()
}

// newlyOffline returns the directories that a broker reports as offline and that its registration still lists.
func (v *view) newlyOffline(b *metadata.Broker, offline []kafka.DirectoryID) []kafka.DirectoryID {
	return slices.DeleteFunc(slices.Clone(offline), func(d kafka.DirectoryID) bool { return !slices.Contains(b.LogDirs, d) })
}

// directoriesFailed returns the records that remove the replicas in failed directories from their leaderships and ISRs.
func (v *view) directoriesFailed(b *metadata.Broker, offline []kafka.DirectoryID) []record {
	return v.changePartitionsOf(b.ID, func(c *partitionChange, _ electionConfig) bool {
		dir, ok := c.Directory(b.ID)
		if !ok || !slices.Contains(offline, dir) || c.Leader != b.ID && !slices.Contains(c.ISR, b.ID) {
			return false
		}
		c.isr = notNil(without(slices.Clone(c.ISR), b.ID))
		c.mayLead = v.mayLeadAssuming(c.Partition, b.ID, kafka.NoNode)
		return true
	})
}

// directoriesReturned returns the records that elect leaders when an unfenced broker registers a log directory again that was
// offline. Only partitions without a leader are changed.
func (v *view) directoriesReturned(b *metadata.Broker, online []kafka.DirectoryID) []record {
	if b.Fenced || !slices.ContainsFunc(online, func(d kafka.DirectoryID) bool { return !slices.Contains(b.LogDirs, d) }) {
		return nil
	}
	return v.changePartitionsOf(b.ID, func(c *partitionChange, _ electionConfig) bool {
		dir, _ := c.Directory(b.ID)
		others := v.mayLeadAssuming(c.Partition, b.ID, kafka.NoNode)
		c.mayLead = func(id int32) bool {
			return id == b.ID && v.isActiveBroker(id) && slices.Contains(online, dir) || others(id)
		}
		return c.Leader == kafka.NoNode
	})
}
