package broker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// link is a real controller behind a network that the test breaks, with a broker on the other side. It runs in a bubble.
type link struct {
	t      *testing.T
	b      *Broker
	c      *controller.Controller
	loader *metadata.Loader
	// epoch is the highest epoch of the quorum that the broker has heard of.
	epoch atomic.Int32

	mu        sync.Mutex
	end       int64
	proposals chan func()
	// trouble sees every request first. It may block, and its error takes the place of the response. deliver hands the request to the controller.
	trouble func(ctx context.Context, request wire.Message, deliver func()) error
	deaf    bool // the broker gets no metadata
}

func newLink(t *testing.T) *link {
	return newLinkWith(t, 250*time.Millisecond, nil)
}

// newLinkWith is newLink with the broker's heartbeat interval and the controller's settings.
func newLinkWith(t *testing.T, interval time.Duration, settings map[string]string) *link {
	l := &link{t: t, proposals: make(chan func(), 100)}
	l.b = New(Options{
		NodeID: 1, ClusterID: "c", Incarnation: kafka.NewUUID(), Controller: l, Log: slog.New(slog.DiscardHandler), Failed: func(err error) { t.Error(err) },
		Endpoints: []metadata.Endpoint{{Name: "PLAINTEXT", Host: "h", Port: 9092}}, Features: metadata.KafkaFeatures(),
		Config: Config{HeartbeatInterval: interval, RegistrationTimeout: time.Minute, ControlledShutdown: true, ForwardTimeout: 30 * time.Second},
	})
	l.loader = metadata.NewLoader(l.b.Publish)
	l.c = controller.New(controller.Options{NodeID: 100, ClusterID: "c", Quorum: l, Static: settings})
	go func() {
		for commit := range l.proposals {
			commit()
		}
	}()
	level := &wire.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: metadata.ServedFeatures()["metadata.version"].Max}
	l.ProposeAsync(1, [][]byte{wire.AppendMetadataRecord(nil, level, 0)}, func(int64, error) { l.c.LeaderChanged(100, 1) })
	l.b.Loaded(Recovered{Replicas: &fakeReplicas{}, Online: []kafka.DirectoryID{kafka.NewUUID()}, PreviousEpoch: -1})
	l.b.Start()
	<-l.b.Ready()
	t.Cleanup(func() {
		l.b.Close()
		close(l.proposals)
	})
	return l
}

func (l *link) ProposeAsync(epoch int32, records [][]byte, done func(int64, error)) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	base := l.end
	l.end += int64(len(records))
	last := l.end - 1
	l.proposals <- func() {
		if err := l.loader.Apply(base, epoch, 0, records); err != nil {
			l.t.Error(err)
		}
		l.c.Publish(l.loader.Image(), nil)
		l.publish()
		done(last, nil)
	}
	return last, nil
}

func (l *link) EndOffset() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

func (l *link) CheckFreeSpace() error { return nil }
func (l *link) KRaftVersion() int16   { return 1 }

func (l *link) publish() {
	l.mu.Lock()
	deaf := l.deaf
	l.mu.Unlock()
	if !deaf {
		l.loader.Publish()
	}
}

func (l *link) deafen(deaf bool) {
	l.mu.Lock()
	l.deaf = deaf
	l.mu.Unlock()
	l.publish()
}

func (l *link) disturb(trouble func(ctx context.Context, request wire.Message, deliver func()) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trouble = trouble
}

func (l *link) quorumEpoch() int32 { return l.epoch.Load() }

func (l *link) Decide(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, int64, error) {
	arrived := wire.NewEnvelopeRequest()
	if err := wire.Decode(arrived, 0, Envelope(caller, request, version).AppendTo(nil, 0)); err != nil {
		return nil, -1, err
	}
	caller, request, _, err := OpenEnvelope(arrived)
	if err != nil {
		return nil, -1, err
	}
	l.mu.Lock()
	trouble := l.trouble
	l.mu.Unlock()
	if trouble != nil {
		if err := trouble(ctx, request, func() { l.c.Decide(context.Background(), caller, request, version) }); err != nil {
			return nil, -1, err
		}
	}
	return l.c.Decide(ctx, caller, request, version)
}

// recreate deletes the topic t if it exists, and creates it, as through another broker.
func (l *link) recreate() {
	for _, request := range []wire.Message{
		&wire.DeleteTopicsRequest{TopicNames: []string{"t"}},
		&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: "t", NumPartitions: 1, ReplicationFactor: 1}}},
	} {
		if _, err := l.c.Handle(context.Background(), controller.Caller{}, request, 5); err != nil {
			l.t.Error(err)
		}
	}
	if !l.exists() {
		l.t.Error("the topic was not created")
	}
}

func (l *link) exists() bool { return l.loader.Image().Topic("t") != nil }
