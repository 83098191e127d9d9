package streams

import (
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams/topology"
)

// Heartbeat is one StreamsGroupHeartbeat request.
type Heartbeat struct {
	*wire.StreamsGroupHeartbeatRequest
	ClientID, Host string
	Version        int16
	// topology is the one that a member brings when it joins.
	topology *topology.Topology
}

// Read validates and parses a request, outside of all locks. An error means that the request is invalid, whatever the group's state.
func Read(r *wire.StreamsGroupHeartbeatRequest, clientID, host string, version int16) (*Heartbeat, error) {
	h := &Heartbeat{StreamsGroupHeartbeatRequest: r, ClientID: clientID, Host: host, Version: version}
	err := check(r)
	if err == nil && r.Topology != nil {
		h.topology, err = topology.Read(r.Topology)
	}
	return h, err
}

func check(r *wire.StreamsGroupHeartbeatRequest) error {
	invalid := kafka.InvalidRequest.Errorf
	blank := func(s string) bool { return strings.TrimSpace(s) == "" }
	if r.Topology != nil {
		for _, s := range r.Topology.Subtopologies {
			if len(s.SourceTopicRegex) > 0 {
				return invalid("Regular expressions for source topics are not supported yet.")
			}
		}
	}
	switch {
	case blank(r.MemberID):
		return invalid("MemberId can't be empty.")
	case blank(r.GroupID):
		return invalid("GroupId can't be empty.")
	case r.InstanceID != nil && blank(*r.InstanceID):
		return invalid("InstanceId can't be empty.")
	case r.RackID != nil && blank(*r.RackID):
		return invalid("RackId can't be empty.")
	}
	switch {
	case r.MemberEpoch == 0:
		if err := checkJoin(r); err != nil {
			return err
		}
	case r.MemberEpoch == leftForNow && r.InstanceID == nil:
		return invalid("InstanceId can't be null.")
	case r.MemberEpoch < leftForNow:
		return invalid("MemberEpoch is %d, but must be greater than or equal to -2.", r.MemberEpoch)
	}
	hasTasks := r.ActiveTasks != nil || r.StandbyTasks != nil || r.WarmupTasks != nil
	switch {
	case hasTasks && (r.ActiveTasks == nil || r.StandbyTasks == nil || r.WarmupTasks == nil):
		return invalid("If one task-type is non-null, all must be non-null.")
	case r.MemberEpoch != 0 && r.Topology != nil:
		return invalid("Topology can only be provided when (re-)joining.")
	}
	return nil
}

func checkJoin(r *wire.StreamsGroupHeartbeatRequest) error {
	invalid := kafka.InvalidRequest.Errorf
	switch {
	case r.RebalanceTimeoutMs == -1:
		return invalid("RebalanceTimeoutMs must be provided in first request.")
	case len(r.ActiveTasks) > 0:
		return invalid("ActiveTasks must be empty when (re-)joining.")
	case len(r.StandbyTasks) > 0:
		return invalid("StandbyTasks must be empty when (re-)joining.")
	case len(r.WarmupTasks) > 0:
		return invalid("WarmupTasks must be empty when (re-)joining.")
	case r.Topology == nil:
		return invalid("Topology must be non-null when (re-)joining.")
	}
	for _, s := range r.Topology.Subtopologies {
		for _, t := range s.StateChangelogTopics {
			if t.Partitions != 0 {
				return kafka.StreamsInvalidTopology.Errorf("Changelog topic %s must have an undefined partition count, but it is set to %d.", t.Name, t.Partitions)
			}
		}
	}
	return nil
}
