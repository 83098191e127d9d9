package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// This file implements MirrorCheckpointConnector, which lets consumer groups resume in the target after a failover. Its tasks translate the
// committed offsets of groups, write them as checkpoints, and commit them in the target.

// checkpoints is the connector that translates the offsets of groups.
func (cs *Connectors) checkpoints() connect.Source {
	return connect.Source{
		Class: "org.apache.kafka.connect.mirror.MirrorCheckpointConnector", Version: version, Doc: "Translates consumer group offsets for the " +
			"target cluster.",
		Config: checkpointKeys, Validate: validate, Plan: cs.planCheckpoints, Open: cs.openCheckpoints, NoBoundaries: true,
		Watch:        cs.watchGroups,
		CheckOffsets: checkZeroOffsets, ExactlyOnce: func(connect.Config) bool { return true },
	}
}

// watchGroups looks for new groups, and replicates the configurations of groups, until ctx ends.
func (cs *Connectors) watchGroups(ctx context.Context, c connect.Config, replan func()) error {
	if !keyEnabled.Get(c) {
		return nil
	}
	s, err := cs.open(c)
	if err != nil {
		return err
	}
	defer s.Close()
	concurrently(
		func() { s.maintainGroupConfigs(ctx) },
		func() {
			for keyRefreshGroups.Get(c) && ctx.Err() == nil {
				replan()
				_ = retry.Sleep(ctx, time.Duration(keyGroupsEvery.Get(c))*time.Second) // the loop checks ctx
			}
		},
	)
	return nil
}

// checkZeroOffsets validates a request to alter the connector's source offsets. The connector keeps no position, so only 0 is valid.
func checkZeroOffsets(_ connect.Config, at map[*connect.Partition]connect.Fields) error {
	for _, position := range at {
		if position != nil && (position["offset"] == nil || position.Int("offset") != 0) {
			return errors.New("the offset of this connector is always 0")
		}
	}
	return nil
}

// planCheckpoints creates the checkpoints topic, and distributes the groups that have offsets in replicated topics.
func (cs *Connectors) planCheckpoints(ctx context.Context, c connect.Config, maxTasks int) ([]connect.Config, error) {
	if !keyEnabled.Get(c) || !keyCheckpoints.Get(c) && !keySyncGroupOffsets.Get(c) {
		return nil, nil
	}
	s, err := cs.open(c)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(c))
	defer cancel()
	if err := ensureCompacted(ctx, s.target.admin, s.policy.checkpoints(s.Source), keyCheckpointReplicas, c); err != nil {
		return nil, err
	}
	positions, err := s.sourcePositions(ctx, nil)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, p := range positions {
		names = append(names, escapeComma.Replace(p.group))
	}
	return distribute(c, keyAssignedGroups, slices.Compact(names), maxTasks), nil
}

// A task's groups are stored as a comma-separated list, so commas in their names are escaped.
var (
	escapeComma   = strings.NewReplacer("%", "%25", ",", "%2C")
	unescapeComma = strings.NewReplacer("%25", "%", "%2C", ",")
)

// checkpointTask is a task of the checkpoint connector.
type checkpointTask struct {
	*connectorTranslator
	groups  *groupSync
	t       *connect.SourceContext
	metrics *flowMetrics

	emit, commit time.Time              // when the checkpoints and the offset commits are next due
	positions    []connect.SourceRecord // new Connect source offsets for earlier checkpoints with an old topic id, or none
}

// openCheckpoints opens a task for the groups that planCheckpoints has assigned to it.
func (cs *Connectors) openCheckpoints(ctx context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
	groups := []string{}
	for _, name := range splitList(keyAssignedGroups.Get(c)) {
		groups = append(groups, unescapeComma.Replace(name))
	}
	s, err := cs.open(c)
	if err != nil {
		return nil, err
	}
	of, err := s.newConnectorTranslator(ctx, groups)
	if err != nil {
		s.Close()
		return nil, err
	}
	task := &checkpointTask{connectorTranslator: of, groups: s.groupSync(of, s.String()), t: t, metrics: &cs.metrics}
	task.groups.groups, task.groups.task = groups, int32(t.Task)
	if err := task.restore(ctx); err != nil {
		s.Close()
		return nil, connect.Retry(err)
	}
	return task, nil
}

func (t *checkpointTask) Close() error {
	t.groups.store.Close()
	t.session.Close()
	return nil
}

// restore finds the target topics that were recreated while the connector was stopped. It can tell because the Connect source offset of
// each checkpoint has the id of the checkpoint's topic.
func (t *checkpointTask) restore(ctx context.Context) error {
	if _, err := t.refreshTopics(ctx); err != nil {
		return err
	}
	gone := map[string]bool{}
	for key := range t.last {
		id := t.t.Partition(key.Fields()).Stored().Text("topicID")
		if now := offsetmap.IDText(t.ids[key.Topic]); now != "" && id != now {
			gone[key.Topic] = gone[key.Topic] || id != ""
			t.positions = append(t.positions, t.position(key))
		}
	}
	for topic, ok := range gone {
		if ok {
			t.forget(topic)
		}
	}
	return nil
}

// position returns a record without content that carries the Connect source offset of a checkpoint.
func (t *checkpointTask) position(key offsetmap.CheckpointKey) connect.SourceRecord {
	at := connect.Fields{"offset": int64(0)}
	if id := offsetmap.IDText(t.ids[key.Topic]); id != "" {
		at["topicID"] = id
	}
	return connect.SourceRecord{From: t.t.Partition(key.Fields()), At: at}
}

// Poll waits until a sync pass is due, runs it, and returns the checkpoints that have changed.
func (t *checkpointTask) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	next := t.emit
	if keySyncGroupOffsets.Get(t.session.config) && t.commit.Before(next) {
		next = t.commit
	}
	select {
	case <-time.After(time.Until(next)):
	case <-ctx.Done():
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(t.session.config))
	defer cancel()
	now := time.Now()
	commit := keySyncGroupOffsets.Get(t.session.config) && !now.Before(t.commit)
	switch positions, err := t.groups.syncOnce(ctx, commit); {
	case err != nil && (len(positions) == 0 || errors.Is(err, context.Canceled)):
		return nil, connect.Retry(err)
	case err != nil:
		t.t.Retrying(fmt.Errorf("committing the offsets of groups in %s: %w", t.session.Target, err))
		t.t.Event("offsets of groups were not committed; the next try comes soon", "error", err)
	case commit || !keySyncGroupOffsets.Get(t.session.config):
		t.t.Retrying(nil)
	}
	if commit {
		t.commit = now.Add(time.Duration(keyOffsetsEvery.Get(t.session.config)) * time.Second)
	}
	if !now.Before(t.emit) {
		t.emit = now.Add(time.Duration(keyCheckpointsEvery.Get(t.session.config)) * time.Second)
	}
	if !keyCheckpoints.Get(t.session.config) {
		return nil, nil
	}
	var records []connect.SourceRecord
	topic := t.session.policy.checkpoints(t.session.Source)
	for _, key := range slices.SortedFunc(maps.Keys(t.changed), offsetmap.CheckpointKey.Compare) {
		if p, valid := t.last[key]; valid {
			record := t.position(key)
			record.Record = connectRecord(p.Record(topic), topic)
			record.Time = time.Now()
			records = append(records, record)
		}
	}
	clear(t.changed)
	records, t.positions = append(records, t.positions...), nil
	return records, nil
}

// Delivered records the latency of the checkpoints that the target has acknowledged.
func (t *checkpointTask) Delivered(_ context.Context, done []connect.Delivery) error {
	for _, delivery := range done {
		if p, err := offsetmap.DecodeCheckpoint(delivery.Record.Key.Bytes(), delivery.Record.Value.Bytes()); err == nil && !delivery.Dropped {
			t.metrics.checkpointed(t.session.Flow, p, time.Now(), delivery.Record.Time)
		}
	}
	return nil
}
