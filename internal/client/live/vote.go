package live

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/cursor"
)

// outvoted asks all brokers about a topic for which one has named another id than the known one. Ids have no order, so that broker may
// be ahead of the consumer or behind it. The known id is outvoted if more brokers name another.
func outvoted(ctx context.Context, client *kgo.Client, name string, known cursor.TopicID) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	brokers := client.DiscoveredBrokers()
	votes := make(chan int, len(brokers))
	for _, broker := range brokers {
		go func() {
			topics, _ := Describe(ctx, broker, name)
			switch id := topics[name].ID; {
			case id == known:
				votes <- -1
			case cursor.Differ(id, known):
				votes <- 1
			default: // the broker is away, or has no topic of this name
				votes <- 0
			}
		}()
	}
	lead := 0
	for open := len(brokers); lead <= open && lead+open > 0; open-- { // until the open votes cannot change the result
		lead += <-votes
	}
	return lead > 0
}
