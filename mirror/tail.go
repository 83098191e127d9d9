package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
)

// tail reads a compacted topic of one partition, each time up to its end.
type tail struct {
	client   *kgo.Client
	topic    string
	next     int64
	optional bool // a topic that is not there has no records
	// forget drops what the owner has read, when the topic was created again and is read from its start. It may be nil.
	forget func()
	id     *kadm.TopicID // of the topic that is read; nil before the first
}

// tailOptions are those of the client of a tail.
var tailOptions = []kgo.Opt{kgo.KeepControlRecords(), kgo.FetchIsolationLevel(kgo.ReadCommitted())}

func (client Client) tail(c connect.Config, side, topic string) (*tail, error) {
	cl, err := client.connect(c, side, "admin", tailOptions...)
	return &tail{client: cl, topic: topic}, err
}

// tail reads a topic of a region that has one partition.
func (r *Runner) tail(alias, topic string) (*tail, error) {
	client, err := r.open(alias, "admin", tailOptions...)
	return &tail{client: client, topic: topic}, err
}

// begin reads from the start the topic that has the name now, unless it is read already. A live.Reader would report a new topic only
// in a later poll, and until then the old position would pass for its end.
func (t *tail) begin(ctx context.Context) error {
	found, err := live.Describe(ctx, t.client, t.topic)
	now := found[t.topic]
	if err = cmp.Or(err, now.Err); err != nil || t.id != nil && *t.id == now.ID {
		return err
	}
	if t.id != nil {
		t.client.PurgeTopicsFromClient(t.topic)
		if t.forget != nil {
			t.forget()
		}
	}
	t.id, t.next = &now.ID, 0
	t.client.AddConsumePartitions(live.Offsets{t.topic: {0: kgo.NewOffset().AtStart()}})
	return nil
}

func (t *tail) read(ctx context.Context, f func(*kgo.Record)) error {
	if err := t.begin(ctx); t.optional && errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil
	} else if err != nil {
		return fmt.Errorf("the end of the topic %s is not known: %w", t.topic, err)
	}
	ends, err := kadm.NewClient(t.client).ListCommittedOffsets(ctx, t.topic)
	if err != nil {
		return err
	}
	end, is := ends.Lookup(t.topic, 0)
	if t.optional && (!is || errors.Is(end.Err, kerr.UnknownTopicOrPartition)) {
		return nil
	}
	if !is || end.Err != nil {
		return fmt.Errorf("the end of the topic %s is not known: %w", t.topic, cmp.Or[error](end.Err, kerr.UnknownTopicOrPartition))
	}
	for t.next < end.Offset {
		fetches := t.client.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) {
			t.next = r.Offset + 1
			if !r.Attrs.IsControl() {
				f(r)
			}
		})
		if err := cmp.Or(ctx.Err(), fetches.Err()); err != nil { // after the records, since the client has moved past them
			return err
		}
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
