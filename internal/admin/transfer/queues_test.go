package transfer_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/kafkatest"
)

// shop is a cluster in a bubble, with the share group workers. A job is its value, whose first word says what it is.
type shop struct {
	*testing.T
	cluster *kafkatest.Cluster
	client  *kgo.Client
	admin   *kadm.Client
	outage  atomic.Bool // the workers release all jobs
	fixed   atomic.Bool // the workers can do bad jobs

	mu        sync.Mutex
	jobs      map[transfer.Position]string // of the topic jobs
	delivered map[string]int
	done      map[string]int
}

func inShop(t *testing.T, partitions int32, play func(*shop), options ...kafkatest.Option) {
	synctest.Test(t, func(t *testing.T) {
		s := &shop{T: t, jobs: map[transfer.Position]string{}, delivered: map[string]int{}, done: map[string]int{}}
		s.cluster = kafkatest.Start(t, append(options, kafkatest.InMemory())...)
		s.client = s.cluster.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
		s.admin = kadm.NewClient(s.client)
		s.cluster.CreateTopic("jobs", partitions)
		play(s)
	})
}

func (s *shop) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *shop) configure(key, value string) {
	time.Sleep(time.Second)
	s.must(configs.Editor{To: s.client, Kind: configs.Group}.Alter(s.Context(), "workers", configs.To(key, &value)))
	time.Sleep(time.Second)
}

func named(kind string, n int) (jobs []string) {
	for i := range n {
		jobs = append(jobs, fmt.Sprint(kind, " ", i))
	}
	return jobs
}

func (s *shop) produce(by *kgo.Client, topic string, jobs ...string) {
	var records []*kgo.Record
	for _, job := range jobs {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(job)})
	}
	s.must(by.ProduceSync(s.Context(), records...).FirstErr())
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range records {
		if topic == "jobs" {
			s.jobs[transfer.Position{Partition: r.Partition, Offset: r.Offset}] = string(r.Value)
		}
	}
}

// produceDated writes a job to partition 0, with a timestamp that is off by some time.
func (s *shop) produceDated(topic string, off time.Duration, job string) {
	writer := s.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.must(writer.ProduceSync(s.Context(), &kgo.Record{Topic: topic, Value: []byte(job), Timestamp: time.Now().Add(off)}).FirstErr())
}

// work starts a worker. With wholePolls it releases every poll that has a bad job.
func (s *shop) work(wholePolls bool, topics ...string) (stop func()) {
	worker := s.cluster.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics(topics...), kgo.MetadataMinAge(100*time.Millisecond))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	bad := func(r *kgo.Record) bool { return strings.HasPrefix(string(r.Value), "bad") && !s.fixed.Load() }
	running.Go(func() {
		for ctx.Err() == nil {
			poll := worker.PollFetches(ctx).Records()
			time.Sleep(time.Millisecond)
			fails := s.outage.Load() || wholePolls && slices.ContainsFunc(poll, bad)
			s.mu.Lock()
			for _, r := range poll {
				job := string(r.Value)
				s.delivered[job]++
				switch {
				case fails || bad(r):
					r.Ack(kgo.AckRelease)
				case strings.HasPrefix(job, "invalid"):
					r.Ack(kgo.AckReject)
				default:
					s.done[job]++
					r.Ack(kgo.AckAccept)
				}
			}
			s.mu.Unlock()
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		worker.Close()
	})
	s.Cleanup(stop)
	return stop
}

func (s *shop) queue() *transfer.Queue {
	q, err := transfer.FindQueue(s.Context(), s.client, "workers")
	s.must(err)
	return q
}

// dead returns the jobs whose letters were not resent.
func (s *shop) dead() (jobs []string) {
	_, err := s.queue().List(s.Context(), scan.Budget{}, func(_ *scan.Record, l transfer.Letter, resent bool) {
		if !resent {
			jobs = append(jobs, s.jobs[l.Origin()])
		}
	})
	s.must(err)
	return jobs
}

func (s *shop) deadWhileJobsSucceed() []string {
	s.produce(s.client, "jobs", "good")
	return s.dead()
}

func (s *shop) finished() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.done))
}

// expect waits for up to two minutes until a function returns exactly these jobs.
func (s *shop) expect(what string, get func() []string, want ...[]string) {
	s.Helper()
	all := slices.Sorted(slices.Values(slices.Concat(want...)))
	for waited := 0; ; waited++ {
		time.Sleep(2 * time.Second)
		got := slices.Sorted(slices.Values(get()))
		if slices.Equal(got, all) {
			return
		}
		if waited == 60 {
			s.Fatalf("%d jobs are %s, want %d: %.300s", len(got), what, len(all), strings.Join(got, ", "))
		}
	}
}

// begin starts the worker of a group without settings, and waits until the group has its start offsets.
func (s *shop) begin(wholePolls bool) (stop func()) {
	stop = s.work(wholePolls, "jobs")
	time.Sleep(15 * time.Second)
	return stop
}

func TestQueueThroughAnOutage(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		s.begin(false)
		s.outage.Store(true)
		jobs := named("good", 100)
		for _, job := range jobs {
			s.produce(s.client, "jobs", job)
			time.Sleep(400 * time.Millisecond)
		}
		s.outage.Store(false)
		s.expect("done", s.finished, jobs)
		s.expect("dead", s.dead)
	})
}

func TestQueueWithBadJobs(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		thousands := 30
		if !testrun.Long() { // the bad jobs still outnumber the locks
			thousands = 2
			s.configure("share.partition.max.record.locks", "150")
		}
		s.begin(false)
		good, bad := named("good", 900*thousands), named("bad", 100*thousands)
		for i := range thousands {
			var some []string
			for j := 100 * i; j < 100*(i+1); j++ {
				some = append(append(some, bad[j]), good[9*j:9*j+9]...)
			}
			s.produce(s.client, "jobs", some...)
		}
		s.expect("done", s.finished, good)
		s.expect("dead", s.deadWhileJobsSucceed, bad)
	})
}

func TestOneBadJobTakesNoGoodOneAlong(t *testing.T) {
	for _, limit := range []string{"", "5"} {
		inShop(t, 6, func(s *shop) {
			if limit != "" {
				s.configure("share.delivery.count.limit", limit)
			}
			s.begin(true)
			good := named("good", 59)
			s.produce(s.client, "jobs", append([]string{"bad"}, good...)...)
			s.expect("done", s.finished, good)
			s.expect("dead", s.deadWhileJobsSucceed, []string{"bad"})
		})
	}
}

func TestALimitOfTheBrokersKeepsKafkasMeaning(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		stop := s.begin(false)
		s.produce(s.client, "jobs", "bad")
		s.expect("dead", s.dead, []string{"bad"})
		if stop(); s.delivered["bad"] != 5 {
			s.Errorf("the job was delivered %d times", s.delivered["bad"])
		}
	}, kafkatest.Property("group.share.delivery.count.limit", "5"))
}

func TestNewQueueOnAnOldTopic(t *testing.T) {
	inShop(t, 2, func(s *shop) {
		s.cluster.CreateTopic("other", 1)
		s.produce(s.client, "jobs", named("old", 10)...)
		s.configure("share.record.lock.duration.ms", "20000")
		first := named("first", 10)
		s.produce(s.client, "jobs", first...)
		s.produce(s.client, "other", "not subscribed")
		s.configure("share.record.lock.duration.ms", "25000")
		s.cluster.Restart()
		stop := s.work(false, "jobs", "future")
		s.expect("done", s.finished, first)
		stop()

		s.cluster.CreateTopic("future", 1)
		s.produce(s.client, "future", "in the first subscription")
		stop = s.work(false, "jobs", "future", "other")
		time.Sleep(15 * time.Second)
		s.produce(s.client, "other", "subscribed")
		first = append(first, "in the first subscription", "subscribed")
		s.expect("done", s.finished, first)
		stop()

		_, err := s.admin.DeleteTopic(s.Context(), "other")
		s.must(err)
		s.cluster.CreateTopic("other", 1)
		s.produceDated("other", -time.Minute, "recreated")
		stop = s.work(false, "other")
		first = append(first, "recreated")
		s.expect("done", s.finished, first)
		stop()

		deleted, err := s.admin.DeleteGroup(s.Context(), "workers")
		s.must(errors.Join(err, deleted.Err))
		stop = s.begin(false)
		s.produce(s.client, "jobs", "last")
		s.expect("done", s.finished, first, []string{"last"})
		stop()
		for job, times := range s.done {
			if times > 1 {
				s.Errorf("%s was done %d times", job, times)
			}
		}
	})
}

func TestAQueueStartsByOffsetsAndNotByTimestamps(t *testing.T) {
	inShop(t, 3, func(s *shop) {
		s.produceDated("jobs", 30*time.Minute, "old, from a fast clock")
		s.produce(s.client, "jobs", named("old", 6)...)
		open := s.cluster.Client(kgo.TransactionalID("checkout"))
		s.must(open.BeginTransaction())
		s.produce(open, "jobs", "committed later")
		s.must(configs.Editor{To: s.client, Kind: configs.Group}.Alter(s.Context(), "workers", configs.To("share.retry.backoff.ms", new("10"))))
		s.produceDated("jobs", -time.Hour, "backdated")
		s.must(open.EndTransaction(s.Context(), kgo.TryCommit))
		s.cluster.CreateTopic("new", 1)
		s.produceDated("new", -time.Hour, "backdated, in a new topic")
		s.cluster.Restart()
		s.work(false, "jobs", "new")
		s.expect("done", s.finished, []string{"committed later", "backdated", "backdated, in a new topic"})
	}, kafkatest.Brokers(3))
}

func TestAQueueWithoutSettingsGetsAllOfATopicThatItWaitedFor(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		s.work(false, "jobs", "future")
		time.Sleep(15 * time.Second)
		s.cluster.CreateTopic("future", 1)
		s.produceDated("future", -time.Hour, "first")
		s.expect("done", s.finished, []string{"first"})
	})
}

func TestAWrittenLatestIgnoresTheTimeOfTheConfiguration(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		s.configure("share.auto.offset.reset", "latest")
		s.produce(s.client, "jobs", "early")
		s.begin(false)
		s.produce(s.client, "jobs", "late")
		s.expect("done", s.finished, []string{"late"})
	})
}

func TestInternalLettersAreResentOnceOrDismissed(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		s.begin(false)
		s.produce(s.client, "jobs", "bad", "invalid")
		s.expect("dead", s.dead, []string{"invalid"})
		s.expect("dead", s.deadWhileJobsSucceed, []string{"bad", "invalid"})
		s.must(s.queue().Dismiss(s.Context(), []transfer.Position{{Offset: 0}}))
		s.expect("dead", s.dead, []string{"bad"})
		s.fixed.Store(true)
		for _, want := range []int64{1, 0} {
			writer, err := live.NewWriter(live.WriterConfig{Options: s.cluster.KafkaOpts()})
			s.must(err)
			p, err := s.queue().Resend(s.Context(), transfer.Return{Writer: writer}, nil)
			writer.Close()
			if err != nil || p.Written != want || p.Skipped != 1-want || p.Problems != nil {
				s.Fatalf("the resend returns %+v, %v; want %d records", p, err, want)
			}
			s.expect("done", s.finished, []string{"good", "bad"})
			s.cluster.Restart()
			s.expect("dead", s.dead)
		}
	}, kafkatest.Brokers(3))
}

func TestOnlyLettersWithoutAReceiptAreUnhandled(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		s.cluster.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable", "true")
		s.configure(transfer.QueueKey, "dlq.jobs")
		s.begin(false)
		s.produce(s.client, "jobs", named("invalid", 3)...)
		time.Sleep(15 * time.Second)
		q := s.queue()
		u, err := q.Unhandled(s.Context(), 100)
		if err != nil || u.Count != 3 || u.Topic != "jobs" {
			s.Fatalf("%+v, %v; want three letters", u, err)
		}
		s.cluster.CreateTopic(q.Receipts(), 1)
		receipt := &kgo.Record{Topic: q.Receipts(), Key: fmt.Append(nil, "0/0/", u.Oldest.UnixMilli()), Value: []byte("workers")}
		s.must(s.client.ProduceSync(s.Context(), receipt).FirstErr())
		if u, err := q.Unhandled(s.Context(), 100); err != nil || u.Count != 2 {
			s.Errorf("%+v, %v; want two letters", u, err)
		}
	})
}

// The cluster has no authorizer, and the client has the id with which Kafka's tools may write to internal topics.
func TestClientsCannotUseTheInternalTopic(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		s.begin(false)
		s.produce(s.client, "jobs", "invalid")
		s.expect("dead", s.dead, []string{"invalid"})
		writer := s.cluster.Client(kgo.ClientID("__admin_client"))
		err := writer.ProduceSync(s.Context(), &kgo.Record{Topic: kafka.DeadLettersTopic}).FirstErr()
		if !errors.Is(err, kerr.TopicAuthorizationFailed) {
			s.Errorf("a write returns %v", err)
		}
		from := map[string]map[int32]kgo.Offset{kafka.DeadLettersTopic: {0: kgo.NewOffset().At(0)}}
		if err := s.cluster.Client(kgo.ConsumePartitions(from)).PollFetches(s.Context()).Err(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			s.Errorf("a fetch returns %v", err)
		}
		if _, err := transfer.FindQueue(s.Context(), s.client, "wrokers"); !errors.Is(err, transfer.ErrNoQueue) {
			s.Errorf("an unknown group has the error %v", err)
		}
	})
}

func TestInternalLettersNeedThePermissionsOfTheirGroup(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		stop := s.begin(false)
		s.produce(s.client, "jobs", "invalid")
		s.expect("dead", s.dead, []string{"invalid"})
		stop()
		type query = wire.DescribeClusterRequestLetterQuery
		ask := func(q query) string {
			q.GroupID = "workers"
			response, err := moves.DescribeCluster(s.Context(), s.client, wire.DescribeClusterRequest{LetterQuery: &q})
			s.must(err)
			return fmt.Sprint(int(response.LetterList.ErrorCode), len(response.LetterList.Letters))
		}
		for _, step := range []struct {
			on     *kadm.ACLBuilder
			denied kmsg.ACLOperation
			query  query
			want   kafka.ErrorCode
			listed int
		}{
			{kadm.NewACLs().Groups("workers"), kadm.OpRead, query{DismissedIDs: []int64{0}, List: true}, kafka.GroupAuthorizationFailed, 0},
			{kadm.NewACLs().Groups("others"), kadm.OpDescribe, query{List: true}, kafka.None, 1},
			{kadm.NewACLs().Topics("jobs"), kadm.OpDescribe, query{List: true}, kafka.None, 0},
			{kadm.NewACLs().Groups("workers"), kadm.OpDescribe, query{List: true}, kafka.GroupAuthorizationFailed, 0},
		} {
			on := step.on.ResourcePatternType(kadm.ACLPatternLiteral)
			allow := *on
			for _, rule := range []*kadm.ACLBuilder{allow.Allow("User:*").Operations(kadm.OpAll), on.Deny("User:*").Operations(step.denied)} {
				_, err := s.admin.CreateACLs(s.Context(), rule)
				s.must(err)
			}
			time.Sleep(time.Second)
			if got, want := ask(step.query), fmt.Sprint(int(step.want), step.listed); got != want {
				s.Errorf("without %v, %+v has the code and the letters %s, want %s", step.denied, step.query, got, want)
			}
		}
	}, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
}

// Each job that was committed after its group was configured is done or has a dead letter, and no other job is delivered.
func TestAQueueLosesNoJob(t *testing.T) {
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	inShop(t, 3, func(s *shop) {
		s.produceDated("jobs", 30*time.Minute, "old, from a fast clock")
		s.produce(s.client, "jobs", named("old", 5)...)
		s.configure("share.record.lock.duration.ms", "15000")
		transactional := s.cluster.Client(kgo.TransactionalID("checkout"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		var due []string
		var workers []func()
		var history []string
		kinds := strings.Fields("good good good good good good bad invalid")
		batch := func() (jobs []string) {
			for i := range 1 + random.IntN(12) {
				jobs = append(jobs, fmt.Sprint(kinds[random.IntN(len(kinds))], " ", len(history), "/", i))
			}
			return jobs
		}
		transact := func(end kgo.TransactionEndTry, jobs []string) {
			s.must(transactional.BeginTransaction())
			s.produce(transactional, "jobs", jobs...)
			time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
			s.must(transactional.EndTransaction(s.Context(), end))
		}
		steps := slices.Repeat(strings.Fields("produce produce commit abort outage outage worker leave kill"), 3)
		random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
		for _, step := range slices.Concat([]string{"produce", "abort", "commit", "worker"}, steps, []string{"worker"}) {
			history = append(history, step)
			switch jobs := batch(); step {
			case "produce":
				s.produce(s.client, "jobs", jobs...)
				due = append(due, jobs...)
			case "commit":
				transact(kgo.TryCommit, jobs)
				due = append(due, jobs...)
			case "abort":
				transact(kgo.TryAbort, jobs)
			case "outage":
				s.outage.Store(!s.outage.Load())
			case "worker":
				workers = append(workers, s.work(random.IntN(2) == 0, "jobs"))
			case "leave":
				workers[random.IntN(len(workers))]()
			case "kill":
				node := 1 + random.IntN(3)
				s.cluster.KillNode(node)
				time.Sleep(time.Duration(random.IntN(15)) * time.Second)
				s.cluster.StartNode(node)
			}
			time.Sleep(time.Duration(random.IntN(1<<random.IntN(15))) * time.Millisecond)
		}
		s.outage.Store(false)
		for round := 0; ; round++ {
			probes := named(fmt.Sprint("good probe ", round), 3) // one for each partition
			s.produce(s.client, "jobs", probes...)
			due = append(due, probes...)
			time.Sleep(12 * time.Second)
			ended := slices.Concat(s.finished(), s.dead())
			open := slices.DeleteFunc(slices.Clone(due), func(job string) bool { return slices.Contains(ended, job) })
			if len(open) == 0 {
				break
			}
			if round == 20 {
				s.Fatalf("neither done nor dead: %q\nafter %v", open, history)
			}
		}
		for _, stop := range workers {
			stop()
		}
		for job := range s.delivered {
			if !slices.Contains(due, job) {
				s.Errorf("%s was delivered, although it is old or aborted\nafter %v", job, history)
			}
		}
	}, kafkatest.Brokers(3))
}

// earlierRelease is a connection to a broker that skips the tag of a query about letters, as 0.10.0 does.
type earlierRelease struct{ net.Conn }

func (c earlierRelease) Write(request []byte) (int, error) {
	const letterQuery, unknown = 20300, 20399
	return c.Conn.Write(bytes.ReplaceAll(request, binary.AppendUvarint(nil, letterQuery), binary.AppendUvarint(nil, unknown)))
}

func TestInternalLettersAreListedDuringARollingUpgrade(t *testing.T) {
	inShop(t, 1, func(s *shop) {
		s.begin(false)
		s.produce(s.client, "jobs", "invalid")
		s.expect("dead", s.dead, []string{"invalid"})
		upgraded := s.cluster.Addrs()[2]
		s.client = s.cluster.Client(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := s.cluster.Dialer()(ctx, network, address)
			if err == nil && address != upgraded {
				conn = earlierRelease{conn}
			}
			return conn, err
		}))
		for range 6 {
			s.expect("dead", s.dead, []string{"invalid"})
		}
	}, kafkatest.Brokers(3))
}
