package server

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file removes a broker from its cluster permanently. The caller calls Drain, waits until Replicas is 0, and calls Retire. The node
// sends the requests to the controller itself, so the caller needs no credentials.

func (s *instance) Drain(ctx context.Context) error {
	if _, err := s.balanceMode(ctx); err != nil {
		return err
	}
	return s.setBalance(ctx, balance.Drain)
}

func (s *instance) CancelDrain(ctx context.Context) error {
	mode, err := s.balanceMode(ctx)
	switch {
	case err != nil:
		return err
	case !controller.IsDraining(s.node.broker.Image(), s.cfg.NodeID):
		return nil
	case mode == balance.Off.String():
		return s.setBalance(ctx, balance.Open)
	}
	return s.setBalance(ctx, balance.Fill)
}

// balanceMode asks the active controller whether and how it balances.
func (s *instance) balanceMode(ctx context.Context) (string, error) {
	request := wire.NewListPartitionReassignmentsRequest()
	request.Topics, request.Explain = []wire.ListPartitionReassignmentsRequestTopics{}, true
	response, err := s.callController(ctx, request)
	if err != nil {
		return "", err
	}
	status := response.(*wire.ListPartitionReassignmentsResponse).Balance
	if status == nil {
		return "", errors.New("the active controller runs a release that cannot drain brokers")
	}
	return status.Mode, nil
}

func (s *instance) setBalance(ctx context.Context, state balance.State) error {
	value := state.String()
	change := wire.IncrementalAlterConfigsRequestConfigs{Name: controller.BalanceBrokerKey, Value: &value}
	if state == balance.Open {
		change.ConfigOperation, change.Value = 1, nil // delete
	}
	response, err := s.callController(ctx, &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{{
		ResourceType: int8(kafka.ResourceBroker), ResourceName: strconv.Itoa(int(s.cfg.NodeID)), Configs: []wire.IncrementalAlterConfigsRequestConfigs{change},
	}}})
	if err != nil {
		return err
	}
	r := response.(*wire.IncrementalAlterConfigsResponse).Responses[0]
	return errorOf(r.ErrorCode, r.ErrorMessage)
}

// callController sends a request in the name of this broker.
func (s *instance) callController(ctx context.Context, request wire.Message) (wire.Message, error) {
	if s.phaseNow() != serving || !s.cfg.Broker {
		return nil, errors.New("the node does not serve as a broker")
	}
	id := s.cfg.NodeID
	caller := controller.Caller{Principal: "User:ANONYMOUS", ClientID: fmt.Sprintf("broker-%d", id), ViaBroker: true, Broker: id}
	return s.node.broker.Forward(ctx, caller, request, request.Info().MaxVersion)
}

func (s *instance) Replicas() (n int) { return replicasOn(s.node.loader.Image(), s.cfg.NodeID) }

func replicasOn(image *metadata.Image, broker int32) (n int) {
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if p.HasReplica(broker) {
				n++
			}
		}
	}
	return n
}

func (s *instance) Retire(ctx context.Context) error {
	if s.phaseNow() == serving {
		s.node.retiring.Store(true)
		if err := s.giveUpVote(ctx); err != nil {
			// Verdict: harmless.
			s.log.Warn("this controller keeps its vote in the metadata quorum although it is being decommissioned, so the quorum "+
				"counts it as a failed voter. If the quorum is dynamic and three other voters remain, run `millrace "+
				"kafka-metadata-quorum remove-controller`; otherwise keep it running with process.roles=controller", "why", err)
		}
	}
	return s.Close(ctx)
}

const (
	// minVoters is how many voters a retiring one leaves: with fewer, the loss of one node stops the cluster.
	minVoters = 3
	// retireTimeout bounds each request of a retiring node.
	retireTimeout = 15 * time.Second
)

// giveUpVote removes this node from the voters. It asks again while there is no leader, or another change of the voters is under way.
func (s *instance) giveUpVote(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, retireTimeout)
	defer cancel()
	n, me := s.node, s.cfg.NodeID
	for s.cfg.Controller {
		switch voters := n.quorum.Voters(); {
		case n.quorum.KRaftVersion() < 1:
			return errors.New("the quorum is static: controller.quorum.voters defines its voters")
		case n.quorum.DirectoryOf(me) != n.dirs.metadata:
			return nil
		case len(voters.Voters) <= minVoters:
			return fmt.Errorf("only %d voters would remain", len(voters.Voters)-1)
		}
		err := s.removeVote(ctx)
		if err == nil {
			s.log.Info("this controller has left the voters of the metadata quorum")
			return nil
		}
		if kafka.CodeOf(err) == kafka.PolicyViolation {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
	return nil
}

func (s *instance) removeVote(ctx context.Context) error {
	n, me := s.node, s.cfg.NodeID
	leader, _ := n.quorum.Leader()
	switch leader {
	case kafka.NoNode:
		return errors.New("the metadata quorum has no leader")
	case me:
		return n.quorum.RemoveVoter(ctx, me, n.dirs.metadata, minVoters)
	}
	request := wire.NewRemoveRaftVoterRequest()
	request.ClusterID, request.VoterID, request.VoterDirectoryID = &s.clusterID, me, n.dirs.metadata
	request.LeastVoters = minVoters // only the leader knows of the other voters that retire now
	response, err := n.callController(ctx, leader, request)
	if err != nil {
		return err
	}
	if r := response.(*wire.RemoveRaftVoterResponse); r.ErrorCode != kafka.VoterNotFound { // else an earlier attempt has removed it
		return errorOf(r.ErrorCode, r.ErrorMessage)
	}
	return nil
}

// unregister is the step of a stop that follows the controlled shutdown.
func (s *instance) unregister(ctx context.Context, n *node) error {
	if !n.retiring.Load() {
		return nil
	}
	if replicas := s.Replicas(); replicas > 0 {
		// Verdict: harmless.
		s.log.Warn("this broker stays registered, because it still has replicas; start it again, and decommission it with `millrace "+
			"cluster drain`", "replicas", replicas)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, retireTimeout)
	defer cancel()
	if err := n.broker.Unregister(ctx); err != nil {
		// Verdict: harmless.
		s.log.Warn("this broker could not unregister from the cluster while being decommissioned, so the cluster may still list it. "+
			"Run `millrace kafka-cluster unregister` with this broker's id", "err", err)
		return nil
	}
	s.log.Info("this broker has unregistered from the cluster")
	return nil
}

// errorOf is the error of a response, nil for none.
func errorOf(code kafka.ErrorCode, message *string) error {
	switch {
	case code == kafka.None:
		return nil
	case message != nil:
		return code.Errorf("%s", *message)
	}
	return code
}
