package cli_test

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// guardedShell has a cluster with an authorizer. The shell's user may do everything but what an ACL denies.
func guardedShell(t *testing.T) *shell {
	s := newShell(t, kafkatest.Property("offsets.topic.num.partitions", "2"), kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	s.ends(0, "acl allow ANONYMOUS all cluster")
	s.ends(0, "acl allow ANONYMOUS all topic:*")
	return s
}

func TestALinkCopiesACLsAndQuotas(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, s := guardedShell(t), guardedShell(t)
	source.cluster.CreateTopic("orders", 1)
	for _, command := range []string{"acl allow ann read topic:orders", "acl allow bob write topic:orders", "acl allow root alter cluster",
		"quota set user=ann produce=1KiB"} {
		source.ends(0, command)
	}
	s.ends(0, "acl allow cy read topic:orders")
	source.agree()
	s.ends(0, "link create eu --topics orders --sync acls,quotas --from "+source.cluster.Addrs()[0],
		"--set link.sync.hold=TOPICS` before you revoke")
	s.comesToSay(`Sync +acls,quotas`, "link status eu")
	s.comesToSay(`bob`, "acl list")
	s.comesToSay(`ann`, "quota list")
	source.ends(0, "acl remove bob write topic:orders")
	source.ends(0, "acl allow dee read topic:orders")
	source.agree()
	s.ends(0, "link promote eu orders", `do not exist here: allow User:root ALTER on cluster kafka-cluster\n`,
		`exist here and not at the source: .*allow User:cy READ on topic orders\n`)
	if out := s.ends(0, "acl list", "ann", "cy", "dee"); strings.Contains(out, "bob") {
		t.Errorf("the promotion has not copied the last change:\n%s", out)
	}
}

func TestALinkThatCopiesACLsNeedsTheRightToCreateThem(t *testing.T) {
	t.Parallel()
	source, s := guardedShell(t), guardedShell(t)
	open := newShell(t)
	from := " --set link.refresh.ms=100 --from " + source.cluster.Addrs()[0]
	s.cluster.CreateTopic("own", 1)
	s.ends(1, "link create eu --sync acls --from "+open.cluster.Addrs()[0], "does not give its ACLs: it has no authorizer")
	source.cluster.CreateTopic("orders", 1)
	s.ends(0, "link create eu --sync acls"+from)
	s.ends(0, "link create asia --topics orders --sync acls"+from)
	s.ends(0, "acl deny ANONYMOUS alter cluster")
	s.agree()
	for _, command := range []string{"link create us --sync acls" + from, "link alter eu --topics .*", "link alter eu --unset link.sync",
		"link pause eu", "link delete eu", "topic alter own --config link=eu", "link promote asia orders --force --yes"} {
		s.ends(1, command, "needs ALTER on the cluster")
	}
	s.ends(0, "link create us --sync quotas"+from)
	s.ends(1, "link alter us --sync acls", "needs ALTER on the cluster")
	source.ends(0, "acl deny ANONYMOUS describe cluster")
	s.comesToSay("does not give its ACLs: .*denies the link DESCRIBE on the cluster", "link status eu")
}
