package broker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
)

func TestARecoveryDoesNotUseUpTheTimeToRegister(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, c, r := newTestBroker(t)
		defer b.Close()
		failed := make(chan error, 1)
		b.o.Failed = func(err error) { failed <- err }
		c.response = func(wire.Message) (wire.Message, error) { return nil, kafka.NotController }
		time.Sleep(time.Hour)
		b.Loaded(Recovered{Replicas: r})
		began := time.Now()
		b.Start()
		if err := <-failed; time.Since(began).Truncate(2*backoffMax) != b.o.Config.RegistrationTimeout {
			t.Errorf("%v after its recovery: %v", time.Since(began), err)
		}
	})
}

type hungController struct{}

func (hungController) Decide(ctx context.Context, _ controller.Caller, _ wire.Message, _ int16) (wire.Message, int64, error) {
	<-ctx.Done()
	return nil, -1, ctx.Err()
}

func TestAHeartbeatWaitsForItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _, _ := newTestBroker(t)
		defer b.Close()
		b.o.Controller, b.o.Config.HeartbeatTimeout = hungController{}, 10*time.Second
		began := time.Now()
		if _, _, err := b.sendToController(t.Context(), &wire.BrokerHeartbeatRequest{}); time.Since(began) != 10*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
