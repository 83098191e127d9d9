package definitions_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire/definitions"
)

// A node of an earlier release skips a tag that it does not know, and does the rest of the request. If the tag is a condition or a check,
// the sender believes in a safety that it does not have. So each private tag of a request is listed here, under the reason why that
// cannot happen to it.
var privateTags = map[string][]string{
	"the sender has made sure of the receiver's release, by a feature level or a probe": {
		"AlterPartition: link_raise link_open link_restart link_complete_ms link_complete_end link_stale",
		"CreateAcls: link",
		"CreateTopics: link",
		"OffsetCommit: link",
		"RemoveRaftVoter: least_voters",
	},
	"the tag asks for more in the response, and the sender sees that it is missing": {
		"AlterReplicaLogDirs: recopy",
		"BrokerHeartbeat: distrusted distrusted_offset witness_logs",
		"DescribeAcls: activation",
		"DescribeCluster: processes findings submission",
		"DescribeCluster: clients usage inspect letter_query",
		"DescribeConfigs: link",
		"DescribeLogDirs: verify rates",
		"DescribeUserScramCredentials: keys",
		"ListOffsets: timestamps_at from_node",
		"ListPartitionReassignments: explain",
		"ListTransactions: hold",
	},
	"the request is invalid without the tag": {
		"AlterPartition: unreachable",
		"AlterUserScramCredentials: keys",
	},
	"the receiver acts as its release always has, and the sender takes no risk on the tag": {
		"AlterPartition: hands_over handed_over successor",
		"BrokerHeartbeat: object_storage stamps log_ends takes_start objections unreachable",
		"BrokerRegistration: tailless stamps distrusted",
		"CreateAcls: inactive active",
		"Envelope: broker_id listener_name ticket_epoch ticket_issued_ms ticket_topics ticket_since_offset ticket_waited_ms",
		"Fetch: flushed_offset must_flush history_id last_timestamp",
		"InitializeShareGroupState: topic_stamp start_timestamp",
		"OffsetCommit: only_forward",
		"ReadShareGroupState: topic_stamp",
		"ReportLoad: settings",
		"WriteShareGroupState: topic_stamp",
	},
}

func TestEachPrivateTagOfARequestMayBeSkipped(t *testing.T) {
	checkListed(t, privateTags, false, "privateTags: what does a node do that skips it?")
}

// Some clients skip unknown tags incorrectly. So each private tag of a response is listed here, under the reason why they never get it.
var privateResponseTags = map[string][]string{
	"the request asks for it with a private tag": {
		"AlterReplicaLogDirs: recopy",
		"CreateAcls: link",
		"DescribeAcls: active",
		"DescribeCluster: broker_epoch processes findings submitted census usage inspection letter_list",
		"DescribeConfigs: link promoted_at",
		"DescribeLogDirs: written read tiered verify",
		"DescribeUserScramCredentials: keys",
		"ListOffsets: timestamps",
		"ListPartitionReassignments: balance",
		"ListTransactions: hold",
	},
	"the request asks for it, or the client names Millrace as its software": {
		"DescribeLogDirs: uncompacted compacted_for compacting uncompactable link tier_holes",
		"DescribeShareGroupOffsets: waiting",
	},
	"only nodes send the request, or that form of it": {
		"BrokerHeartbeat: leases lease_ms wants_load hand_overs log_starts probe knows_distrust took_witness_logs",
		"Envelope: metadata_offset",
		"Fetch: flush_awaited basis doubt history_id",
		"FetchSnapshot: raft_index",
		"ReadShareGroupState: start_timestamp",
		"ReadShareGroupStateSummary: waiting",
	},
}

func TestEachPrivateTagOfAResponseIsKeptFromOtherClients(t *testing.T) {
	checkListed(t, privateResponseTags, true, "privateResponseTags: why does no other client get it?")
}

func checkListed(t *testing.T, table map[string][]string, responses bool, complaint string) {
	const firstPrivateTag = 20000
	listed := make(map[string]bool)
	for _, lines := range table {
		for _, line := range lines {
			api, fields, _ := strings.Cut(line, ":")
			for field := range strings.FieldsSeq(fields) {
				listed[api+": "+field] = true
			}
		}
	}
	for _, api := range definitions.Load().APIs {
		message := api.Request
		if responses {
			message = api.Response
		}
		fields := slices.Clone(message.Fields)
		for _, s := range message.Structs() {
			fields = append(fields, s.Fields...)
		}
		for _, f := range fields {
			name := api.Name + ": " + f.Name
			if f.Tag < firstPrivateTag {
				continue
			}
			if !listed[name] {
				t.Errorf("%s is not in %s", name, complaint)
			}
			delete(listed, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		t.Errorf("%s is no private tag", name)
	}
}
