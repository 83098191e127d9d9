package console

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/moves"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

func (c *Console) moveRoutes() []route {
	return []route{
		answers("POST /api/elections", manageCluster, c.electLeaders),
		answers("POST /api/brokers/{id}/demotion", manageCluster, c.demote),
		answers("DELETE /api/brokers/{id}/demotion", manageCluster, c.demote),
		answers("GET /api/reassignments", viewCluster, c.listMoves),
		answers("POST /api/reassignments", manageCluster, c.move),
		answers("DELETE /api/reassignments", manageCluster, c.stopMoves),
	}
}

// failedPartition is a partition for which something was not done.
type failedPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	*problem
}

// electLeaders gives partitions back to their preferred leaders: those that are named, or all.
func (c *Console) electLeaders(r *call) (any, error) {
	var ask struct {
		Topics []topicPartitions `json:"topics"`
	}
	if err := r.decode(&ask); err != nil {
		return nil, err
	}
	m, err := c.clusterNow(r.ctx)
	if err != nil {
		return nil, err
	}
	var set []kafka.TopicPartition
	for _, t := range ask.Topics {
		detail, exists := m.Topics[t.Topic]
		if !exists {
			return nil, errNoTopic.with("There is no topic %s.", t.Topic)
		}
		if len(t.Partitions) == 0 {
			t.Partitions = detail.Partitions.Numbers()
		}
		set = append(set, offsets.Partitions(t.Topic, t.Partitions...)...)
	}
	if ask.Topics == nil {
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.Replicas) > 0 && p.Leader != p.Replicas[0] {
				set = append(set, offsets.Partitions(p.Topic, p.Partition)...)
			}
		})
	}
	elected, failed := 0, []failedPartition{}
	if len(set) > 0 {
		results, err := moves.Elect(r.ctx, c.client, set, false)
		c.changed()
		if err != nil {
			return nil, err
		}
		for tp, err := range results {
			if err == nil {
				elected++
			} else if !errors.Is(err, kerr.ElectionNotNeeded) {
				failed = append(failed, failedPartition{tp.Topic, tp.Partition, c.problem(err)})
			}
		}
	}
	sortFailed(failed)
	return map[string]any{"elected": elected, "failed": failed}, nil
}

func sortFailed(all []failedPartition) {
	slices.SortFunc(all, func(a, b failedPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

// moveLine is a partition whose replicas are on the move.
type moveLine struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	Adding    []int32 `json:"adding"`
	Removing  []int32 `json:"removing"`
}

func (c *Console) listMoves(r *call) (any, error) {
	list, err := c.moves(r)
	if err != nil {
		return nil, err
	}
	balance, err := c.balance(r.ctx)
	return map[string]any{"reassignments": list, "balance": balance}, err
}

func (c *Console) moves(r *call) ([]moveLine, error) {
	all, err := moves.Reassignments(r.ctx, c.client, nil)
	list := []moveLine{}
	ids := func(of []int32) []int32 { return append([]int32{}, of...) } // [] in JSON, not null
	for _, tp := range slices.SortedFunc(maps.Keys(all), offsets.Compare) {
		list = append(list, moveLine{tp.Topic, tp.Partition, ids(all[tp].Replicas), ids(all[tp].Adding), ids(all[tp].Removing)})
	}
	return list, err
}

// move has partitions move to other brokers.
func (c *Console) move(r *call) (any, error) {
	var ask struct {
		Partitions []struct {
			Topic     string `json:"topic"`
			Partition *int32 `json:"partition"`
			Replicas  idList `json:"replicas"` // the preferred leader first
		} `json:"partitions"`
	}
	if err := r.decode(&ask); err != nil {
		return nil, err
	}
	request := make(moves.Replicas)
	for _, p := range ask.Partitions {
		if p.Partition == nil {
			return nil, errInvalid.with("An entry of partitions has no partition.")
		}
		if len(p.Replicas) == 0 {
			return nil, errInvalid.with("Partition %d of %s needs a replica.", *p.Partition, p.Topic)
		}
		request[kafka.TopicPartition{Topic: p.Topic, Partition: *p.Partition}] = p.Replicas
	}
	return c.assign(r, request)
}

// stopMoves has partitions stay where they were: those that are named, or all that move.
func (c *Console) stopMoves(r *call) (any, error) {
	var ask struct {
		Partitions []struct {
			Topic     string `json:"topic"`
			Partition *int32 `json:"partition"`
		} `json:"partitions"`
	}
	if err := r.decode(&ask); err != nil {
		return nil, err
	}
	request := make(moves.Replicas)
	for _, p := range ask.Partitions {
		if p.Partition == nil {
			return nil, errInvalid.with("An entry of partitions has no partition.")
		}
		request[kafka.TopicPartition{Topic: p.Topic, Partition: *p.Partition}] = nil
	}
	if ask.Partitions == nil {
		all, err := c.moves(r)
		if err != nil {
			return nil, err
		}
		for _, p := range all {
			request[kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = nil
		}
	}
	return c.assign(r, request)
}

func (c *Console) assign(r *call, request moves.Replicas) (any, error) {
	refused, err := moves.Assign(r.ctx, c.client, request, true)
	c.changed()
	if err != nil {
		return nil, err
	}
	accepted, failed := len(request)-len(refused), []failedPartition{}
	for tp, err := range refused {
		failed = append(failed, failedPartition{tp.Topic, tp.Partition, c.problem(err)})
	}
	sortFailed(failed)
	return map[string]any{"accepted": accepted, "failed": failed}, nil
}
