package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestComparisonsAndCopiesNeedTheirRights(t *testing.T) {
	g := newGate(t)
	g.replicas(aTopic("t", 1, 1)...)
	authorizer := &denier{}
	g.o.Authorizer = authorizer
	const denied = kafka.ClusterAuthorizationFailed
	for _, c := range []struct {
		ask   verifyproto.Request
		allow string
		want  kafka.ErrorCode
	}{
		{verifyproto.Request{Compare: &verifyproto.CompareRequest{}}, "Describe Cluster, Read Topic t", denied},
		{verifyproto.Request{Compare: &verifyproto.CompareRequest{}}, "Alter Cluster", kafka.None},
		{verifyproto.Request{Compare: &verifyproto.CompareRequest{Background: true}}, "Alter Cluster", denied},
		{verifyproto.Request{Key: &verifyproto.KeyRequest{}}, "Alter Cluster", denied},
		{verifyproto.Request{Mark: &verifyproto.MarkRequest{Differs: "x"}}, "Alter Cluster", denied},
		{verifyproto.Request{State: &verifyproto.StateRequest{}}, "ClusterAction Cluster", kafka.None},
		{verifyproto.Request{Purge: &verifyproto.PurgeRequest{}}, "AlterConfigs Topic t", denied},
		{verifyproto.Request{Purge: &verifyproto.PurgeRequest{}}, "Describe Cluster, Write Topic t", kafka.TopicAuthorizationFailed},
		{verifyproto.Request{Purge: &verifyproto.PurgeRequest{}}, "Describe Cluster, AlterConfigs Topic t", kafka.None},
		{verifyproto.Request{Recopy: &verifyproto.RecopyRequest{}}, "Describe Cluster, ClusterAction Cluster", denied},
		{verifyproto.Request{Recopy: &verifyproto.RecopyRequest{}}, "Alter Cluster", kafka.InvalidReplicaAssignment}, // the only replica
	} {
		authorizer.expect(c.allow)
		c.ask.Topic = g.image.Topic("t").ID
		c.ask.Epoch = g.image.Topic("t").Partition(0).LeaderEpoch
		var err error
		if c.ask.Recopy != nil {
			response := alterReplicaLogDirs(g.call(2), &wire.AlterReplicaLogDirsRequest{Recopy: c.ask.Bytes()})
			_, err = verifyproto.ParseResponse(response.(*wire.AlterReplicaLogDirsResponse).Recopy)
		} else {
			responses := make(chan wire.Message, 1)
			describingLogDirs(g.call(4), &wire.DescribeLogDirsRequest{Verify: c.ask.Bytes()}, func(m wire.Message) { responses <- m })
			_, err = verifyproto.ParseResponse((<-responses).(*wire.DescribeLogDirsResponse).Verify)
		}
		if kafka.CodeOf(err) != c.want {
			t.Errorf("%s with %q: got %v, want %v", c.ask.Bytes(), c.allow, err, c.want)
		}
	}
}

func TestAKeyIsShownOnlyToReaders(t *testing.T) {
	response := verifyproto.Response{Key: []byte("k"), Result: &verifyproto.Result{Differences: []verifyproto.Difference{{Key: []byte("k")}}}}
	ask := verifyproto.Request{Compare: &verifyproto.CompareRequest{}}
	if hidden := visible(response, ask, false, false); hidden.Key != nil || hidden.Result.Differences[0].Key != nil {
		t.Errorf("%s", hidden.Bytes())
	}
	if shown := visible(response, ask, false, true); shown.Key != nil || string(shown.Result.Differences[0].Key) != "k" {
		t.Errorf("%s", shown.Bytes())
	}
}
