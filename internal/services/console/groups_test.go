package console_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

type group struct {
	Name, Type, Protocol, State string
	Members                     *int
	Topics                      []string
	Lag                         *int64
	Coordinator                 int
	MemberList                  []struct {
		ID, Client, Host string
		Assignment       []struct {
			Topic      string
			Partitions []int
		}
	}
	Offsets []struct {
		Topic                          string
		Partition, Committed, End, Lag *int64
		Member                         *string
	}
}

func TestGroups(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 2)
	c.CreateTopic("other", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	var list struct{ Groups []group }
	if s.get("/api/groups", &list); len(list.Groups) != 0 {
		t.Errorf("the groups are %+v", list)
	}
	for i := range 10 {
		s.do("POST", "/api/topics/t/records", fmt.Sprintf(`{"partition": %d, "value": "x"}`, i%2), nil)
	}

	// A group with a member, which has read some records.
	reader := c.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("billing"), kgo.ClientID("ledger"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	for read := 0; read < 10; {
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		read += fetches.NumRecords()
	}
	var failed error
	reader.CommitOffsetsSync(t.Context(), map[string]map[int32]kgo.EpochOffset{"t": {0: {Epoch: -1, Offset: 5}, 1: {Epoch: -1, Offset: 2}}},
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, _ *kmsg.OffsetCommitResponse, err error) {
			failed = err
		})
	if failed != nil {
		t.Fatal(failed)
	}
	var g group
	s.get("/api/groups/billing", &g)
	if g.State != "Stable" || *g.Members != 1 || *g.Lag != 3 || g.MemberList[0].Client != "ledger" || len(g.MemberList[0].Assignment[0].Partitions) != 2 ||
		len(g.Offsets) != 2 || *g.Offsets[1].Committed != 2 || *g.Offsets[1].End != 5 || *g.Offsets[1].Lag != 3 || *g.Offsets[1].Member != g.MemberList[0].ID {
		t.Errorf("the group is %+v", g)
	}
	s.fails(409, "NON_EMPTY_GROUP", "POST", "/api/groups/billing/reset", `{"to": "earliest"}`)
	s.fails(409, "NON_EMPTY_GROUP", "DELETE", "/api/groups/billing", "")
	reader.LeaveGroup()

	type reset struct {
		Offsets []struct {
			Topic                    string
			Partition, Before, After int64
		}
	}
	for _, c := range [][2]string{
		{`{"to": "earliest", "dryRun": true}`, "t/0 5-0 t/1 2-0 "},
		{`{"to": "latest", "dryRun": true}`, "t/0 5-5 t/1 2-5 "},
		{`{"to": "shift", "value": -1, "dryRun": true}`, "t/0 5-4 t/1 2-1 "},
		{`{"to": "shift", "value": -100, "topics": [{"topic": "t"}], "dryRun": true}`, "t/0 5-0 t/1 2-0 "},
		{`{"to": "shift", "value": 9223372036854775807, "dryRun": true}`, "t/0 5-5 t/1 2-5 "},
		{`{"to": "time", "value": 0, "dryRun": true, "topics": [{"topic": "t", "partitions": [0]}]}`, "t/0 5-0 "},
		{`{"to": "time", "value": 9999999999999, "dryRun": true, "topics": [{"topic": "t", "partitions": [0]}]}`, "t/0 5-5 "},
		{`{"to": "offset", "value": 3, "topics": [{"topic": "t", "partitions": [1]}]}`, "t/1 2-3 "},
	} {
		var r reset
		s.do("POST", "/api/groups/billing/reset", c[0], &r)
		got := ""
		for _, o := range r.Offsets {
			got += fmt.Sprintf("%s/%d %d-%d ", o.Topic, o.Partition, o.Before, o.After)
		}
		if got != c[1] {
			t.Errorf("%s: %s, want %s", c[0], got, c[1])
		}
	}
	s.get("/api/groups/billing", &g)
	if g.State != "Empty" || *g.Offsets[1].Committed != 3 || *g.Lag != 2 {
		t.Errorf("after a reset the group is %+v", g)
	}
	s.get("/api/groups", &list)
	if l := list.Groups; len(l) != 1 || *l[0].Lag != 2 || l[0].Type != "classic" || l[0].Protocol != "consumer" || *l[0].Members != 0 || l[0].Topics[0] != "t" || l[0].Coordinator != 1 {
		t.Errorf("the groups are %+v", l)
	}
	if s.get("/api/topics/t/groups", &list); len(list.Groups) != 1 || *list.Groups[0].Lag != 2 {
		t.Errorf("the groups of t are %+v", list)
	}
	if s.get("/api/topics/other/groups", &list); len(list.Groups) != 0 {
		t.Errorf("the groups of other are %+v", list)
	}
	var commits page // Kafka's own records can be read, too
	if s.get("/api/topics/__consumer_offsets/records?text=billing&limit=500", &commits); !strings.Contains(commits.values(), `{"OffsetCommit":{"Offset":3,`) {
		t.Errorf("the commits are %s", commits.values())
	}
	s.fails(400, "INVALID_REQUEST", "POST", "/api/groups/billing/reset", `{"to": "start"}`)
	s.fails(400, "INVALID_REQUEST", "POST", "/api/groups/billing/reset", `{"to": "offset"}`)
	s.fails(400, "INVALID_REQUEST", "POST", "/api/groups/billing/reset", `{"to": "latest", "value": 3}`)
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "POST", "/api/groups/billing/reset", `{"to": "latest", "topics": [{"topic": "none"}]}`)
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "POST", "/api/groups/billing/reset", `{"to": "latest", "topics": [{"topic": "t", "partitions": [7]}]}`)
	s.fails(404, "GROUP_ID_NOT_FOUND", "GET", "/api/groups/none", "")

	s.do("DELETE", "/api/groups/billing/offsets?topic=t", "", nil)
	if s.get("/api/groups/billing", &g); len(g.Offsets) != 0 || g.Lag != nil {
		t.Errorf("without offsets the group is %+v", g)
	}
	s.fails(404, "NOT_FOUND", "DELETE", "/api/groups/billing/offsets?topic=t", "")
	s.do("DELETE", "/api/groups/billing", "", nil)
	s.fails(404, "GROUP_ID_NOT_FOUND", "DELETE", "/api/groups/billing", "")
}
