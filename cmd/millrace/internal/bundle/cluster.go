package bundle

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// requestTimeout is how long one answer is awaited.
const requestTimeout = 10 * time.Second

// addCluster adds the information that any broker can provide, finds the nodes, and returns the cluster id. Each request may fail independently,
// because a cluster without a quorum answers only some of them.
func (b *Bundle) addCluster(ctx context.Context, client *kgo.Client, nodes nodeSet) (id string) {
	from := health.AnyBroker{Client: client}
	step := func(part string, do func(context.Context) error) {
		bounded, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		if err := do(bounded); err != nil {
			b.lacks(nil, part, err)
		}
	}
	var topics kadm.TopicDetails
	step("topics", func(ctx context.Context) error {
		metadata, err := health.Metadata(ctx, from)
		id, topics = metadata.Cluster, metadata.Topics
		for _, broker := range metadata.Brokers {
			nodes.addBroker(broker.NodeID, broker.Host, broker.Port)
		}
		return err
	})
	step("fenced brokers", func(ctx context.Context) error {
		r, err := moves.DescribeCluster(ctx, from, wire.DescribeClusterRequest{IncludeFencedBrokers: true, Processes: true})
		for _, broker := range r.Brokers {
			nodes.addBroker(broker.BrokerID, broker.Host, broker.Port).Fenced = broker.IsFenced
		}
		for i, p := range r.Processes {
			n := nodes.get(p.NodeID)
			n.Voter = n.Voter || i > 0 // the first one is the broker that answers
			n.setProcess(p)
		}
		return err
	})
	step("quorum", func(ctx context.Context) error {
		q, err := health.DescribeQuorum(ctx, from, requestTimeout/2)
		if err != nil {
			return err
		}
		for _, voter := range q.CurrentVoters {
			nodes.get(voter.ReplicaID).Voter = true
		}
		b.addJSON("quorum.json", quorum{q.LeaderID, q.LeaderEpoch, q.HighWatermark, membersOf(q.CurrentVoters), membersOf(q.Observers)})
		return nil
	})
	if topics == nil {
		return id
	}
	var settings map[string]configs.Described
	step("settings of topics", func(ctx context.Context) (err error) {
		settings, err = configs.Query{Kind: configs.Topic}.Describe(ctx, from, topics.Names()...)
		for _, name := range topics.Names() {
			if err == nil {
				err = settings[name].Err
			}
		}
		return err
	})
	b.addJSON("topics.json", topicsOf(topics, settings, nodes))
	return id
}

func (s nodeSet) addBroker(id int32, host string, port int32) *node {
	n := s.get(id)
	n.Broker = true
	n.Address = net.JoinHostPort(host, strconv.Itoa(int(port)))
	return n
}

// quorum is the content of quorum.json. Leader is -1 while the quorum has no leader.
type quorum struct {
	Leader        int32    `json:"leader"`
	Epoch         int32    `json:"epoch"`
	HighWatermark int64    `json:"highWatermark"`
	Voters        []member `json:"voters"`
	Observers     []member `json:"observers"`
}

type member struct {
	ID             int32  `json:"id"`
	Directory      string `json:"directory"`
	LogEnd         int64  `json:"logEnd"`
	LastFetchMs    int64  `json:"lastFetchMs"`
	LastCaughtUpMs int64  `json:"lastCaughtUpMs"`
}

func membersOf(states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) []member {
	members := make([]member, len(states))
	for i, s := range states {
		members[i] = member{s.ReplicaID, kafka.UUID(s.ReplicaDirectoryID).String(), s.LogEndOffset, s.LastFetchTimestamp, s.LastCaughtUpTimestamp}
	}
	return members
}

// topic is an element of topics.json.
type topic struct {
	Name       string      `json:"name"`
	ID         string      `json:"id"`
	Error      string      `json:"error,omitempty"`
	Settings   []setting   `json:"settings"` // that were set for the topic
	Partitions []partition `json:"partitions"`
}

type partition struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Epoch     int32   `json:"epoch"`
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"inSync"`
	Offline   []int32 `json:"offline,omitempty"`
}

// topicsOf also adds the brokers that only the replicas name: Apache Kafka before 4.0 does not list fenced ones.
func topicsOf(details kadm.TopicDetails, settings map[string]configs.Described, nodes nodeSet) []topic {
	topics := []topic{}
	for _, d := range details.Sorted() {
		t := topic{Name: d.Topic, ID: kafka.UUID(d.ID).String()}
		if d.Err != nil {
			t.Error = kafkaerr.Explain(d.Err).Error()
		}
		var set configs.Entries
		for _, e := range settings[d.Topic].Entries {
			if e.Source == kmsg.ConfigSourceDynamicTopicConfig {
				set = append(set, e)
			}
		}
		t.Settings = settingsOf(set).Settings
		for _, p := range d.Partitions.Sorted() {
			t.Partitions = append(t.Partitions, partition{p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, p.OfflineReplicas})
			for _, id := range p.Replicas {
				nodes.get(id).Broker = true
			}
		}
		topics = append(topics, t)
	}
	return topics
}
