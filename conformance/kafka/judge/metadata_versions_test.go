package judge

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
)

// versionFeature is what one level of metadata.version enables in Apache Kafka. It has one of probe, comparedBy and unobservable.
type versionFeature struct {
	level         int16
	name, enables string
	// probe uses the feature, and describes its effect. Both servers must agree, unless differs gives the reason why they must not.
	probe   func(t *testing.T, c *kgo.Client) string
	differs string
	// comparedBy is a test with Apache Kafka that uses the feature, as its folder in conformance and its name.
	comparedBy string
	// unobservable says why there is nothing to compare.
	unobservable string
}

const (
	noFeature    = "the level enables nothing"
	betweenNodes = "only nodes send these requests, and a cluster never mixes nodes of Apache Kafka and Millrace"
	differential = "kafka/differential TestDifferential"
)

var versionFeatures = []versionFeature{
	{level: 7, name: "3.3-IV3", enables: "controlled shutdown in the metadata (KIP-841)", comparedBy: "kafka/judge TestThereAndBack"},
	{level: 8, name: "3.4-IV0", enables: "migration from ZooKeeper (KIP-866)", unobservable: "Apache Kafka 4 has removed it"},
	{level: 9, name: "3.5-IV0", enables: "tiered storage (KIP-405)", unobservable: "Apache Kafka's distribution has no plugin for a store"},
	{level: 10, name: "3.5-IV1", enables: "the broker epoch in a follower's fetch (KIP-903)", unobservable: betweenNodes},
	{level: 11, name: "3.5-IV2", enables: "SCRAM credentials", comparedBy: differential},
	{level: 12, name: "3.6-IV0", enables: "an ISR that shrinks without a new leader epoch", unobservable: betweenNodes},
	{level: 13, name: "3.6-IV1", enables: "metadata transactions (KIP-868)", comparedBy: "kafka/judge TestThereAndBack"},
	{level: 14, name: "3.6-IV2", enables: "delegation tokens", comparedBy: differential},
	{level: 15, name: "3.7-IV0", enables: "admin requests to controllers (KIP-919)", comparedBy: differential},
	{level: 16, name: "3.7-IV1", unobservable: noFeature},
	{level: 17, name: "3.7-IV2", enables: "several log directories (KIP-858)", comparedBy: "kafka/judge TestKilledKafkaWithSeveralDirectories"},
	{level: 18, name: "3.7-IV3", unobservable: noFeature},
	{level: 19, name: "3.7-IV4", enables: "Fetch 16 for followers (KIP-951)", comparedBy: differential},
	{level: 20, name: "3.8-IV0", unobservable: noFeature},
	{level: 21, name: "3.9-IV0", enables: "ListOffsets 9 (KIP-1005)", comparedBy: differential},
	{level: 22, name: "4.0-IV0", enables: "consumer groups (KIP-848)", comparedBy: differential},
	{level: 23, name: "4.0-IV1", enables: "eligible leader replicas (KIP-966)", comparedBy: differential},
	{level: 24, name: "4.0-IV2", enables: "transaction.version 2 (KIP-890)", comparedBy: differential},
	{level: 25, name: "4.0-IV3", enables: "ListOffsets 10 (KIP-1075)", comparedBy: differential},
	{level: 26, name: "4.1-IV0", enables: "eligible leader replicas by default", probe: finalized("eligible.leader.replicas.version")},
	{level: 27, name: "4.1-IV1", enables: "Fetch 18 for followers (KIP-1166)", comparedBy: differential},
	{level: 28, name: "4.2-IV0", enables: "share groups by default (KIP-932)", probe: finalized("share.version")},
	{level: 29, name: "4.2-IV1", enables: "streams groups by default (KIP-1071)", probe: finalized("streams.version")},
	{level: 30, name: "4.3-IV0", enables: "cordoned log directories (KIP-1066)", probe: cordonedDirectories},
	{level: 31, name: "4.4-IV0", enables: "dead-letter queues of share groups (KIP-1191)", comparedBy: "share TestDeadLetterQueue"}, // SHARE_SERVER=kafka
	{level: 32, name: "4.4-IV1", enables: "networks as the hosts of ACLs (KIP-1276)", probe: networksInACLs},
	{level: 33, name: "4.4-IV2", enables: "UnregisterController (KIP-1312)", probe: servesUnregisterController,
		differs: "Millrace does not serve the request, and refuses it"},
}

var withAuthorizer = map[string]string{
	"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"allow.everyone.if.no.acl.found": "true",
}

// A level that Millrace claims without its feature would be accepted, and then ignored. The last steps move the ACLs of the probe.
func TestFeaturesOfMetadataVersions(t *testing.T) {
	k, n := oracle.Start(t, withAuthorizer), node.Start(t, withAuthorizer)
	theirs, ours := connect(t, k.Addr), connect(t, n.Addr)
	for _, supported := range apiVersions(t, ours).SupportedFeatures {
		for level := supported.MinVersion; supported.Name == "metadata.version" && level <= supported.MaxVersion; level++ {
			if !slices.ContainsFunc(versionFeatures, func(f versionFeature) bool { return f.level == level }) {
				t.Errorf("Millrace claims metadata.version %d, which has no row", level)
			}
		}
	}
	for _, f := range versionFeatures {
		t.Run(f.name, func(t *testing.T) {
			switch {
			case f.probe != nil:
				if want, got := f.probe(t, theirs), f.probe(t, ours); (got == want) != (f.differs == "") {
					t.Errorf("%s, with the known difference %q:\nApache Kafka:\n%s\nMillrace:\n%s", f.enables, f.differs, want, got)
				}
			case f.comparedBy != "":
				checkTestExists(t, f.comparedBy)
			case f.unobservable == "":
				t.Errorf("nothing compares %s", f.enables)
			}
		})
	}

	want := accessByNetwork(t, theirs)
	t.Run("link", func(t *testing.T) {
		target := node.StartMembers(t, "MkU3OEVBNTcwNTJENDM2Qg", oracle.Members(t, 1, withAuthorizer))
		if out, errOut, err := node.Run(t, "", "link", "create", "old", "-b", target.Addr, "--from", k.Addr, "--topics", "allow-0", "--sync", "acls"); err != nil {
			t.Fatalf("%v\n%s%s", err, out, errOut)
		}
		c := connect(t, target.Addr)
		awaitACL(t, c, "allow-0")
		if !mayDescribe(t, c, "allow-0") {
			t.Error("the copy of an allow for the client's network is inactive")
		}
	})
	stop(t, k)
	dir := filepath.Join(t.TempDir(), "imported")
	file := properties(t, k.Addr, k.ControllerAddr, withAuthorizer, dir)
	storage(t, "import", "--from", k.Dir, "-c", file)
	imported := node.On(t, file, k.Addr, k.ControllerAddr, dir)
	if got := accessByNetwork(t, connect(t, imported.Addr)); got != want {
		t.Errorf("access in Apache Kafka:\n%s\nafter the import:\n%s", want, got)
	}
}

func checkTestExists(t *testing.T, test string) {
	folder, name, _ := strings.Cut(test, " ")
	files, _ := filepath.Glob(filepath.Join("..", "..", folder, "*_test.go"))
	if !slices.ContainsFunc(files, func(file string) bool {
		source, _ := os.ReadFile(file)
		return strings.Contains(string(source), "func "+name+"(")
	}) {
		t.Errorf("there is no test %s", test)
	}
}

// connect returns a client of a node that serves requests.
func connect(t *testing.T, addr string) *kgo.Client {
	oracle.AwaitBrokers(t, []string{addr}, 2*time.Minute)
	c, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func apiVersions(t *testing.T, c *kgo.Client) *kmsg.ApiVersionsResponse {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "judge", "1"
	response, err := request.RequestWith(t.Context(), c)
	if err != nil || response.ErrorCode != 0 {
		t.Fatalf("ApiVersions: %+v, %v", response, err)
	}
	return response
}

func finalized(feature string) func(*testing.T, *kgo.Client) string {
	return func(t *testing.T, c *kgo.Client) string {
		for _, f := range apiVersions(t, c).FinalizedFeatures {
			if f.Name == feature {
				return fmt.Sprint("level ", f.MaxVersionLevel)
			}
		}
		return "disabled"
	}
}

func servesUnregisterController(t *testing.T, c *kgo.Client) string {
	return fmt.Sprint(slices.ContainsFunc(apiVersions(t, c).ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return wire.APIKey(k.ApiKey) == wire.KeyUnregisterController
	}))
}

// cordonedDirectories cordons all directories of the only broker, and returns the error with which a new topic is then refused.
func cordonedDirectories(t *testing.T, c *kgo.Client) string {
	admin := kadm.NewClient(c)
	cordon := func(change kadm.AlterConfig, takesTopics bool) (refusal error) {
		change.Name = "cordoned.log.dirs"
		if altered, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{change}, 1); err != nil || altered[0].Err != nil {
			t.Fatalf("%+v, %v", altered, err)
		}
		testrun.Await(t, time.Minute, "the effect of cordoned.log.dirs", func() bool {
			topics, err := admin.ValidateCreateTopics(t.Context(), 1, 1, nil, "new")
			refusal = topics["new"].Err
			return err == nil && (refusal == nil) == takesTopics
		})
		return refusal
	}
	defer cordon(kadm.AlterConfig{Op: kadm.DeleteConfig}, true)
	return cordon(kadm.AlterConfig{Op: kadm.SetConfig, Value: new("*")}, false).Error()
}

// hosts are tried in ACLs by a client on 127.0.0.1.
var hosts = []string{"127.0.0.0/8", "127.0.0.1/32", "127.0.0.0/31", "127.0.0.2/31", "127.9.9.9/8", "0.0.0.0/0", "10.0.0.0/8", "127.000.0.0/08",
	"::/0", "::1/128", "[::1]/128", "::1%1/064", "::ffff:127.0.0.0/104", "127.0.0.0/33", "127.0.0/8", "127.0.0.0/", "127.0.0.0/008",
	"::/129", "127.0.0.1", "localhost", ""}

// networksInACLs creates two topics' ACLs for each host: an allow for it, and a deny for it beside an allow for all.
func networksInACLs(t *testing.T, c *kgo.Client) string {
	if _, err := kadm.NewClient(c).CreateTopic(t.Context(), 1, 1, nil, "allow-0"); err != nil {
		t.Fatal(err)
	}
	var results strings.Builder
	add := func(e acl.Entry) {
		err := access.AddRules(t.Context(), c, []access.Rule{access.RuleOf(e)})
		fmt.Fprintf(&results, "%s: %v\n", access.RuleOf(e), codeOf(err))
	}
	for i, host := range hosts {
		add(copycases.From(host, copycases.Allow(acl.AnyUser, acl.All, fmt.Sprint("allow-", i))))
		add(copycases.From(host, copycases.Deny(acl.AnyUser, acl.All, fmt.Sprint("deny-", i))))
		add(copycases.Allow(acl.AnyUser, acl.All, fmt.Sprint("deny-", i)))
	}
	awaitACL(t, c, fmt.Sprint("deny-", len(hosts)-1))
	return results.String() + accessByNetwork(t, c)
}

func codeOf(err error) string {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Message
	}
	return fmt.Sprint(err)
}

func awaitACL(t *testing.T, c *kgo.Client, topic string) {
	on := access.RuleOf(copycases.Allow(acl.AnyUser, acl.All, topic)).Resource
	testrun.Await(t, time.Minute, "an ACL of "+topic, func() bool {
		rules, _ := access.Matching(t.Context(), c, access.On(&on))
		return len(rules) > 0
	})
}

// accessByNetwork describes what the ACLs of networksInACLs let the client do, and which of them our commands take for inactive.
func accessByNetwork(t *testing.T, c *kgo.Client) string {
	var results strings.Builder
	for i, host := range hosts {
		fmt.Fprintf(&results, "access with an allow for %q: %t, with a deny: %t\n", host,
			mayDescribe(t, c, fmt.Sprint("allow-", i)), mayDescribe(t, c, fmt.Sprint("deny-", i)))
	}
	rules, err := access.Rules(t.Context(), c, nil)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(&results, "inactive:", slices.DeleteFunc(rules, func(r access.Rule) bool { return !r.Inactive }))
	return results.String()
}

func mayDescribe(t *testing.T, c *kgo.Client, topic string) bool {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	response, err := request.RequestWith(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return response.Topics[0].ErrorCode != kerr.TopicAuthorizationFailed.Code
}
