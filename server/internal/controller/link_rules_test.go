package controller

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// ruleCluster has the link far, which copies the topics orders and prices, ACLs and quotas.
func ruleCluster(t *testing.T) *cluster {
	k := newCluster(t, 1, nil)
	k.joinWithLinks(1)
	k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "h:1")
	k.setKey(kafka.ResourceLink, "far", linkproto.SyncKey, "acls,quotas")
	for i, name := range []string{"orders", "prices"} {
		k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: name, NumPartitions: 1,
			Link: &wire.CreateTopicsRequestLink{Name: "far", TopicID: kafka.TopicID{0: 7, 1: byte(i)}}}}})
	}
	return k
}

// sourceWith reads rules: USER=RATE is a quota. +TYPE:NAME allows and -TYPE:NAME denies; a name that ends with ~ is a prefix.
func sourceWith(rules string) *wire.CreateAclsRequestLink {
	source := &wire.CreateAclsRequestLink{Name: "far", Kinds: []string{linkproto.SyncACLs, linkproto.SyncQuotas}}
	types := map[string]int8{"topic": metadata.ACLTopic, "group": metadata.ACLGroup, "txn": metadata.ACLTransactionalID,
		"cluster": auth.Cluster}
	for rule := range strings.FieldsSeq(rules) {
		if user, rate, is := strings.Cut(rule, "="); is {
			value, _ := strconv.ParseFloat(rate, 64)
			source.Quotas = append(source.Quotas, wire.CreateAclsRequestQuotas{Key: "producer_byte_rate", Value: value,
				Entity: []wire.CreateAclsRequestEntity{{EntityType: "user", EntityName: &user}}})
			continue
		}
		kind, name, _ := strings.Cut(rule[1:], ":")
		a := wire.CreateAclsRequestAcls{ResourceType: types[kind], ResourceName: strings.TrimSuffix(name, "~"), PatternType: auth.Literal,
			Principal: "User:ann", Host: "*", Operation: auth.All, PermissionType: map[byte]int8{'+': auth.Allow, '-': auth.Deny}[rule[0]]}
		if a.ResourceName != name {
			a.PatternType = auth.Prefixed
		}
		source.Acls = append(source.Acls, a)
	}
	return source
}

// byHand sets or deletes rules as a user does.
func (k *cluster) byHand(rules string, remove bool) {
	source := sourceWith(rules)
	for _, a := range source.Acls {
		if remove {
			k.answer(&wire.DeleteAclsRequest{Filters: []wire.DeleteAclsRequestFilters{{ResourceTypeFilter: a.ResourceType,
				ResourceNameFilter: &a.ResourceName, PatternTypeFilter: a.PatternType, Operation: a.Operation, PermissionType: a.PermissionType}}})
			continue
		}
		k.answer(&wire.CreateAclsRequest{Creations: []wire.CreateAclsRequestCreations{{ResourceType: a.ResourceType,
			ResourceName: a.ResourceName, ResourcePatternType: a.PatternType, Principal: a.Principal, Host: a.Host,
			Operation: a.Operation, PermissionType: a.PermissionType}}})
	}
	for _, q := range source.Quotas {
		k.answer(&wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntries{{
			Entity: []wire.AlterClientQuotasRequestEntity{wire.AlterClientQuotasRequestEntity(q.Entity[0])},
			Ops:    []wire.AlterClientQuotasRequestOps{{Key: q.Key, Value: q.Value, Remove: remove}}}}})
	}
}

// follow sends the rules of a source once, and returns how many changes remain.
func (k *cluster) follow(source *wire.CreateAclsRequestLink) int32 {
	k.t.Helper()
	response, err := k.ask(&wire.CreateAclsRequest{Link: source})
	if err != nil {
		k.t.Fatal(err)
	}
	return response.(*wire.CreateAclsResponse).Link.Remaining
}

func ruleTexts(rules metadata.Rules) (texts []string) {
	for _, r := range rules {
		texts = append(texts, r.String())
	}
	slices.Sort(texts)
	return texts
}

func TestALinkCopiesRules(t *testing.T) {
	for name, steps := range map[string][]string{
		"changes follow": {"source +topic:orders +group:g +txn:t a=1 b=2", "has +topic:orders +group:g +txn:t a=1 b=2",
			"source +topic:prices +txn:t a=3", "has +topic:prices +txn:t a=3", "source", "has", "unmarked"},
		"rights on the cluster and on other topics stay behind": {
			"source +cluster:kafka-cluster -cluster:kafka-cluster +topic:pay +topic:pay~ +topic:ord~ +topic:* -topic:pay",
			"has +topic:ord~ +topic:* -topic:pay"},
		"what a user has made stays": {"set +topic:orders +group:mine a=1 b=2", "source +topic:orders a=1 b=5", "source a=7", "source",
			"has +topic:orders +group:mine a=1 b=2", "unmarked"},
		"what a user has changed stays": {"source +topic:orders a=1 b=2", "delete +topic:orders b=2", "set a=9", "source +topic:orders a=1 b=2",
			"has a=9", "source +topic:orders a=2 b=3", "has a=9", "source", "has a=9", "source +topic:orders", "has +topic:orders a=9"},
		"a rule that came back from the other side can be deleted": {"set +group:g", "source +group:g", "delete +group:g",
			"source +group:g", "has"},
		"a promotion ends what may concern its clients": {"source +topic:orders +topic:prices +topic:* +group:g +txn:t a=1", "promote orders",
			"source -topic:orders -topic:ord~ -group:g +topic:pri~ a=2 b=1", "has +topic:orders +topic:* +group:g +txn:t +topic:pri~ a=1",
			"promote prices", "source", "has +topic:orders +topic:* +group:g +txn:t +topic:pri~ a=1"},
		"an exception stays with the right that a promotion keeps": {"source +topic:* -topic:prices -topic:pay", "promote orders", "source",
			"has +topic:* -topic:prices -topic:pay"},
		"an exception goes if the source keeps the right": {"source +topic:* -topic:prices", "promote orders", "source +topic:*",
			"has +topic:*"},
		"an exception stays if the wider one is not copied": {"source +topic:prices -topic:pri~", "promote orders",
			"source +topic:prices -topic:*", "has +topic:prices -topic:pri~"},
		"a right waits for its exception": {"promote orders", "source +topic:prices -topic:*", "has", "source +topic:prices",
			"has +topic:prices"},
		"a promoted topic that is deleted stays promoted": {"source +topic:orders +group:g a=1", "promote orders", "drop orders", "source",
			"has +topic:orders +group:g a=1"},
		"a topic that is left behind is not promoted": {"link link.left.pay=true", "source +group:g", "has +group:g"},
		"only the kinds that are set": {"link link.sync=quotas", "source +group:g a=1", "has a=1", "link link.sync=", "source", "has a=1",
			"link link.sync=acls,quotas", "source +group:g", "has +group:g"},
		"a kind that was not read stays":    {"source +group:g a=1", "quotas", "has +group:g"},
		"a paused link changes nothing":     {"source a=1", "link link.paused=true", "source +group:g", "has a=1"},
		"an invalid rule is not sent again": {"source a=1.5 +group: +group:g", "has +group:g"},
		"only a standby copies the ACLs of future topics": {"link link.topics=pay.*", "source +topic:payroll.~ +topic:payday", "has",
			"link link.standby=true", "source +topic:payroll.~ +topic:payday +topic:hr~", "has +topic:payroll.~ +topic:payday"},
		"a standby keeps the rules of its own topics that match": {"link link.standby=true", "link link.topics=.*", "promote prices",
			"link link.left.prices=", "set +topic:orders +topic:* +group:g a=2", "source", "has +topic:* +group:g a=2"},
		"a standby keeps the rules of the users of an excluded topic": {"link link.standby=true", "link link.topics=.*", "promote prices",
			"set +topic:prices +topic:* +group:g ann=1 bob=2", "source", "has +topic:prices +topic:* +group:g ann=1",
			"delete +topic:prices", "source", "has"},
		"a hold keeps only the ACLs of its topics": {"source +topic:orders +topic:prices", "link link.sync.hold=orders", "source",
			"has +topic:orders"},
		"an allow waits for a deny that a user has deleted": {"source -topic:ord~", "delete -topic:ord~", "source -topic:ord~ +topic:orders",
			"has"},
		"a standby undoes the changes of users": {"link link.standby=true", "link link.topics=.*", "source +topic:orders -group:g a=1",
			"delete -group:g", "set +topic:* +topic:later~ +group:h +txn:t +cluster:kafka-cluster a=2 b=3", "source +topic:orders -group:g a=1",
			"has +topic:orders -group:g +cluster:kafka-cluster a=1", "source", "has +cluster:kafka-cluster", "unmarked"},
		"a standby keeps the rules of its own topics": {"link link.standby=true", "link link.topics=orders", "promote prices",
			"set +topic:orders +topic:prices +topic:* +group:mine +group:g a=2", "source +group:g a=1", "source",
			"has +topic:prices +topic:* +group:mine a=2"},
		"a promoted standby keeps its rules": {"link link.standby=true", "source +group:g", "promote orders", "promote prices", "source",
			"has +group:g"},
		"a deleted link leaves its rules": {"source +group:g a=1", "promote orders", "promote prices", "link bootstrap.servers=", "source",
			"has +group:g a=1", "unmarked"},
	} {
		t.Run(name, func(t *testing.T) {
			k := ruleCluster(t)
			for i, step := range steps {
				switch verb, rest, _ := strings.Cut(step, " "); verb {
				case "source", "quotas":
					source := sourceWith(rest)
					if verb == "quotas" {
						source.Kinds = []string{linkproto.SyncQuotas}
					}
					k.follow(source)
					paused := config.IsTrue(k.log.committed.Link("far")[kafka.LinkPaused])
					if again := k.log.committed.RuleChanges(source); len(again) > 0 && !paused {
						t.Fatalf("step %d: the next round would change %v", i, again)
					}
				case "set", "delete":
					k.byHand(rest, verb == "delete")
				case "promote":
					k.setKey(kafka.ResourceTopic, rest, kafka.TopicLink, "")
				case "drop":
					k.answer(&wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopics{{Name: &rest}}})
				case "link":
					key, value, _ := strings.Cut(rest, "=")
					k.setKey(kafka.ResourceLink, "far", key, value)
				case "unmarked":
					if settings := fmt.Sprint(k.log.committed.Link("far")); strings.Contains(settings, metadata.LinkRuleMark) {
						t.Fatalf("step %d: the link has %s", i, settings)
					}
				default:
					if got, want := ruleTexts(k.log.committed.Rules()), ruleTexts(metadata.SourceRules(sourceWith(rest))); !slices.Equal(got, want) {
						t.Fatalf("step %d: the cluster has %q, want %q", i, got, want)
					}
				}
			}
		})
	}
}

// addNear adds the link "near", which copies the topic stock and all rules.
func (k *cluster) addNear() {
	k.setKey(kafka.ResourceLink, "near", kafka.LinkServers, "h:2")
	k.setKey(kafka.ResourceLink, "near", linkproto.SyncKey, "acls,quotas")
	k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: "stock", NumPartitions: 1,
		Link: &wire.CreateTopicsRequestLink{Name: "near", TopicID: kafka.TopicID{0: 8}}}}})
}

// The clients of the second source depend on the ACL that allows, and the ACL that denies is the exception to their prefix.
func TestARuleOfTwoSourcesStaysWhileOneHasIt(t *testing.T) {
	k := ruleCluster(t)
	k.addNear()
	const shared, all = "+txn:t -group:pay a=1", "+txn:t -group:pay a=1 +group:p~"
	for i, step := range []struct{ link, source, want string }{
		{"far", shared, shared}, {"near", all, all}, {"far", "", all}, {"near", "", shared}, {"far", "", ""},
	} {
		source := sourceWith(step.source)
		source.Name = step.link
		k.follow(source)
		if got, want := ruleTexts(k.log.committed.Rules()), ruleTexts(metadata.SourceRules(sourceWith(step.want))); !slices.Equal(got, want) {
			t.Fatalf("step %d: the cluster has %q, want %q", i, got, want)
		}
	}
}

func TestARuleOfTwoSourcesOutlastsTheLinkOfAPromotedTopic(t *testing.T) {
	for promoted, want := range map[bool]string{true: "+group:g a=1", false: ""} {
		k := ruleCluster(t)
		k.addNear()
		for _, link := range []string{"far", "near"} {
			source := sourceWith("+group:g a=1")
			source.Name = link
			k.follow(source)
		}
		k.follow(sourceWith("+group:g a=1 +group:h"))
		if promoted {
			k.setKey(kafka.ResourceTopic, "stock", kafka.TopicLink, "")
		} else {
			k.answer(&wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopics{{Name: new("stock")}}})
		}
		k.setKey(kafka.ResourceLink, "near", kafka.LinkServers, "")
		k.follow(sourceWith(""))
		if got, want := ruleTexts(k.log.committed.Rules()), ruleTexts(metadata.SourceRules(sourceWith(want))); !slices.Equal(got, want) {
			t.Errorf("promoted is %t: the cluster has %q, want %q", promoted, got, want)
		}
	}
}

// The marks are stored, so a later release must find them under the same keys.
func TestTheMarksOfRulesKeepTheirForm(t *testing.T) {
	k := ruleCluster(t)
	k.byHand("a=2", false)
	k.follow(sourceWith("+topic:orders a=1"))
	for key, want := range map[string]string{
		"link.rule.acls.01afdbb1d81afdafa75e24d52d3f086c":   "copy 1",
		"link.rule.quotas.b6dd173949b7fc559fc61e74b58ad34f": "own 1",
	} {
		if settings := k.log.committed.Link("far"); settings[key] != want {
			t.Errorf("want %s=%s in %v", key, want, settings)
		}
	}
}

func TestALinkWithManyRules(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	k := ruleCluster(t)
	var rules strings.Builder
	for i := range maxRecordsPerRequest {
		fmt.Fprintf(&rules, "+group:g%d ", i)
	}
	source := sourceWith(rules.String() + "-group:a -group:b -group:c")
	if remaining := k.follow(source); remaining != maxRecordsPerRequest+3-maxRulesPerRequest {
		t.Fatalf("%d changes remain", remaining)
	}
	if denials := strings.Count(fmt.Sprint(ruleTexts(k.log.committed.Rules())), "deny"); denials != 3 {
		t.Fatalf("the link allows before it denies: the first request made %d of 3 denials", denials)
	}
	for k.follow(source) > 0 {
	}
	k.setKey(kafka.ResourceTopic, "orders", kafka.TopicLink, "")
	k.setKey(kafka.ResourceTopic, "prices", kafka.TopicLink, "")
	said := k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "")
	if n := len(k.log.committed.Rules()); n != len(source.Acls) || k.log.committed.Link("far") != nil {
		t.Fatalf("the cluster has %d rules, and the deletion of the link got %s", n, said)
	}
}

func TestTheModesOfALinkAreChecked(t *testing.T) {
	k := tierCluster{ruleCluster(t)}
	set := func(key, value string) string { return k.setKey(kafka.ResourceLink, "far", key, value) }
	k.says(set(linkproto.ActiveKey, "true"), "needs link.standby")
	set(linkproto.StandbyKey, "true")
	k.says(set(linkproto.HoldKey, "orders"), "cannot be set with link.standby")
}
