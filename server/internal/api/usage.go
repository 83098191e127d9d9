package api

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The private tagged fields of DescribeCluster that ask a broker about its clients, and about the last use of its topics. Both name
// clients, so both need Describe on the cluster. With that permission a caller sees the names of all topics, as in DescribeLogDirs.

// describeUse adds what the request asks for.
func (c *call) describeUse(request *wire.DescribeClusterRequest, response *wire.DescribeClusterResponse) {
	if c.t.o.Census == nil {
		return
	}
	if request.Clients {
		response.Census = c.clients()
	}
	if request.Usage != nil {
		response.Usage = c.usage(request.Usage.TopicIDs)
	}
}

func (c *call) clients() *wire.DescribeClusterResponseCensus {
	if !c.allowed(OpDescribe, ResCluster, clusterName) {
		return &wire.DescribeClusterResponseCensus{ErrorCode: kafka.ClusterAuthorizationFailed}
	}
	defer c.t.token(manyPartitions)() // a few bytes ask for megabytes
	return c.t.o.Census.Report(time.Now())
}

// usage reports each topic once, however often it is named; nil stands for all topics. `topic describe` sends this request even if its user
// lacks the permission, so a refusal is not logged.
func (c *call) usage(ids []kafka.TopicID) *wire.DescribeClusterResponseUsage {
	if !c.shows(OpDescribe, ResCluster, clusterName) {
		return &wire.DescribeClusterResponseUsage{ErrorCode: kafka.ClusterAuthorizationFailed}
	}
	if ids == nil {
		for topic := range c.image.Topics() {
			ids = append(ids, topic.ID)
		}
	}
	usage := &wire.DescribeClusterResponseUsage{}
	reported := make(map[kafka.TopicID]bool)
	for _, id := range ids {
		if topic := c.t.o.Replicas.Usage(id); topic != nil && !reported[id] {
			reported[id] = true
			usage.UsedTopics = append(usage.UsedTopics, topic.Report())
		}
	}
	return usage
}

// noteUse counts a share fetch as a poll of each of its topics, and as a read of those that have records.
func (c *shareFetch) noteUse() {
	now := time.Now()
	for i := range c.fetch.Partitions {
		p := &c.fetch.Partitions[i]
		topic := c.t.o.Replicas.Usage(p.TopicID)
		topic.Polled(c.client, now)
		if p.Records != nil {
			topic.Read(c.client, p.Records.Len(), now)
		}
	}
}
