package streams

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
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
		var topics []string
		for topic := range t.sources {
			topics = append(topics, topic)
		}
		reader, err := i.newReader(kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		if err != nil {
			return err
		}
		i.globals = append(i.globals, &globalTask{t, reader})
		ends, err := i.admin.ListEndOffsets(ctx, topics...)
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		starts, err := i.admin.ListStartOffsets(ctx, topics...)
		if err = errors.Join(err, starts.Error()); err != nil {
			return err
		}
		type part struct {
			topic     string
			partition int32
		}
		left, next := map[part]int64{}, map[part]int64{}
		for topic, partitions := range ends {
			for p, end := range partitions {
				if start, _ := starts.Lookup(topic, p); end.Offset > start.Offset {
					left[part{topic, p}] = end.Offset
				}
			}
		}
		for len(left) > 0 {
			short, cancel := context.WithTimeout(ctx, quiet)
			fetches, err := i.read(short, reader, 0)
			cancel()
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if err := t.fill(fetches); err != nil {
				return err
			}
			fetches.EachPartition(func(p kgo.FetchTopicPartition) {
				id := part{p.Topic, p.Partition}
				if n := len(p.Records); n > 0 {
					next[id] = p.Records[n-1].Offset + 1
				}
				if next[id] >= left[id] {
					delete(left, id)
				}
			})
			if fetches.NumRecords() == 0 {
				for id, end := range left {
					if i.vacant(ctx, id.topic, id.partition, next[id], end) {
						delete(left, id)
					}
				}
			}
		}
	}
	return nil
}

func (t *Task) fill(fetches kgo.Fetches) (err error) {
	fetches.EachRecord(func(r *kgo.Record) {
		if err == nil && !r.Attrs.IsControl() {
			err = t.step(received(r, r.Topic))
		}
	})
	return err
}

// followGlobal takes what is new in the topics of a task until the context ends.
func (i *instance) followGlobal(ctx context.Context, g *globalTask) error {
	for ctx.Err() == nil {
		fetches, err := i.read(ctx, g.reader, 0)
		if err != nil {
			return err
		}
		if err := g.fill(fetches); err != nil {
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
