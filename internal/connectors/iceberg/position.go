package iceberg

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// errMoved says that the task has dropped its rows, and reads the offsets of the tables again.
var errMoved = errors.New("the offsets of a table are not those that the task has read, so it rewinds")

// routedTables has the name of each table that a route field has named, as a subject. A task must know them before it meets their
// records, to rewind for one that is behind the consumer group.
var routedTables = connect.Facts[bool]{Kind: "routed table"}

// knownTables returns the names of the connector's tables. They need not exist.
func knownTables(ctx context.Context, c connect.Config) ([]string, error) {
	if !dynamic.Get(c) {
		return Tables.Get(c), nil
	}
	all, err := routedTables.All(ctx)
	return slices.Sorted(maps.Keys(all)), connect.Retry(err)
}

func streamOf(c connect.Config, name string) table.Stream {
	return table.Stream{Writer: c.Name(), Branch: ofTable(c, name, "commit-branch", branch.Get(c))}
}

// startOver drops all rows that are not committed.
func (s *sink) startOver(ctx context.Context) {
	s.files.drop(ctx)
	s.positioned, s.uncommitted = false, 0
}

// position reads the offsets of the tables, and moves each partition to the first record that one of them may lack.
func (s *sink) position(ctx context.Context) error {
	if s.positioned || len(s.parts) == 0 {
		return nil
	}
	names, err := knownTables(ctx, s.config)
	if err != nil {
		return err
	}
	for _, name := range names {
		if s.targets[name] == nil {
			s.targets[name] = &target{name: name, stream: streamOf(s.config, name)}
		}
	}
	err = parallel.Each(ctx, s.sortedTargets(), parallel.Requests, func(ctx context.Context, t *target) error { return t.load(ctx, s.catalog) })
	if err != nil {
		return err
	}
	logs, err := s.t.Logs(ctx, slices.Collect(maps.Keys(s.parts))) // after the tables, so that no table is ahead of a log
	if err != nil {
		return err
	}
	for _, t := range s.targets {
		if err := s.checkApache(t); err != nil {
			return err
		}
	}
	for tp, p := range s.parts {
		s.place(p, logs[tp])
	}
	s.positioned = true
	s.report()
	return nil
}

func (s *sink) sortedTargets() []*target {
	return slices.SortedFunc(maps.Values(s.targets), func(a, b *target) int { return strings.Compare(a.name, b.name) })
}

// place rewinds or pauses one partition.
func (s *sink) place(p *part, log connect.PartitionLog) {
	if p.topicID == "" {
		p.topicID = log.TopicID
	} else if p.topicID != log.TopicID { // the topic is deleted, and the task has its last records
		log.Start, log.End = unknown, unknown
	}
	lowest, complete := int64(unknown), !dynamic.Get(s.config)
	for _, t := range s.sortedTargets() {
		if p.problem == "" {
			p.problem = s.problemOf(t, p, log.End)
		}
		if next := t.next(p.tp); next == table.NoOffset {
			complete = false
		} else if lowest == unknown || next < lowest {
			lowest = next
		}
	}
	idle := p.last.IsZero() && p.next != unknown // all that was taken is committed
	switch {
	case p.problem != "":
		p.next, p.last = unknown, connect.Mark{}
		s.t.Pause(p.tp)
	case idle && (lowest == unknown || lowest >= p.next):
	case complete && lowest > max(log.Start, 0) && log.Start != unknown:
		p.rewind(s.t, lowest-1) // that record is left out and reported as done, which moves the offset of the consumer group to the table's
	case complete:
		p.rewind(s.t, lowest)
	case s.beginsAtStart():
		p.rewind(s.t, max(log.Start, 0))
	case p.resume != unknown:
		p.rewind(s.t, p.resume)
		fallthrough
	default:
		p.lowest = lowest
	}
}

// beginsAtStart reports whether a partition without an offset in the table is read from its start. The consumer group may be ahead,
// because it has filled a table that was dropped since, or one with another name.
func (s *sink) beginsAtStart() bool {
	reset, _ := s.config.Lookup("consumer.override.auto.offset.reset")
	if len(s.router.tables) != 1 || s.router.field != nil || takeover.Get(s.config) || reset != "" && !strings.EqualFold(reset, "earliest") {
		return false
	}
	t := s.targets[s.router.tables[0]].table
	return t == nil || t.CreatedByUs()
}

// problemOf says why a table must not get the records of a partition, or returns "".
func (s *sink) problemOf(t *target, p *part, end int64) string {
	topic := p.tp.Topic
	if id := t.offsets[topic].ID; id != "" && p.topicID != "" && id != p.topicID {
		return fmt.Sprintf("The topic %s is paused, because the table %s has the offsets of another topic with that name, which was deleted or "+
			"is in another cluster. To append this topic too, give it to a connector with a new name. Or write it to a new table.", topic, t.name)
	}
	if next := t.next(p.tp); end != unknown && next > end {
		text := fmt.Sprintf("The table %s has the partition %s up to the offset %d, but its log has ended at %d, as after an unclean election. "+
			"The table would leave out the new records between the two, so write the topic to a new table.", t.name, p.tp, next, end)
		// Verdict: stops: The partition is paused. The finding outlasts the moment at which the log has grown past the table.
		s.t.ReportLoss(connect.Loss{Subject: t.name, Cause: "truncated " + p.tp.String(), Text: text})
		return text
	}
	if t.table == nil || t.offsets[topic].Next != nil || takeover.Get(s.config) {
		return ""
	}
	writers := t.table.Writers()
	for _, writer := range slices.Sorted(maps.Keys(writers)) {
		if other, has := writers[writer][topic]; has && other.ID == p.topicID && writer != t.stream.Writer {
			return fmt.Sprintf("The topic %s is paused, because the connector %s has written it to the table %s, which would get its records "+
				"twice. Give this connector that name to continue, or set %s=true to write them all the same.", topic, writer, t.name, takeover.Info().Name)
		}
	}
	return ""
}

// checkApache refuses a table that only Apache's sink has written. Its snapshots have offsets of the control topic, and none of the
// records, so they cannot show whether the table has all that the consumer group has passed.
func (s *sink) checkApache(t *target) error {
	if t.table == nil || len(t.offsets) > 0 || takeover.Get(s.config) {
		return nil
	}
	if _, written := t.table.ApacheOffsets(t.stream.Branch); !written {
		return nil
	}
	return fmt.Errorf("the table %s was written by Apache's sink, which may have files that it has not committed yet. Pause that connector on its "+
		"Java worker, wait for two of its commit intervals, and stop it. Then set %s=true here, with the same name of the connector",
		t.name, takeover.Info().Name)
}

// targetOf returns a table of the connector, or one that a route field names.
func (s *sink) targetOf(ctx context.Context, name string) (*target, error) {
	if t := s.targets[name]; t != nil {
		return t, nil
	}
	t := &target{name: name, stream: streamOf(s.config, name)}
	if err := routedTables.Store(ctx, name, true); err != nil {
		return nil, connect.Retry(err)
	}
	if err := s.loadLate(ctx, t); err != nil {
		return nil, err
	}
	s.targets[name] = t
	return t, nil
}

// loadLate loads a table that position has not seen. The task has no rows for it.
func (s *sink) loadLate(ctx context.Context, t *target) error {
	err := t.load(ctx, s.catalog)
	if err == nil {
		err = s.checkApache(t)
	}
	for _, p := range s.parts {
		if err == nil && p.problem == "" && s.problemOf(t, p, unknown) != "" {
			err = errMoved
		}
	}
	if err != nil {
		s.startOver(ctx)
	}
	return err
}

// followTopics notices a topic that was deleted and created again. The table gets the last records of the old one first.
func (s *sink) followTopics(ctx context.Context, records []connect.SinkRecord) error {
	for i := range records {
		m := records[i].Mark
		tp := m.TopicPartition()
		if i > 0 && records[i-1].Mark.TopicPartition() == tp {
			continue
		}
		if id := m.TopicID(); s.parts[tp] == nil || id != "" && id != s.parts[tp].topicID {
			if err := s.commit(ctx, true); err != nil {
				return err
			}
			s.parts[tp] = newPart(tp)
			s.parts[tp].topicID, s.positioned = id, false
		}
	}
	return nil
}
