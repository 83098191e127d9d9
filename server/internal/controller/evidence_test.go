package controller

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// A new controller takes every unfenced broker for alive, and has seen no silence. VERIFICATION.md lists the rules that rest on either.

func TestALeaderGetsBackWhatItGaveToADeadBroker(t *testing.T) {
	f := threeReplicas(t)
	f.elect()
	f.propose(wire.AlterPartitionRequestPartitions{HandedOver: true, Successor: 2}, 1, 2, 3)
	f.wantFirst("after a planned handover", 2, 1, 2, 3)
	f.runWith(3*time.Second, 1)
	if p := f.first(); p.Leader != 1 || !slices.Equal(p.ISR, []int32{1}) {
		t.Errorf("after the fencing of the others, %d leads with the ISR %v", p.Leader, p.ISR)
	}
}

func TestANewControllerGivesASlowBrokerAWholeSession(t *testing.T) {
	f := threeReplicas(t)
	f.runWith(1900*time.Millisecond, 1, 2)
	f.elect()
	f.runWith(1900*time.Millisecond, 1, 2)
	if f.log.committed.Broker(3).Fenced {
		t.Error("the silence before the election has counted")
	}
	f.runWith(200*time.Millisecond, 1, 2)
	if !f.log.committed.Broker(3).Fenced {
		t.Error("the session has not ended")
	}
}

func TestANewControllerWaitsAgainBeforeItBalancesWithoutABroker(t *testing.T) {
	f := newFarm(t, 4, 24, 1)
	f.down[4] = true
	f.pass(5 * time.Second)
	f.join(5, 1, "")
	f.work(14 * time.Minute)
	f.elect()
	f.work(14 * time.Minute)
	f.want("1:6 2:6 3:6 4:6 5:0fill")
	f.work(2 * time.Minute)
	if shares := f.shares(); !strings.Contains(shares, "4:6 ") || strings.Contains(shares, "5:0") {
		t.Errorf("the dead broker must keep its replicas, and the new one get some; they have %s", shares)
	}
}
