package mirror_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/mirror"
)

// These tests fail over what an application has beside its records: share groups, the configurations of groups, and sinks.

// finishJobs gives the share group "workers" a start offset.
func (s *site) finishJobs(topic string, at int64) {
	s.w.Helper()
	await(s.w.T, "the start offset", func() bool {
		_, err := s.admin.AlterShareGroupOffsets(s.w.Context(), "workers", kadm.Offsets{topic: {0: {Topic: topic, At: at}}})
		return err == nil
	})
}

// startWorkers starts a member of the share group "workers". The result returns the values that it receives within some seconds.
func (s *site) startWorkers(topic string) (client *kgo.Client, jobs func() string) {
	client = s.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics(topic))
	return client, func() string {
		ctx, cancel := context.WithTimeout(s.w.Context(), 20*time.Second)
		defer cancel()
		var values []string
		for ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		}
		return strings.Join(values, " ")
	}
}

// jobs runs the share group "workers" for some seconds, and returns the values that it has received.
func (s *site) jobs(topic string) string {
	client, jobs := s.startWorkers(topic)
	defer client.Close()
	return jobs()
}

// configureGroup sets a key of a group, or deletes it for an empty value.
func (s *site) configureGroup(group, key, value string) {
	s.w.Helper()
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value}
	if value == "" {
		change.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	response, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{change},
	}}}).RequestWith(s.w.Context(), s.client)
	s.w.must(err)
	s.w.is("the error code", response.Resources[0].ErrorCode, "0")
	synctest.Wait()
}

// groupConfig returns the overrides of a group.
func (s *site) groupConfig(group string) (overrides []string) {
	s.w.Helper()
	response, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}}}).RequestWith(s.w.Context(), s.client)
	s.w.must(err)
	for _, c := range response.Resources[0].Configs {
		if c.Source == kmsg.ConfigSourceGroupConfig {
			overrides = append(overrides, c.Name+"="+*c.Value)
		}
	}
	slices.Sort(overrides)
	return overrides
}

// withholdFromGroup allows everything on a group except some operations. It returns the rules that deny those.
func (s *site) withholdFromGroup(group string, operations ...kmsg.ACLOperation) (denies []access.Rule) {
	all := deny(kmsg.ACLOperationAll, kmsg.ACLResourceTypeGroup, group)
	all.Permission = kmsg.ACLPermissionTypeAllow
	for _, op := range operations {
		denies = append(denies, deny(op, kmsg.ACLResourceTypeGroup, group))
	}
	s.grant(append(denies, all)...)
	return denies
}

// failOver promotes a region as `mirror promote` does, and returns the verdict and the mismatches as text.
func (w *world) failOver(region string) (mirror.Verdict, string) {
	w.Helper()
	took, err := w.runner.Promote(w.Context(), region, time.Minute)
	w.must(err)
	w.is("the refusal although all is accepted", took.Verdict(mirror.Accept{Differences: true, LostSource: true}).Refusal, "")
	return took.Verdict(mirror.Accept{LostSource: true}), fmt.Sprint(took.Mismatches)
}

// failsOver checks that a promotion is approved.
func (w *world) failsOver(region string) mirror.Verdict {
	w.Helper()
	v, mismatches := w.failOver(region)
	w.is("the refusal, with "+mismatches, v.Refusal, "")
	return v
}

// refuses checks that both the status and a promotion refuse a failover, and that the promotion names a cause.
func (w *world) refuses(region, cause string) {
	w.Helper()
	v, mismatches := w.failOver(region)
	if v.Refusal == "" || !strings.Contains(mismatches, cause) {
		w.Fatalf("got the refusal %q with %s, want one with %q", v.Refusal, mismatches, cause)
	}
	w.is("whether the status is ready", w.assess(region).Ready, "false")
}

func (w *world) assess(region string) mirror.Verdict {
	w.Helper()
	measured, err := w.runner.Status(w.Context())
	w.must(err)
	verdicts := w.runner.Assess(w.Context(), measured).Verdicts
	return verdicts[slices.IndexFunc(verdicts, func(v mirror.Verdict) bool { return v.Region == region })]
}

const (
	startAtEarliest = "share.auto.offset.reset=earliest"
	waitingJobs     = "4 5 6 7 8 9"
)

// runBehind returns a member of "workers" in the target, where the group starts before the records that it has finished in the source.
func runBehind(p *pair) *kgo.Client {
	p.a.finishJobs("t", 1)
	p.run()
	p.b.CreateTopic("idle", 1)
	p.b.finishJobs(p.copy, 2)
	member, jobs := p.b.startWorkers("idle")
	jobs()
	p.a.finishJobs("t", 4)
	p.settle()
	return member
}

func TestShareGroupsFailOver(t *testing.T) {
	forced := func(p *pair, settings ...string) {
		p.a.finishJobs("t", 4)
		p.run(settings...)
		p.stop()
		p.a.StopNode(1)
		p.is("whether the unchecked kinds are listed", strings.Contains(fmt.Sprint(p.failsOver("B").Unchecked), "share groups"), "true")
		p.is("the jobs", p.b.jobs(p.copy), waitingJobs)
	}
	inModes(t, map[string]func(*pair){
		"planned, and back": func(p *pair) {
			p.run()
			p.a.finishJobs("t", 4)
			p.is("what is unchecked", p.failsOver("B").Unchecked, "[]")
			p.is("the jobs", p.b.jobs(p.copy), waitingJobs)
			p.a.write("t", 2)
			p.failsOver("A")
			p.is("the jobs after the failback", p.a.jobs("t"), "0 1")
		},
		"forced": func(p *pair) { forced(p) },
		"forced, with only checkpoints": func(p *pair) {
			forced(p, "sync.group.offsets.enabled=false")
			p.is("the checkpoints of consumer groups", len(p.b.records("A.checkpoints.internal")), "0")
		},
		"a group that runs in the target is left alone": func(p *pair) {
			p.run("B->A.enabled=false")
			_, jobs := p.b.startWorkers(p.copy)
			p.is("the jobs of a new group", jobs(), "")
			p.a.finishJobs("t", 4)
			p.a.configureGroup("workers", "share.delivery.count.limit", "3")
			p.failsOver("B")
			p.is("the jobs", jobs(), "")
			p.is("the configuration", p.b.groupConfig("workers"), "[]")
		},
		"a group that has begun in the target keeps its start offsets and its settings": func(p *pair) {
			p.run("B->A.enabled=false")
			p.b.finishJobs(p.copy, 4)
			p.a.finishJobs("t", 8)
			p.a.configureGroup("workers", "share.delivery.count.limit", "3")
			p.settle()
			p.differs(false, "it is a separate application there")
			p.is("the separate groups", p.promote(p.b).Separate, "[workers]")
			p.is("the configuration", p.b.groupConfig("workers"), "[]")
			p.is("the jobs", p.b.jobs(p.copy), waitingJobs)
		},
		"a forced failover moves a group that has continued in the target": func(p *pair) {
			p.a.finishJobs("t", 1)
			p.run()
			p.b.finishJobs(p.copy, 2)
			p.a.finishJobs("t", 4)
			p.settle()
			p.stop()
			p.a.StopNode(1)
			p.failsOver("B")
			p.is("the jobs", p.b.jobs(p.copy), waitingJobs)
		},
		"a group that runs behind in the target stops a planned failover": func(p *pair) {
			member := runBehind(p)
			p.refuses("B", "stop its members there")
			member.Close()
			p.b.finishJobs(p.copy, 2)
			p.failsOver("B")
			p.is("the jobs", p.b.jobs(p.copy), waitingJobs)
		},
		"a forced failover names a group that runs behind in the target": func(p *pair) {
			defer runBehind(p).Close()
			p.stop()
			p.a.StopNode(1)
			v, mismatches := p.failOver("B")
			p.is("the refusal", v.Refusal, "")
			p.is("whether it is named in "+mismatches, strings.Contains(mismatches, "repeats finished records"), "true")
		},
		"a forced failover leaves groups alone that were excluded after their checkpoints": func(p *pair) {
			p.a.finishJobs("t", 4)
			p.a.commit("connect-archive", "t", 7)
			p.a.commit("g", "t", 7)
			p.run("sync.group.offsets.enabled=false", "sinks.same.store=archive")
			p.stop()
			delete(p.props, "sinks.same.store")
			p.run("groups.exclude=workers,connect-.*")
			p.stop()
			p.a.StopNode(1)
			p.is("the moved groups", p.promote(p.b).Moved, "[g]")
		},
		"a forced failover advances no offset in a topic that was excluded after its checkpoints": func(p *pair) {
			p.a.commit("own", "t", 7)
			p.a.commit("absent", "t", 7)
			p.run("sync.group.offsets.enabled=false")
			p.stop()
			p.run("topics.exclude=t")
			p.stop()
			p.b.commit("own", p.copy, 2)
			p.a.StopNode(1)
			p.promote(p.b)
			p.is("the offsets", []int64{p.b.offset("own", p.copy), p.b.offset("absent", p.copy)}, "[2 7]")
		},
		"the status is unknown until a consumer group has a checkpoint": func(p *pair) {
			p.run("sync.group.offsets.enabled=false", "emit.checkpoints.interval.seconds=60", "refresh.groups.interval.seconds=60")
			p.a.commit("g", "t", 4)
			p.is("what is unknown", p.assess("B").Unknown, "[groups]")
			time.Sleep(2 * time.Minute)
			p.is("the status with a checkpoint", p.assess("B").Summary, "Failover to B: ready.")
		},
		"a forced failover moves a consumer group that has replaced a share group": func(p *pair) {
			p.a.finishJobs("t", 4)
			p.run("sync.group.offsets.enabled=false", "refresh.groups.enabled=false")
			_, err := p.a.admin.DeleteGroup(p.Context(), "workers")
			p.must(err)
			p.a.commit("workers", "t", 4) // only the type changes
			p.settle()
			p.stop()
			p.a.StopNode(1)
			p.failsOver("B")
			p.is("the offset", p.b.offset("workers", p.copy), "4")
		},
		"the status is unknown until a group has a checkpoint": func(p *pair) {
			p.run("sync.group.offsets.enabled=false", "emit.checkpoints.interval.seconds=60", "refresh.groups.interval.seconds=60")
			p.a.finishJobs("t", 4)
			p.is("whether share groups are unknown", slices.Contains(p.assess("B").Unknown, "share groups"), "true")
			time.Sleep(2 * time.Minute)
			p.is("the status with a checkpoint", p.assess("B").Summary, "Failover to B: ready.")
		},
		"a group of the other type in the target is a difference": func(p *pair) {
			p.a.finishJobs("t", 4)
			p.run()
			_, err := p.a.admin.DeleteGroup(p.Context(), "workers")
			p.must(err)
			p.a.commit("workers", "t", 6)
			p.settle()
			p.refuses("B", "only one region has it as a share group")
			p.stop()
			p.a.StopNode(1)
			v, mismatches := p.failOver("B")
			p.is("the refusal of a forced failover", v.Refusal, "")
			p.is("whether it is named in "+mismatches, strings.Contains(mismatches, "only one region has it"), "true")
		},
		"an excluded group is named": func(p *pair) {
			p.a.finishJobs("t", 4)
			p.run("groups.exclude=workers")
			p.is("what is excluded", p.failsOver("B").Excluded,
				"[A->B: share groups: B does not get the offsets of workers; groups or groups.exclude leaves them out]")
		},
		"a group that the mirror may not describe refuses a promotion": func(p *pair) {
			p.a.finishJobs("t", 4)
			p.a.withholdFromGroup("workers", kmsg.ACLOperationDescribe)
			p.run("sync.group.offsets.enabled=false", "sync.group.configs.enabled=false")
			v, mismatches := p.failOver("B")
			p.is("what is unchecked, with "+mismatches, v.Unchecked, "[A->B: groups]")
		},
		"a start offset that cannot be set refuses only a planned failover": func(p *pair) {
			p.b.CreateTopic("own", 1)
			p.b.commit("workers", "own", 0) // a consumer group has the name
			p.a.finishJobs("t", 4)
			p.run()
			v, mismatches := p.failOver("B")
			p.is("the reasons, with "+mismatches, v.Reasons, "[share groups differ]")
			p.stop()
			p.a.StopNode(1)
			p.failsOver("B")
		},
	}, "connectors", "provenance")
}

func TestAnInvalidSettingThatStopsTheCheckpointsIsNotReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, false)
		p.a.commit("g", "t", 7)
		p.run("sync.group.offsets.enabled=yes")
		v := p.assess("B")
		p.is("whether the status is ready", v.Ready, "false")
		p.is("whether the setting is named in "+v.Summary, strings.Contains(v.Summary, "sync.group.offsets.enabled"), "true")
		p.stop()
		p.a.StopNode(1)
		p.failsOver("B")
	})
}

func TestAOneWayMirrorHasOneVerdict(t *testing.T) {
	t.Parallel()
	for cause, prepare := range map[string]func(*pair){
		"may not describe 1 group": func(p *pair) {
			p.a.commit("g", "t", 7)
			p.a.withholdFromGroup("g", kmsg.ACLOperationDescribe)
		},
		"B lacks dlq.t": func(p *pair) {
			p.a.CreateTopic("dlq.t", 1)
			p.a.configureGroup("workers", "errors.deadletterqueue.topic.name", "dlq.t")
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, false)
			prepare(p)
			p.run("B->A.enabled=false", "sync.group.offsets.enabled=false", "topics=t")
			p.verify() // a mirror that is not meant for a failover stays healthy
			p.is("whether the status is ready despite "+cause, p.assess("B").Ready, "false")
			dry, err := p.runner.PromoteWith(p.Context(), "B", mirror.PromoteOptions{DryRun: true})
			p.must(err)
			p.is("whether a dry run is ready despite "+cause, dry.Verdict(mirror.Accept{}).Ready, "false")
			p.refuses("B", cause)
		})
	}
}

func TestGroupConfigsFailOver(t *testing.T) {
	inModes(t, map[string]func(*pair){
		"changes are replicated, and the target's own values stay": func(p *pair) {
			p.a.configureGroup("workers", "share.auto.offset.reset", "earliest") // the group has never run
			p.a.configureGroup("workers", "share.delivery.count.limit", "3")
			p.b.configureGroup("workers", "share.delivery.count.limit", "4")
			p.run()
			p.is("the copy", p.b.groupConfig("workers"), "["+startAtEarliest+" share.delivery.count.limit=4]")
			p.is("the original", p.a.groupConfig("workers"), "["+startAtEarliest+" share.delivery.count.limit=3]")
			p.a.configureGroup("workers", "share.auto.offset.reset", "")
			p.a.configureGroup("workers", "share.delivery.count.limit", "")
			p.settle()
			p.is("the copy after the deletion", p.b.groupConfig("workers"), "[]")
		},
		"a promotion replicates them, and needs the dead-letter topic": func(p *pair) {
			p.run("topics=t")
			p.a.CreateTopic("dlq.t", 1)
			p.a.configureGroup("workers", "errors.deadletterqueue.topic.name", "dlq.t")
			p.refuses("B", "B lacks dlq.t")
			p.is("the copy", p.b.groupConfig("workers"), "[errors.deadletterqueue.topic.name=dlq.t]")
			p.b.CreateTopic("dlq.t", 1)
			p.failsOver("B")
		},
		"the permissions of release 0.9.0 copy the offsets, and the missing ones are named": func(p *pair) {
			p.a.commit("g", "t", 3)
			p.a.configureGroup("g", "consumer.session.timeout.ms", "50000")
			p.a.withholdFromGroup("g", kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs)
			p.run()
			p.is("the offsets", p.offsets(), "[3 3]")
			p.logs(`needs DescribeConfigs on the group \"g\" in A`)
			p.failsOver("B")

			p.a.finishJobs("t", 4)
			p.a.configureGroup("workers", "share.auto.offset.reset", "earliest")
			denies := p.b.withholdFromGroup("workers", kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs)
			p.refuses("B", `needs DescribeConfigs on the group "workers" in B`)
			p.b.revoke(denies[0])
			p.refuses("B", "needs AlterConfigs on the group in B")
			p.is("the jobs", p.b.jobs(p.copy), waitingJobs)
		},
		"a group that reads no replicated topic is left out": func(p *pair) {
			p.a.CreateTopic("mails", 1)
			p.a.CreateTopic("dlq.mails", 1)
			p.a.finishJobs("mails", 0)
			p.a.configureGroup("workers", "errors.deadletterqueue.topic.name", "dlq.mails")
			p.run("topics=t")
			p.failsOver("B")
			p.is("the copy", p.b.groupConfig("workers"), "[]")
			denies := p.a.withholdFromGroup("workers", kmsg.ACLOperationDescribeConfigs)
			p.failsOver("B")
			p.a.revoke(denies...)
			p.a.finishJobs("t", 4)
			p.refuses("B", "B lacks dlq.mails")
		},
		"they can be excluded": func(p *pair) {
			p.a.configureGroup("workers", "share.auto.offset.reset", "earliest")
			p.run("sync.group.configs.enabled=false")
			p.is("what is excluded", p.failsOver("B").Excluded, "[A->B: group configs: sync.group.configs.enabled is false]")
			p.is("the copy", p.b.groupConfig("workers"), "[]")
		},
	}, "connectors", "provenance")
}

func TestWhatAPromotionLeavesOutIsNamed(t *testing.T) {
	inModes(t, map[string]func(*pair){
		"only a named sink moves": func(p *pair) {
			p.a.commit("connect-archive", "t", 7)
			p.a.commit("connect-cache", "t", 7)
			p.run("sinks.same.store=archive")
			excluded := fmt.Sprint(p.failsOver("B").Excluded)
			p.is("the offsets", []int64{p.b.offset("connect-archive", p.copy), p.b.offset("connect-cache", p.copy)}, "[7 -1]")
			p.is("whether the other is named in "+excluded, strings.Contains(excluded, "the offsets of connect-cache;"), "true")
		},
		"the offsets of source connectors stay": func(p *pair) {
			p.a.CreateTopic("connect-offsets", 1)
			p.run("topics=t")
			p.is("what is excluded", p.failsOver("B").Excluded,
				"[A->B: source offsets: source connectors start in B without the offsets in connect-offsets]")
		},
		"schema ids that cannot be compared": func(p *pair) {
			p.a.startRegistry().register("order")
			p.run("topics=t")
			p.b.grant(deny(kmsg.ACLOperationAll, kmsg.ACLResourceTypeTopic, "_schemas"))
			p.refuses("B", "needs Read on _schemas")
		},
	}, "connectors", "provenance")
}

func TestAPromotionMovesNoGroupOfARegionOnTheWay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setting   string
		inB       int64
		ownInC    bool
		moveGroup []string
		want      string // the records that the group has read in B and in C
		cause     string
	}{
		"its own group is behind":      {setting: "A->B.sync.group.offsets.enabled=true", inB: 2, want: "[2 2]"},
		"its own group is ahead":       {inB: 10, want: "[10 10]", cause: "is a separate application in B, which is not promoted"},
		"each region has its own":      {inB: 10, ownInC: true, want: "[10 1]"},
		"the operator names the group": {inB: 2, ownInC: true, moveGroup: []string{"g"}, want: "[9 9]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, map[string]string{"clusters": "A,B,C"})
			a, b := w.sites["A"], w.sites["B"]
			for _, s := range w.sites {
				s.CreateTopic("t", 1)
			}
			a.write("t", 10)
			if c.setting != "" {
				w.set(c.setting)
			}
			w.run("provenance.header.enable=true", "A->B.enabled=true", "B->C.enabled=true", "C->A.enabled=true")
			w.stop()
			b.commit("g", "t", c.inB)
			a.commit("g", "t", 9)
			if c.ownInC {
				w.sites["C"].commit("g", "t", 1)
			}
			took, err := w.runner.PromoteWith(t.Context(), "C", mirror.PromoteOptions{Wait: time.Minute, MoveGroups: c.moveGroup})
			w.must(err)
			read := func(s *site) int {
				at := s.offset("g", "t")
				return len(slices.DeleteFunc(s.records("t"), func(r *kgo.Record) bool { return r.Offset >= at }))
			}
			w.is(name+": the records read in B and C", []int{read(b), read(w.sites["C"])}, c.want)
			refusal, mismatches := took.Verdict(mirror.Accept{}).Refusal, fmt.Sprint(took.Mismatches)
			if (refusal == "") != (c.cause == "") || !strings.Contains(mismatches, c.cause) {
				t.Errorf("%s: got the refusal %q with %s, want the cause %q", name, refusal, mismatches, c.cause)
			}
		})
	}
}

func TestAGroupThatWasDeletedOnTheWayStopsAPlannedPromotion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, map[string]string{"clusters": "A,B,C"})
		a, b := w.sites["A"], w.sites["B"]
		for _, s := range w.sites {
			s.CreateTopic("t", 1)
		}
		a.write("t", 10)
		w.run("provenance.header.enable=true", "A->B.enabled=true", "B->C.enabled=true", "C->A.enabled=true")
		w.stop()
		b.commit("g", "t", 2)
		a.commit("g", "t", 9)
		w.failOver("C")
		_, err := b.admin.DeleteGroup(t.Context(), "g")
		w.must(err)
		if v, mismatches := w.failOver("C"); v.Refusal == "" || !strings.Contains(mismatches, "it was deleted in B") {
			t.Errorf("got the refusal %q with %s", v.Refusal, mismatches)
		}
	})
}

func TestAPromotionHandsOverAlongARing(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, map[string]string{"clusters": "A,B,C"})
			a, c := w.sites["A"], w.sites["C"]
			for _, s := range w.sites {
				s.CreateTopic("t", 1)
			}
			a.write("t", 10)
			change := func() {
				a.commit("g", "t", 7)
				a.finishJobs("t", 4)
			}
			if lost { // the flow back lets the mirror write exact checkpoints, and leaves the route from A to C as it is
				change()
				w.set("B->A.enabled=true")
			}
			// No flow commits offsets by itself.
			w.run("provenance.header.enable=true", "A->B.enabled=true", "B->C.enabled=true", "C->A.enabled=true")
			w.stop()
			if lost {
				a.StopNode(1)
			} else {
				change()
				a.configureGroup("workers", "share.auto.offset.reset", "earliest")
				a.configure("t", "segment.ms", "7000000")
			}
			v := w.failsOver("C")
			w.is("the offset", c.offset("g", "t"), "7")
			w.is("the jobs", c.jobs("t"), waitingJobs)
			w.is("whether something is unchecked", len(v.Unchecked) > 0, fmt.Sprint(lost))
			if lost {
				return
			}
			w.is("the group's configuration", c.groupConfig("workers"), "["+startAtEarliest+"]")
			w.is("the topic's configuration", c.config("t", "segment.ms"), "7000000")
			a.commit("late", "t", 1)
			w.sites["B"].withholdFromGroup("late", kmsg.ACLOperationRead)
			w.refuses("C", "A->B: groups: not handed over")
		})
	}
}
