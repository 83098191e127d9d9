package restproxy

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

func decimal(n int32) string { return strconv.Itoa(int(n)) }

type topicV3 struct {
	resource
	Cluster       string   `json:"cluster_id"`
	Name          string   `json:"topic_name"`
	Internal      bool     `json:"is_internal"`
	Replication   int      `json:"replication_factor"`
	Count         int      `json:"partitions_count"`
	Partitions    related  `json:"partitions"`
	Configs       related  `json:"configs"`
	Reassignments related  `json:"partition_reassignments"`
	Operations    []string `json:"authorized_operations"`
}

func (l resourceLinks) ofTopic(t kadm.TopicDetail) topicV3 {
	operations := []string{}
	for _, o := range t.AuthorizedOperations {
		operations = append(operations, o.String())
	}
	return topicV3{l.resource("KafkaTopic", under("topics", t.Topic), "topic", t.Topic), l.cluster, t.Topic, t.IsInternal,
		t.Partitions.NumReplicas(), len(t.Partitions), l.to("topics", t.Topic, "partitions"), l.to("topics", t.Topic, "configs"),
		l.to("topics", t.Topic, "partitions", "-", "reassignment"), operations}
}

func (p *Proxy) listTopics(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	m, err := p.metadata(c.ctx)
	m.Topics.FilterInternal()
	all := []topicV3{}
	for _, t := range m.Topics.Sorted() {
		all = append(all, l.ofTopic(t).with(c, "includeAuthorizedOperations"))
	}
	return l.collection("KafkaTopicList", all, "topics"), err
}

// named finds the topic of the path.
func (p *Proxy) named(c *call) (l resourceLinks, t kadm.TopicDetail, err error) {
	if l, err = p.at(c); err == nil {
		t, err = p.topic(c, c.PathValue("topic"))
	}
	return l, t, err
}

func (p *Proxy) showTopic(c *call) (any, error) {
	l, t, err := p.named(c)
	return l.ofTopic(t).with(c, "include_authorized_operations"), err
}

// with leaves out the authorized operations where the query does not ask for them.
func (t topicV3) with(c *call, query string) topicV3 {
	if c.URL.Query().Get(query) != "true" {
		t.Operations = []string{}
	}
	return t
}

func (p *Proxy) createTopic(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	var request struct {
		Name        string            `json:"topic_name"`
		Count       *int32            `json:"partitions_count"`
		Replication *int16            `json:"replication_factor"`
		Assignments map[int32][]int32 `json:"replicas_assignments"`
		Configs     []struct {
			Name  string  `json:"name"`
			Value *string `json:"value"`
		} `json:"configs"`
		Only bool `json:"validate_only"`
	}
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	c.resource = "topic:" + request.Name
	if request.Name == "" {
		return nil, errBadRequest.with("Missing required property: topic_name")
	}
	if kafka.CheckTopicName(request.Name) != nil {
		return nil, errPayload.with("Payload error. Invalid topic name.")
	}
	t := topics.Spec{Name: request.Name, Partitions: topics.Default, Replicas: topics.Default, Assignment: request.Assignments,
		Configs: make(map[string]*string)}
	if len(t.Assignment) == 0 {
		t.Partitions, t.Replicas = *cmp.Or(request.Count, &t.Partitions), *cmp.Or(request.Replication, &t.Replicas)
	}
	for _, setting := range request.Configs {
		t.Configs[setting.Name] = setting.Value
	}
	made, err := topics.Create(c.ctx, p.client, request.Only, t)
	if err := topics.One(made, err); err != nil {
		return nil, err
	}
	out := l.ofTopic(kadm.TopicDetail{Topic: request.Name})
	out.Count = max(int(made[0].Partitions), int(t.Partitions), len(t.Assignment))
	out.Replication = max(int(made[0].Replicas), int(t.Replicas), len(t.Assignment[0]))
	status := http.StatusCreated
	if request.Only {
		status = http.StatusOK
	}
	return reply{status, out.Metadata.Self, out}, nil
}

func (p *Proxy) addPartitions(c *call) (any, error) {
	if _, err := p.at(c); err != nil {
		return nil, err
	}
	var request struct {
		Count *int32 `json:"partitions_count"`
	}
	if c.body == nil {
		return nil, errPayload.with("Payload error. Request body is empty. Partitions_count is required.")
	}
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	if request.Count == nil {
		return nil, errBadRequest.with("Missing required property: partitions_count")
	}
	growth := topics.Growth{Name: c.PathValue("topic"), Total: *request.Count}
	if err := topics.One(topics.Grow(c.ctx, p.client, false, growth)); err != nil {
		return nil, err
	}
	l, detail, err := p.named(c)
	if err != nil {
		return nil, err
	}
	out := l.ofTopic(detail).with(c, "include_authorized_operations")
	out.Count = int(growth.Total) // the brokers may not all know it yet
	return out, nil
}

func (p *Proxy) deleteTopic(c *call) (any, error) {
	if _, err := p.at(c); err != nil {
		return nil, err
	}
	return nothing{}, topics.One(topics.Delete(c.ctx, p.client, c.PathValue("topic")))
}

type partitionV3 struct {
	resource
	Cluster      string   `json:"cluster_id"`
	Topic        string   `json:"topic_name"`
	ID           int32    `json:"partition_id"`
	Leader       *related `json:"leader"`
	Replicas     related  `json:"replicas"`
	Reassignment related  `json:"reassignment"`
}

func (l resourceLinks) ofPartition(d kadm.PartitionDetail) partitionV3 {
	path := under("topics", d.Topic, "partitions", decimal(d.Partition))
	out := partitionV3{l.resource("KafkaPartition", path, "topic", d.Topic, "partition", decimal(d.Partition)), l.cluster, d.Topic, d.Partition,
		nil, l.to(append(path, "replicas")...), l.to(append(path, "reassignment")...)}
	if d.Leader >= 0 {
		leader := l.to(append(path, "replicas", decimal(d.Leader))...)
		out.Leader = &leader
	}
	return out
}

func (p *Proxy) listPartitions(c *call) (any, error) {
	l, t, err := p.named(c)
	all := []partitionV3{}
	for _, d := range t.Partitions.Sorted() {
		all = append(all, l.ofPartition(d))
	}
	return l.collection("KafkaPartitionList", all, "topics", t.Topic, "partitions"), err
}

// partitionAt finds the partition of the path.
func (p *Proxy) partitionAt(c *call) (l resourceLinks, d kadm.PartitionDetail, err error) {
	if l, err = p.at(c); err == nil {
		if d, err = p.partition(c); err != nil && problem(err).Code == int(errNoPartition) {
			err = notFound()
		}
	}
	return l, d, err
}

func (p *Proxy) showPartition(c *call) (any, error) {
	l, d, err := p.partitionAt(c)
	return l.ofPartition(d), err
}

func (p *Proxy) partitionOffsets(c *call) (any, error) {
	if kind := c.URL.Query().Get("offset_type"); kind != "" && kind != "earliest_and_latest" {
		return nil, badRequest("offset_type:%s is invalid", kind)
	}
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	d, err := p.partition(c)
	if err != nil {
		return nil, err
	}
	first, next, err := p.ends(c, d)
	return struct {
		resource
		Cluster  string `json:"cluster_id"`
		Topic    string `json:"topic_name"`
		ID       int32  `json:"partition_id"`
		Earliest int64  `json:"earliest_offset"`
		Latest   int64  `json:"latest_offset"`
	}{l.resource("KafkaPartitionWithOffsets", under("topics", d.Topic, "partitions", decimal(d.Partition), "offset"),
		"topic", d.Topic, "partition", decimal(d.Partition), "offset_type", "earliest_and_latest"), l.cluster, d.Topic, d.Partition, first, next}, err
}

type replicaV3 struct {
	resource
	Cluster   string  `json:"cluster_id"`
	Topic     string  `json:"topic_name"`
	Partition int32   `json:"partition_id"`
	Broker    int32   `json:"broker_id"`
	Leader    bool    `json:"is_leader"`
	InSync    bool    `json:"is_in_sync"`
	At        related `json:"broker"`
}

func (l resourceLinks) ofReplica(d kadm.PartitionDetail, broker int32) replicaV3 {
	n, id := decimal(d.Partition), decimal(broker)
	return replicaV3{l.resource("KafkaReplica", under("topics", d.Topic, "partitions", n, "replicas", id), "topic", d.Topic, "partition", n, "replica", id),
		l.cluster, d.Topic, d.Partition, broker, broker == d.Leader, slices.Contains(d.ISR, broker), l.to("brokers", id)}
}

func (p *Proxy) listReplicas(c *call) (any, error) {
	l, d, err := p.partitionAt(c)
	all := []replicaV3{}
	for _, broker := range d.Replicas {
		all = append(all, l.ofReplica(d, broker))
	}
	return l.collection("KafkaReplicaList", all, "topics", d.Topic, "partitions", decimal(d.Partition), "replicas"), err
}

func (p *Proxy) showReplica(c *call) (any, error) {
	l, d, err := p.partitionAt(c)
	if err != nil {
		return nil, err
	}
	broker, err := c.number("broker")
	if err == nil && !slices.Contains(d.Replicas, broker) {
		err = notFound()
	}
	return l.ofReplica(d, broker), err
}

type reassignmentV3 struct {
	resource
	Cluster  string  `json:"cluster_id"`
	Topic    string  `json:"topic_name"`
	ID       int32   `json:"partition_id"`
	Adding   []int32 `json:"adding_replicas"`
	Removing []int32 `json:"removing_replicas"`
	Replicas related `json:"replicas"`
}

// reassignments lists the partitions that move, of one topic or of all for "".
func (p *Proxy) reassignments(c *call, l resourceLinks, topic string) ([]reassignmentV3, error) {
	found, err := moves.Reassignments(c.ctx, p.client, nil)
	all := []reassignmentV3{}
	for _, r := range slices.SortedFunc(maps.Keys(found), offsets.Compare) {
		if topic != "" && r.Topic != topic {
			continue
		}
		n := decimal(r.Partition)
		path := under("topics", r.Topic, "partitions", n)
		all = append(all, reassignmentV3{l.resource("KafkaReassignment", append(path, "reassignment"), "topic", r.Topic, "partition", n, "reassignment"),
			l.cluster, r.Topic, r.Partition, append([]int32{}, found[r].Adding...), append([]int32{}, found[r].Removing...),
			l.to(append(path, "replicas")...)})
	}
	return all, err
}

func (p *Proxy) listReassignments(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	topic := c.PathValue("topic")
	all, err := p.reassignments(c, l, topic)
	return l.collection("KafkaReassignmentList", all, "topics", cmp.Or(topic, "-"), "partitions", "-", "reassignment"), err
}

func (p *Proxy) showReassignment(c *call) (any, error) {
	l, d, err := p.partitionAt(c)
	if err != nil {
		return nil, err
	}
	all, err := p.reassignments(c, l, d.Topic)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(all, func(r reassignmentV3) bool { return r.ID == d.Partition }); i >= 0 {
		return all[i], nil
	}
	return nil, notFound()
}
