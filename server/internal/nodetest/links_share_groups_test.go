package nodetest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
)

// startsAt waits until the share group workers has a start offset in partition 0 of orders.
func (s *site) startsAt(want int64) {
	s.t.Helper()
	s.until("the start offset", fmt.Sprint(want), func() string {
		g := &groups.Group{Name: "workers", Type: groups.Share}
		groups.FetchOffsets(s.t.Context(), s.client, g)
		if at := g.Offsets[kafka.TopicPartition{Topic: "orders"}].At; at != nil {
			return fmt.Sprint(*at)
		}
		return fmt.Sprint("none: ", g.OffsetsErr)
	})
}

func (s *site) hasGroupSetting(key, want string) {
	s.t.Helper()
	s.until("the setting "+key, want, func() string {
		if _, after, found := strings.Cut(s.settingsFrom(kafka.ResourceGroup, "workers", config.SourceGroup)+" ", key+"="); found {
			return after[:strings.IndexByte(after, ' ')]
		}
		return ""
	})
}

// joinWorkers returns a member of the share group workers that holds a record of orders.
func (s *site) joinWorkers() *kgo.Client {
	s.t.Helper()
	member := s.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
	if err := member.PollFetches(s.t.Context()).Err(); err != nil {
		s.t.Fatal(err)
	}
	return member
}

// finishJobs returns a member of the share group workers that has accepted the first records in partition 0 of orders.
func (s *site) finishJobs() *kgo.Client {
	s.t.Helper()
	member := s.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
	for done := false; !done; {
		fetches := member.PollFetches(s.t.Context())
		s.succeeds(nil, fetches.Err())
		for _, r := range fetches.Records() {
			r.Ack(kgo.AckAccept)
			done = done || r.Partition == 0
		}
	}
	s.succeeds(nil, member.FlushAcks(s.t.Context()))
	return member
}

func TestAStandbyFollowsAShareGroupWithItsSettings(t *testing.T) {
	primary, standby := standbyPair(t)
	primary.CreateTopic("failed", 1)
	primary.must(kafka.ResourceGroup, "workers", "share.delivery.count.limit=3", "errors.deadletterqueue.topic.name=failed")
	primary.startShareGroup("orders", 2)
	standby.startsAt(2)
	standby.hasGroupSetting("errors.deadletterqueue.topic.name", "failed")
	primary.must(kafka.ResourceTopic, "failed", "errors.deadletterqueue.group.enable=true")
	standby.until("whether the copy takes dead letters", "true", func() string {
		return fmt.Sprint(strings.Contains(standby.settings(kafka.ResourceTopic, "failed"), "errors.deadletterqueue.group.enable=true"))
	})
	primary.startShareGroup("orders", 1)
	primary.must(kafka.ResourceGroup, "workers", "share.delivery.count.limit=4")
	standby.startsAt(1)
	standby.hasGroupSetting("share.delivery.count.limit", "4")
	standby.assesses(links.Passive, true, "")
	primary.failsOverTo(standby)
	standby.startsAt(1)
}

func TestALinkLeavesAShareGroupAloneThatRunsHere(t *testing.T) {
	testrun.NeedsWhole(t)
	primary, standby := standbyPair(t)
	primary.must(kafka.ResourceGroup, "workers", "share.delivery.count.limit=3")
	primary.startShareGroup("orders", 0)
	standby.startsAt(0)
	standby.hasGroupSetting("share.delivery.count.limit", "3")
	standby.joinWorkers()
	primary.must(kafka.ResourceGroup, "workers", "share.delivery.count.limit=4", "share.isolation.level=read_committed")
	primary.startShareGroup("orders", 1)
	standby.plans(links.Choice{}, false, "the group workers lacks the source's offset in 1 partition, and is left alone: it has members here")
	standby.startsAt(0)
	standby.hasGroupSetting("share.delivery.count.limit", "3")
	standby.hasGroupSetting("share.isolation.level", "")
	standby.succeeds(standby.open().Promote(t.Context(), links.Choice{Force: true}, 0, nil))
}

func TestAMigrationKeepsWhatAShareGroupHasHere(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := linkedGroup(t)
	here.CreateTopic("private", 1)
	here.must(kafka.ResourceGroup, "workers", "share.delivery.count.limit=7")
	source.must(kafka.ResourceGroup, "workers", "share.delivery.count.limit=3", "share.isolation.level=read_committed",
		"errors.deadletterqueue.topic.name=private")
	source.startShareGroup("orders", 1)
	here.must(kafka.ResourceLink, "far", "link.groups=app,workers")
	here.startsAt(1)
	here.hasGroupSetting("share.isolation.level", "read_committed")
	here.plans(links.Choice{}, false, "is private there, which the link does not copy, share.delivery.count.limit is 3 there and 7 here")
	here.plans(links.Choice{IgnoreGroups: true}, true, "its settings differ")
	here.hasGroupSetting("errors.deadletterqueue.topic.name", "")

	here.startShareGroup("orders", 2)
	here.plans(links.Choice{}, false, "it starts later here than at the source")
	here.startsAt(2)
}

func TestGroupSettingsThatALinkMayNotReadBlockAPromotion(t *testing.T) {
	testrun.NeedsWhole(t)
	source, here := restrictedSource(t), newSite(t, 1)
	source.startShareGroup("orders", 0)
	onGroup := copycases.Allow("User:*", acl.Describe, "workers")
	onGroup.ResourceType = acl.Group
	source.addACL(onGroup)
	here.link(source, "link.topics=orders", "link.groups=.*")
	here.startsAt(0)
	here.plans(links.Choice{}, false, "denies the link DESCRIBE_CONFIGS on the group")
	done, err := here.open().Promote(t.Context(), links.Choice{IgnoreUnchecked: true}, time.Minute, nil)
	if err != nil || links.KindsWith(done.Kinds, links.NotChecked) != "group configs" {
		t.Errorf("got %+v, %v", done, err)
	}
}

func TestADrillLeavesNoOffsetBeyondItsDiscardedRecords(t *testing.T) {
	primary, standby := standbyPair(t)
	standby.promote("orders")
	standby.write("orders", 0, "x", "y", "z")
	standby.commit("reports", "orders", 6, 0)
	standby.commit("slow", "orders", 1, 0)
	standby.startShareGroup("orders", 5)

	member, link := standby.joinWorkers(), standby.open()
	if _, err := link.Back(t.Context(), nil, 10); !strings.Contains(fmt.Sprint(err), "the group workers has read records that are to be truncated") {
		t.Fatalf("with a running group: %v", err)
	}
	standby.hasCommitted("reports", "orders", 0, "6m")
	member.Close()
	standby.until("the end of the drill", "<nil>", func() string {
		_, err := link.Back(t.Context(), nil, 10)
		return fmt.Sprint(err)
	})
	primary.write("orders", 0, "c", "d", "e", "f", "g")
	standby.catchesUp(primary, "orders")
	standby.hasCommitted("reports", "orders", 0, "2")
	standby.hasCommitted("slow", "orders", 0, "1m")
	standby.startsAt(2)
}

func TestAGroupThatHasRunOnlyInADrillStopsAPlannedFailover(t *testing.T) {
	primary, standby := standbyPair(t)
	swapWarnings := func(ignoreGroups bool) string {
		link := primary.open()
		link.IgnoreGroups = ignoreGroups
		plan, err := link.PlanBack(t.Context(), nil)
		primary.succeeds(plan, err)
		return fmt.Sprint(link.SwapWarnings(t.Context(), plan))
	}
	standby.commit("reports", "orders", 1, 0)
	primary.until("the warnings before a drill", "[]", func() string { return swapWarnings(false) })

	standby.promote("orders")
	standby.commit("trial", "orders", 2, 0)
	standby.startShareGroup("orders", 2)
	standby.succeeds(standby.open().Back(t.Context(), nil, 10))
	standby.assesses(links.Passive, false, "millrace group delete trial")
	primary.refusesSwap("the groups reports, trial, workers have offsets only in the other cluster")
	primary.until("the warnings with --ignore-groups", "[]", func() string { return swapWarnings(true) })

	standby.must(kafka.ResourceLink, "far", "link.groups=(?!reports$).*")
	for _, name := range []string{"trial", "workers"} {
		standby.succeeds(nil, groups.Delete(t.Context(), standby.client, name)[name])
	}
	standby.assesses(links.Passive, true, "")
	primary.failsOverTo(standby)
}

func TestALinkSetsNothingOfAStoppedShareGroupThatReadsAnotherTopicHere(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := linkedGroup(t)
	here.CreateTopic("payroll", 1)
	here.startShareGroup("payroll", 0)
	source.must(kafka.ResourceGroup, "workers", "share.delivery.count.limit=2")
	source.startShareGroup("orders", 1)
	here.must(kafka.ResourceLink, "far", "link.groups=app,workers")
	here.plans(links.Choice{}, false, "share.delivery.count.limit is 2 there and not set here")
	here.hasGroupSetting("share.delivery.count.limit", "")
}

func TestAShareGroupThatHasRunInBothClustersKeepsItsStartOffsets(t *testing.T) {
	primary, standby := standbyPair(t)
	primary.startShareGroup("orders", 0)
	standby.startsAt(0)
	here, there := standby.finishJobs(), primary.finishJobs()
	standby.assesses(links.Passive, true, "the group workers: it has run in both clusters")
	here.Close()
	there.Close()
	standby.startShareGroup("orders", 0)
	primary.startShareGroup("orders", 2)
	standby.assesses(links.Passive, false, "is left alone: it has run in both clusters")
	standby.plans(links.Choice{}, false, "delete the group here before the promotion")
	standby.plans(links.Choice{IgnoreGroups: true}, true, "after the promotion, `millrace group reset`")
	standby.startsAt(0)
	primary.refusesSwap("it has run in both clusters")
	standby.startShareGroup("orders", 3)
	standby.startsAt(2) // it is still moved back
	standby.startShareGroup("orders", 0)

	deleted, err := kadm.NewClient(standby.client).DeleteGroup(t.Context(), "workers")
	standby.succeeds(deleted, err)
	standby.startsAt(2)
	primary.startShareGroup("orders", 3)
	standby.startsAt(3)
	standby.assesses(links.Passive, true, "")
	primary.failsOverTo(standby)
}

func TestADrillWithoutWritesLeavesNoAcknowledgement(t *testing.T) {
	primary, standby := standbyPair(t)
	primary.startShareGroup("orders", 0)
	standby.startsAt(0)
	standby.promote("orders")
	// work accepts all jobs but the first, until it has had the last one.
	work := func(last string) (jobs string) {
		member := standby.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
		defer member.Close()
		for !strings.Contains(jobs, last) {
			fetches := member.PollFetches(t.Context())
			standby.succeeds(nil, fetches.Err())
			for _, r := range fetches.Records() {
				if jobs += string(r.Value); r.Offset == 0 {
					r.Ack(kgo.AckRelease)
				} else {
					r.Ack(kgo.AckAccept)
				}
			}
		}
		standby.succeeds(nil, member.FlushAcks(t.Context()))
		return jobs
	}
	work("b")
	standby.startsAt(0)
	standby.succeeds(standby.open().Back(t.Context(), nil, 10))
	primary.write("orders", 0, "c")
	standby.catchesUp(primary, "orders")
	standby.assesses(links.Passive, true, "")
	primary.failsOverTo(standby)
	if jobs := work("c"); !strings.Contains(jobs, "b") {
		t.Errorf("after the failover the group got only %q", jobs)
	}
}
