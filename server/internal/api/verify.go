package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The private tags of DescribeLogDirs and AlterReplicaLogDirs that compare replicas and re-replicate one (package verifyproto). A request
// with such a tag does nothing else. A comparison and a copy need Alter on the cluster, and a key in the result also Read on its topic.
// What brokers ask each other needs ClusterAction. A purge needs the same permissions as a requested compaction.

var errNeedsAlter = verifyproto.Refuse(kafka.ClusterAuthorizationFailed, "this needs the right Alter on the cluster")

// describingLogDirs answers on the connection's goroutine, unless the request belongs to a comparison.
func describingLogDirs(c *call, request *wire.DescribeLogDirsRequest, respond func(wire.Message)) {
	if len(request.Verify) == 0 {
		respond(describeLogDirs(c, request))
		return
	}
	query, err := verifyproto.ParseRequest(request.Verify)
	fromNode := c.shows(OpClusterAction, ResCluster, clusterName)
	switch forOperators := query.Compare != nil && !query.Compare.Background; {
	case err != nil:
	case query.Purge != nil:
		err = c.checkPurge(query.Topic)
	case forOperators && !c.allowed(OpAlter, ResCluster, clusterName):
		err = errNeedsAlter
	case !forOperators && !fromNode:
		err = verifyproto.Refuse(kafka.ClusterAuthorizationFailed, "this needs the right ClusterAction on the cluster")
	}
	if err != nil {
		respond(&wire.DescribeLogDirsResponse{Verify: new(verifyproto.Failed(err)).Bytes()})
		return
	}
	topic := c.image.TopicByID(query.Topic)
	showsKeys := topic != nil && c.shows(OpRead, ResTopic, topic.Name)
	go func() { // for verifyproto.PollWait at most
		result := c.t.o.Replicas.Verify(c, query)
		respond(&wire.DescribeLogDirsResponse{Verify: new(visible(result, query, fromNode, showsKeys)).Bytes()})
	}()
}

func (c *call) checkPurge(id kafka.TopicID) error {
	switch topic := c.image.TopicByID(id); {
	case !c.allowed(OpDescribe, ResCluster, clusterName):
		return verifyproto.Refuse(kafka.ClusterAuthorizationFailed, "this needs the permission Describe on the cluster")
	case topic == nil:
		return verifyproto.Refuse(kafka.UnknownTopicID, "the broker does not know the topic")
	case !c.allowed(OpAlterConfigs, ResTopic, topic.Name):
		return verifyproto.Refuse(kafka.TopicAuthorizationFailed, "this needs the permission AlterConfigs on the topic")
	}
	return nil
}

// visible returns what a caller may see of a response. It may have named the job of another caller.
func visible(response verifyproto.Response, query verifyproto.Request, fromNode, showsKeys bool) verifyproto.Response {
	if query.Purge != nil {
		return verifyproto.Response{Code: response.Code, Error: response.Error, Running: response.Running, Purged: response.Purged}
	}
	if !fromNode || query.Key == nil {
		response.Key = nil
	}
	if response.Result != nil && !showsKeys {
		result := *response.Result
		result.Differences = nil
		for _, d := range response.Result.Differences {
			d.Key = nil
			result.Differences = append(result.Differences, d)
		}
		response.Result = &result
	}
	return response
}

func recopy(c *call, request *wire.AlterReplicaLogDirsRequest) wire.Message {
	var result verifyproto.Response
	query, err := verifyproto.ParseRequest(request.Recopy)
	switch {
	case !c.allowed(OpAlter, ResCluster, clusterName):
		err = errNeedsAlter
	case err != nil:
	case query.Recopy == nil:
		err = verifyproto.Refuse(kafka.InvalidRequest, "this request does not carry that operation")
	default:
		result.Copy, err = c.t.o.Replicas.Recopy(c, query.Topic, query.Partition, *query.Recopy)
	}
	if err != nil {
		result = verifyproto.Failed(err)
	}
	return &wire.AlterReplicaLogDirsResponse{Recopy: result.Bytes()}
}
