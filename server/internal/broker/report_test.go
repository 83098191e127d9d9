package broker

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

type fakeLoad struct{ pressure atomic.Int32 }

func (l *fakeLoad) Report(context.Context) *wire.ReportLoadRequest {
	return &wire.ReportLoadRequest{BrokerID: 1}
}
func (l *fakeLoad) Pressure() int { return int(l.pressure.Load()) }

// A controller of an earlier release never asks, so it never gets a request that it does not know.
func TestReportsAreSentWhenAskedForAndWhenADiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, c, r := newTestBroker(t)
		defer b.Close()
		var load fakeLoad
		var asks atomic.Bool
		c.response = func(request wire.Message) (wire.Message, error) {
			if _, beat := request.(*wire.BrokerHeartbeatRequest); beat && asks.Swap(false) {
				return &wire.BrokerHeartbeatResponse{IsCaughtUp: true, WantsLoad: true}, nil
			}
			return nil, nil
		}
		b.Loaded(Recovered{Replicas: r, Load: &load})
		b.Start()
		<-b.Ready()
		for _, step := range []struct {
			what string
			do   func()
			want int
		}{
			{"a disk is full, and no controller has asked", func() { load.pressure.Add(1) }, 0},
			{"the controller asks", func() { asks.Store(true) }, 1},
			{"another disk is full", func() { load.pressure.Add(1) }, 2},
		} {
			step.do()
			time.Sleep(time.Second)
			if sent := of[*wire.ReportLoadRequest](c); len(sent) != step.want || step.want > 0 && sent[0].BrokerEpoch != b.Epoch() {
				t.Errorf("%s: the reports are %+v, want %d", step.what, sent, step.want)
			}
		}
	})
}
