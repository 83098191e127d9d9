package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// sourceCluster implements capture.Cluster. It uses the credentials of the connector's producer, which may describe its topics.
type sourceCluster struct {
	sourceRouting
	props map[string]string
	// client returns a client that lasts as long as the task.
	client func() (*kgo.Client, error)
}

func (r *run) sourceCluster(props map[string]string) sourceCluster {
	ctx := r.attemptCtx
	var mu sync.Mutex
	var opened *kgo.Client
	client := func() (_ *kgo.Client, err error) {
		mu.Lock()
		defer mu.Unlock()
		if opened == nil {
			if opened, err = r.w.clients.describer(under(props, "producer.override.")); err != nil {
				return nil, err
			}
			context.AfterFunc(ctx, opened.Close)
		}
		return opened, nil
	}
	return sourceCluster{sourceRouting{r, chainOf(props)}, props, client}
}

func (c sourceCluster) Destination(topic string) string {
	if path := c.pathOf(topic); !path.ByContent {
		return path.Topic
	}
	return ""
}

func (c sourceCluster) TopicIDs(ctx context.Context, topics []string) (map[string]string, error) {
	client, err := c.client()
	if err != nil {
		return nil, err
	}
	described, err := live.Describe(ctx, client, topics...)
	ids := map[string]string{}
	for name, t := range described {
		if t.Err == nil {
			ids[name] = t.ID.String()
		}
	}
	return ids, err
}

func (c sourceCluster) Announced(ctx context.Context, topics []string) ([]completeness.Announcement, error) {
	client, err := c.client()
	if err != nil {
		return nil, err
	}
	return completeness.Announced(ctx, client, topics...)
}

func (c sourceCluster) Announce(ctx context.Context, all []completeness.Announcement) error {
	client, err := c.client()
	if err != nil {
		return err
	}
	if err := c.ensureBreaksTopic(ctx, client); err != nil {
		return fmt.Errorf("creating the topic %s: %w", completeness.Topic, err)
	}
	producer, release, err := c.run.w.clients.producer(under(c.props, "producer.override."))
	if err != nil {
		return err
	}
	defer release()
	writer := producer.For(live.Owner{Notify: func(live.Notice) {},
		Create: func(ctx context.Context, _ string) error { return c.ensureBreaksTopic(ctx, client) }})
	results := make(chan error, len(all))
	for _, a := range all {
		writer.Produce(ctx, a.Record(), func(_ *kgo.Record, err error) { results <- err })
	}
	for range all {
		select {
		case err = <-results:
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("writing to the topic %s: %w", completeness.Topic, err)
		}
	}
	return nil
}

func (c sourceCluster) ensureBreaksTopic(ctx context.Context, client *kgo.Client) error {
	described, err := live.Describe(ctx, client, completeness.Topic)
	if err != nil || !errors.Is(described[completeness.Topic].Err, kerr.UnknownTopicOrPartition) {
		return errors.Join(err, described[completeness.Topic].Err)
	}
	// Each query of a table reads the whole topic, so small segments keep its uncompacted part short.
	settings := map[string]*string{"cleanup.policy": new("compact"), "segment.bytes": new("1048576")}
	return ensureTopic(ctx, kadm.NewClient(client), completeness.Topic, 1, -1, settings)
}
