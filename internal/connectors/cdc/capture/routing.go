package capture

import (
	"context"
	"log/slog"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/routing"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// NewFrame is envelope.New with the columns that the connector's transforms hide.
func NewFrame(c connect.Config, d *envelope.Dialect, source *connect.Schema, log *slog.Logger) (*envelope.Frame, error) {
	f, err := envelope.New(c, d, source, log)
	if chain := routing.ChainOf(c); err == nil && chain.HidesFields() {
		f.HiddenColumns = func(topic string) []string { return chain.Follow(routing.Path{Topic: topic}).Hidden }
	}
	return f, err
}

// Routing is what a worker knows about the topics of a source. Its methods take topic names as they are before the connector's transforms.
type Routing interface {
	// SharesTopic reports whether the records of a topic end up with those of one of the other topics, or of another source connector.
	SharesTopic(topic string, others []string) bool
	// Sinks returns the sinks of the Connect cluster that may consume a topic.
	Sinks(topic string) []Sink
}

// AnyTopic makes Routing.Sinks return the sinks that hide columns, with the names that they hide in at least one topic.
const AnyTopic = ""

type routingKey struct{}

// WithRouting returns the context for a source task.
func WithRouting(ctx context.Context, r Routing) context.Context {
	return context.WithValue(ctx, routingKey{}, r)
}

// SharesTopic asks the Routing of a task. Outside a worker there are no transforms.
func SharesTopic(ctx context.Context, topic string, others []string) bool {
	if r, ok := ctx.Value(routingKey{}).(Routing); ok {
		return r.SharesTopic(topic, others)
	}
	return slices.Contains(others, topic)
}

// SinksOf asks the Routing of a task. Outside a worker there are no sinks.
func SinksOf(ctx context.Context, topic string) []Sink {
	if r, ok := ctx.Value(routingKey{}).(Routing); ok {
		return r.Sinks(topic)
	}
	return nil
}
