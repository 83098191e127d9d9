package streams

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// globalTask fills global tables, which all threads read.
type globalTask struct {
	*Task
	reader *live.Reader
	aside  []message // for the topics of dead-letter and dropped records
}

// openGlobals reads the topics of global tables to their end, before anything is joined with them.
func (i *instance) openGlobals(ctx context.Context) error {
	for group := range i.top.groups {
		if !i.top.isGlobal(group) {
			continue
		}
		t, err := newTask(i.top, group, 0, state.Shared(state.NewMemory()), i.env())
		if err != nil {
			return err
		}
		reader, err := i.newReader(kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ProducerBatchMaxBytesFn(i.largestBatch),
			kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(i.partitioner)))
		if err != nil {
			return err
		}
		g := &globalTask{Task: t, reader: reader}
		t.env.emit = func(m message) { g.aside = append(g.aside, m) }
		i.globals = append(i.globals, g)
		for topic := range t.sources {
			if err := i.load(ctx, g, topic); err != nil {
				return restartIfChanged(err)
			}
		}
	}
	return nil
}

// load reads a topic of a global task to its end, and has the task's reader continue there.
func (i *instance) load(ctx context.Context, g *globalTask, topic string) error {
	tail := i.tail(i.client, topic)
	ranges, err := tail.Ranges(ctx)
	if err != nil {
		return err
	}
	if err := tail.Read(ctx, ranges, func(p scan.Part) error { return i.fill(ctx, g, p.Records) }); err != nil {
		return err
	}
	ends := make(map[int32]kgo.Offset, len(ranges))
	for _, r := range ranges {
		ends[r.Partition] = kgo.NewOffset().At(r.To)
	}
	g.reader.Assign(live.Offsets{topic: ends})
	g.reader.Follow(topic, int32(len(ranges)))
	return nil
}

// fill puts records into the global tables. It waits out the outages of their codecs.
func (i *instance) fill(ctx context.Context, g *globalTask, records []*kgo.Record) error {
	for _, r := range records {
		if r.Attrs.IsControl() {
			continue
		}
		var waiting outage
		err := g.step(received(r, r.Topic))
		for errors.Is(err, ErrRetry) && ctx.Err() == nil {
			waiting.extend(i.app, err)
			if retry.Sleep(ctx, time.Until(waiting.retryAt)) == nil {
				err = g.step(received(r, r.Topic))
			}
		}
		if err != nil {
			return err
		}
		if err := i.writeAside(ctx, g); err != nil {
			return attributed{Source{r.Topic, r.Partition, r.Offset}, err}
		}
	}
	i.app.reportDrops(g.Task)
	return nil
}

// writeAside writes the records that a global task has set aside. A global table has no offsets, so there is no transaction.
func (i *instance) writeAside(ctx context.Context, g *globalTask) error {
	for _, m := range g.aside {
		r := new(kgo.Record)
		m.fill(r, m.topic)
		err := g.reader.Client().ProduceSync(ctx, r).FirstErr()
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return missingOutput(m.topic)
		}
		if err != nil {
			return fmt.Errorf("writing to topic %s: %w", m.topic, err)
		}
	}
	g.aside = nil
	return nil
}

// followGlobal takes what is new in the topics of a task until the context ends.
func (i *instance) followGlobal(ctx context.Context, g *globalTask) error {
	for ctx.Err() == nil {
		fetches, err := i.read(ctx, g.reader, 0)
		if err != nil {
			return err
		}
		if err := i.fill(ctx, g, fetches.Records()); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

func (i *instance) global(s *store) state.Store {
	for _, g := range i.globals {
		if g.group == s.global.group {
			return g.stores[s.name]
		}
	}
	return nil
}
