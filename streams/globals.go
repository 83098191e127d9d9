package streams

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/streams/state"
)

// globalTask fills global tables, which all threads read.
type globalTask struct {
	*Task
	reader *live.Reader
}

// openGlobals reads the topics of global tables to their end, before anything is joined with them.
func (i *instance) openGlobals(ctx context.Context) error {
	for group := range i.top.groups {
		if !i.top.isGlobal(group) {
			continue
		}
		t, err := newTask(i.top, group, 0, state.Shared(state.NewMemory()), env{app: i.config.ApplicationID, lookup: i.global, emit: func(message) {}})
		if err != nil {
			return err
		}
		reader, err := i.newReader(kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		if err != nil {
			return err
		}
		g := &globalTask{t, reader}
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
	if err := tail.Read(ctx, ranges, func(p scan.Part) error { return g.fill(p.Records) }); err != nil {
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

func (t *Task) fill(records []*kgo.Record) error {
	for _, r := range records {
		if r.Attrs.IsControl() {
			continue
		}
		if err := t.step(received(r, r.Topic)); err != nil {
			return err
		}
	}
	return nil
}

// followGlobal takes what is new in the topics of a task until the context ends.
func (i *instance) followGlobal(ctx context.Context, g *globalTask) error {
	for ctx.Err() == nil {
		fetches, err := i.read(ctx, g.reader, 0)
		if err != nil {
			return err
		}
		if err := g.fill(fetches.Records()); err != nil {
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
