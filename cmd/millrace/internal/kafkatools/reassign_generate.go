package kafkatools

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka"
)

// clusterState has the brokers with their racks, and the replicas of some topics.
type clusterState struct {
	racks    map[int32]*string
	replicas map[kafka.TopicPartition][]int32
}

// current asks for the brokers, and for the replicas of some topics. Topics that do not exist are left out.
func (r *reassigner) current(topics []string) (clusterState, error) {
	now := clusterState{racks: make(map[int32]*string), replicas: make(map[kafka.TopicPartition][]int32)}
	if r.controllers != nil {
		request := kmsg.NewPtrDescribeClusterRequest()
		request.EndpointType = 1
		response, err := r.controllers.Request(r, request)
		if err != nil {
			return now, err
		}
		for _, b := range response.(*kmsg.DescribeClusterResponse).Brokers {
			now.racks[b.NodeID] = b.Rack
		}
		return now, nil
	}
	var err error
	now.racks, now.replicas, err = moves.Current(r, r.brokers, topics...)
	return now, withClass(err)
}

// directories returns the log directories of replicas. It skips replicas on brokers that the cluster does not list.
func (r *reassigner) directories(now clusterState, of map[kafka.TopicPartition][]int32) (map[replicaAt]string, error) {
	replicas := make(map[replicaAt]string)
	for tp, ids := range of {
		for _, id := range ids {
			if _, there := now.racks[id]; there {
				replicas[replicaAt{tp, id}] = ""
			}
		}
	}
	logDirs, err := r.describeLogDirs(replicas)
	if err != nil {
		return nil, err
	}
	for replica := range replicas {
		replicas[replica] = logDirs[replica].current
	}
	return replicas, nil
}

// generate proposes new replicas for topics.
func (r *reassigner) generate() error {
	var brokers []int32
	for word := range strings.SplitSeq(r.Get("broker-list"), ",") {
		id, err := strconv.ParseInt(word, 10, 32)
		if err != nil {
			return fmt.Errorf("For input string: \"%s\"", word)
		}
		brokers = append(brokers, int32(id))
	}
	if twice := duplicates(brokers); len(twice) > 0 {
		return fmt.Errorf("Broker list contains duplicate entries: [%s]", spaced(twice))
	}
	topics, err := r.topicsToMove()
	if err != nil {
		return err
	}
	now, err := r.current(topics)
	if err != nil {
		return err
	}
	counts := make(map[string]int)
	for tp := range now.replicas {
		counts[tp.Topic]++
	}
	proposed := make(map[kafka.TopicPartition][]int32)
	spread, err := newSpread(brokers, now.racks, !r.Has("disable-rack-aware"))
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if counts[topic] == 0 {
			return fmt.Errorf("org.apache.kafka.common.errors.UnknownTopicOrPartitionException: Topic %s not found.", topic)
		}
		factor := len(now.replicas[kafka.TopicPartition{Topic: topic}])
		if factor > len(spread.brokers) {
			return fmt.Errorf("The target replication factor of %d cannot be reached because only %d broker(s) are registered.", factor, len(spread.brokers))
		}
		for i, replicas := range spread.assign(counts[topic], factor) {
			proposed[kafka.TopicPartition{Topic: topic, Partition: int32(i)}] = replicas
		}
	}
	dirs, err := r.directories(now, now.replicas)
	if err != nil {
		return err
	}
	r.Printf("Current partition replica assignment\n%s\n\nProposed partition reassignment configuration\n%s\n", reassignmentJSON(now.replicas, dirs), reassignmentJSON(proposed, nil))
	return nil
}

// topicsToMove reads the file of --topics-to-move-json-file.
func (r *reassigner) topicsToMove() ([]string, error) {
	name := r.Get("topics-to-move-json-file")
	data, err := textfile.Read(name)
	if err != nil {
		return nil, err
	}
	var file struct {
		Version *textfile.Int32
		Topics  []struct{ Topic string }
	}
	if err := textfile.JSON(data, &file); err != nil {
		return nil, fmt.Errorf("The input string is not a valid JSON: %s: %w", name, err)
	}
	if file.Version != nil && *file.Version != 1 {
		return nil, fmt.Errorf("Not supported version field value %d", *file.Version)
	}
	var topics []string
	for _, t := range file.Topics {
		topics = append(topics, t.Topic)
	}
	if twice := duplicates(topics); len(twice) > 0 {
		return nil, fmt.Errorf("List of topics to reassign contains duplicate entries: [%s]", strings.Join(twice, ", "))
	}
	return topics, nil
}

// spread assigns replicas evenly over brokers and racks (KIP-36).
type spread struct {
	brokers []int32 // alternating by rack, so that neighbours are in different racks
	racks   map[int32]string
	count   int // of the racks
	start   int
	shift   int
}

func newSpread(brokers []int32, of map[int32]*string, racks bool) (*spread, error) {
	s := &spread{racks: make(map[int32]string)}
	byRack := make(map[string][]int32)
	rackless := 0
	slices.Sort(brokers)
	for _, id := range brokers {
		rack, there := of[id]
		if !there {
			continue
		}
		name := "r" + strconv.Itoa(int(id)) // each by itself
		switch {
		case !racks:
		case rack == nil:
			rackless++
		default:
			name = "in " + *rack
		}
		byRack[name] = append(byRack[name], id)
		s.racks[id] = name
	}
	if rackless > 0 && rackless < len(s.racks) {
		return nil, fmt.Errorf("Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment without rack information.")
	}
	s.count = len(byRack)
	for i := 0; len(s.brokers) < len(s.racks); i++ {
		for _, rack := range slices.Sorted(maps.Keys(byRack)) {
			if i < len(byRack[rack]) {
				s.brokers = append(s.brokers, byRack[rack][i])
			}
		}
	}
	if n := len(s.brokers); n > 0 {
		s.start, s.shift = rand.IntN(n), rand.IntN(n)
	}
	return s, nil
}

// assign returns the replicas of the given number of partitions. First replicas go round the brokers; the others follow at a distance that grows
// with each round. No rack has two replicas while another has none.
func (s *spread) assign(partitions, factor int) [][]int32 {
	all := make([][]int32, partitions)
	for p := range all {
		n := len(s.brokers)
		first, distance := s.start%n, s.shift+s.start/n
		s.start++
		replicas := []int32{s.brokers[first]}
		racks := map[string]bool{s.racks[replicas[0]]: true}
		for step := 0; len(replicas) < factor; step++ {
			id := s.brokers[(first+1+(distance+step)%(n-1))%n]
			if slices.Contains(replicas, id) || racks[s.racks[id]] && len(racks) < s.count {
				continue
			}
			replicas = append(replicas, id)
			racks[s.racks[id]] = true
		}
		all[p] = replicas
	}
	return all
}
