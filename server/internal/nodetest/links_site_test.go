package nodetest_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/kafkatest"
)

// site is one of two clusters with a link between them. All links are named "far".
type site struct {
	*kafkatest.Cluster
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
}

// impatient has a client find a new leader at once.
var impatient = []kgo.Opt{kgo.MetadataMinAge(10 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }),
	kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100 * time.Millisecond)}

func newSite(t *testing.T, brokers int, options ...kafkatest.Option) *site {
	factor := fmt.Sprint(brokers)
	all := []kafkatest.Option{kafkatest.Brokers(brokers), kafkatest.Property("default.replication.factor", factor),
		kafkatest.Property("offsets.topic.replication.factor", factor), kafkatest.Property("offsets.topic.num.partitions", "3"),
		kafkatest.Property("transaction.state.log.num.partitions", "1"),
		kafkatest.Property("share.coordinator.state.topic.num.partitions", "1"),
		kafkatest.Property("share.coordinator.state.topic.replication.factor", "1"),
		kafkatest.Property("share.coordinator.state.topic.min.isr", "1")}
	if os.Getenv("MILLRACE_TEST_LOG") != "" {
		all = append(all, kafkatest.Log(slog.LevelInfo))
	}
	s := &site{Cluster: kafkatest.Start(t, append(all, options...)...), t: t}
	s.client = s.Client(impatient...)
	s.admin = kadm.NewClient(s.client)
	return s
}

// until waits until got returns want.
func (s *site) until(what, want string, got func() string) {
	s.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(time.Minute); ; <-tick.C {
		is := got()
		if is == want {
			return
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(s.t, "%s: got %q, want %q; the link: %+v", what, is, want, s.state(wire.DescribeConfigsRequestLink{}))
		}
	}
}

// send sends a request with its private tags to a broker, to any for 0.
func (s *site) send(broker int, request wire.Message) (wire.Message, error) {
	key := request.Info().Type
	theirs := kmsg.RequestForKey(int16(key))
	theirs.SetVersion(request.Info().MaxVersion)
	if err := theirs.ReadFrom(request.AppendTo(nil, request.Info().MaxVersion)); err != nil {
		return nil, err
	}
	for id := 1; broker == 0; id++ {
		if s.Node(id) != nil {
			broker = id
		}
	}
	answer, err := s.client.Broker(broker).RetriableRequest(s.t.Context(), theirs)
	if err != nil {
		return nil, err
	}
	response := wire.NewResponse(wire.APIKey(key))
	return response, wire.Decode(response, answer.GetVersion(), answer.AppendTo(nil))
}

// change applies KEY=VALUE, or KEY to delete it, and returns "CODE: message" or "".
func (s *site) change(kind kafka.ResourceType, name string, changes ...string) string {
	r := wire.IncrementalAlterConfigsRequestResources{ResourceType: int8(kind), ResourceName: name}
	for _, c := range changes {
		one := wire.IncrementalAlterConfigsRequestConfigs{Name: c, ConfigOperation: 1}
		if key, value, sets := strings.Cut(c, "="); sets {
			one = wire.IncrementalAlterConfigsRequestConfigs{Name: key, Value: &value}
		}
		r.Configs = append(r.Configs, one)
	}
	response, err := s.send(0, &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{r}})
	if err != nil {
		return err.Error()
	}
	answer := response.(*wire.IncrementalAlterConfigsResponse).Responses[0]
	if answer.ErrorCode == kafka.None {
		return ""
	}
	if answer.ErrorMessage == nil {
		return answer.ErrorCode.String()
	}
	return fmt.Sprintf("%s: %s", answer.ErrorCode, *answer.ErrorMessage)
}

// must is change, repeated while nodes are away.
func (s *site) must(kind kafka.ResourceType, name string, changes ...string) {
	s.t.Helper()
	s.until(fmt.Sprint(name, changes), "", func() string { return s.change(kind, name, changes...) })
}

// refuses wants a change to fail with a message that contains a text.
func (s *site) refuses(text string, kind kafka.ResourceType, name string, changes ...string) {
	s.t.Helper()
	if said := s.change(kind, name, changes...); !strings.Contains(said, text) {
		s.t.Errorf("%s %v: got %q, want %q in it", name, changes, said, text)
	}
}

func (s *site) link(source *site, settings ...string) {
	s.t.Helper()
	s.must(kafka.ResourceLink, "far", append(settings, "bootstrap.servers="+strings.Join(source.Addrs(), ","), "link.refresh.ms=100")...)
}

// settings lists what a resource sets itself, by the first broker; a secret is "?".
func (s *site) settings(kind kafka.ResourceType, name string) string {
	return s.settingsFrom(kind, name, config.SourceTopic)
}

func (s *site) settingsFrom(kind kafka.ResourceType, name string, source config.Source) string {
	response, err := s.send(0, &wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResources{{ResourceType: int8(kind), ResourceName: name}}})
	if err != nil {
		return err.Error()
	}
	result := response.(*wire.DescribeConfigsResponse).Results[0]
	if result.ErrorCode != kafka.None {
		return result.ErrorCode.String()
	}
	var all []string
	for _, c := range result.Configs {
		if config.Source(c.ConfigSource) == source && c.Value == nil {
			all = append(all, c.Name+"=?")
		} else if config.Source(c.ConfigSource) == source {
			all = append(all, c.Name+"="+*c.Value)
		}
	}
	return strings.Join(all, " ")
}

func (s *site) hasSettings(topic, want string) {
	s.t.Helper()
	s.until("the settings of "+topic, want, func() string { return s.settings(kafka.ResourceTopic, topic) })
}

// state asks every running broker about the link. It returns the coordinator's answer, with the writers of all.
func (s *site) state(asked wire.DescribeConfigsRequestLink) (state wire.DescribeConfigsResponseLink) {
	state.Trouble = "no coordinator has answered"
	var writers []wire.DescribeConfigsResponseWriters
	for id := 1; id <= len(s.Addrs()); id++ {
		if s.Node(id) == nil {
			continue
		}
		response, err := s.send(id, &wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResources{
			{ResourceType: int8(kafka.ResourceLink), ResourceName: "far", Link: &asked}}})
		if err != nil {
			continue
		}
		if result := response.(*wire.DescribeConfigsResponse).Results[0]; result.Link != nil {
			if writers = append(writers, result.Link.Writers...); int(result.Link.Coordinator) == id && result.ErrorCode == kafka.None {
				state = *result.Link
			}
		}
	}
	state.Writers = writers
	return state
}

func (s *site) hasNote(topic, want string) {
	s.t.Helper()
	s.until("the note of "+topic, want, func() string {
		for _, t := range s.state(wire.DescribeConfigsRequestLink{}).LinkedTopics {
			if t.Name == topic {
				return t.Note
			}
		}
		return "unlisted"
	})
}

// hasLink waits until the first broker leads partition 0 of a linked topic, and a field of its state has a value.
func (s *site) hasLink(topic string, want int64, field func(*wire.DescribeLogDirsResponseLink) int64) {
	s.t.Helper()
	s.until("the link of "+topic, fmt.Sprint(want), func() string {
		response, err := s.send(1, &wire.DescribeLogDirsRequest{Rates: true,
			Topics: []wire.DescribeLogDirsRequestTopics{{Topic: topic, Partitions: []int32{0}}}})
		if err != nil {
			return err.Error()
		}
		for _, t := range response.(*wire.DescribeLogDirsResponse).Results[0].Topics {
			if len(t.Partitions) > 0 && t.Partitions[0].Link != nil {
				return fmt.Sprint(field(t.Partitions[0].Link))
			}
		}
		return "not linked"
	})
}

// commitOnceMore is step 2 of a promotion.
func (s *site) commitOnceMore() {
	s.t.Helper()
	s.until("the last commit", "", func() string {
		state := s.state(wire.DescribeConfigsRequestLink{Commit: true})
		for _, g := range state.CopiedGroups {
			if g.Pending > 0 {
				return g.GroupID + ": " + g.Note
			}
		}
		return state.Trouble
	})
}

// promote deletes the setting link, and waits until the topic takes writes.
func (s *site) promote(topic string) {
	s.t.Helper()
	s.must(kafka.ResourceTopic, topic, "link")
	s.opened(topic)
}

func (s *site) opened(topic string) {
	s.t.Helper()
	s.until("the promotion of "+topic, "false", func() string { return fmt.Sprint(strings.Contains(s.settings(kafka.ResourceTopic, topic), "link")) })
}

func (s *site) topic(name string) (t wire.MetadataResponseTopics) {
	if response, err := s.send(0, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopics{{Name: &name}}}); err == nil {
		t = response.(*wire.MetadataResponse).Topics[0]
	}
	return t
}

// ends describes a topic by its id and the ends of its partitions.
func (s *site) ends(topic string) string {
	t := s.topic(topic)
	if t.ErrorCode != kafka.None {
		return t.ErrorCode.String()
	}
	s.client.PurgeTopicsFromClient(topic)
	listed, err := s.admin.ListEndOffsets(s.t.Context(), topic)
	if err != nil || listed.Error() != nil || len(listed[topic]) != len(t.Partitions) {
		return fmt.Sprint("unknown: ", err, listed.Error())
	}
	var ends []int64
	for _, p := range slices.Sorted(maps.Keys(listed[topic])) {
		ends = append(ends, listed[topic][p].Offset)
	}
	return fmt.Sprint(t.TopicID, ends)
}

// catchesUp waits until the copy has the id and the ends of the topic at the source.
func (s *site) catchesUp(source *site, topic string) {
	s.t.Helper()
	s.until("the copy of "+topic, "", func() string {
		if ours, theirs := s.ends(topic), source.ends(topic); ours != theirs || strings.HasPrefix(ours, "unknown") {
			return ours + " here, " + theirs + " there"
		}
		return ""
	})
}

// write produces each value to a partition, with a producer of its own.
func (s *site) write(topic string, partition int32, values ...string) {
	s.t.Helper()
	producer := s.Client(impatient...)
	defer producer.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for _, v := range values {
		if err := producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(v)}).FirstErr(); err != nil {
			s.t.Fatalf("writing %s to %s: %v", v, topic, err)
		}
	}
}

// reads wants the committed records of a partition to be OFFSET=VALUE, as listed.
func (s *site) reads(topic string, partition int32, want string) {
	s.t.Helper()
	consumer := s.Client(append(impatient[:len(impatient):len(impatient)], kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))...)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	var got []string
	for len(got) < len(strings.Fields(want)) && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, fmt.Sprintf("%d=%s", r.Offset, r.Value)) })
	}
	if is := strings.Join(got, " "); is != want {
		s.t.Fatalf("%s-%d has %q, want %q", topic, partition, is, want)
	}
}

func (s *site) commit(group, topic string, at int64, partitions ...int32) {
	s.t.Helper()
	var offsets kadm.Offsets
	for _, p := range partitions {
		offsets.Add(kadm.Offset{Topic: topic, Partition: p, At: at, LeaderEpoch: -1, Metadata: "m"})
	}
	s.until("a commit of "+group, "<nil>", func() string { return fmt.Sprint(s.admin.CommitAllOffsets(s.t.Context(), group, offsets)) })
}

// committed returns the offset and the metadata of a group in a partition.
func (s *site) committed(group, topic string, partition int32) string {
	offsets, err := s.admin.FetchOffsets(s.t.Context(), group)
	if err != nil {
		return err.Error()
	}
	if o, has := offsets.Lookup(topic, partition); has {
		return fmt.Sprint(o.At, o.Metadata)
	}
	return "none"
}

func (s *site) hasCommitted(group, topic string, partition int32, want string) {
	s.t.Helper()
	s.until("the offset of "+group, want, func() string { return s.committed(group, topic, partition) })
}

// begin writes a value in a transaction that stays open.
func (s *site) begin(id, topic, value string) *kgo.Client {
	s.t.Helper()
	producer := s.Client(append(impatient[:len(impatient):len(impatient)], kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))...)
	if err := producer.BeginTransaction(); err != nil {
		s.t.Fatal(err)
	}
	if err := producer.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
	return producer
}
