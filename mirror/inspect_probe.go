package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// A command such as `mirror status` runs in another process than the mirror, and must find out whether a flow is really copying. This file
// looks for failed tasks in Connect's status topic. It then waits briefly to see whether the partitions that lag advance.

// probeTimeout is how long a running flow may take to copy a waiting record.
const probeTimeout = 15 * time.Second

// checkSettings looks for a value that a connector refuses. The worker then never creates that connector, so no task fails.
func (s *session) checkSettings(context.Context) error {
	if s.provenance { // the copier and the comparisons both use the default instead
		return nil
	}
	if _, err := allKeys.Parse(s.config.Map()); err != nil {
		cause, _, _ := strings.Cut(err.Error(), "\n")
		return fmt.Errorf("%w: a connector cannot start until you correct the file and restart the mirror: %s", ErrStalled, cause)
	}
	return nil
}

// checkTasks looks for a failed connector or task in the status topic of the flow's workers.
func (s *session) checkTasks(ctx context.Context) error {
	if s.provenance {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	statuses, err := s.target.table(ctx, s.layout.worker(s.Source, s.Target)["status.storage.topic"])
	for _, key := range slices.Sorted(maps.Keys(statuses)) {
		var status struct{ State, Trace string }
		needed := !strings.Contains(key, "MirrorHeartbeatConnector")
		if needed && json.Unmarshal(statuses[key], &status) == nil && status.State == "FAILED" {
			cause, _, _ := strings.Cut(status.Trace, "\n")
			kind, name, _ := strings.Cut(strings.TrimPrefix(key, "status-"), "-")
			return fmt.Errorf("%w: the %s %s has failed: %s", ErrStalled, kind, name, cause)
		}
	}
	if isRefusal(err) { // a user who may only monitor the mirror still detects a stall by the positions
		return nil
	}
	return err
}

// inBacklog reports whether the flow is working through a backlog: a partition has advanced since the status was measured, but has not
// reached the end offset of that measurement. now has the current positions.
func (s Status) inBacklog(now map[nextRecord]bool) bool {
	advanced := maps.Clone(now)
	for _, w := range s.nextRecords {
		delete(advanced, w)
	}
	for w := range advanced {
		if w.offset < s.ends[w.Topic][w.Partition].Offset {
			return true
		}
	}
	return false
}

// awaitProgress waits until each partition that lagged in measured has advanced, and returns ErrStalled, or the client quota
// that slows the flow, if that takes too long. It returns nil if the lag is younger than storeDelay, or if the flow is working through a
// backlog when the time is up. It compares positions, because old timestamps do not distinguish a stall from a backlog.
func (s *session) awaitProgress(ctx context.Context, measured Status) error {
	delay := measured.storeDelay()
	if measured.Behind > 0 && measured.Behind < delay {
		return nil
	}
	waiting := slices.Clone(measured.nextRecords)
	limit := delay + probeTimeout
	deadline := time.Now().Add(limit)
	for backoff := retry.Between(250*time.Millisecond, 3*time.Second); len(waiting) > 0; {
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: no progress for %s in %s, such as %s at offset %d", cmp.Or(s.throttled(), ErrStalled), limit,
				amount.Of(int64(len(waiting)), "partition"), waiting[0].TopicPartition, waiting[0].offset)
		}
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
		still, err := s.nextRecords(ctx)
		if err != nil {
			return err
		}
		if time.Now().After(deadline) && measured.inBacklog(still) { // the watchdog notices if a partition's turn never comes
			return nil
		}
		waiting = slices.DeleteFunc(waiting, func(w nextRecord) bool { return !still[w] })
	}
	return nil
}

// nextRecords returns the record that the flow copies next in each partition that lags.
func (s *session) nextRecords(ctx context.Context) (map[nextRecord]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var now Status
	err := s.measure(ctx, &now, func(nextRecord) bool { return false })
	all := make(map[nextRecord]bool, len(now.nextRecords))
	for _, w := range now.nextRecords {
		all[w] = true
	}
	return all, err
}

// storeDelay returns how long a record may still count as lag after the flow has handled it. The offset index shows progress promptly, but
// it lacks the records that handlers or transforms drop, and MirrorMaker 2 writes no index. Progress then shows only when Connect flushes
// its source offsets.
func (s Status) storeDelay() time.Duration {
	if s.provenance || s.indexed && keyOffsetIndex.Get(s.config) && s.handler == nil && len(s.transforms()) == 0 {
		return 0
	}
	return flushInterval(s.layout.worker(s.Source, s.Target)["offset.flush.interval.ms"])
}
