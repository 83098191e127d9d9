package usage

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func withClients(census wire.DescribeClusterResponseCensus) wire.DescribeClusterResponse {
	census.SinceMs = 1000
	return wire.DescribeClusterResponse{Census: &census}
}

func TestBrokersWithoutAListGiveASentence(t *testing.T) {
	denied := withClients(wire.DescribeClusterResponseCensus{ErrorCode: kafka.ClusterAuthorizationFailed})
	for want, all := range map[error]descriptions{
		ErrUnsupported: {1: {Response: wire.DescribeClusterResponse{Brokers: []wire.DescribeClusterResponseBrokers{{BrokerID: 0}}}}, 2: {}},
		ErrDenied:      {1: {Response: denied}},
	} {
		if _, err := all.census(); err != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestCensusNamesWhatItLacks(t *testing.T) {
	first := withClients(wire.DescribeClusterResponseCensus{Forgotten: 7, UnlistedConnections: 1,
		Clients: []wire.DescribeClusterResponseClients{{MoreTopics: true}}})
	first.Brokers = []wire.DescribeClusterResponseBrokers{{BrokerID: 4, IsFenced: true}}
	census, err := descriptions{1: {Response: first}, 2: {}, 3: {Err: context.DeadlineExceeded}}.census()
	if err != nil {
		t.Fatal(err)
	}
	const want = `Broker 1 has more clients than it lists: it leaves out 1 connection.
Broker 1 has forgotten 7 clients that had disconnected, to make room.
Broker 1 has no room for some topics of 1 client.
Some clients may be missing: broker 2 keeps no track of clients (Apache Kafka, or an earlier release).
Some clients may be missing: broker 3 did not answer within 5s.
Some clients may be missing: broker 4 is down.`
	if got := strings.Join(census.Gaps, "\n"); got != want {
		t.Errorf("the gaps are\n%s", got)
	}
}

func TestAClientOfSeveralBrokersIsOne(t *testing.T) {
	on := func(ms int64, versions ...wire.DescribeClusterResponseVersions) wire.DescribeClusterResponse {
		return withClients(wire.DescribeClusterResponseCensus{Clients: []wire.DescribeClusterResponseClients{{
			ClientID: "shop", Connections: 2, FirstMs: ms, LastMs: ms, WrittenRate: 10, Versions: versions,
			ClientTopics: []wire.DescribeClusterResponseClientTopics{{Name: "t", WrittenMs: ms, WrittenRate: 10}},
		}}})
	}
	sent := func(key wire.APIKey, version int16, refused bool) wire.DescribeClusterResponseVersions {
		return wire.DescribeClusterResponseVersions{ApiKey: int16(key), Version: version, Refused: refused}
	}
	census, _ := descriptions{
		1: {Response: on(9000, sent(wire.KeyFetch, 9, false), sent(wire.KeyProduce, 7, false), sent(wire.KeyProduce, 30, true))},
		2: {Response: on(5000, sent(wire.KeyFetch, 9, false), sent(wire.KeyProduce, 2, true), sent(wire.KeyHeartbeat, 0, false))},
	}.census()
	c := census.Clients[0]
	got := fmt.Sprint(len(census.Clients), c.Connections, c.Brokers, c.FirstSeen.Unix(), c.LastUse.Unix(), c.WriteRate,
		c.Topics[0].WriteRate, c.Topics[0].LastWrite.Unix(), c.OldVersions)
	if want := "1 4 [1 2] 5 9 20 20 9 [Fetch v9 Produce v2 (refused)]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheLastUseIsKnownOnlyIfEveryReplicaAnswers(t *testing.T) {
	detail := kadm.TopicDetail{Topic: "t", Partitions: kadm.PartitionDetails{0: {Replicas: []int32{1}}, 1: {Replicas: []int32{2}}}}
	type report = wire.DescribeClusterResponseUsedTopics
	has := func(reports ...report) wire.DescribeClusterResponse {
		return wire.DescribeClusterResponse{Usage: &wire.DescribeClusterResponseUsage{UsedTopics: reports}}
	}
	idle := has(report{SinceMs: 10})
	denied := wire.DescribeClusterResponse{Usage: &wire.DescribeClusterResponseUsage{ErrorCode: kafka.ClusterAuthorizationFailed}}
	for name, test := range map[string]struct {
		all     descriptions
		times   [4]int64 // of the last write, read and poll, and from when on they are known
		unknown string
	}{
		"read":                  {descriptions{1: {Response: idle}, 2: {Response: has(report{SinceMs: 20, ReadMs: 99})}}, [4]int64{0, 99, 0, 20}, ""},
		"written":               {descriptions{1: {Response: idle}, 2: {Response: has(report{SinceMs: 20, WrittenMs: 100})}}, [4]int64{100, 0, 0, 20}, ""},
		"polled":                {descriptions{1: {Response: idle}, 2: {Response: has(report{SinceMs: 20, PolledMs: 100})}}, [4]int64{0, 0, 100, 20}, ""},
		"one has started since": {descriptions{1: {Response: idle}, 2: {Response: has(report{SinceMs: 101})}}, [4]int64{0, 0, 0, 101}, ""},
		"one is down":           {descriptions{1: {Response: idle}}, [4]int64{}, "broker 2 is down"},
		"read, and one is down": {descriptions{1: {Response: has(report{SinceMs: 20, ReadMs: 100})}}, [4]int64{0, 100, 0, 0}, "broker 2 is down"},
		"one hangs":             {descriptions{1: {Response: idle}, 2: {Err: context.DeadlineExceeded}}, [4]int64{}, "broker 2 did not answer"},
		"one is older":          {descriptions{1: {Response: idle}, 2: {}}, [4]int64{}, "broker 2 keeps no track"},
		"one lacks the topic": {descriptions{1: {Response: idle}, 2: {Response: has(report{TopicID: kafka.TopicID{9}})}}, [4]int64{},
			"broker 2 does not have its replica"},
		"all are older": {descriptions{1: {}, 2: {}}, [4]int64{}, "Apache Kafka and earlier releases"},
		"no right":      {descriptions{1: {Response: denied}, 2: {Response: denied}}, [4]int64{}, "it needs Describe on the cluster"},
	} {
		got := test.all.topics([]kadm.TopicDetail{detail})["t"]
		var times [4]int64
		for i, e := range []*Event{got.LastWrite, got.LastRead, got.LastPoll} {
			if e != nil {
				times[i] = e.Time.UnixMilli()
			}
		}
		if got.KnownSince != nil {
			times[3] = got.KnownSince.UnixMilli()
		}
		if times != test.times || !strings.HasPrefix(got.Unknown, test.unknown) || (got.Unknown == "") != (test.unknown == "") {
			t.Errorf("%s: the times %v of %+v", name, times, got)
		}
	}
	stale := descriptions{1: {Response: has(report{SinceMs: 10, WrittenMs: 50})}, 2: {Response: has(report{SinceMs: 60})}}
	if got := stale.topics([]kadm.TopicDetail{detail})["t"]; got.LastWrite != nil {
		t.Errorf("%v is called the last write, although broker 2 does not know the time after it", got.LastWrite)
	}
}
