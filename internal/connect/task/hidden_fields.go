package task

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/routing"
)

// hiddenFields has the fields that a sink's settings mask or exclude by name.
type hiddenFields struct {
	names []string // each is FIELD or TOPIC:FIELD
	step  Step     // zero for field.exclude.list
}

// list returns the entries of a setting.
func (s *Spec) list(key string) []string {
	text, _ := s.Config.Lookup(key)
	return routing.List(text)
}

// ownList returns no entries if the sink's class does not have the setting, which then has no effect.
func (s *Sink) ownList(key string) []string {
	for _, setting := range s.Class.Config {
		if setting.Info().Name == key {
			return s.list(key)
		}
	}
	return nil
}

// hiddenFields returns the fields that the sink masks or excludes. It returns nil if an include list keeps new fields out of all topics.
func (s *Sink) hiddenFields() (all []hiddenFields) {
	included := strings.Join(append(s.ownList("field.include.list"), s.ownList("fields.whitelist")...), ",")
	if included != "" && !strings.Contains(included, ":") {
		return nil
	}
	if names := s.ownList("field.exclude.list"); names != nil {
		all = append(all, hiddenFields{names: names})
	}
	for _, step := range s.Steps {
		if names := s.hiddenBy(step); len(names) > 0 {
			all = append(all, hiddenFields{names, step})
		}
	}
	return all
}

// hiddenBy returns the fields that a transform masks or removes.
func (s *Spec) hiddenBy(step Step) []string {
	if !strings.Contains(step.Class, "MaskField") && !strings.Contains(step.Class, "ReplaceField") {
		return nil
	}
	prefix := "transforms." + step.Name + "."
	return slices.Concat(s.list(prefix+"fields"), s.list(prefix+"exclude"), s.list(prefix+"blacklist"))
}

// hiddenIn returns the names of the hidden fields whose settings apply to a record. A predicate sees the result of the transforms before it, so
// those transforms run again, on a copy. The record has already passed them once.
func (r *sink) hiddenIn(record connect.Record) (names []string) {
	conditional := 0
	for _, h := range r.hidden {
		if h.step.If == nil {
			names = append(names, h.names...)
		} else {
			conditional++
		}
	}
	for _, step := range r.Steps {
		applies := step.If == nil || step.If(&record) != step.Negate
		if at := slices.IndexFunc(r.hidden, func(h hiddenFields) bool { return h.step.Name == step.Name }); at >= 0 && step.If != nil {
			conditional--
			if applies {
				names = append(names, r.hidden[at].names...)
			}
		}
		if conditional == 0 {
			break
		}
		if applies {
			_, _ = step.Apply.Apply(&record)
		}
	}
	return names
}

// namesField reports whether a list of FIELD and TOPIC:FIELD has a field. The topic is the one that the task sees.
func namesField(list []string, topic, field string) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		of, name, _ := strings.Cut(entry, ":")
		return entry == field || (name == field && topic == of)
	})
}

// confirms reports whether a transform renames a column to itself, which is how a user says that it may be written.
// Its predicate limits the confirmation, because another table may rename a hidden column to the same name.
func (s *Spec) confirms(transformed *connect.Record, name string) bool {
	return slices.ContainsFunc(s.Steps, func(step Step) bool {
		return slices.Contains(s.list("transforms."+step.Name+".renames"), name+":"+name) &&
			(step.If == nil || step.If(transformed) != step.Negate)
	})
}

// ignores reports whether field.include.list keeps a column out of a record's topic. It does not apply to keys.
func (s *Sink) ignores(transformed *connect.Record, name string) bool {
	included := s.ownList("field.include.list")
	applies := slices.ContainsFunc(included, func(entry string) bool {
		of, _, qualified := strings.Cut(entry, ":")
		return !qualified || of == transformed.Topic
	})
	return applies && !namesField(included, transformed.Topic, name) && !mentions(transformed.Key.Schema, name)
}

// leavesOut reports whether a list of included fields has removed a column. Other transforms may only have changed its name.
func (s *Spec) leavesOut(transformed *connect.Record, name string) bool {
	described := transformed.Value.Schema != nil || transformed.Value.IsNull()
	return described && !mentions(transformed.Value.Schema, name) && !mentions(transformed.Key.Schema, name) &&
		slices.ContainsFunc(s.Steps, s.includesFields)
}

// leavesOutOfMap is leavesOut for a record that has never had a schema.
func (s *Spec) leavesOutOfMap(transformed *connect.Record, name string) bool {
	return !mapMentions(transformed.Value.Value, name) && !mapMentions(transformed.Key.Value, name) &&
		slices.ContainsFunc(s.Steps, s.includesFields)
}

func (s *Spec) includesFields(step Step) bool {
	include, _ := s.Config.Lookup("transforms." + step.Name + ".include")
	whitelist, _ := s.Config.Lookup("transforms." + step.Name + ".whitelist")
	return strings.HasSuffix(step.Class, "ReplaceField$Value") && cmp.Or(include, whitelist) != ""
}

// mentions reports whether a field at any depth has a name, perhaps after a prefix of Flatten.
func mentions(s *connect.Schema, name string) bool {
	return s != nil && slices.ContainsFunc(s.Fields(), func(f connect.Field) bool {
		return strings.HasSuffix(f.Name, name) || mentions(f.Schema, name)
	})
}

// mapMentions is mentions for a value without a schema.
func mapMentions(v connect.Value, name string) bool {
	return slices.ContainsFunc(v.Entries(), func(e connect.Entry) bool {
		return strings.HasSuffix(e.Key.Str(), name) || mapMentions(e.Value, name)
	})
}
