package server

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestOtherClientsGetPrivateTagsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	q := newRetryQueue(t)
	q.hold()
	if _, err := kadm.NewClient(q.client).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "table"); err != nil {
		t.Fatal(err)
	}
	q.produce("table", kgo.KeyStringRecord("k", "v"))
	for software, own := range map[string]bool{"millrace": true, "millrace-up": true, "other": false} {
		broker := q.connect(kgo.SoftwareNameAndVersion(software, "1")).Broker(1)
		for _, asks := range []bool{false, true} {
			request := kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: "table", Partitions: []int32{0}}}}
			if asks {
				request.UnknownTags.Set(uint32(wire.FirstPrivate), []byte{1})
			}
			dirs, err := request.RequestWith(t.Context(), broker)
			if err != nil {
				t.Fatal(err)
			}
			tags := 0
			for _, dir := range dirs.Dirs {
				for _, topic := range dir.Topics {
					tags += topic.Partitions[0].UnknownTags.Len()
				}
			}
			if (tags > 0) != (own || asks) {
				t.Errorf("%s gets %d tags in DescribeLogDirs; it has asked: %t", software, tags, asks)
			}
		}
		request := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}}
		offsets, err := request.RequestWith(t.Context(), broker)
		if err != nil {
			t.Fatal(err)
		}
		if tags := offsets.Groups[0].Topics[0].Partitions[0].UnknownTags.Len(); (tags > 0) != own {
			t.Errorf("%s gets %d tags in DescribeShareGroupOffsets", software, tags)
		}
	}
}

func TestAVerdictNeedsPermissions(t *testing.T) {
	t.Parallel()
	s := started(t, on(t, vfs.NewMem(), "offsets.topic.replication.factor", "1", "offsets.topic.num.partitions", "1",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS"))
	b := (&bench{node: s, client: clientOf(t, s)}).on(t)
	admin := kadm.NewClient(b.client)
	for user, acl := range map[string]*kadm.ACLBuilder{
		"cluster": kadm.NewACLs().Clusters(), "both": kadm.NewACLs().Groups("billing").Topics("t"),
		"group": kadm.NewACLs().Groups("billing"), "topic": kadm.NewACLs().Topics("t"),
	} {
		acl.Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:" + user).AllowHosts()
		if created, err := admin.CreateACLs(t.Context(), acl); err != nil || created[0].Err != nil {
			t.Fatal(created, err)
		}
	}
	var offsets kadm.Offsets
	offsets.AddOffset(b.topic("t"), 0, 0, -1)
	testrun.Await(t, time.Minute, "the commit", func() bool { return admin.CommitAllOffsets(t.Context(), "billing", offsets) == nil })
	sees := func(user string) bool {
		answer := s.node.findings.Respond(t.Context(), controller.Caller{Principal: "User:" + user, Host: "127.0.0.1"}, grouplag.Question)
		return strings.Contains(string(answer), "billing")
	}
	testrun.Await(t, time.Minute, "the verdict", func() bool { return sees("cluster") && sees("both") })
	for _, user := range []string{"group", "topic"} {
		if sees(user) {
			t.Errorf("Describe on the %s alone shows the verdict", user)
		}
	}
}
