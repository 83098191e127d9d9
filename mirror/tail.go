package mirror

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
)

// tail reads a topic of the mirror's state, each time up to its end.
type tail struct {
	client   *kgo.Client
	topic    string
	optional bool // a topic that is not there has no records
	// forget drops what the owner has read, when the topic was created again or truncated, and is read from its start. It may be nil.
	forget func()
	log    scan.Tail
}

func (client Client) tail(c connect.Config, side, topic string) (*tail, error) {
	cl, err := client.connect(c, side, "admin")
	return &tail{client: cl, topic: topic}, err
}

// tail reads a topic of a region.
func (r *Runner) tail(alias, topic string) (*tail, error) {
	client, err := r.open(alias, "admin")
	return &tail{client: client, topic: topic}, err
}

func (t *tail) read(ctx context.Context, f func(*kgo.Record)) error {
	t.log.Client, t.log.Topic = t.client, t.topic
	err := t.log.ReadNew(ctx, t.forget, f)
	if t.optional && absent(err) {
		return nil
	}
	return err
}

// absent reports whether an error is that of a topic that was not there when a reading began.
func absent(err error) bool {
	missing, is := errors.AsType[*scan.Missing](err)
	return is && !missing.Deleted
}

// readRange reads committed records of a partition of a region from one offset up to another, until f returns false.
func (r *Runner) readRange(ctx context.Context, alias string, tp connect.TopicPartition, from, to int64, f func(*kgo.Record) bool) error {
	if from >= to {
		return nil
	}
	client, err := r.open(alias, "admin")
	if err != nil {
		return err
	}
	defer client.Close()
	log := scan.Tail{Client: client, Topic: tp.Topic}
	err = log.Read(ctx, []scan.Range{{Partition: tp.Partition, From: from, To: to}}, func(p scan.Part) error {
		for _, record := range p.Records {
			if !f(record) {
				return scan.ErrSkipPartition
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("reading the topic %s of %s: %w", tp.Topic, alias, err)
	}
	return nil
}

// readIndex reads a topic of an index, or what is new in it.
func (t *tail) readIndex(ctx context.Context, x index) error {
	t.forget = func() { clear(x) }
	err := t.read(ctx, func(r *kgo.Record) { x.add(r) }) // a block that is damaged is a hole
	if err != nil {
		return fmt.Errorf("reading the topic %s: %w", t.topic, err)
	}
	return nil
}

// pruneSeconds is how often blocks of an index are removed whose records are gone.
const pruneSeconds = 3600

// pruneIndex removes blocks of the flow's index whose records the target has deleted.
func (k *Connectors) pruneIndex(ctx context.Context, a admins, f Flow, c connect.Config) error {
	t, err := k.tail(c, "target", f.policy.offsetIndex(f.Source))
	if err != nil {
		return err
	}
	defer t.client.Close()
	t.optional = true
	originals, err := a.source.ListTopics(ctx)
	if err != nil {
		return err
	}
	return t.prune(ctx, a.target, f.remote, func(topic string) bool { return originals.Has(topic) && f.copies(topic, false) })
}

// prune reads the index to its end and removes what is old. target returns the name that a topic of the index has in the cluster.
// The blocks of a deleted copy stay while its topic is wanted, since only they say what was lost.
func (t *tail) prune(ctx context.Context, admin *kadm.Client, target func(string) string, wanted func(string) bool) error {
	x := index{}
	if err := t.readIndex(ctx, x); err != nil || len(x) == 0 {
		return err
	}
	starts, err := admin.ListStartOffsets(ctx)
	if err != nil {
		return err
	}
	var gone []*kgo.Record
	for _, key := range x.old(func(p place) (int64, bool) {
		start, is := starts.Lookup(target(p.Topic), p.Partition)
		return start.Offset, is || wanted(p.Topic)
	}) {
		gone = append(gone, &kgo.Record{Topic: t.topic, Key: key})
	}
	return t.client.ProduceSync(ctx, gone...).FirstErr()
}
