package controller

import (
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// This file builds the input of the balancer, which moves replicas and leaders between brokers. It combines the metadata image with
// the brokers' load reports (disk usage and traffic) into the model that package balance works on. A round is one run of the
// balancer.

// clusterSnapshot is the input of one round of the balancer. It is taken under the controller's lock in O(brokers),
// and read without it.
type clusterSnapshot struct {
	image       *metadata.Image
	mode        balance.Mode
	keepLeaders bool
	// brokers are sorted by id, and do not have their directories yet. reports[i] is the load report of brokers[i], or nil.
	brokers []balance.Broker
	reports []*loadReport
}

// balancerSnapshot returns the balancer's input. It includes every broker that is registered or has replicas.
func (v *view) balancerSnapshot() *clusterSnapshot {
	s := &clusterSnapshot{image: v.image, mode: v.balanceMode(), keepLeaders: !v.autoLeaderRebalance}
	ids := slices.Collect(maps.Keys(v.index.brokers))
	ids = slices.DeleteFunc(ids, func(id int32) bool { return v.image.Broker(id) != nil || !v.index.hasReplicas(id) })
	for b := range v.image.Brokers() {
		ids = append(ids, b.ID)
	}
	slices.Sort(ids)
	rate := balanceRate(v.brokerKeys, v.brokerLayers())
	for _, id := range ids {
		one := balance.Broker{ID: id, State: balanceStateOf(v.image, id), Presence: v.presence(id), Rate: rate}
		var reported *loadReport
		if b := v.image.Broker(id); b != nil {
			if reported = v.balancer.reports.of(b); reported != nil {
				one.Rate = reported.BytesPerSecond
			}
			if b.Rack != nil {
				one.Rack = *b.Rack
			}
		}
		if one.Rate == quota.NoLimit {
			one.Rate = 0
		}
		s.brokers, s.reports = append(s.brokers, one), append(s.reports, reported)
	}
	return s
}

// presence classifies a broker as up, temporarily away, or gone. A broker is gone if it is unregistered, or has been fenced for
// balance.GoneAfter. If it was fenced under an earlier controller, that time counts from the activation of this one.
func (v *view) presence(id int32) balance.Presence {
	since, known := v.balancer.fencedSince[id]
	if !known {
		since = v.balancer.activeSince
	}
	switch b := v.image.Broker(id); {
	case v.isActiveBroker(id):
		return balance.Up
	case b == nil, b.Fenced && v.now.Sub(since) >= balance.GoneAfter:
		return balance.Gone
	}
	return balance.Away
}

// cluster builds the model of the cluster that package balance works on. It costs O(replicas).
func (s *clusterSnapshot) cluster() balance.Cluster {
	c := balance.Cluster{Mode: s.mode, KeepLeaders: s.keepLeaders, Brokers: slices.Clone(s.brokers)}
	topics := s.partitions(&c)
	recentWrites := make([]float64, len(c.Partitions))
	for i, r := range s.reports {
		if r != nil {
			s.addReport(&c.Brokers[i], r, topics, recentWrites, c.Partitions)
		}
	}
	for i := range c.Partitions {
		c.Partitions[i].Served += recentWrites[i]
	}
	return c
}

// partitionSpan is the range of indexes that a topic's partitions have in balance.Cluster.Partitions.
type partitionSpan struct{ first, count int }

// partitions adds all partitions of the metadata image to the model, and returns the range of each topic.
func (s *clusterSnapshot) partitions(c *balance.Cluster) map[kafka.TopicID]partitionSpan {
	count := 0
	for t := range s.image.Topics() {
		for _, p := range t.Partitions {
			count += len(p.Replicas)
		}
	}
	replicas, dirs := make([]balance.Replica, 0, count), s.directories()
	topics := make(map[kafka.TopicID]partitionSpan, s.image.NumTopics())
	c.Partitions = make([]balance.Partition, 0, s.image.NumPartitions())
	for t := range s.image.Topics() {
		topics[t.ID] = partitionSpan{len(c.Partitions), len(t.Partitions)}
		internal, factor := kafka.IsInternalTopic(t.Name), 0
		if internal {
			factor = s.internalReplicationFactor(t.Name)
		}
		for i, p := range t.Partitions {
			first := len(replicas)
			for j, id := range p.Replicas {
				dir, known := dirs[p.Directories[j]]
				if !known {
					dir = balance.NoDir
				}
				replicas = append(replicas, balance.Replica{
					Broker: id, Dir: dir, Behind: !slices.Contains(p.ISR, id), Adding: slices.Contains(p.Adding, id), Removing: slices.Contains(p.Removing, id),
				})
			}
			c.Partitions = append(c.Partitions, balance.Partition{
				At: kafka.TopicIDPartition{TopicID: t.ID, Partition: int32(i)}, Replicas: replicas[first:len(replicas):len(replicas)],
				Leader: p.Leader, Internal: internal, Factor: factor,
			})
		}
	}
	return topics
}

// directories returns the index of each log directory within its broker's load report. Reports omit empty replicas, so the
// directory of such a replica has to be found by its id in the metadata.
func (s *clusterSnapshot) directories() map[kafka.DirectoryID]int16 {
	indexes := make(map[kafka.DirectoryID]int16)
	for _, r := range s.reports {
		if r == nil {
			continue
		}
		for i, d := range r.Directories {
			indexes[d.ID] = int16(i)
		}
	}
	return indexes
}

// internalReplicationFactor returns the lowest replication factor that any broker is configured with for an internal topic, or 0 if
// none reports one. The value comes from the load reports, because the controller's own configuration file may lack the setting.
func (s *clusterSnapshot) internalReplicationFactor(topic string) (factor int) {
	for _, r := range s.reports {
		if r == nil {
			continue
		}
		for _, t := range r.InternalTopics {
			if t.Name == topic && (factor == 0 || int(t.ReplicationFactor) < factor) {
				factor = int(t.ReplicationFactor)
			}
		}
	}
	return factor
}

// addReport adds a broker's directories and the measurements of its replicas to the model. Every in-sync replica
// reports the same writes, but only its own reads. So reads are summed, whereas recentWrites collects the highest
// recent write rate of each partition.
func (s *clusterSnapshot) addReport(b *balance.Broker, r *loadReport, topics map[kafka.TopicID]partitionSpan, recentWrites []float64, all []balance.Partition) {
	registered := s.image.Broker(b.ID)
	for index, d := range r.Directories {
		dir := balance.Dir{Total: d.TotalBytes, Free: d.FreeBytes, Cordoned: !takesReplicas(registered, d.ID)}
		for _, t := range d.Topics {
			topic := topics[t.TopicID]
			for _, log := range t.Partitions {
				dir.Logs += log.Size
				if n := int(log.PartitionIndex); n >= 0 && n < topic.count && addLog(&all[topic.first+n], b.ID, int16(index), &log) {
					recentWrites[topic.first+n] = max(recentWrites[topic.first+n], float64(log.WrittenLately))
				}
			}
		}
		b.Dirs = append(b.Dirs, dir)
	}
}

// addLog adds what a broker has measured of its replica. It returns false if the replica has left the broker since.
func addLog(p *balance.Partition, broker int32, dir int16, log *wire.ReportLoadRequestPartitions) bool {
	i := slices.IndexFunc(p.Replicas, func(r balance.Replica) bool { return r.Broker == broker })
	if i < 0 {
		return false
	}
	p.Replicas[i].Dir, p.Replicas[i].Size = dir, log.Size
	p.Size, p.Written = max(p.Size, log.Size), max(p.Written, float64(log.Written))
	p.Served += float64(log.Read)
	return true
}

// takesReplicas reports whether a directory is online and not cordoned.
func takesReplicas(b *metadata.Broker, dir kafka.DirectoryID) bool {
	return (len(b.LogDirs) == 0 || slices.Contains(b.LogDirs, dir)) && !slices.Contains(b.CordonedDirs, dir)
}

// anyDiskNearlyFull reports whether any log directory is more than 75 % full. Load reports are then requested more often.
func (s *clusterSnapshot) anyDiskNearlyFull() bool {
	return slices.ContainsFunc(s.reports, func(r *loadReport) bool {
		return r != nil && slices.ContainsFunc(r.Directories, func(d wire.ReportLoadRequestDirectories) bool { return d.FreeBytes < d.TotalBytes/4 })
	})
}
