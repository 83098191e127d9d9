package backup

import (
	"context"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/backupproto"
)

// What the tests with a real cluster need.

type Memory = memory

const BrokerFetchBytes = brokerFetchBytes

var NewMemory, ProbeIDs, BatchesOf, Succeeds, Says = newMemory, probeIDs, batchesOf, succeeds, says

func Same[T any](t testing.TB, got, want T) { t.Helper(); same(t, got, want) }

func (m *memory) Damage(key string) { m.objects[key].content[30]++ }

// Stepper is an open writer whose steps a test takes. Its clock moves only while it sleeps.
type Stepper struct {
	*writer
	Slept time.Duration
}

func NewStepper(t testing.TB, o Options) *Stepper {
	s, began := &Stepper{writer: must(newWriter(o))}, time.Now()
	source := must(connect(o.Client, s.patterns.selects))
	t.Cleanup(source.close)
	s.source, s.now = source, func() time.Time { return began.Add(s.Slept) }
	s.sleep = func(_ context.Context, d time.Duration) error { s.Slept += max(d, 0); return nil }
	succeeds(t, s.open(t.Context()))
	return s
}

func (s *Stepper) Fetch(ctx context.Context)         { s.follow(ctx, s.now()) }
func (s *Stepper) Refresh(ctx context.Context) error { return s.refresh(ctx) }
func (s *Stepper) Finish(ctx context.Context) error  { return s.once(ctx) }

func (s *Stepper) Point(ctx context.Context) (Progress, error) {
	err := s.point(ctx)
	return s.last, err
}

func (s *Stepper) Hold(ctx context.Context, ask backupproto.Action) backupproto.Outcome {
	return s.source.hold(ctx, must(s.source.view(ctx)), ask)
}
