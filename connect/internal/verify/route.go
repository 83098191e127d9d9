package verify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/capture"
	"github.com/millrace-io/millrace/connect/internal/envelope"
	"github.com/millrace-io/millrace/connect/internal/jdbc"
	"github.com/millrace-io/millrace/connect/internal/plugin"
	"github.com/millrace-io/millrace/internal/client/rowdiff"
)

// route is the way of a table's rows.
type route struct {
	rowdiff.Table
	sample connect.Record // as the sink gets it
}

// transform applies a chain. It takes only transforms whose result depends on nothing but the row, and that keep its key.
func transform(chain []plugin.Step, r *connect.Record) error {
	for _, step := range chain {
		if step.If != nil && step.If(r) == step.Negate {
			continue
		}
		allowed := []string{"RegexRouter", "ReadToInsertEvent", "ExtractNewRecordState", "ReplaceField$Value", "MaskField$Value", "Cast$Value"}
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
	if err := transform(s.SourceChain, &r.sample); err != nil {
		return r, err
	}
	r.Name, r.Topic = table, r.sample.Topic
	original := r.sample
	refusal := transform(s.SinkChain, &r.sample)
	r.Target, err = s.auditor.Target(r.sample)
	if refusal = cmp.Or(refusal, err, s.checkSettings(table), s.CheckWithheld(s.ctx, original, r.sample)); refusal != nil {
		r.Refusal = refusal.Error()
	}
	return r, nil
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
	feeds := s.otherFeeds()
	for _, r := range routes {
		if named, _ := wanted.Match(r.Name); !named && len(wanted) > 0 {
			continue
		}
		if _, err := s.reader.Read(r.Name, nil, nil, 1); err != nil {
			r.Refusal = err.Error()
		} else if r.Omitted, err = s.reader.Omitted(r.Name); err != nil {
			return out, err
		}
		if writers[strings.ToLower(r.Target)] > 1 || slices.ContainsFunc(foreign, func(topic string) bool { return s.reaches(topic, r) }) {
			r.KeepsExtra = "other tables or topics may write to the same table"
		}
		r.KeepsExtra = cmp.Or(s.keepsDeleted(), r.KeepsExtra)
		if r.KeepsExtra == "" {
			r.KeepsExtra = jdbc.FindOtherWriter(s.ctx, feeds, s.SinkName, r.Topic, r.Target).Reason
		}
		out.Tables = append(out.Tables, r.Table)
	}
	return out, nil
}

// otherFeeds returns the JDBC sinks without the topics of this one, which plan follows with real records.
func (s *session) otherFeeds() []jdbc.Feed {
	feeds := s.Feeds(s.ctx)
	for _, f := range feeds {
		if f.Connector == s.SinkName {
			clear(f.Routes)
		}
	}
	return feeds
}

// reaches reports whether the records of another topic can go to the target of a route.
func (s *session) reaches(topic string, r route) bool {
	r.sample.Topic = topic
	err := transform(s.SinkChain, &r.sample)
	target, _ := s.auditor.Target(r.sample)
	return err != nil || strings.EqualFold(target, r.Target)
}

// keepsDeleted returns the setting with which the sink keeps deleted rows on purpose, or "".
func (s *session) keepsDeleted() string {
	if !s.auditor.Deletes() {
		return "the sink has delete.enabled=false"
	}
	if skipped, _ := s.Source.Lookup("skipped.operations"); strings.Contains(skipped, "d") {
		return "skipped.operations of the source has d"
	}
	for _, c := range []connect.Config{s.Source, s.Pipeline.Sink} {
		for key, value := range c.Under("transforms.") {
			if strings.HasSuffix(key, ".handling.mode") && (strings.EqualFold(value, "rewrite") || strings.EqualFold(value, "drop")) {
				return "transforms." + key + " is " + value
			}
		}
	}
	return ""
}
