package findingtest_test

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// The rows of groups. Their members send the requests themselves, since those of franz-go would stop the clock of a bubble.
func init() {
	add(scenario{
		code: finding.GroupStuck,
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.commit("billing", "orders", 4)
			stop := s.background(s.idleConsumer)
			s.seeSaying("group/billing", "The next record has offset 4.")
			if out := s.follow("group describe billing"); !strings.Contains(out, "orders") {
				s.Errorf("the group is described as\n%s", out)
			}
			s.byHand("restart that application", func() {
				stop()
				s.commit("billing", "orders", 10)
			})
		},
	}, scenario{
		code: finding.GroupStuck, name: "a share group",
		play: func(s *scene) {
			s.shortenDelay()
			s.queueJobs("share.record.lock.duration.ms=60000")
			stop := s.background(func(ctx context.Context) error { return s.work(ctx, 0, accept) })
			time.Sleep(30 * time.Second)
			stop()
			stop = s.background(s.idleWorker)
			s.produce("jobs", 10)
			s.see("group/workers")
			if out := s.follow("group describe workers"); !strings.Contains(out, "Stuck       The client") {
				s.Errorf("the group is described as\n%s", out)
			}
			s.console = nil // a new one has no observations, so it knows only the coordinator's verdict
			_, err := s.askConsole()
			s.must(err)
			for _, path := range []string{"/api/groups", "/api/groups/workers"} {
				if page, err := s.get(s.console, path); !strings.Contains(page, `"condition":"stuck"`) {
					s.Errorf("%s has %s, %v", path, page, err)
				}
			}
			s.byHand("restart that application", stop)
		},
	}, scenario{
		code: finding.GroupStuck, name: "before its first commit",
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			stop := s.background(s.idleConsumer)
			time.Sleep(30 * time.Second)
			s.produce("orders", 3)
			s.seeSaying("group/billing", "The group has never committed there. Its lag is 0 records, and 13 records in partitions without a commit.")
			s.byHand("restart that application", stop)
		},
	}, scenario{
		code: finding.GroupLosingRecords,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.commit("billing", "orders", 2)
			s.deleteRecords(s.admin, "orders", 7)
			stop := s.background(s.idleConsumer)
			s.seeSaying("group/billing", "The log has deleted 5 records")
			s.follow("config set topic", "TOPIC", "orders", "TIME", "30d")
			s.byHand("make them faster", func() {
				stop()
				s.commit("billing", "orders", 10)
			})
		},
	}, scenario{
		code: finding.GroupLosingRecords, name: "a share group without members", waits: 3 * time.Minute,
		play: func(s *scene) {
			s.queueJobs("share.record.lock.duration.ms=30000")
			work := func(ctx context.Context) error { return s.work(ctx, 0, accept) }
			stop := s.background(work)
			time.Sleep(30 * time.Second)
			stop()
			time.Sleep(time.Minute)
			s.produce("jobs", 10)
			s.deleteRecords(s.admin, "jobs", 8)
			s.seeSaying("group/workers", "has no members, and the log has deleted up to 5 records")
			s.restartWithProperties(1, nil) // the coordinator forgets that the group had members
			s.seeNote("group/workers")
			s.byHand("add members", func() { s.background(work) })
		},
	}, scenario{
		code: finding.GroupBehind, name: "a partition was added to a queue without workers", waits: 10 * time.Minute,
		play: func(s *scene) {
			s.shortenDelay()
			s.queueJobs("share.record.lock.duration.ms=30000")
			stop := s.background(func(ctx context.Context) error { return s.work(ctx, 0, accept) })
			time.Sleep(30 * time.Second)
			stop()
			time.Sleep(time.Minute)
			_, err := s.admin.UpdatePartitions(s.Context(), 2, "jobs")
			s.must(err)
			producer := s.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
			for range 7 {
				s.must(producer.ProduceSync(s.Context(), &kgo.Record{Topic: "jobs", Partition: 1}).FirstErr())
			}
			time.Sleep(10 * time.Minute)
			s.seeSaying("group/workers", "Its lag is 7 records.")
			s.follow("group delete workers")
		},
	}, scenario{
		code: finding.GroupBehind, waits: 10 * time.Minute,
		alerts: []string{"MillraceGroupBehind"},
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.commit("billing", "orders", 4)
			time.Sleep(10 * time.Minute)
			s.seeSaying("group/billing", "It has no members. Its lag is 6 records.")
			s.follow("group delete billing")
		},
	}, scenario{
		code: finding.GroupBehind, name: "the workers of a queue have died", waits: 10 * time.Minute,
		play: func(s *scene) {
			s.shortenDelay()
			s.queueJobs("share.record.lock.duration.ms=30000")
			stop := s.background(func(ctx context.Context) error { return s.work(ctx, 0, accept) })
			time.Sleep(time.Minute)
			stop()
			time.Sleep(2 * time.Minute)
			s.produce("jobs", 10)
			time.Sleep(10 * time.Minute)
			s.see("group/workers")
			s.follow("group delete workers")
		},
	}, scenario{
		code: finding.GroupLocksExpire, waits: 5 * time.Minute,
		alerts: []string{"MillraceShareLocksExpire"},
		play: func(s *scene) {
			s.shortenDelay()
			s.queueJobs("share.record.lock.duration.ms=15000")
			s.background(func(ctx context.Context) error { return s.work(ctx, 20*time.Second, accept) })
			s.see("group/workers")
			s.follow("config set group workers", "TIME", "60000")
			time.Sleep(5 * time.Minute)
		},
	}, scenario{
		code: finding.GroupDeadLettersFailing,
		play: func(s *scene) {
			s.cluster.CreateTopic("dlq.jobs", 1)
			s.queueJobs("errors.deadletterqueue.topic.name=dlq.jobs")
			s.seeSaying("group/workers", "the topic dlq.jobs is not a dead-letter queue")
			s.follow("config set topic", "TOPIC", "dlq.jobs")
			s.background(func(ctx context.Context) error { return s.work(ctx, 0, reject) })
			s.await("the dead letters", func() bool { return s.endOf("dlq.jobs") == 3 })
		},
	}, scenario{
		code: finding.GroupDeadLettersLost, stalls: "dead letters", nodes: 3,
		play: func(s *scene) {
			s.queueJobs("errors.deadletterqueue.topic.name=dlq.jobs")
			away := s.leader("jobs", 0)%3 + 1
			s.createOn(away, "dlq.jobs", "errors.deadletterqueue.group.enable", "true")
			s.cluster.StopNode(away)
			s.background(func(ctx context.Context) error { return s.work(ctx, 0, reject) })
			s.seeSaying("group/workers", "3 records of jobs-0 without dead letters, within the offsets 0 to 2")
			if page, _ := s.scrape(s.leader("jobs", 0)); !strings.Contains(page, "millrace_share_dead_letters_total{result=\"failed\"} 3\n") {
				s.Error("the metrics do not count the three records")
			}
			s.byHand("repair the dead-letter topic", func() { s.cluster.StartNode(away) })
		},
	}, scenario{
		code: finding.GroupDeadLettersUnhandled,
		play: func(s *scene) {
			s.queueJobs("share.record.lock.duration.ms=15000")
			stop := s.background(func(ctx context.Context) error { return s.work(ctx, 0, reject) })
			s.seeSaying("group/workers", "3 dead letters of jobs, whose originals expire from 2000-01-08")
			stop()
			s.follow("group dead-letters workers --internal")
			s.follow("group resend workers --internal")
			s.follow("group dead-letters workers --dismiss")
		},
	}, scenario{
		code: finding.GroupDeadLetterTopicUnread,
		play: func(s *scene) {
			s.queueJobs("errors.deadletterqueue.topic.name=dlq.jobs")
			s.cluster.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable", "true")
			stop := s.background(func(ctx context.Context) error { return s.work(ctx, 0, reject) })
			s.seeSaying("group/workers", "3 dead letters in dlq.jobs, the first of whose records expires in jobs by 2000-01-08")
			stop()
			s.follow("topic trim TOPIC --before end", "TOPIC", "dlq.jobs")
		},
	}, scenario{
		code: finding.GroupDeliveryLimitReached,
		play: func(s *scene) {
			s.queueJobs("share.delivery.count.limit=2")
			stop := s.background(func(ctx context.Context) error { return s.work(ctx, 0, release) })
			s.seeSaying("group/workers", "3 records of jobs-0 at its delivery limit, within the offsets 0 to 2")
			stop()
			s.follow("group dead-letters workers")
			s.millrace("group", "dead-letters", "workers", "--dismiss")
		},
	})
}

// idleWorker is a member of the share group workers that fetches nothing.
func (s *scene) idleWorker(ctx context.Context) error {
	beat := kmsg.NewPtrShareGroupHeartbeatRequest()
	beat.GroupID, beat.MemberID, beat.SubscribedTopicNames = "workers", "AAAAAAAAAAAAAAAAAAAAAQ", []string{"jobs"}
	for ; ctx.Err() == nil; retry.Sleep(ctx, 3*time.Second) {
		if answer, err := beat.RequestWith(ctx, s.writer); err == nil && answer.ErrorCode == 0 {
			beat.MemberEpoch = answer.MemberEpoch
		}
	}
	return nil
}

// idleConsumer is idleMember of the group billing.
func (s *scene) idleConsumer(ctx context.Context) error { return s.idleMember(ctx, "billing") }

// idleMember is a member of a group that has the partitions of orders and of more topics, and reads nothing.
func (s *scene) idleMember(ctx context.Context, group string, more ...string) error {
	beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	beat.Group, beat.MemberID, beat.RebalanceTimeoutMillis = group, "AAAAAAAAAAAAAAAAAAAAAQ", 60_000
	beat.SubscribedTopicNames, beat.Topics = append(more, "orders"), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for ; ctx.Err() == nil; retry.Sleep(ctx, 3*time.Second) {
		answer, err := beat.RequestWith(ctx, s.writer)
		if err != nil || answer.ErrorCode != 0 {
			continue
		}
		beat.MemberEpoch = answer.MemberEpoch
		if answer.Assignment != nil {
			beat.Topics = beat.Topics[:0]
			for _, t := range answer.Assignment.Topics {
				beat.Topics = append(beat.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
			}
		}
	}
	beat.MemberEpoch = -1
	_, err := beat.RequestWith(s.Context(), s.writer)
	return err
}

// queueJobs writes three records to the topic jobs, for the share group workers with one more setting.
func (s *scene) queueJobs(setting string) {
	s.cluster.CreateTopic("jobs", 1)
	s.produce("jobs", 3)
	s.millrace("config", "set", "group", "workers", "share.auto.offset.reset=earliest", setting)
}

// createOn creates a topic with one setting, whose only replica is on a node.
func (s *scene) createOn(node int, topic, key, value string) {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(node)}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: key, Value: &value}},
	}}
	response, err := request.RequestWith(s.Context(), s.writer)
	s.must(err)
	s.must(kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

// The types of acknowledgements.
const (
	accept  int8 = 1
	release int8 = 2
	reject  int8 = 3
)

// work is a member of the share group workers. It takes a time for the jobs that it fetches, and then acknowledges them.
func (s *scene) work(ctx context.Context, takes time.Duration, outcome int8) error {
	beat := kmsg.NewPtrShareGroupHeartbeatRequest()
	beat.GroupID, beat.MemberID, beat.SubscribedTopicNames = "workers", "AAAAAAAAAAAAAAAAAAAAAQ", []string{"jobs"}
	fetch := kmsg.NewPtrShareFetchRequest()
	fetch.GroupID, fetch.MemberID, fetch.MaxBytes, fetch.MaxRecords, fetch.BatchSize = &beat.GroupID, &beat.MemberID, 1<<20, 10, 10
	for ; ctx.Err() == nil; retry.Sleep(ctx, time.Second) {
		if answer, err := beat.RequestWith(ctx, s.writer); err == nil && answer.ErrorCode == 0 {
			beat.MemberEpoch = answer.MemberEpoch
			if a := answer.Assignment; a != nil && len(a.TopicPartitions) > 0 && fetch.Topics == nil {
				fetch.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: a.TopicPartitions[0].TopicID,
					Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}}
			}
		}
		if fetch.Topics == nil {
			continue
		}
		fetched, err := fetch.RequestWith(ctx, s.writer.Broker(s.leader("jobs", 0)))
		acknowledged := &fetch.Topics[0].Partitions[0].AcknowledgementBatches
		if *acknowledged = nil; err != nil || fetched.ErrorCode != 0 {
			fetch.ShareSessionEpoch = 0
			continue
		}
		fetch.ShareSessionEpoch++
		for _, t := range fetched.Topics {
			for _, r := range t.Partitions[0].AcquiredRecords {
				*acknowledged = append(*acknowledged, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
					FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: []int8{outcome},
				})
			}
		}
		if len(*acknowledged) > 0 {
			retry.Sleep(ctx, takes)
		}
	}
	return nil
}
