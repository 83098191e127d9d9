package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/verifyproto"
	"github.com/millrace-io/millrace/internal/wire"
)

// The private tags of DescribeLogDirs and AlterReplicaLogDirs that compare replicas and copy one anew (package verifyproto). A request
// with such a tag does nothing else. A comparison and a copy need Alter on the cluster, and a key in the result also Read on its topic.
// What brokers ask each other needs ClusterAction. A purge needs the same permissions as a requested compaction.

var errNeedsAlter = verifyproto.Refuse(kafka.ClusterAuthorizationFailed, "this needs the right Alter on the cluster")

// describingLogDirs answers on the connection's goroutine, unless the request belongs to a comparison.
func describingLogDirs(c *call, request *wire.DescribeLogDirsRequest, respond func(wire.Message)) {
	if len(request.Verify) == 0 {
		respond(describeLogDirs(c, request))
		return
	}
	ask, err := verifyproto.ParseAsk(request.Verify)
	fromNode := c.shows(OpClusterAction, ResCluster, clusterName)
	switch forOperators := ask.Compare != nil && !ask.Compare.Background; {
	case err != nil:
	case ask.Purge != nil:
		err = c.checkPurge(ask.Topic)
	case forOperators && !c.allowed(OpAlter, ResCluster, clusterName):
		err = errNeedsAlter
	case !forOperators && !fromNode:
		err = verifyproto.Refuse(kafka.ClusterAuthorizationFailed, "this needs the right ClusterAction on the cluster")
	}
	if err != nil {
		respond(&wire.DescribeLogDirsResponse{Verify: new(verifyproto.Failed(err)).Bytes()})
		return
	}
	topic := c.image.TopicByID(ask.Topic)
	showsKeys := topic != nil && c.shows(OpRead, ResTopic, topic.Name)
	go func() { // for verifyproto.PollWait at most
		answer := c.t.o.Replicas.Verify(c, ask)
		respond(&wire.DescribeLogDirsResponse{Verify: new(visible(answer, ask, fromNode, showsKeys)).Bytes()})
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

// visible returns what a caller may see of an answer. It may have named the job of another caller.
func visible(answer verifyproto.Answer, ask verifyproto.Ask, fromNode, showsKeys bool) verifyproto.Answer {
	if ask.Purge != nil {
		return verifyproto.Answer{Code: answer.Code, Error: answer.Error, Running: answer.Running, Purged: answer.Purged}
	}
	if !fromNode || ask.Key == nil {
		answer.Key = nil
	}
	if answer.Result != nil && !showsKeys {
		result := *answer.Result
		result.Differences = nil
		for _, d := range answer.Result.Differences {
			d.Key = nil
			result.Differences = append(result.Differences, d)
		}
		answer.Result = &result
	}
	return answer
}

func recopy(c *call, request *wire.AlterReplicaLogDirsRequest) wire.Message {
	var answer verifyproto.Answer
	ask, err := verifyproto.ParseAsk(request.Recopy)
	switch {
	case !c.allowed(OpAlter, ResCluster, clusterName):
		err = errNeedsAlter
	case err != nil:
	case ask.Recopy == nil:
		err = verifyproto.Refuse(kafka.InvalidRequest, "this request does not carry that operation")
	default:
		answer.Copy, err = c.t.o.Replicas.Recopy(c, ask.Topic, ask.Partition, *ask.Recopy)
	}
	if err != nil {
		answer = verifyproto.Failed(err)
	}
	return &wire.AlterReplicaLogDirsResponse{Recopy: answer.Bytes()}
}
