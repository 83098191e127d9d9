package worker_test

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAnExistingTopicNeedsNoRightToCreateIt(t *testing.T) {
	c := kafkatest.Start(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	c.CreateTopic("there", 1)
	admin := kadm.NewClient(c.Client())
	acls := kadm.NewACLs().Allow("User:ANONYMOUS").Topics("there", "missing").Clusters().
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe)
	if _, err := admin.CreateACLs(t.Context(), acls); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"there", "missing"} {
		testrun.Await(t, time.Minute, "the ACLs of "+topic, func() bool {
			pendingRequests, _ := admin.ValidateCreateTopics(t.Context(), 1, 1, nil, topic)
			return errors.Is(pendingRequests[topic].Err, kerr.TopicAuthorizationFailed)
		})
	}
	if err := worker.EnsureTopic(t.Context(), admin, "there", 1, 1, nil); err != nil {
		t.Errorf("an existing topic: %v", err)
	}
	if err := worker.EnsureTopic(t.Context(), admin, "missing", 1, 1, nil); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a missing topic: %v", err)
	}
}
