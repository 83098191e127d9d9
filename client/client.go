// Package client configures programs in Go by the properties of Kafka's clients. It translates them into options of franz-go, the client that the
// packages streams, connect/worker and mirror use, too.
//
// The keys, their defaults and their values are Kafka's. A property that is set either takes effect, causes an error that names it, or is
// returned by Unused. Each function ignores the keys of other kinds of clients, so that one file can serve several programs.
//
// Create a client with [New]. The options also work with kgo.NewClient, but options alone cannot change how franz-go handles slow
// and silent brokers.
package client

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// New is kgo.NewClient with the timeouts of Millrace's own services.
//
// franz-go gives each request a fixed time, so on a slow network it discards a large fetch response again and again. With New, a
// request times out only when no bytes move, unless request.timeout.ms is set. The client also leaves a silent broker as soon as the
// other brokers report that it has been replaced. The packages streams, connect/worker and mirror create their clients in the same way.
func New(options ...kgo.Opt) (*kgo.Client, error) { return transport.NewClient(options...) }

// NewGroupTransactSession is kgo.NewGroupTransactSession with the timeouts of [New].
func NewGroupTransactSession(options ...kgo.Opt) (*kgo.GroupTransactSession, error) {
	return transport.NewGroupTransactSession(options...)
}

// Load reads a properties file. Secrets may be in other files or in the environment, as config.providers says.
func Load(file string) (map[string]string, error) {
	text, err := smallfile.ReadText(file, smallfile.Properties)
	if err != nil {
		return nil, err
	}
	p, err := client.Parse(text, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return p, nil
}

// Options translates the properties that all clients share: bootstrap.servers, client.id, timeouts, TLS and SASL. An admin client needs only
// these, and streams.Config.Client takes these options. For worker.Config.Client and mirror.Runner.Client this is the default.
//
// Without bootstrap.servers, the options name no broker, so that streams.Config.Brokers or an earlier kgo.SeedBrokers stays in effect.
// A client without any connects to 127.0.0.1:9092.
func Options(properties map[string]string) ([]kgo.Opt, error) {
	if properties["bootstrap.servers"] == "" {
		return client.Properties(properties).OptionsWithoutServers()
	}
	return client.Properties(properties).Options()
}

// Producer returns the options of a producer. With transactional.id it writes in transactions, which the program begins and ends.
//
// A record waits for a topic or for memory (max.block.ms) until the context of its Produce ends.
func Producer(properties map[string]string) ([]kgo.Opt, error) {
	p := client.Properties(properties)
	if p["transactional.id"] != "" {
		const any = 1 << 30 // the size of a value
		return join(p.Options, func() ([]kgo.Opt, error) { return p.Transactional(any) })
	}
	return join(p.Options, p.Writer, func() ([]kgo.Opt, error) {
		c, err := p.ProducerConfig()
		return []kgo.Opt{kgo.RecordPartitioner(c.Partitioner())}, err // for records whose Partition says nothing
	})
}

// Consumer returns the options of a consumer, which is a member of the group that group.id names. The caller adds the topics or partitions to
// read, with kgo.ConsumeTopics or kgo.ConsumePartitions.
func Consumer(properties map[string]string) ([]kgo.Opt, error) {
	p := client.Properties(properties)
	if group := p["group.id"]; group != "" {
		return join(p.Options, p.Consumer, func() ([]kgo.Opt, error) { return p.Member(group) })
	}
	return join(p.Options, p.Consumer)
}

func join(parts ...func() ([]kgo.Opt, error)) (all []kgo.Opt, err error) {
	for _, part := range parts {
		options, err := part()
		if err != nil {
			return nil, err
		}
		all = append(all, options...)
	}
	return all, nil
}

// Unused returns the keys that have no effect on any client of this package, for a program to log: names of Java's classes, and what franz-go does in
// its own way. A mistyped key is an error.
func Unused(properties map[string]string) ([]string, error) {
	unused, err := client.Properties(properties).Check(client.Connecting, client.Producing, client.Consuming)
	return slices.DeleteFunc(unused, func(key string) bool { return key == "group.id" }), err // Consumer reads it
}
