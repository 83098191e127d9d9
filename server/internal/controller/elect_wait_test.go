package controller

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestElectLeadersDoesNotTakeAPartitionFromItsLeader(t *testing.T) {
	k := restarted(t, nil)
	synctest.Test(t, func(t *testing.T) {
		response, err := k.c.Handle(t.Context(), Caller{}, &wire.ElectLeadersRequest{}, 2)
		if err != nil {
			t.Fatal(err)
		}
		results := response.(*wire.ElectLeadersResponse).ReplicaElectionResults[0].PartitionResult
		if len(results) != 1 || results[0].ErrorCode != kafka.RequestTimedOut || k.leaderOf() != 2 {
			t.Errorf("the leader has not handed over: %d leads, and the results are %+v", k.leaderOf(), results)
		}
	})
	if open := k.c.view(k.now.Add(2 * time.Second)).pendingHandovers(2); len(open) > 0 {
		t.Errorf("after the response the leader is still asked %+v", open)
	}
}

func TestAPreferredElectionSaysWhichSettingsPreventIt(t *testing.T) {
	k := restarted(t, nil)
	var logged bytes.Buffer
	k.c.log = slog.New(slog.NewTextHandler(&logged, nil))
	k.c.active.balancer.reports.newest = make(map[int32]*loadReport)
	for id, listeners := range map[int32]string{1: "A", 2: "A,B"} {
		k.c.active.balancer.reports.newest[id] = &loadReport{&wire.ReportLoadRequest{
			BrokerID: id, BrokerEpoch: k.log.committed.Broker(id).Epoch,
			Settings: []wire.ReportLoadRequestSettings{{Name: listenerNames, Value: listeners}},
		}, k.now}
	}
	records, asked := k.c.view(k.now).preferredLeaders(maxElectionsPerStep)
	if len(records)+asked > 0 || !strings.Contains(logged.String(), "broker 1 cannot serve topic t: its settings give listener") {
		t.Errorf("%d elections, %d handovers, and the log has %q", len(records), asked, &logged)
	}
}
