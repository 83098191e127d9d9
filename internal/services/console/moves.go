package console

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

func (c *Console) moveRoutes() []route {
	return []route{
		jsonRoute("POST /api/elections", manageCluster, c.electLeaders),
		jsonRoute("POST /api/brokers/{id}/demotion", manageCluster, c.demote).on(c.brokerBasis),
		jsonRoute("DELETE /api/brokers/{id}/demotion", manageCluster, c.demote).on(c.brokerBasis),
		jsonRoute("POST /api/brokers/{id}/drain", manageCluster, c.drain).on(c.drainBasis),
		jsonRoute("DELETE /api/brokers/{id}/drain", manageCluster, c.drain).on(c.brokerBasis),
		jsonRoute("GET /api/reassignments", viewCluster, c.listMoves),
		jsonRoute("POST /api/reassignments", manageCluster, c.move).on(c.moveBasis),
		jsonRoute("DELETE /api/reassignments", manageCluster, c.stopMoves).on(c.cancellationBasis),
	}
}

// failedPartition is a partition for which an operation has failed.
type failedPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	*problem
}

// electLeaders gives partitions back to their preferred leaders: those that are named, or all.
func (c *Console) electLeaders(r *call) (any, error) {
	var request struct {
		Topics []topicPartitions `json:"topics"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	m, err := c.clusterNow(r.ctx)
	if err != nil {
		return nil, err
	}
	var set []kafka.TopicPartition
	for _, t := range request.Topics {
		detail, exists := m.Topics[t.Topic]
		if !exists {
			return nil, errNoTopic.with("There is no topic %s.", t.Topic)
		}
		if len(t.Partitions) == 0 {
			t.Partitions = detail.Partitions.Numbers()
		}
		set = append(set, offsets.Partitions(t.Topic, t.Partitions...)...)
	}
	if request.Topics == nil {
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.Replicas) > 0 && p.Leader != p.Replicas[0] {
				set = append(set, offsets.Partitions(p.Topic, p.Partition)...)
			}
		})
	}
	elected, failed := []kafka.TopicPartition{}, []failedPartition{}
	if len(set) > 0 {
		results, err := moves.Elect(r.ctx, c.client, set, false)
		c.changed()
		if err != nil {
			return nil, err
		}
		for tp, err := range results {
			if err == nil {
				elected = append(elected, tp)
			} else if !errors.Is(err, kerr.ElectionNotNeeded) {
				failed = append(failed, failedPartition{tp.Topic, tp.Partition, c.problem(err)})
			}
		}
	}
	sortFailed(failed)
	slices.SortFunc(elected, offsets.Compare)
	return map[string]any{"elected": len(elected), "applied": byTopic(elected), "failed": failed}, nil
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
	balancer, err := c.balance(r.ctx)
	return map[string]any{"reassignments": list, "balance": balancer}, err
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
	request, err := r.newReplicas()
	if err != nil {
		return nil, err
	}
	return c.assign(r, request)
}

// moveBasis has the current replicas of the partitions. It refuses a partition that is moving, whose replicas include old and new ones,
// and a new replica on a draining broker, for which the controller would refuse that partition and move the others.
func (c *Console) moveBasis(r *call) (basis, error) {
	request, err := r.newReplicas()
	if err != nil {
		return basis{}, err
	}
	moving, err := moves.Reassignments(r.ctx, c.client, nil)
	if err != nil {
		return basis{}, err
	}
	balancer, err := moves.Read(r.ctx, c.client)
	if err != nil {
		return basis{}, err
	}
	m, err := c.clusterNow(r.ctx)
	if err != nil {
		return basis{}, err
	}
	current := []moveLine{}
	for _, tp := range slices.SortedFunc(maps.Keys(request), offsets.Compare) {
		if _, is := moving[tp]; is {
			return basis{}, withMessage(kerr.ReassignmentInProgress,
				fmt.Sprintf("Partition %d of %s is already moving. Wait for that reassignment, or cancel it.", tp.Partition, tp.Topic))
		}
		replicas := m.Topics[tp.Topic].Partitions[tp.Partition].Replicas
		for _, id := range request[tp] {
			if b := balancer.Broker(id); b != nil && b.Setting == balance.Drain.String() && !slices.Contains(replicas, id) {
				return basis{}, withMessage(kerr.InvalidReplicaAssignment,
					fmt.Sprintf("Broker %d is %s, so it takes no new replica. Leave it out, or end its drain.", id, b.Activity()))
			}
		}
		current = append(current, moveLine{Topic: tp.Topic, Partition: tp.Partition, Replicas: replicas})
	}
	return basis{what: "The assignment of these partitions", shown: current, fixed: current}, nil
}

// newReplicas reads the body of a reassignment.
func (r *call) newReplicas() (moves.Replicas, error) {
	var body struct {
		Partitions []struct {
			Topic     string `json:"topic"`
			Partition *int32 `json:"partition"`
			Replicas  idList `json:"replicas"` // the preferred leader first
		} `json:"partitions"`
	}
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	request := make(moves.Replicas)
	for _, p := range body.Partitions {
		if p.Partition == nil {
			return nil, errInvalid.with("An entry of partitions has no partition.")
		}
		if len(p.Replicas) == 0 {
			return nil, errInvalid.with("Partition %d of %s needs a replica.", *p.Partition, p.Topic)
		}
		request[kafka.TopicPartition{Topic: p.Topic, Partition: *p.Partition}] = p.Replicas
	}
	return request, nil
}

// stopMoves has partitions stay where they were: those that are named, or all that move.
func (c *Console) stopMoves(r *call) (any, error) {
	request, err := c.cancelled(r)
	if err != nil {
		return nil, err
	}
	return c.assign(r, request)
}

// cancellationBasis has those of the named reassignments that are in progress.
func (c *Console) cancellationBasis(r *call) (basis, error) {
	request, err := c.cancelled(r)
	if err != nil {
		return basis{}, err
	}
	moving, err := c.moves(r)
	moving = slices.DeleteFunc(moving, func(m moveLine) bool {
		_, named := request[kafka.TopicPartition{Topic: m.Topic, Partition: m.Partition}]
		return !named
	})
	return basis{what: "The list of reassignments", shown: moving, fixed: moving}, err
}

// cancelled returns the partitions of a request that cancels reassignments.
func (c *Console) cancelled(r *call) (moves.Replicas, error) {
	var body struct {
		Partitions []struct {
			Topic     string `json:"topic"`
			Partition *int32 `json:"partition"`
		} `json:"partitions"`
	}
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	request := make(moves.Replicas)
	for _, p := range body.Partitions {
		if p.Partition == nil {
			return nil, errInvalid.with("An entry of partitions has no partition.")
		}
		request[kafka.TopicPartition{Topic: p.Topic, Partition: *p.Partition}] = nil
	}
	if body.Partitions == nil {
		all, err := c.moves(r)
		if err != nil {
			return nil, err
		}
		for _, p := range all {
			request[kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = nil
		}
	}
	return request, nil
}

func (c *Console) assign(r *call, request moves.Replicas) (any, error) {
	refused, err := moves.Assign(r.ctx, c.client, request, true)
	c.changed()
	if err != nil {
		return nil, err
	}
	failed := []failedPartition{}
	for tp, err := range refused {
		failed = append(failed, failedPartition{tp.Topic, tp.Partition, c.problem(err)})
	}
	sortFailed(failed)
	applied := slices.DeleteFunc(slices.SortedFunc(maps.Keys(request), offsets.Compare), func(tp kafka.TopicPartition) bool { return refused[tp] != nil })
	return map[string]any{"accepted": len(applied), "applied": byTopic(applied), "failed": failed}, nil
}
