// Command active-active mirrors a topic in both directions between two regions. A message handler in Go masks card numbers before
// they reach the other region. The region eu is the cluster at -broker, and the region us is a temporary node in this process.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/examples/internal/demo"
	"github.com/millrace-io/millrace/mirror"
	"github.com/millrace-io/millrace/mirror/handler"
)

var topic = demo.Name("payments")

type region struct{ alias, broker, payment string }

// newMask returns a handler that hides what a regular expression matches. It receives the value of message.handler.args.
func newMask(args string) (handler.Func, error) {
	secret, err := regexp.Compile(args)
	if err != nil {
		return nil, err
	}
	return func(record *kgo.Record, write func(*kgo.Record)) {
		if secret.Match(record.Value) {
			record.Value = secret.ReplaceAll(record.Value, []byte("****")) // a copy: the original bytes are shared
		}
		write(record) // not calling write drops the record
	}, nil
}

func main() {
	handler.Register("mask", newMask)
	demo.Main(run)
}

func run(ctx context.Context, broker string) error {
	node, err := startNode(ctx)
	if err != nil {
		return err
	}
	defer node.Close(ctx)

	eu := region{alias: "eu", broker: broker, payment: "9 EUR card 4111111111111111"}
	us := region{alias: "us", broker: node.Addr(listener).String(), payment: "5 USD card 5555555555554444"}
	for _, r := range []region{eu, us} {
		if err := demo.CreateTopics(ctx, r.broker, 1, topic); err != nil {
			return err
		}
		if err := demo.Produce(ctx, r.broker, topic, kgo.StringRecord(r.payment)); err != nil {
			return err
		}
	}

	layout, err := mirror.Parse(properties(eu, us))
	if err != nil {
		return err
	}
	// Without Log the mirror is silent, and without Report `millrace doctor` does not see its findings.
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	runner := &mirror.Runner{Layout: layout, Log: log, Report: true}
	ctx, stop := demo.Background(ctx, runner.Run)
	defer stop()

	if err := show(ctx, eu, us); err != nil {
		return err
	}
	return show(ctx, us, eu)
}

// properties returns what a MirrorMaker 2 properties file would contain.
func properties(eu, us region) map[string]string {
	return map[string]string{
		"clusters":             "eu, us",
		"eu.bootstrap.servers": eu.broker,
		"us.bootstrap.servers": us.broker,
		"eu->us.enabled":       "true",
		"us->eu.enabled":       "true",
		"topics":               topic,
		"message.handler":      "mask",
		"message.handler.args": `\d{12}`,

		// The defaults need three brokers in each region.
		"replication.factor":                    "1",
		"offset-syncs.topic.replication.factor": "1",
		"checkpoints.topic.replication.factor":  "1",
		"heartbeats.topic.replication.factor":   "1",
		"config.storage.replication.factor":     "1",
		"offset.storage.replication.factor":     "1",
		"status.storage.replication.factor":     "1",
	}
}

// show prints a region's own payment and the mirrored one. A remote topic is prefixed with the alias of its source, and is never
// mirrored back there, so no record loops.
func show(ctx context.Context, local, remote region) error {
	for _, prefix := range []string{"", remote.alias + "."} {
		records, err := demo.Read(ctx, local.broker, prefix+topic, 1)
		if err != nil {
			return err
		}
		fmt.Printf("in %s, %spayments has %s\n", local.alias, prefix, records[0].Value)
	}
	return nil
}
