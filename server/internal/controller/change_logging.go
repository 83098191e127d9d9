package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// changeReason describes, for the server log, why a request changes leaders, ISRs or the state of a broker.
func changeReason(request wire.Message) string {
	switch r := request.(type) {
	case *wire.BrokerHeartbeatRequest:
		return fmt.Sprintf("broker %d %s", r.BrokerID, heartbeatReason(r))
	case *wire.BrokerRegistrationRequest:
		return fmt.Sprintf("broker %d has registered", r.BrokerID)
	case *wire.AssignReplicasToDirsRequest:
		return fmt.Sprintf("broker %d reports lost or recovered replicas", r.BrokerID)
	case *wire.AlterPartitionRequest:
		for _, t := range r.Topics {
			if slices.ContainsFunc(t.Partitions, func(p wire.AlterPartitionRequestPartitions) bool { return p.Unreachable }) {
				return fmt.Sprintf("broker %d has resigned, because its followers do not reach it", r.BrokerID)
			}
		}
		return fmt.Sprintf("requested by the leader, broker %d", r.BrokerID)
	}
	return "requested by a client: " + request.Info().Name
}

func heartbeatReason(r *wire.BrokerHeartbeatRequest) string {
	switch {
	case r.WantShutDown:
		return "is shutting down"
	case r.WantFence:
		return "reports a hung disk"
	case len(r.OfflineLogDirs) > 0:
		return "reports a failed or hung log directory"
	case len(r.Objections) > 0: // a replica reports that its log is ahead of the leader's log or of the metadata
		return "has newer records than the leader or the metadata"
	}
	return "is available"
}

// logChanges logs how a committed batch changes brokers, leaders and ISRs. Partitions with the same change share one log line.
func (c *Controller) logChanges(reason string, before *metadata.Image, batch []record) {
	type leaderChange struct{ from, to int32 }
	var leaders logthrottle.Summary[leaderChange]
	var removals logthrottle.Summary[int32]
	for _, one := range batch {
		switch r := one.message.(type) {
		case *wire.RegisterBrokerRecord:
			c.log.Info("registered a broker", "broker", r.BrokerID, "epoch", r.BrokerEpoch)
		case *wire.FenceBrokerRecord:
			c.log.Info("fenced a broker", "broker", r.ID, "reason", reason)
		case *wire.UnfenceBrokerRecord:
			c.log.Info("unfenced a broker", "broker", r.ID, "epoch", r.Epoch)
		case *wire.PartitionChangeRecord:
			t := before.TopicByID(r.TopicID)
			p := t.Partition(r.PartitionID)
			if p == nil {
				continue
			}
			name := kafka.TopicPartition{Topic: t.Name, Partition: r.PartitionID}
			if r.Leader != noLeaderChange && r.Leader != p.Leader {
				leaders.Add(leaderChange{p.Leader, r.Leader}, name)
			}
			for _, id := range p.ISR {
				if r.Isr != nil && !slices.Contains(r.Isr, id) {
					removals.Add(id, name)
				}
			}
		}
	}
	for change, partitions := range leaders.All() {
		c.log.Info("changed the leader of partitions", "from", change.from, "to", change.to, "reason", reason, partitions)
	}
	for id, partitions := range removals.All() {
		c.log.Info("removed a broker from the ISR", "broker", id, "reason", reason, partitions)
	}
}

// maxLoggedClientID bounds a client id in the log. A client may choose one of 32 KB, and a request has a line for each of its topics.
const maxLoggedClientID = 200

// LoggedClientID returns the client id, truncated for the log at the end of a character.
func (c Caller) LoggedClientID() string {
	if len(c.ClientID) <= maxLoggedClientID {
		return c.ClientID
	}
	return strings.ToValidUTF8(c.ClientID[:maxLoggedClientID], "")
}

// logTopicChanges logs each topic that a committed batch creates or deletes. It reads the records and not the request, so it also
// covers automatic creations and those of cluster links, and never reports a refused request. The client address is empty if a
// broker made the request on its own behalf.
func (c *Controller) logTopicChanges(caller Caller, before *metadata.Image, batch []record) {
	log := func(message, name string, id kafka.TopicID) {
		c.log.Info(message, "topic", name, "topic_id", id, "principal", caller.Principal, "client", caller.Host, "client_id", caller.LoggedClientID())
	}
	for _, one := range batch {
		switch r := one.message.(type) {
		case *wire.TopicRecord:
			log("created a topic", r.Name, r.TopicID)
		case *wire.RemoveTopicRecord:
			if t := before.TopicByID(r.TopicID); t != nil {
				log("deleted a topic", t.Name, t.ID)
			}
		}
	}
}
