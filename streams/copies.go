package streams

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// standby is a copy of a task's stores that follows their changelogs, so that this process can take the task over at once.
type standby struct {
	id   taskID
	task *Task
	db   state.DB
	logs map[string]*placement
	told bool // the group knows that the copy is warm
}

// copies maintains the standby replicas that the group has assigned to this process, until the context ends.
func (i *instance) copies(ctx context.Context) (err error) {
	held, renewed := map[taskID]*standby{}, time.Now()
	reader, err := i.newReader()
	if err != nil {
		return err
	}
	defer func() {
		reader.Close()
		for id, s := range held {
			err = errors.Join(err, i.giveBack(id, s.db))
		}
	}()
	for ctx.Err() == nil {
		wanted, warming := i.wanted()
		for _, id := range slices.SortedFunc(maps.Keys(held), taskID.compare) {
			if s := held[id]; !wanted[id] {
				reader.Client().RemoveConsumePartitions(s.partitions())
				delete(held, id)
				if err := i.giveBack(id, s.db); err != nil {
					return err
				}
			}
		}
		for _, id := range slices.SortedFunc(maps.Keys(wanted), taskID.compare) {
			if held[id] != nil {
				continue
			}
			s, err := i.copy(ctx, id)
			if s == nil || err != nil {
				if err != nil && ctx.Err() == nil {
					return err
				}
				continue // a thread still has the task
			}
			held[id] = s
			from := map[string]map[int32]kgo.Offset{}
			for topic, p := range s.logs {
				from[topic] = map[int32]kgo.Offset{id.partition: kgo.NewOffset().At(p.next)}
			}
			reader.Assign(from)
		}
		if len(wanted) == 0 {
			select {
			case <-i.changed:
			case <-ctx.Done():
			}
			continue
		}
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond) // then the group may want something else
		polled := reader.Poll(short, 50_000)
		cancel()
		if err := i.follow(polled, held); err != nil {
			return err
		}
		i.tellWarm(held, warming)
		if time.Since(renewed) > renewalInterval {
			renewed = time.Now()
			if err := i.renewStandbys(ctx, held); err != nil {
				return err
			}
		}
	}
	return nil
}

// wanted returns the tasks of which the group wants copies here, and the threads that will run some of them.
func (i *instance) wanted() (map[taskID]bool, map[taskID]*worker) {
	i.mu.Lock()
	defer i.mu.Unlock()
	wanted, warming := map[taskID]bool{}, map[taskID]*worker{}
	for _, o := range i.orders {
		for _, id := range o.Standby {
			wanted[id] = true
		}
		for _, id := range o.Warm {
			wanted[id], warming[id] = true, o.worker
		}
	}
	return wanted, warming
}

// copy opens the state of a task, unless a thread of this process has it.
func (i *instance) copy(ctx context.Context, id taskID) (*standby, error) {
	short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	db, err := i.hold(short, id)
	if err != nil {
		return nil, nil
	}
	s := &standby{id: id, db: db}
	s.task, err = openStores(i.top, id.group, id.partition, db, env{app: i.config.ApplicationID, lookup: i.global, emit: func(message) {}})
	if err == nil {
		s.logs, err = i.placements(ctx, id, s.task, db)
	}
	if err != nil {
		return nil, errors.Join(err, i.giveBack(id, db))
	}
	return s, nil
}

func (s *standby) partitions() map[string][]int32 {
	all := map[string][]int32{}
	for topic := range s.logs {
		all[topic] = []int32{s.id.partition}
	}
	return all
}

// follow takes what is new in the changelogs. An error of a fetch is only logged: a standby must not end the active tasks beside it.
func (i *instance) follow(polled live.Polled, held map[taskID]*standby) error {
	if err := i.notice(polled.Notices); err != nil {
		return err
	}
	for _, n := range polled.Notices {
		if n.Kind == live.Failing {
			// Verdict: harmless.
			i.config.log().Warn("streams: a standby task cannot read its changelog; will retry",
				"topic", n.Topic, "partition", n.Partition, "err", n.Err)
		}
	}
	fetches, logs := polled.Fetches, map[string]map[int32]*standby{}
	for _, s := range held {
		for topic := range s.logs {
			if logs[topic] == nil {
				logs[topic] = map[int32]*standby{}
			}
			logs[topic][s.id.partition] = s
		}
	}
	var err error
	touched := map[state.DB]bool{}
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		s := logs[f.Topic][f.Partition]
		if s == nil {
			return
		}
		p := s.logs[f.Topic]
		p.end = max(p.end, f.HighWatermark)
		if n := len(f.Records); n > 0 && err == nil {
			err = i.restore(s.db, s.id, p, f.Records, f.Records[n-1].Offset+1)
			touched[s.db] = true
		}
	})
	for db := range touched {
		if err == nil {
			err = db.Commit()
		}
	}
	return err
}

// tellWarm asks for a new assignment when copies are ready whose tasks shall move here.
func (i *instance) tellWarm(held map[taskID]*standby, warming map[taskID]*worker) {
	for id, w := range warming {
		s := held[id]
		if s == nil || s.told {
			continue
		}
		lag := int64(0)
		for _, p := range s.logs {
			lag += p.end - p.next
		}
		if lag < acceptableLag/2 {
			s.told = true
			w.client.ForceRebalance()
		}
	}
}
