package mirror

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
)

// What tests from outside look at.
var (
	Bounds     = bounds
	CreateCopy = createCopy
	WaitsOut   = waitsOut
)

// PruneIndex removes old blocks from the index of the first flow, as its connector does when it starts.
func PruneIndex(ctx context.Context, r *Runner) error {
	flows, _ := r.Layout.Flows()
	k, f := &Connectors{Client: r.Client}, flows[0]
	c, err := k.source().Config.Parse(r.Layout.connector(f.Source, f.Target, "MirrorSourceConnector"))
	if err != nil {
		return err
	}
	a, err := k.admins(c)
	if err != nil {
		return err
	}
	defer a.Close()
	return k.pruneIndex(ctx, a, f, c)
}

// WithCopyID adds the id of the target's topic to a record of the index.
func WithCopyID(r *kgo.Record, id [16]byte) *kgo.Record {
	return copyID(id).record(r.Topic, r.Key, r.Value)
}

// IndexRecord says in the index of the source A that n records of a topic's first partition were copied from up to down.
func IndexRecord(topic string, up, down, n int64) *kgo.Record {
	b := block{place: place{TopicPartition: connect.TopicPartition{Topic: topic}}, runs: []run{{up, down, n}}}
	key, value := b.encode()
	return &kgo.Record{Topic: "mm2-offset-index.A.internal", Key: key, Value: value}
}

// MoveGroups commits offsets for the groups that have no members.
var MoveGroups = moveGroups
