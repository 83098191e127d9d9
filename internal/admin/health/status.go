package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Status is the health of a cluster, as `cluster status --output json` prints it.
type Status struct {
	ID              string      `json:"id"`
	Leader          int32       `json:"leader"` // of the metadata quorum, -1 for none
	Epoch           int32       `json:"epoch"`
	Stale           string      `json:"stale,omitempty"` // why the metadata may be out of date, as the start of a sentence
	AsOf            *time.Time  `json:"asOf,omitempty"`  // with stale: when the node that answered lost the quorum's leader
	Nodes           []Node      `json:"nodes"`
	Partitions      int         `json:"partitions"` // including those of internal topics
	UnderReplicated []Partition `json:"underReplicated"`
	Leaderless      []Partition `json:"leaderless"`
	Unreachable     []Partition `json:"unreachable"` // their leader does not answer
	OfflineDirs     []Dir       `json:"offlineDirs"`
	TierHoles       []Hole      `json:"tierHoles"`
}

// The states of a node; the help of `cluster status` explains them.
const (
	Up          = "up"
	Fenced      = "fenced"
	Unreachable = "unreachable"
	Down        = "down"
	Unknown     = "unknown"
)

// Node is a broker, a controller, or both.
type Node struct {
	ID        int32      `json:"id"`
	Roles     []string   `json:"roles"`
	Leader    bool       `json:"leader"` // of the metadata quorum
	Voter     bool       `json:"voter"`
	State     string     `json:"state"`
	LastHeard *time.Time `json:"lastHeard,omitempty"` // by the quorum's leader, if the node is not up
	Address   string     `json:"address,omitempty"`
	Lag       int64      `json:"lag"`      // metadata records that it lacks; -1 if unknown
	Leads     int        `json:"leads"`    // partitions
	Copies    int        `json:"replicas"` // of partitions
	// LostVote is the id of a former metadata directory of the node, which the quorum still counts as a voter. The node therefore cannot vote.
	LostVote string `json:"lostVote,omitempty"`
	// Activity is moves.Broker.Activity. Read leaves it empty, because it needs the active controller.
	Activity string `json:"activity,omitempty"`

	unheard   bool   // it is a voter, and the quorum's leader does not hear it
	directory string // the id of the directory that has its vote; empty for a static voter
	dirs      []logDir
	dirsErr   error // why dirs is empty
}

func (n Node) isBroker() bool { return slices.Contains(n.Roles, "broker") }

// logDir is a log directory of a broker. The sizes are those of its disk, and negative if unknown.
type logDir struct {
	path        string
	total, free int64
	err         error
}

// Partition is a partition that lacks a leader or replicas.
type Partition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"inSync"`
}

// Dir is a log directory that is offline.
type Dir struct {
	Node   int32  `json:"node"`
	Dir    string `json:"dir"`
	Reason string `json:"reason"`
}

// nodeSet collects the nodes by id.
type nodeSet map[int32]*Node

// get returns a node. A new one gets a state.
func (all nodeSet) get(id int32, state string) *Node {
	if all[id] == nil {
		all[id] = &Node{ID: id, Roles: []string{}, State: state, Lag: -1}
	}
	return all[id]
}

// Read asks the cluster about the nodes, and compares them with its metadata. A broker must respond within timeout, and the quorum
// twice as long. If only the quorum cannot be described, Read returns the rest together with the error.
func Read(ctx context.Context, client *kgo.Client, metadata kadm.Metadata, timeout time.Duration) (*Status, error) {
	return read(ctx, AnyBroker{client}, func(id int32) kmsg.Requestor { return client.Broker(int(id)) }, metadata, timeout)
}

// route returns the way to one broker, or nil if it is not to be asked.
type route func(id int32) kmsg.Requestor

func read(ctx context.Context, source kmsg.Requestor, to route, metadata kadm.Metadata, timeout time.Duration) (*Status, error) {
	s := &Status{ID: metadata.Cluster, Leader: -1, Nodes: []Node{},
		UnderReplicated: []Partition{}, Leaderless: []Partition{}, Unreachable: []Partition{}, OfflineDirs: []Dir{}, TierHoles: []Hole{}}
	nodes, err := s.readBrokers(ctx, source, to, timeout)
	if err != nil {
		return nil, err
	}
	q, err := DescribeQuorum(ctx, source, 2*timeout)
	if err == nil {
		s.addQuorum(q, nodes)
	}
	s.addPartitions(metadata.Topics, nodes)
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		s.Nodes = append(s.Nodes, *nodes[id])
	}
	return s, err
}

// readBrokers lists the registered brokers, and asks each one that should be up for its log directories.
func (s *Status) readBrokers(ctx context.Context, source kmsg.Requestor, to route, timeout time.Duration) (nodeSet, error) {
	describe := kmsg.NewPtrDescribeClusterRequest()
	describe.EndpointType, describe.IncludeFencedBrokers = 1, true
	listing, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	brokers, err := describe.RequestWith(listing, source)
	if err == nil {
		err = kafkaerr.Code(brokers.ErrorCode, brokers.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	probe, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var (
		wg    sync.WaitGroup
		mu    sync.Mutex
		nodes = nodeSet{}
	)
	for _, b := range brokers.Brokers {
		n := nodes.get(b.NodeID, Up)
		n.Roles, n.Address = append(n.Roles, "broker"), net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		if b.IsFenced {
			n.State = Fenced
			continue
		}
		broker := to(n.ID)
		if broker == nil {
			continue
		}
		wg.Go(func() {
			request := kmsg.NewPtrDescribeLogDirsRequest()
			request.Topics = []kmsg.DescribeLogDirsRequestTopic{}         // nil would list all partitions
			request.UnknownTags.Set(uint32(wire.FirstPrivate), []byte{1}) // asks for the private tags
			response, err := request.RequestWith(probe, broker)
			if err != nil {
				n.State, n.dirsErr = Unreachable, err
				return
			}
			n.dirsErr = kafkaerr.Code(response.ErrorCode, nil)
			mu.Lock()
			defer mu.Unlock()
			s.addHoles(response)
			slices.SortFunc(response.Dirs, func(a, b kmsg.DescribeLogDirsResponseDir) int { return cmp.Compare(a.Dir, b.Dir) })
			for _, d := range response.Dirs {
				n.dirs = append(n.dirs, logDir{d.Dir, d.TotalBytes, d.UsableBytes, kafkaerr.Code(d.ErrorCode, nil)})
				if err := kerr.ErrorForCode(d.ErrorCode); err == kerr.KafkaStorageError || err == kerr.LogDirNotFound {
					s.OfflineDirs = append(s.OfflineDirs, Dir{n.ID, d.Dir, err.Error()})
				}
			}
		})
	}
	wg.Wait()
	slices.SortFunc(s.OfflineDirs, func(a, b Dir) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Dir, b.Dir)) })
	slices.SortFunc(s.TierHoles, Hole.compare)
	return nodes, ctx.Err()
}

// Quorum is the metadata quorum as DescribeQuorum shows it.
type Quorum = kmsg.DescribeQuorumResponseTopicPartition

// DescribeQuorum asks for the metadata quorum. Apache Kafka does not answer while it has no leader, so a timeout counts as that.
func DescribeQuorum(ctx context.Context, from kmsg.Requestor, timeout time.Duration) (Quorum, error) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	topic, partition := kmsg.NewDescribeQuorumRequestTopic(), kmsg.NewDescribeQuorumRequestTopicPartition()
	topic.Topic, topic.Partitions = kafka.MetadataTopic, append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := request.RequestWith(bounded, from)
	if err == nil {
		err = kafkaerr.Code(response.ErrorCode, response.ErrorMessage)
	}
	switch {
	case err != nil && ctx.Err() == nil && (bounded.Err() != nil || errors.Is(err, kerr.RequestTimedOut)):
		return Quorum{LeaderID: -1}, nil
	case err != nil:
		return Quorum{}, err
	case len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1:
		return Quorum{}, errors.New("the cluster does not describe its metadata quorum")
	}
	return response.Topics[0].Partitions[0], nil
}

// Silence is how long the quorum's leader may not hear from a node before the node counts as down. A running node fetches at least
// once a second.
const Silence = 5 * time.Second

// addQuorum adds the controllers, how far each node is in the metadata, and whether the metadata is current.
func (s *Status) addQuorum(q Quorum, nodes nodeSet) {
	s.Leader, s.Epoch = q.LeaderID, q.LeaderEpoch
	end, now := int64(-1), int64(-1) // by the leader's log and clock; unknown if another node answered
	for _, v := range q.CurrentVoters {
		if v.ReplicaID == q.LeaderID {
			end, now = v.LogEndOffset, v.LastFetchTimestamp
		}
	}
	for i, r := range slices.Concat(q.CurrentVoters, q.Observers) {
		voter, state := i < len(q.CurrentVoters), Up
		if !voter && nodes[r.ReplicaID] != nil && nodes[r.ReplicaID].Voter {
			nodes[r.ReplicaID].addOtherDisk(q, r, end, now)
			continue
		}
		switch {
		case now < 0 && r.LastFetchTimestamp < 0:
			state = Unknown
		case now-r.LastFetchTimestamp > Silence.Milliseconds():
			state = Down
		case q.LeaderID < 0 && r.LastCaughtUpTimestamp >= 0 && r.LastCaughtUpTimestamp < r.LastFetchTimestamp: // the node that answered
			s.AsOf = new(time.UnixMilli(r.LastCaughtUpTimestamp))
		}
		if !voter && state != Up && nodes[r.ReplicaID] == nil {
			continue // it has left the cluster, and the leader lists observers for minutes after their last fetch
		}
		n := nodes.get(r.ReplicaID, state)
		if voter || len(n.Roles) == 0 {
			n.Roles = append(n.Roles, "controller")
		}
		n.Voter, n.Leader = n.Voter || voter, r.ReplicaID == q.LeaderID
		n.unheard = voter && now >= 0 && state == Down
		if directory := kafka.UUID(r.ReplicaDirectoryID); voter && !directory.IsZero() {
			n.directory = directory.String()
		}
		if end >= 0 && r.LogEndOffset >= 0 {
			n.Lag = max(0, end-r.LogEndOffset)
		}
		if n.State != Up && now >= 0 && r.LastFetchTimestamp >= 0 {
			n.LastHeard = new(time.UnixMilli(r.LastFetchTimestamp))
		}
	}
	s.Stale = s.whyStale(q, nodes)
}

// addOtherDisk takes an observer that has the id of this voter. If the observer runs in the voter's place, the disk was replaced.
// Otherwise it is a second process, or one that has ended.
func (n *Node) addOtherDisk(q Quorum, observer kmsg.DescribeQuorumResponseTopicPartitionReplicaState, end, now int64) {
	for _, v := range q.CurrentVoters {
		silent := now-v.LastFetchTimestamp > voterSilence.Milliseconds()
		if v.ReplicaID != n.ID || !silent || now-observer.LastFetchTimestamp > Silence.Milliseconds() {
			continue
		}
		n.Voter, n.LostVote = false, kafka.UUID(v.ReplicaDirectoryID).String()
		n.Lag = max(0, end-observer.LogEndOffset)
		if n.State == Down {
			n.State, n.LastHeard = Up, nil
		}
	}
}

// voterSilence is ten heartbeats of the quorum's leader, each of which a voter answers.
const voterSilence = time.Second

// whyStale explains why the metadata may be out of date, or returns "".
func (s *Status) whyStale(q Quorum, nodes nodeSet) string {
	voters, lost, unknown := len(q.CurrentVoters), 0, 0
	for _, v := range q.CurrentVoters {
		switch n := nodes[v.ReplicaID]; {
		case n.State == Unknown:
			unknown++
		case n.LostVote != "":
			lost++
		case n.State != Up && (q.LeaderID < 0 || v.LastFetchTimestamp < 0 || n.State == Down): // else the leader hears it, though we may not
			lost++
		}
	}
	why := "The metadata quorum has no leader"
	switch left := voters - lost; {
	case voters > 0 && left <= voters/2 && unknown == 0:
		verb := "answer"
		if left == 1 {
			verb = "answers"
		}
		why = fmt.Sprintf("%d of %d controllers %s: no majority", left, voters, verb)
	case q.LeaderID >= 0 && (nodes[q.LeaderID] == nil || nodes[q.LeaderID].State == Up || nodes[q.LeaderID].Lag == 0):
		return ""
	case q.LeaderID >= 0:
		why = "The leader of the metadata quorum does not answer"
	}
	return why
}

// addPartitions counts leaders and replicas, and lists the partitions that lack some.
func (s *Status) addPartitions(topics kadm.TopicDetails, nodes nodeSet) {
	broker := func(id int32) *Node {
		n := nodes.get(id, Down) // it has replicas, but is not registered
		if len(n.Roles) == 0 {
			n.Roles = append(n.Roles, "broker")
		}
		return n
	}
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			s.Partitions++
			one := Partition{t.Topic, p.Partition, p.Leader, p.Replicas, p.ISR}
			if p.Leader < 0 {
				s.Leaderless = append(s.Leaderless, one)
			} else if broker(p.Leader).Leads++; broker(p.Leader).State != Up {
				s.Unreachable = append(s.Unreachable, one)
			}
			if len(p.ISR) < len(p.Replicas) {
				s.UnderReplicated = append(s.UnderReplicated, one)
			}
			for _, id := range p.Replicas {
				broker(id).Copies++
			}
		}
	}
}
