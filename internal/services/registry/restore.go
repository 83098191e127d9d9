package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/services/registry/state"
)

// When the topic is deleted and created again, the memory of the instances is the last copy of the schemas, and records in other topics
// still have their ids. So each instance keeps serving its snapshot, reads the new topic, and writes back what that lacks. Followers
// do so too, since the leader may have started on the empty topic.
//
// An instance writes back in a leader term of its own (see state.Leader). It therefore cannot overwrite what the leader has acknowledged
// meanwhile, and the leader cannot overwrite a restored schema that it has not seen: the later term fences the earlier one, whose instance
// then evaluates its change again.

// restoreBatch is how many records are written back at once.
const restoreBatch = 256

// beginAgain forgets the position in a log that was replaced. With keep, the snapshot stays until restore has stored it.
func (j *journal) beginAgain(keep bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.machine, j.next, j.stale, j.rewritten = state.NewMachine(), 0, nil, nil
	if keep {
		j.rewritten = map[string]bool{}
		select {
		case j.replacements <- struct{}{}:
		default:
		}
	}
}

// noteKey records the key of a record in the recreated topic, until the old snapshot is written back. A fenced record does not count as a
// use of its key, and neither does the tombstone that repairs it. The caller holds j.mu.
func (j *journal) noteKey(r state.Record, fenced bool) {
	if j.rewritten == nil {
		return
	}
	taken, seen := j.rewritten[string(r.Key)]
	repair := seen && r.Value == nil
	j.rewritten[string(r.Key)] = taken || !fenced && !repair
}

// restore writes back the schemas of a topic that was deleted, if there are any. Only the writer calls it.
func (r *Registry) restore(ctx context.Context) error {
	j := r.log
	j.mu.Lock()
	machine, due := j.machine, j.rewritten != nil
	j.mu.Unlock()
	if !due {
		return nil
	}
	var records []state.Record
	var displaced []*state.Version
	var unrepaired bool // a fenced record is the last of its key, so compaction would remove the valid one
	if err := j.catchUp(ctx); err != nil {
		return err
	}
	compare := func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		records, displaced = r.now().Restore(machine.Snapshot(), j.rewritten)
		unrepaired = len(j.stale) > 0
	}
	if j.linkNow(ctx) == "" { // otherwise the copy of another cluster's topic takes its place
		compare()
	}
	if len(records) > 0 || unrepaired {
		term, err := r.fence(ctx, state.Leader{})
		if err != nil {
			return fmt.Errorf("beginning a term in the new topic: %w", err)
		}
		compare() // with all that earlier terms have written
		for i := range records {
			records[i].Leader = term
		}
	}
	if err := j.appendAll(ctx, records, restoreBatch); err != nil {
		return fmt.Errorf("writing back the schemas of the deleted topic: %w", err)
	}
	for _, v := range displaced {
		// Verdict: elsewhere: Another client has written, deleted or recreated what the registry stores.
		j.log.Error("a schema could not be restored after the schemas topic was deleted and recreated, because another schema now has "+
			"its id or version. If the schema is still needed, register it again with the text in this log line",
			"subject", v.Subject, "version", v.Version, "id", v.ID, "schema", v.Text)
	}
	j.mu.Lock()
	if j.machine == machine { // or the topic was replaced once more
		j.rewritten = nil
		j.snapshot.Store(machine.Snapshot())
	}
	j.mu.Unlock()
	// Verdict: elsewhere: Another client has written, deleted or recreated what the registry stores.
	j.log.Warn("the schemas topic was deleted and recreated. The registry now uses the new topic, and has written back any of its "+
		"in-memory schemas that it could restore", "topic", j.topic, "records written back", len(records))
	if _, err := prepare(ctx, &r.cfg); err != nil {
		// Verdict: elsewhere: Another client has written, deleted or recreated what the registry stores.
		j.log.Error("the recreated schemas topic failed the registry's startup check, so the next start of the registry may fail; see "+
			"the error, and check the topic's configuration",
			"topic", j.topic, "err", err)
	}
	return nil
}

// appendAll writes records in batches of a size, or one by one if the topic's max.message.bytes refuses a batch.
func (j *journal) appendAll(ctx context.Context, records []state.Record, size int) error {
	for batch := range slices.Chunk(records, size) {
		err := j.append(ctx, batch)
		if errors.Is(err, kerr.MessageTooLarge) && size > 1 {
			err = j.appendAll(ctx, batch, 1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
