package group

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func init() {
	commands["topology"] = (*world).defineTopology
	commands["streamsbeat"] = (*world).streamsBeat
	commands["describestreams"] = (*world).describeStreams
	commands["create"] = (*world).createMissing
	commands["set"] = (*world).setGroup
}

// parts splits a list; an empty text is an empty list.
func parts(text, by string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(text, by)
}

// defineTopology: topology NAME SUBTOPOLOGY… [epoch=]. A subtopology is ID:reads=t+u,sinks=r,repartition=r:2+s,changelogs=c,with=t+r;u+s: what it
// reads, the repartition topics that it writes and reads, its changelogs, and which topics it joins.
func (w *world) defineTopology(args []string, o options) {
	t := &wire.StreamsGroupHeartbeatRequestTopology{Epoch: int32(o.number("epoch", 0))}
	for _, word := range args[1:] {
		id, fields, _ := strings.Cut(word, "/")
		s := wire.StreamsGroupHeartbeatRequestSubtopologies{SubtopologyID: id}
		var joins []string
		for _, field := range parts(fields, ",") {
			name, text, _ := strings.Cut(field, ":")
			for _, topic := range strings.Split(text, "+") {
				topic, count, _ := strings.Cut(topic, "*")
				n, _ := strconv.Atoi(count)
				switch name {
				case "reads":
					s.SourceTopics = append(s.SourceTopics, topic)
				case "matches":
					s.SourceTopicRegex = append(s.SourceTopicRegex, topic)
				case "writes":
					s.RepartitionSinkTopics = append(s.RepartitionSinkTopics, topic)
				case "repartition":
					s.RepartitionSourceTopics = append(s.RepartitionSourceTopics, wire.StreamsGroupHeartbeatRequestRepartitionSourceTopics{Name: topic, Partitions: int32(n)})
				case "keeps":
					s.StateChangelogTopics = append(s.StateChangelogTopics, wire.StreamsGroupHeartbeatRequestStateChangelogTopics{Name: topic, Partitions: int32(n),
						TopicConfigs: []wire.StreamsGroupHeartbeatRequestStateChangelogTopicsTopicConfigs{{Key: "cleanup.policy", Value: "compact"}}})
				case "joins":
					joins = append(joins, topic)
				}
			}
		}
		if joins != nil {
			var g wire.StreamsGroupHeartbeatRequestCopartitionGroups
			for _, topic := range joins {
				if i := slices.Index(s.SourceTopics, topic); i >= 0 {
					g.SourceTopics = append(g.SourceTopics, int16(i))
				} else {
					g.RepartitionSourceTopics = append(g.RepartitionSourceTopics, int16(slices.IndexFunc(s.RepartitionSourceTopics, func(t wire.StreamsGroupHeartbeatRequestRepartitionSourceTopics) bool { return t.Name == topic })))
				}
			}
			s.CopartitionGroups = append(s.CopartitionGroups, g)
		}
		t.Subtopologies = append(t.Subtopologies, s)
	}
	w.topologies[args[0]] = t
}

// taskList reads 0_1+0_2 as tasks: subtopology_partition.
func taskList(text string) []wire.StreamsGroupHeartbeatRequestActiveTasks {
	list := []wire.StreamsGroupHeartbeatRequestActiveTasks{}
	for _, word := range parts(text, "+") {
		id, number, _ := strings.Cut(word, "_")
		p, err := strconv.Atoi(number)
		if err != nil {
			panic(err)
		}
		if n := len(list); n == 0 || list[n-1].SubtopologyID != id {
			list = append(list, wire.StreamsGroupHeartbeatRequestActiveTasks{SubtopologyID: id})
		}
		last := &list[len(list)-1]
		last.Partitions = append(last.Partitions, int32(p))
	}
	return list
}

// taskWords is the opposite of taskList.
func taskWords[T ~struct {
	SubtopologyID string
	Partitions    []int32
}](list []T) string {
	var words []string
	for _, one := range list {
		of := wire.StreamsGroupHeartbeatRequestActiveTasks(one)
		for _, p := range of.Partitions {
			words = append(words, fmt.Sprintf("%s_%d", of.SubtopologyID, p))
		}
	}
	return strings.Join(words, " ")
}

func roles(active, standby, warmup string) string {
	text := "runs [" + active + "]"
	if standby != "" {
		text += ", copies [" + standby + "]"
	}
	if warmup != "" {
		text += ", warms up [" + warmup + "]"
	}
	return text
}

// streamsBeat: streamsbeat LABEL GROUP [topology=] [process=] [has=0_0+0_1] [copies=] [epoch=] [instance=] [endpoint=host:port] [at=0_1:17] [tags=k:v] [v=]
// [shutdown] [often]. The first one of a member, or one with epoch=0, joins. A member says has=none for no tasks.
func (w *world) streamsBeat(args []string, o options) {
	m := w.member(args[0])
	if m.id == "" {
		m.id, m.generation = args[0], 0
	}
	r := wire.NewStreamsGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch = args[1], o.get("as", m.id), int32(o.number("epoch", int(m.generation)))
	if instance, ok := o["instance"]; ok {
		m.instance = &instance
	}
	r.InstanceID, r.ShutdownApplication = m.instance, slices.Contains(args, "shutdown")
	if r.MemberEpoch == 0 {
		r.Topology, r.RebalanceTimeoutMs = w.topologies[o.get("topology", "app")], o.millis("rebalance", "60s")
		process := o.get("process", args[0])
		r.ProcessID = &process
	}
	if has, ok := o["has"]; ok || r.MemberEpoch == 0 {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = taskList(strings.TrimPrefix(has, "none")), []wire.StreamsGroupHeartbeatRequestStandbyTasks{}, []wire.StreamsGroupHeartbeatRequestWarmupTasks{}
		for _, t := range taskList(o.get("copies", "")) {
			r.StandbyTasks = append(r.StandbyTasks, wire.StreamsGroupHeartbeatRequestStandbyTasks(t))
		}
	}
	if at, ok := o["endpoint"]; ok {
		host, port, _ := strings.Cut(at, ":")
		n, _ := strconv.Atoi(port)
		r.UserEndpoint = &wire.StreamsGroupHeartbeatRequestUserEndpoint{Host: host, Port: uint16(n)}
	}
	for _, word := range parts(o.get("at", ""), ",") {
		task, offset, _ := strings.Cut(word, ":")
		t := taskList(task)[0]
		n, _ := strconv.ParseInt(offset, 10, 64)
		r.TaskOffsets = append(r.TaskOffsets, wire.StreamsGroupHeartbeatRequestTaskOffsets{SubtopologyID: t.SubtopologyID, Partition: t.Partitions[0], Offset: n})
	}
	for _, word := range parts(o.get("tags", ""), ",") {
		key, value, _ := strings.Cut(word, ":")
		r.ClientTags = append(r.ClientTags, wire.StreamsGroupHeartbeatRequestClientTags{Key: key, Value: value})
	}
	r.EndpointInformationEpoch = m.endpoints
	w.c.StreamsGroupHeartbeat(r, Caller{ClientID: args[0], Host: "/h", Version: int16(o.number("v", 1))}, func(r *wire.StreamsGroupHeartbeatResponse, missing []wire.CreateTopicsRequestTopics, err error) {
		if err != nil {
			w.say("%s: %v: %v", args[0], kafka.CodeOf(err), err)
			return
		}
		m.id, m.generation, m.endpoints = r.MemberID, r.MemberEpoch, r.EndpointInformationEpoch
		text := ""
		if r.ActiveTasks != nil {
			text = ", " + roles(taskWords(r.ActiveTasks), taskWords(r.StandbyTasks), taskWords(r.WarmupTasks))
		}
		if slices.Contains(args, "often") {
			text += fmt.Sprintf(", beats every %d ms", r.HeartbeatIntervalMs)
		}
		w.say("%s: epoch %d%s", args[0], r.MemberEpoch, text)
		for _, s := range r.Status {
			w.say("  status %d: %s", s.StatusCode, s.StatusDetail)
		}
		for _, e := range r.PartitionsByUserEndpoint {
			w.say("  %s:%d runs %v, copies %v", e.UserEndpoint.Host, e.UserEndpoint.Port, e.ActivePartitions, e.StandbyPartitions)
		}
		w.missing = missing
		for _, t := range missing {
			w.say("  to create: %s with %d partitions", t.Name, t.NumPartitions)
		}
	})
}

// createMissing creates the internal topics that the last heartbeat asked for.
func (w *world) createMissing([]string, options) {
	for _, t := range w.missing {
		w.serial++
		id := kafka.TopicID{13: 1, 15: w.serial}
		records := []wire.Message{&wire.TopicRecord{Name: t.Name, TopicID: id}}
		for p := range t.NumPartitions {
			records = append(records, w.partition(id, p))
		}
		w.apply(records...)
	}
}

// setGroup: set GROUP key=value…
func (w *world) setGroup(args []string, o options) {
	for key, value := range o {
		w.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceGroup), ResourceName: args[0], Name: key, Value: &value})
	}
}

func (w *world) describeStreams(args []string, _ options) {
	w.c.StreamsGroupDescribe(args[0], func(g wire.StreamsGroupDescribeResponseGroups, err error) {
		if err != nil {
			w.say("describe: %v", err)
			return
		}
		w.say("describe: %s %s, epoch %d, assigned in %d by %s", g.GroupID, g.GroupState, g.GroupEpoch, g.AssignmentEpoch, *g.AssignorName)
		for _, s := range g.Topology.Subtopologies {
			text := fmt.Sprintf("  subtopology %s reads %v", s.SubtopologyID, s.SourceTopics)
			for _, t := range s.RepartitionSourceTopics {
				text += fmt.Sprintf(", repartitioned %s[%d]", t.Name, t.Partitions)
			}
			for _, t := range s.StateChangelogTopics {
				text += fmt.Sprintf(", keeps %s[%d]", t.Name, t.Partitions)
			}
			w.say("%s", text)
		}
		for _, m := range g.Members {
			w.say("  %s epoch %d in process %s %s, is to have: %s", w.label(m.MemberID), m.MemberEpoch, m.ProcessID,
				roles(taskWords(m.Assignment.ActiveTasks), taskWords(m.Assignment.StandbyTasks), taskWords(m.Assignment.WarmupTasks)),
				roles(taskWords(m.TargetAssignment.ActiveTasks), taskWords(m.TargetAssignment.StandbyTasks), taskWords(m.TargetAssignment.WarmupTasks)))
			for _, t := range m.TaskOffsets {
				w.say("    has %s_%d up to %d", t.SubtopologyID, t.Partition, t.Offset)
			}
		}
	})
}

// streamsRecord says what a record of a streams group holds, false for any other.
func (w *world) streamsRecord(value wire.Message) (string, bool) {
	switch v := value.(type) {
	case *wire.StreamsGroupMetadataValue:
		var settings []string
		for _, s := range v.LastAssignmentConfigs {
			settings = append(settings, s.Key+"="+s.Value)
		}
		return fmt.Sprintf("epoch %d, topology %d, %v", v.Epoch, v.ValidatedTopologyEpoch, settings), true
	case *wire.StreamsGroupTopologyValue:
		var ids []string
		for _, s := range v.Subtopologies {
			ids = append(ids, s.SubtopologyID)
		}
		return fmt.Sprintf("epoch %d, subtopologies %v", v.Epoch, ids), true
	case *wire.StreamsGroupMemberMetadataValue:
		return fmt.Sprintf("%s%s in process %s%s", v.ClientID, v.ClientHost, v.ProcessID, map[bool]string{true: ", static"}[v.InstanceID != nil]), true
	case *wire.StreamsGroupTargetAssignmentMetadataValue:
		return fmt.Sprintf("epoch %d%s", v.AssignmentEpoch, map[bool]string{true: ", the next need not wait"}[v.AssignmentTimestamp == 0]), true
	case *wire.StreamsGroupTargetAssignmentMemberValue:
		return roles(taskWords(v.ActiveTasks), taskWords(v.StandbyTasks), taskWords(v.WarmupTasks)), true
	case *wire.StreamsGroupCurrentMemberAssignmentValue:
		text := fmt.Sprintf("epoch %d after %d, state %d", v.MemberEpoch, v.PreviousMemberEpoch, v.State)
		for _, t := range v.ActiveTasks {
			text += fmt.Sprintf(", runs %s%v since %v", t.SubtopologyID, t.Partitions, t.AssignmentEpochs)
		}
		for _, t := range v.StandbyTasks {
			text += fmt.Sprintf(", copies %s%v", t.SubtopologyID, t.Partitions)
		}
		for _, t := range v.ActiveTasksPendingRevocation {
			text += fmt.Sprintf(", stops %s%v since %v", t.SubtopologyID, t.Partitions, t.AssignmentEpochs)
		}
		for _, t := range v.StandbyTasksPendingRevocation {
			text += fmt.Sprintf(", drops %s%v", t.SubtopologyID, t.Partitions)
		}
		return text, true
	}
	return "", false
}

// TestStreamsBounds holds that a node does not start with settings of streams groups outside of their bounds.
func TestStreamsBounds(t *testing.T) {
	for _, settings := range []map[string]string{
		{"group.streams.session.timeout.ms": "44999"}, {"group.streams.num.standby.replicas": "3"}, {"group.streams.task.offset.interval.ms": "14999"},
	} {
		if _, err := ParseConfig(func(key string) string { return settings[key] }); err == nil {
			t.Errorf("%v was taken", settings)
		}
	}
}

// Until __consumer_offsets exists a heartbeat gets NOT_COORDINATOR without a message, as from Kafka.
func TestAHeartbeatBeforeTheOffsetsTopicExists(t *testing.T) {
	c := &Coordinator{}
	c.image.Store(metadata.Empty())
	r := wire.NewStreamsGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch = "g", "a", 1
	var got error
	c.StreamsGroupHeartbeat(r, Caller{}, func(_ *wire.StreamsGroupHeartbeatResponse, _ []wire.CreateTopicsRequestTopics, err error) { got = err })
	if kafka.CodeOf(got) != kafka.NotCoordinator || kafka.MessageOf(got) != nil {
		t.Errorf("the error is %v", got)
	}
}
