package capture

import (
	"context"
	"slices"
)

// Routing reports whether the records of a topic end up with those of one of the other topics, or of another source connector.
// It takes the names that the topics have before the connector's transforms.
type Routing func(topic string, others []string) bool

type routingKey struct{}

// WithRouting returns the context for a source task.
func WithRouting(ctx context.Context, r Routing) context.Context {
	return context.WithValue(ctx, routingKey{}, r)
}

// SharesTopic asks the Routing of a task. Outside a worker there are no transforms.
func SharesTopic(ctx context.Context, topic string, others []string) bool {
	if shares, ok := ctx.Value(routingKey{}).(Routing); ok {
		return shares(topic, others)
	}
	return slices.Contains(others, topic)
}
