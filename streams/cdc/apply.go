package cdc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/streams"
)

// entry is what a task remembers of a key. Its key in the stores is the JSON of the row's key.
type entry struct {
	Stamp stamp   `json:"stamp"`
	Time  int64   `json:"time"`
	Row   columns `json:"row,omitempty"` // only of a Table
	// Mark is that of the row's last event. Under tableKey, it is that of the last truncate event.
	Mark completeness.Mark `json:"mark,omitzero"`
	// Breaks is set only under tableKey.
	Breaks breaks `json:"breaks,omitzero"`
	// AwaitsTombstone marks a live row whose delete event was repeated. Without it: 1. a row is deleted and inserted again, 2. the
	// connector repeats both, 3. the delete event is ignored by its position, 4. its tombstone, which has none, deletes the row.
	AwaitsTombstone bool `json:"awaits_tombstone,omitempty"`
	// Replaced marks a row that a synthetic truncate event has deleted. Without it: 1. a migration replaces the table by a copy, 2. the
	// connector sends that event and a snapshot, 3. each row counts as a second insert.
	Replaced bool `json:"replaced,omitempty"`
	// KeyColumns is set only under tableKey. Without it: 1. the primary key moves to another column, 2. each row is there twice.
	KeyColumns string `json:"key,omitempty"`
}

// The store of deleted rows has two more entries, whose keys are not JSON.
const (
	tableKey   = "table"   // has the stamp of the last truncate event
	rekeyedKey = "rekeyed" // has the last row whose key has changed, for the unchanged TOAST values that its create event lacks
)

// A deleted key is remembered for deletedRetention, measured by the timestamps of the later events in its partition, so an outage does not count.
const (
	deletedRetention = 7 * 24 * time.Hour
	expiryInterval   = 24 * time.Hour
)

// clockSkew is how far the time of an insert may be after its event. A later time would close windows early, and brokers may refuse it.
const clockSkew = 10 * time.Minute

// applier applies the changes of one partition of the repartition topic, and forwards the rows that differ.
type applier[K, V any] struct {
	reader[K, V]
	topic         string
	task          *streams.Task
	live, deleted streams.KeyValue[string, entry]
	forward       func(streams.Record[K, V]) error

	table  entry               // the one under tableKey
	check  *completeness.Check // has table.Breaks
	newest map[int32]int64     // the highest time of a change since the task was opened, by the partition of the captured topic
}

func (a *applier[K, V]) open(t *streams.Task) error {
	table, err := a.deleted.Get(tableKey)
	a.table, a.newest = table.V, map[int32]int64{}
	a.check = completeness.NewCheck(a.topic)
	if !a.inserts {
		a.table.Breaks.teach(a.check)
		a.report()
	}
	t.Every(expiryInterval, streams.StreamTime, a.expire)
	return err
}

func (a *applier[K, V]) expire(int64) error {
	return each(a.deleted, func(key string, e entry) error {
		if key == tableKey || a.newest[e.Stamp.Partition]-e.Time <= deletedRetention.Milliseconds() {
			return nil
		}
		return a.deleted.Delete(key)
	})
}

func each(store streams.KeyValue[string, entry], visit func(string, entry) error) error {
	var failed error
	err := store.All(func(key string, e entry) bool {
		failed = visit(key, e)
		return failed == nil
	})
	return errors.Join(err, failed)
}

func (a *applier[K, V]) apply(r streams.Record[K, change]) error {
	c := &r.Value
	if c.Stamp.Log.known() {
		a.newest[c.Stamp.Partition] = max(a.newest[c.Stamp.Partition], c.Time)
	}
	if c.Op == opTruncate {
		return a.truncate(c)
	}
	if c.Op == opBreaks {
		return a.learn(c)
	}
	text, err := json.Marshal(r.Key)
	if err != nil {
		return err
	}
	id := string(text)
	last, err := a.live.Get(id)
	isLive := last.Valid
	if err == nil && !isLive {
		last, err = a.deleted.Get(id)
	}
	switch {
	case err != nil:
		return err
	case c.Op == opTombstone && isLive && last.V.AwaitsTombstone:
		last.V.AwaitsTombstone = false
		return a.live.Put(id, last.V)
	case c.Op == opTombstone && isLive && last.V.Stamp.Partition == c.Stamp.Partition: // compaction has removed the delete event
		return errors.Join(a.count(last.V, -1), a.remove(r.Key, id, entry{Stamp: last.V.Stamp, Time: last.V.Time}))
	case c.Op == opTombstone:
		return nil
	case c.Op != opDelete && a.fate(c.Mark, c.Stamp) == completeness.Gone: // the end of a snapshot has overtaken it in another partition
		return nil
	case a.precedesTruncation(c), c.Stamp.superseded(last.V.Stamp):
		if c.Op != opDelete || !isLive {
			return nil
		}
		last.V.AwaitsTombstone = true
		return a.live.Put(id, last.V)
	}
	if err := a.checkKeyColumns(c); err != nil {
		return err
	}
	if c.Op == opDelete {
		return a.delete(r.Key, id, c, last.V, isLive)
	}
	return a.upsert(r.Key, id, c, last, isLive)
}

func (a *applier[K, V]) checkKeyColumns(c *change) error {
	switch a.table.KeyColumns {
	case c.KeyColumns:
		return nil
	case "":
		a.table.KeyColumns = c.KeyColumns
		return a.deleted.Put(tableKey, a.table)
	}
	return c.failure(fmt.Errorf("the key's columns have changed from (%s) to (%s), so the event cannot be matched with its row; "+
		"delete the earlier records with `millrace topic trim`, and run `millrace capture copy` and `millrace streams reset`",
		a.table.KeyColumns, c.KeyColumns))
}

// failure adds the place of the event, because package streams names that of the change in the repartition topic.
func (c *change) failure(err error) error {
	return fmt.Errorf("the event at offset %d of partition %d of the captured topic: %w", c.Offset, c.Stamp.Partition, err)
}

func (a *applier[K, V]) delete(key K, id string, c *change, last entry, isLive bool) error {
	gone := entry{Stamp: c.Stamp.following(last.Stamp), Time: c.Time}
	if !isLive {
		return a.deleted.Put(id, gone)
	}
	if c.Rekeyed && !a.inserts {
		if err := a.deleted.Put(rekeyedKey, entry{Stamp: c.Stamp, Time: c.Time, Row: last.Row}); err != nil {
			return err
		}
	}
	return errors.Join(a.count(last, -1), a.remove(key, id, gone))
}

// remove deletes a live row, and remembers its key.
func (a *applier[K, V]) remove(key K, id string, gone entry) error {
	if err := a.deleted.Put(id, gone); err != nil {
		return err
	}
	return a.forget(key, id, gone.Time)
}

func (a *applier[K, V]) forget(key K, id string, at int64) error {
	if err := a.live.Delete(id); err != nil || a.inserts {
		return err
	}
	return a.forward(streams.Record[K, V]{Key: key, Null: true, Time: at})
}

func (a *applier[K, V]) upsert(key K, id string, c *change, last streams.Null[entry], isLive bool) error {
	now := entry{Stamp: c.Stamp.following(last.V.Stamp), Time: c.Time, Mark: c.Mark, AwaitsTombstone: last.V.AwaitsTombstone}
	out := streams.Record[K, V]{Key: key, Time: c.Time}
	copied := last.V.Replaced && (c.Op != opCreate || c.Stamp.Log == last.V.Stamp.Log)
	// A later create event proves that the row was deleted, even if that event was skipped or is still in another partition.
	recreated := c.Op == opCreate && last.V.Stamp.Log.known() && last.V.Stamp.Log.before(c.Stamp.Log)
	forwards := !a.inserts || (!isLive || recreated) && !c.Rekeyed && !copied
	if forwards {
		if err := a.complete(c, last.V.Row, &out.Value); err != nil {
			return c.failure(err)
		}
	}
	if !a.inserts {
		now.Row = c.Row
		forwards = !isLive || !maps.EqualFunc(c.Row, last.V.Row, func(x, y json.RawMessage) bool { return bytes.Equal(x, y) })
	} else if forwards && a.insertedAt != nil {
		if out.Time = a.insertedAt(out.Value).UnixMilli(); out.Time < 0 {
			return c.failure(errors.New("the time of the insert is before 1970; let the function of Inserts return another time for such rows"))
		}
		if c.Time > 0 && out.Time-c.Time > clockSkew.Milliseconds() {
			out.Time = c.Time
		}
	}
	if last.Valid && !isLive {
		if err := a.deleted.Delete(id); err != nil {
			return err
		}
	}
	if isLive {
		if err := a.count(last.V, -1); err != nil {
			return err
		}
	}
	if err := errors.Join(a.count(now, 1), a.live.Put(id, now)); err != nil || !forwards {
		return err
	}
	return a.forward(out)
}

// complete takes the unchanged values of a change from the previous row, and fills in the value.
func (a *applier[K, V]) complete(c *change, previous columns, value *V) error {
	if c.Unfit != "" {
		return errors.New(c.Unfit)
	}
	if len(c.Lost) > 0 {
		return fmt.Errorf("%w: the connector could not convert %s; `millrace connect explain` names the remedy",
			ErrLostValue, strings.Join(c.Lost, ", "))
	}
	if c.Rekeyed && len(c.Unchanged) > 0 {
		rekeyed, err := a.deleted.Get(rekeyedKey)
		if err != nil {
			return err
		}
		if rekeyed.Valid && rekeyed.V.Stamp.Log == c.Stamp.Log {
			previous = rekeyed.V.Row
		}
	}
	if c.Row == nil {
		c.Row = columns{}
	}
	for _, column := range c.Unchanged {
		if c.Row[column] = previous[column]; c.Row[column] == nil {
			return fmt.Errorf("%w: an update has left the large value of %s unchanged, and this task has no earlier version of the row; "+
				"give the table REPLICA IDENTITY FULL, skip the event with OnError, and run `millrace capture copy`", ErrLostValue, column)
		}
	}
	return a.rows.fill(value, c.Row)
}

func (a *applier[K, V]) precedesTruncation(c *change) bool {
	return c.Stamp.superseded(a.table.Stamp) && !c.Mark.Writer.IsForeignTo(a.table.Mark.Writer)
}

// truncate deletes the task's rows, except those of other sources, and those whose later events have overtaken the truncate event.
func (a *applier[K, V]) truncate(c *change) error {
	if a.precedesTruncation(c) || c.Stamp.Log.known() && c.Stamp.Log == a.table.Stamp.Log {
		return nil
	}
	a.table = entry{Stamp: c.Stamp.following(a.table.Stamp), Mark: c.Mark, Breaks: a.table.Breaks}
	if err := a.deleted.Put(tableKey, a.table); err != nil {
		return err
	}
	return each(a.live, func(id string, e entry) error {
		var key K
		if err := json.Unmarshal([]byte(id), &key); err != nil || c.Stamp.superseded(e.Stamp) || e.Mark.Writer.IsForeignTo(c.Mark.Writer) {
			return err
		}
		if err := a.count(e, -1); err != nil {
			return err
		}
		if c.Synthetic && a.inserts {
			return a.remove(key, id, entry{Stamp: e.Stamp, Time: c.Time, Replaced: true})
		}
		return a.forget(key, id, c.Time)
	})
}
