package dial

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/producer"
)

// Producer makes a producer from the properties. The options are for the client that the producer starts with, on top of Options.
func Producer(p Properties) (*producer.Producer, []kgo.Opt, error) {
	c, err := p.ProducerConfig()
	if err != nil {
		return nil, nil, err
	}
	made := producer.New(producer.Config{ProducerConfig: c})
	return made, []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.RequiredAcks(c.Acks), kgo.WithHooks(made)}, nil // it numbers records by itself
}
