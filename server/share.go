package server

import (
	"context"

	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/letterstore"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
)

// startShares creates the manager of the share partitions that this node leads, and their dead-letter queue writer.
func (s *instance) startShares(n *node) error {
	settings, err := sharepartition.ParseConfig(s.cfg.values.text)
	if err != nil {
		return err
	}
	_, settings.HasDeliveryLimit = s.cfg.values.set[sharepartition.DeliveryLimitKey]
	n.letters = letterstore.New(letterstore.Options{
		NodeID: s.cfg.NodeID, Image: n.loader.Image, Replicas: n.replicas, Call: n.brokers.Call,
		CreateTopic: func() {
			if gate := n.gate.Load(); gate != nil {
				gate.CreateLettersTopic()
			}
		},
	})
	n.deadLetters = &broker.DeadLetters{
		NodeID: s.cfg.NodeID, Image: n.loader.Image, Call: n.brokers.Call, Forward: n.broker.Forward,
		Setting: func(key string) string {
			value, _ := n.brokerKeys.Effective(key, n.layers(n.loader.Image())...)
			return value
		},
		MaxMessageBytes: func(topic string) int {
			log, _ := n.configs.OfTopic(n.loader.Image(), topic)
			return int(log.MaxMessageBytes)
		},
	}
	n.shares = sharepartition.NewManager(sharepartition.Options{
		NodeID: s.cfg.NodeID, Config: settings, Replicas: n.replicas, Persister: n.shareState, Log: s.log,
		DeadLetters: n.deadLetters, Letters: n.letters, OnFailed: n.findings.NoteFailedRecords, Budget: n.budget,
	})
	s.onClose("the share partitions", func(context.Context) error {
		n.shares.Close()
		return nil
	})
	return nil
}

// startShareState starts the share coordinator for the partitions of the share state topic that this node leads. It also creates the client
// by which the node reaches the share coordinator of any broker.
func (s *instance) startShareState(n *node) error {
	settings, err := share.ParseConfig(s.cfg.values.text)
	if err != nil {
		return err
	}
	n.shareStates = share.New(share.Options{
		NodeID: s.cfg.NodeID, Config: settings, Log: s.log,
		Open: func(partition, epoch int32) (coordinator.Log, error) {
			return n.replicas.LeaderLog(share.Topic, partition, epoch)
		},
		Trim: func(partition, epoch int32, before int64, done func(error)) {
			led, err := n.replicas.LeaderLog(share.Topic, partition, epoch)
			if err != nil {
				done(err)
				return
			}
			led.Trim(before, done)
		},
	})
	n.shareStates.Start()
	s.onClose("the coordinator of share groups", func(context.Context) error {
		n.shareStates.Close()
		return nil
	})
	n.shareState = broker.NewShareState(broker.ShareStateOptions{
		NodeID: s.cfg.NodeID, Image: n.loader.Image, Here: n.shareStates, Call: n.brokers.Call, Timeout: s.cfg.values.millis("request.timeout.ms"),
		CreateTopic: func() {
			if gate := n.gate.Load(); gate != nil { // before that no client can have asked for anything
				gate.CreateShareTopic()
			}
		},
	})
	s.onClose("the requests about share groups", func(context.Context) error {
		n.shareState.Close()
		return nil
	})
	return nil
}
