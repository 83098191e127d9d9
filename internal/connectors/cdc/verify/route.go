package verify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// route describes how the rows of a source table reach the sink's table.
type route struct {
	rowdiff.Table
	read   connect.Record // a sample, as the source reads it
	sample connect.Record // as the sink gets it
}

// transform applies a chain of transforms. It accepts only transforms whose result depends on nothing but the row, and that keep the row's key.
func transform(chain []plugin.Step, r *connect.Record) error {
	for _, step := range chain {
		if step.If != nil && step.If(r) == step.Negate {
			continue
		}
		allowed := []string{"RegexRouter", "ReadToInsertEvent", "ExtractNewRecordState", "ReplaceField$Value", "MaskField$Value", "Cast$Value",
			"ByLogicalTableRouter", "ToLogicalTopicRouter"}
		if !slices.Contains(allowed, step.Class[strings.LastIndexByte(step.Class, '.')+1:]) {
			return Refusal(fmt.Sprintf("the transform %s is none of %s", step.Name, strings.Join(allowed, ", ")))
		}
		if _, err := step.Apply.Apply(r); err != nil {
			return fmt.Errorf("the transform %s: %w", step.Name, err)
		}
	}
	return nil
}

func (s *session) routeOf(table string) (r route, err error) {
	if r.sample, err = s.reader.Sample(table); err != nil {
		return r, err
	}
	r.read = r.sample
	if err := transform(s.SourceChain, &r.sample); err != nil {
		return r, err
	}
	r.Name, r.Topic = table, r.sample.Topic
	original := r.sample
	refusal := transform(s.SinkChain, &r.sample)
	r.Target, err = s.auditor.Target(r.sample)
	if refusal == nil && len(r.sample.Key.StructFields()) != len(r.read.Key.StructFields()) {
		refusal = Refusal("a transform adds a field to the key, as ByLogicalTableRouter does without key.enforce.uniqueness=false")
	}
	if refusal = cmp.Or(refusal, err, s.checkSettings(table), s.checkRestrictions(r), s.CheckWithheld(s.ctx, original, r.sample)); refusal != nil {
		r.Refusal = refusal.Error()
	}
	return r, nil
}

// checkRestrictions keeps a repair from writing a table that may have rows which the source has excluded or masked (a held table), or a column
// that the sink hides only by its former name.
func (s *session) checkRestrictions(r route) error {
	offset := s.sourceOffset()
	if offset == nil {
		return nil
	}
	found, err := s.reader.Restrictions(offset, r.Name)
	if found.Held {
		return Refusal("the table is held, because it may have rows that the source's settings have excluded or masked under another name. " +
			"If they may be published, run `millrace capture copy`")
	}
	for _, e := range found.Exposures {
		if s.Hiding(r.read.Topic).Exposes(e) {
			return Refusal("the table " + e.Describe() + ". If the column is a secret, add its new name to the sink's setting. " +
				"Then run `millrace capture copy`")
		}
	}
	return err
}

// checkSettings refuses the settings with which the sink is not meant to equal the table.
func (s *session) checkSettings(table string) error {
	if capture.OverrideOf(s.Source, table) != "" {
		return Refusal("snapshot.select.statement.overrides has a query for it")
	}
	for _, c := range []connect.Config{s.Source, s.Pipeline.Sink} {
		for key, value := range c.Under("transforms.") {
			if strings.HasSuffix(key, ".add.fields") && value != "" {
				return Refusal("transforms." + key + " adds fields that the table does not have")
			}
		}
	}
	return nil
}

// plan lists the tables. It follows all topics of the sink, since the rows of another table in the same target must not count as extra.
func (s *session) plan() (out rowdiff.Response, _ error) {
	wanted, err := envelope.ParsePatterns(s.Table)
	if err != nil {
		return out, Refusal(err.Error())
	}
	foreign, err := s.Kafka.Topics(s.ctx)
	if err != nil {
		return out, err
	}
	var routes []route
	writers := map[string]int{}
	for _, table := range s.reader.Tables() {
		r, err := s.routeOf(table)
		if err != nil {
			return out, fmt.Errorf("%s: %w", table, err)
		}
		if s.Kafka.Consumes(r.Topic) {
			routes = append(routes, r)
			writers[strings.ToLower(r.Target)]++
			foreign = slices.DeleteFunc(foreign, func(topic string) bool { return topic == r.Topic })
		}
	}
	feeds := s.otherFeeds(foreign)
	for _, r := range routes {
		if named, _ := wanted.Match(r.Name); !named && len(wanted) > 0 {
			continue
		}
		if _, err := s.reader.Read(r.Name, nil, nil, 1); err != nil {
			r.Refusal = err.Error()
		} else if r.Refusal == "" {
			if err := s.findUncompared(&r); err != nil {
				r.Refusal = err.Error()
			}
		}
		r.KeepsExtra = s.keepsDeleted(r)
		if r.KeepsExtra == "" && writers[strings.ToLower(r.Target)] > 1 {
			r.KeepsExtra = "other tables or topics may write to the same table"
		}
		if r.KeepsExtra == "" {
			other := jdbc.FindOtherWriter(s.ctx, feeds, s.SinkName, r.Topic, r.Target)
			r.KeepsExtra = other.Reason
			r.MayBeShared = other.Reason != "" && !other.Certain
		}
		out.Tables = append(out.Tables, r.Table)
	}
	return out, nil
}

// findUncompared notes the columns whose values the records lack. A comparison of records cannot see that they differ.
func (s *session) findUncompared(r *route) (err error) {
	if r.Omitted, r.Withheld, err = s.reader.Omitted(r.Name); err != nil || len(r.Omitted) == 0 {
		return err
	}
	if err := s.auditor.Open(s.ctx, r.sample); err != nil {
		return err
	}
	r.Unfed = slices.DeleteFunc(slices.Clone(r.Omitted), func(column string) bool { return !s.auditor.Stores(column) })
	return nil
}

// otherFeeds returns the JDBC sinks. Of this one it keeps only the foreign topics that can have rows, because plan follows the topics of
// the captured tables with real records.
func (s *session) otherFeeds(foreign []string) []jdbc.Feed {
	feeds, notices := s.Feeds(s.ctx), s.reader.Frame().NoticeTopics()
	if !s.writesSchemaChanges() { // the topic of that name then belongs to someone else
		notices = slices.DeleteFunc(notices, func(topic string) bool { return topic == envelope.TopicPrefix.Get(s.Source) })
	}
	for _, f := range feeds {
		maps.DeleteFunc(f.Routes, func(topic, _ string) bool {
			return slices.Contains(notices, topic) || (f.Connector == s.SinkName && !slices.Contains(foreign, topic))
		})
	}
	return feeds
}

// keepsDeleted says why the sink keeps the deleted rows of a table on purpose, or returns "". It passes a deletion through the transforms,
// because their settings count only in combination, and only where their predicates hold.
func (s *session) keepsDeleted(r route) string {
	deletion := envelope.DeletionOf(s.Source, r.read)
	switch {
	case !s.auditor.Deletes():
		return "the sink has delete.enabled=false"
	case deletion == nil:
		return "skipped.operations of the source has d"
	case !slices.ContainsFunc(deletion, s.deletesRow):
		return "the transforms drop or rewrite deletions"
	}
	return ""
}

func (s *session) deletesRow(r connect.Record) bool {
	for _, step := range slices.Concat(s.SourceChain, s.SinkChain) {
		if step.If != nil && step.If(&r) == step.Negate {
			continue
		}
		if keep, err := step.Apply.Apply(&r); !keep || err != nil {
			return false
		}
	}
	return s.auditor.IsDeletion(r)
}
