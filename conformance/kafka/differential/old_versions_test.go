package differential

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// oldPlan is one sequence with the versions below the baseline, which only Apache Kafka 3 can judge.
type oldPlan struct {
	Sequence
	t *testing.T
}

func TestOldVersions(t *testing.T) {
	testrun.NeedsWhole(t)
	with := func(authorizer string) map[string]string {
		return map[string]string{
			"log.retention.ms": "-1", "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
			"authorizer.class.name": authorizer, "super.users": "User:ANONYMOUS",
		}
	}
	known, err := loadKnown("known-3.9.txt")
	if err != nil {
		t.Fatal(err)
	}
	ofKafka := with("kafka.security.authorizer.AclAuthorizer")
	ofKafka["log.dirs"] = t.TempDir()
	theirs := oracle.StartWithZooKeeper(t, "broker-3.9", ofKafka)
	n := node.Start(t, with("org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	r := &Runner{Known: known, Codes: make(map[wire.APIKey]map[kafka.ErrorCode]int), Log: t.Logf}
	r.Kafka = newSide("Apache Kafka", theirs, theirs, ofKafka["log.dirs"], "not compared")
	r.Millrace = newSide("Millrace", n.Addr, n.ControllerAddr, n.Dir, n.ClusterID)
	if *trace {
		r.Trace = t.Logf
	}
	for _, side := range []*Side{r.Kafka, r.Millrace} {
		t.Cleanup(side.Close)
		side.begin(nil, nil)
		awaitReady(t, side)
	}
	p := &oldPlan{Sequence{Again: "-run TestOldVersions"}, t}
	p.records()
	p.badSets()
	p.transactions()
	p.offsets()
	p.administration()
	p.checkCoverage(r)
	run(t, r, &p.Sequence)
	report(t, r)
	for _, k := range unmet(r) {
		t.Errorf("known-3.9.txt:%d: nothing hit this entry", k.Line)
	}
	t.Logf("%d requests compared", r.Requests)
}

// checkCoverage requires that Millrace lists each version that Kafka lists for clients, and that the plan has each old one.
func (p *oldPlan) checkCoverage(r *Runner) {
	listed := func(s *Side) []wire.ApiVersionsResponseApiKeys {
		reply, err := s.call(wire.NewApiVersionsRequest(), wire.KeyApiVersions, 0)
		if err != nil {
			p.t.Fatal(err)
		}
		return reply.(*wire.ApiVersionsResponse).ApiKeys
	}
	// 4 to 7 are the requests of a controller with ZooKeeper.
	betweenBrokers := []wire.APIKey{4, 5, 6, 7, wire.KeyAlterPartition, wire.KeyEnvelope, wire.KeyAllocateProducerIds}
	ours := listed(r.Millrace)
	for _, want := range listed(r.Kafka) {
		key := wire.APIKey(want.ApiKey)
		if slices.Contains(betweenBrokers, key) {
			continue
		}
		if !slices.ContainsFunc(ours, func(got wire.ApiVersionsResponseApiKeys) bool {
			return got.ApiKey == want.ApiKey && got.MinVersion <= want.MinVersion && got.MaxVersion >= want.MaxVersion
		}) {
			p.t.Errorf("Millrace lacks some of %s %d to %d", key, want.MinVersion, want.MaxVersion)
		}
		for v := range key.Baseline() {
			if !slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Make != nil && s.Key == key && s.Version == v }) {
				p.t.Errorf("%s v%d is not compared", key, v)
			}
		}
	}
}

func (p *oldPlan) ask(m wire.Message, versions ...int16) {
	for _, v := range versions {
		step := Step{What: m.Info().Name, Key: wire.APIKey(m.Info().Type), Version: v, Make: func(*Side) wire.Message { return m }}
		p.Steps = append(p.Steps, step)
	}
}

func (p *oldPlan) await(done func(*Side) (bool, error)) {
	p.Steps = append(p.Steps, Step{What: "wait", Settle: done})
}

func (p *oldPlan) create(topic string, configs map[string]string) {
	p.ask(createTopic(topic, 1, configs), int16(len(p.Recoded)%2))
	p.await(served(topic, 1))
	p.Recoded = append(p.Recoded, topic)
}

func (p *oldPlan) produce(topic string, set []byte, versions ...int16) {
	data := wire.ProduceRequestTopicData{Name: topic, PartitionData: []wire.ProduceRequestPartitionData{{Records: set}}}
	p.ask(&wire.ProduceRequest{Acks: -1, TimeoutMs: 5000, TopicData: []wire.ProduceRequestTopicData{data}}, versions...)
}

func (p *oldPlan) fetch(topic string, offset int64, versions ...int16) {
	m := wire.NewFetchRequest()
	partitions := []wire.FetchRequestPartitions{{FetchOffset: offset, PartitionMaxBytes: 1 << 20}}
	m.Topics = []wire.FetchRequestTopics{{Topic: topic, Partitions: partitions}}
	p.ask(m, versions...)
}

func oldSet(magic int8, codec int16) []byte {
	set := slices.Concat(oldMessage(magic, 0, 0, []byte("k"), []byte("v")), oldMessage(magic, 0, 1, []byte{}, nil),
		oldMessage(magic, 0, 2, []byte("long"), make([]byte, 70_000)))
	if codec == 0 {
		return set
	}
	return oldMessage(magic, codec, 2, nil, compress(set, codec))
}

// records has one batch in each topic, because Kafka returns only as many converted bytes as its first batch or the stored ones have.
func (p *oldPlan) records() {
	for i, configs := range []map[string]string{nil, {"message.timestamp.type": "LogAppendTime"}, {"compression.type": "gzip"}} {
		for version := range int16(3) {
			for codec := range int16(4) {
				topic := fmt.Sprintf("records-%d-v%d-codec%d", i, version, codec)
				p.create(topic, configs)
				p.produce(topic, oldSet(int8(version/2), codec), version)
				for _, offset := range []int64{0, 1, 3, 4} {
					p.fetch(topic, offset, 0, 1, 2, 3, 4)
				}
			}
		}
	}
	p.create("zstd", map[string]string{"compression.type": "zstd"})
	p.produce("zstd", oldSet(1, 0), 2)
	p.fetch("zstd", 0, 0, 3)
	p.produce("missing", oldSet(1, 0), 0, 1, 2)
	p.fetch("missing", 0, 0, 1, 2, 3)
}

func (p *oldPlan) badSets() {
	one := oldMessage(1, 0, 0, []byte("k"), []byte("v"))
	damaged := slices.Concat(one[:len(one)-1], []byte("w"))
	wrap := func(magic int8, set []byte) []byte { return oldMessage(magic, 1, 0, nil, compress(set, 1)) }
	for _, c := range []struct {
		topic string
		set   []byte
	}{
		{"damaged", damaged},
		{"damaged-inside", wrap(1, damaged)},
		{"torn", one[:30]},
		{"torn-second", slices.Concat(one, one[:30])},
		{"negative-offset", oldMessage(0, 0, -1, []byte("k"), nil)},
		{"equal-offsets", wrap(1, slices.Concat(one, one))},
		{"both-magics", slices.Concat(one, oldMessage(0, 0, 0, []byte("k"), nil))},
		{"other-magic-inside", wrap(0, one)},
		{"nested", wrap(1, wrap(1, one))},
		{"two-wrappers", slices.Concat(wrap(1, one), wrap(1, one))},
		{"after-a-wrapper", slices.Concat(wrap(1, one), one)},
		{"empty-wrapper", wrap(1, nil)},
		{"no-gzip", oldMessage(1, 1, 0, nil, one)},
		{"no-key", oldMessage(1, 0, 0, nil, one)},
		{"large", oldSet(1, 0)},
		{"many", slices.Repeat(one, 1000)},
	} {
		p.create(c.topic, map[string]string{"cleanup.policy": "compact", "max.message.bytes": "5000"})
		p.produce(c.topic, c.set, 2)
		p.fetch(c.topic, 0, 3)
	}
}

func (p *oldPlan) transactions() {
	p.create("txn", nil)
	p.await(func(s *Side) (bool, error) {
		c, err := kgo.NewClient(kgo.SeedBrokers(s.Addr), kgo.TransactionalID("txn"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		if err != nil {
			return false, err
		}
		defer c.Close()
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			r := &kgo.Record{Topic: "txn", Value: fmt.Append(nil, end), Headers: []kgo.RecordHeader{{Key: "h"}}}
			ctx := p.t.Context()
			if err := errors.Join(c.BeginTransaction(), c.ProduceSync(ctx, r).FirstErr(), c.EndTransaction(ctx, end)); err != nil {
				return false, err
			}
		}
		return true, nil
	})
	p.await(reached("txn", 4))
	for offset := range int64(5) {
		p.fetch("txn", offset, 0, 1, 2, 3)
	}
}

func (p *oldPlan) offsets() {
	for _, topic := range []string{"txn", "first", "missing"} {
		for _, timestamp := range []int64{-1, -2, 1 << 50} {
			for _, count := range []int32{0, 1, 10} {
				partitions := []wire.ListOffsetsRequestPartitions{{Timestamp: timestamp, MaxNumOffsets: count}}
				p.ask(&wire.ListOffsetsRequest{ReplicaID: -1, Topics: []wire.ListOffsetsRequestTopics{{Name: topic, Partitions: partitions}}}, 0)
			}
		}
		epochs := []wire.OffsetForLeaderEpochRequestTopics{{Topic: topic, Partitions: make([]wire.OffsetForLeaderEpochRequestPartitions, 1)}}
		p.ask(&wire.OffsetForLeaderEpochRequest{Topics: epochs}, 0, 1)
		for v := range int16(2) {
			commit := wire.NewOffsetCommitRequest()
			commit.GroupID = fmt.Sprint("group", v)
			partitions := []wire.OffsetCommitRequestPartitions{{CommittedOffset: 3, CommitTimestamp: -1, CommittedMetadata: new("")}}
			commit.Topics = []wire.OffsetCommitRequestTopics{{Name: topic, Partitions: partitions}}
			fetch := &wire.OffsetFetchRequest{GroupID: commit.GroupID}
			fetch.Topics = []wire.OffsetFetchRequestTopics{{Name: topic, PartitionIndexes: []int32{0}}}
			p.ask(fetch, v)
			p.ask(commit, v)
			p.ask(fetch, v)
		}
	}
}

func (p *oldPlan) administration() {
	p.ask(createTopic("txn", 1, nil), 0, 1)
	p.ask(&wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResources{
		{ResourceType: 2, ResourceName: "zstd", ConfigurationKeys: []string{"compression.type", "cleanup.policy"}},
	}}, 0)
	for v, name := range []string{"literal", "prefixed"} { // version 0 neither creates, sees nor deletes a prefixed ACL
		p.ask(&wire.CreateAclsRequest{Creations: []wire.CreateAclsRequestCreations{
			{ResourceType: 2, ResourceName: name, ResourcePatternType: 4, Principal: "User:a", Host: "*", Operation: 3, PermissionType: 3},
		}}, int16(v))
	}
	all := &wire.DescribeAclsRequest{ResourceTypeFilter: 1, PatternTypeFilter: 1, Operation: 1, PermissionType: 1}
	p.ask(all, 0)
	p.ask(&wire.DeleteAclsRequest{Filters: []wire.DeleteAclsRequestFilters{{ResourceTypeFilter: 1, Operation: 1, PermissionType: 1}}}, 0)
	p.ask(all, 0, 1)
	p.ask(&wire.DescribeLogDirsRequest{Topics: []wire.DescribeLogDirsRequestTopics{}}, 0)
	for _, key := range []wire.APIKey{
		wire.KeyAlterReplicaLogDirs, wire.KeyWriteTxnMarkers, wire.KeyCreateDelegationToken, wire.KeyRenewDelegationToken,
		wire.KeyExpireDelegationToken, wire.KeyDescribeDelegationToken,
	} {
		p.ask(wire.NewRequest(key), 0)
	}
	p.ask(&wire.DeleteTopicsRequest{TopicNames: []string{"zstd", "missing"}, TimeoutMs: 5000}, 0)
}
