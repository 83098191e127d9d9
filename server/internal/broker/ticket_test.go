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

// deleteT forwards a deletion of t by name, and returns its error code.
func (l *link) deleteT(ctx context.Context) kafka.ErrorCode {
	response, err := l.b.Forward(ctx, controller.Caller{}, &wire.DeleteTopicsRequest{TopicNames: []string{"t"}}, 5)
	if err != nil {
		return kafka.CodeOf(err)
	}
	return response.(*wire.DeleteTopicsResponse).Responses[0].ErrorCode
}

func TestADeletionThatTheNetworkKeptSparesTheNewTopic(t *testing.T) {
	for _, delay := range []time.Duration{0, 10 * time.Second} {
		withLink(t, func(t *testing.T, l *link) {
			l.recreate()
			kept := make(chan func(), 1)
			l.disturb(func(ctx context.Context, request wire.Message, deliver func()) error {
				if _, ok := request.(*wire.DeleteTopicsRequest); !ok {
					return nil
				}
				kept <- deliver
				return silence(ctx, request, deliver)
			})
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			if code := l.deleteT(ctx); code != kafka.RequestTimedOut {
				t.Errorf("the client gets %s", code)
			}
			l.recreate()
			time.Sleep(delay)
			if (<-kept)(); !l.exists() {
				t.Errorf("the new topic is gone after %v", delay)
			}
		})
	}
}

// The client has stopped waiting without closing its connection, and the broker tries until the cut heals.
func TestADeletionThatTheBrokerRetriesSparesTheNewTopic(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.recreate()
		l.deafen(true)
		l.disturb(func(context.Context, wire.Message, func()) error { return kafka.NotController })
		found := make(chan kafka.ErrorCode)
		go func() { found <- l.deleteT(t.Context()) }()
		time.Sleep(5 * time.Second)
		l.recreate()
		l.disturb(nil)
		if code := <-found; code == kafka.None || !l.exists() {
			t.Errorf("%s, and the new topic exists: %v", code, l.exists())
		}
	})
}

// The client has given up, created the topic through another broker, and deleted it. Its first request is still on its way: the cut-off
// broker retries it, or the network delivers it while its ticket is valid.
func TestALateCreationDoesNotBringADeletedTopicBack(t *testing.T) {
	for _, retried := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l, healed := newLink(t), make(chan struct{})
			l.deafen(retried)
			l.disturb(func(_ context.Context, request wire.Message, _ func()) error {
				if retried {
					return kafka.NotController
				}
				if _, ok := request.(*wire.CreateTopicsRequest); ok {
					<-healed
				}
				return nil
			})
			create := func() error {
				topics := []wire.CreateTopicsRequestTopics{{Name: "t", NumPartitions: 1, ReplicationFactor: 1}}
				_, err := l.b.Forward(t.Context(), controller.Caller{}, &wire.CreateTopicsRequest{Topics: topics}, 7)
				return err
			}
			found := make(chan error)
			go func() { found <- create() }()
			time.Sleep(time.Second)
			l.recreate()
			l.c.Handle(t.Context(), controller.Caller{}, &wire.DeleteTopicsRequest{TopicNames: []string{"t"}}, 5)
			l.disturb(nil)
			close(healed)
			if err := <-found; kafka.CodeOf(err) != kafka.RequestTimedOut || l.exists() {
				t.Errorf("retried %v: %v, and the topic exists: %v", retried, err, l.exists())
			}
			if err := create(); err != nil || !l.exists() {
				t.Errorf("retried %v: a new request gets %v", retried, err)
			}
		})
	}
}

// The request has waited in the socket of a paused broker, which gets the new metadata before it reads the request.
func TestADeletionThatWaitedForTheBrokerSparesTheNewTopic(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.recreate()
		l.disturb(func(ctx context.Context, request wire.Message, deliver func()) error {
			if _, ok := request.(*wire.BrokerHeartbeatRequest); ok {
				return silence(ctx, request, deliver)
			}
			return nil
		})
		time.Sleep(5 * time.Second)
		l.recreate()
		if code := l.deleteT(t.Context()); code == kafka.None || !l.exists() {
			t.Errorf("%s, and the new topic exists: %v", code, l.exists())
		}
	})
}

func TestATopicThatTheBrokerHasNotSeenYetCanBeDeleted(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.deafen(true)
		l.recreate()
		if code := l.deleteT(t.Context()); code != kafka.None || l.exists() {
			t.Errorf("%s, and the topic exists: %v", code, l.exists())
		}
	})
}

func TestARequestWhoseTicketExpiredIsSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, sent := newLink(t), 0
		l.recreate()
		l.disturb(func(_ context.Context, request wire.Message, _ func()) error {
			if _, ok := request.(*wire.DeleteTopicsRequest); ok {
				if sent++; sent == 1 {
					time.Sleep(3 * time.Second)
				}
			}
			return nil
		})
		if code := l.deleteT(t.Context()); code != kafka.None || sent != 2 {
			t.Errorf("%s after %d attempts", code, sent)
		}
	})
}
