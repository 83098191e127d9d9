package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// entityTags are tags of a part of a schema.
type entityTags struct {
	Entity struct {
		Path string `json:"entityPath"`
		Type string `json:"entityType"` // sr_record or sr_field
	} `json:"schemaEntity"`
	Tags []string `json:"tags"`
}

const recordEntity = "sr_record"

func (e entityTags) isRecord() bool { return strings.EqualFold(e.Entity.Type, recordEntity) }

// tagRequest asks for a new version that copies an existing one with other tags, metadata or rules.
type tagRequest struct {
	NewVersion    int              `json:"newVersion"`
	Add           []entityTags     `json:"tagsToAdd"`
	Remove        []entityTags     `json:"tagsToRemove"`
	Metadata      *format.Metadata `json:"metadata"`
	RuleSet       *format.RuleSet  `json:"ruleSet"`
	RulesToMerge  *format.RuleSet  `json:"rulesToMerge"`
	RulesToRemove []string         `json:"rulesToRemove"`
}

func (r *Registry) changeTags(c *call) (any, error) {
	var request tagRequest
	if err := json.Unmarshal(c.body, &request); err != nil {
		return nil, errUnprocessable.with("the request cannot be read: %v", err)
	}
	for _, rules := range []*format.RuleSet{request.RuleSet, request.RulesToMerge} {
		if err := rules.Check(); err != nil {
			return nil, errInvalidRuleSet.with("Invalid ruleset: %v", err)
		}
	}
	if request.RuleSet != nil && (request.RulesToMerge != nil || request.RulesToRemove != nil) {
		return nil, errInvalidRuleSet.with("Invalid ruleset: ruleSet is left out where rulesToMerge or rulesToRemove is given")
	}
	old, err := c.named(false)
	if err != nil {
		return nil, err
	}
	made, err := r.register(c, func(s *state.Snapshot) (decision, error) {
		schema, err := old.Schema, error(nil)
		if schema.Text, err = retagged(c.ctx, s, old.Subject, &old.Schema, request.Add, request.Remove); err != nil {
			return decision{}, err
		}
		if request.Metadata != nil {
			schema.Metadata = request.Metadata
		}
		if request.RuleSet != nil {
			schema.RuleSet = request.RuleSet
		}
		schema.RuleSet = without(mergeRuleSets(schema.RuleSet, request.RulesToMerge), request.RulesToRemove)
		return r.evaluate(c.ctx, s, old.Subject, schemaRequest{Schema: schema, Version: request.NewVersion}, false, false)
	})
	if err != nil {
		return nil, err
	}
	return responseOf(made), nil
}

// tagFields are the fields of a registration that change the inline tags of its schema.
type tagFields struct {
	Add       []entityTags `json:"schemaTagsToAdd,omitempty"`
	Remove    []entityTags `json:"schemaTagsToRemove,omitempty"`
	Propagate lenientBool  `json:"propagateSchemaTags,omitempty"` // the schema gets the tags of the subject's latest version
}

// lenientBool may be written in quotes, as Java's readers allow.
type lenientBool bool

func (b *lenientBool) UnmarshalJSON(text []byte) error {
	switch strings.ToLower(strings.Trim(string(text), `"`)) {
	case "true", "1":
		*b = true
	case "false", "0", "null", "":
		*b = false
	default:
		return fmt.Errorf("%.40s is neither true nor false", text)
	}
	return nil
}

// withTags returns a registration whose text has the tags that it requests. A request that cannot get them is refused, because a
// client's rule that selects fields by a tag, as for encryption, would skip those fields.
func (r *Registry) withTags(ctx context.Context, s *state.Snapshot, subject string, request schemaRequest) (schemaRequest, error) {
	if last := s.Latest(subject); last != nil && strings.TrimSpace(request.Text) == "" && changesTags(request.Add, request.Remove) {
		request.Text, request.Type, request.References = last.Text, last.Type, last.References // as populate would
	}
	request.Type = cmp.Or(request.Type, format.Avro)
	add := request.Add
	if request.Propagate {
		inherited, err := r.inheritedTags(ctx, s, subject, request.Schema)
		if err != nil {
			return request, err
		}
		add = slices.Concat(inherited, add)
	}
	var err error
	request.Text, err = retagged(ctx, s, subject, &request.Schema, add, request.Remove)
	return request, err
}

// inheritedTags returns the tags that propagateSchemaTags adds to a schema. An import, and a schema without a text of its own, get none.
func (r *Registry) inheritedTags(ctx context.Context, s *state.Snapshot, subject string, schema format.Schema) ([]entityTags, error) {
	last := s.Latest(subject)
	if last == nil || isImporting(s.ModeInScope(subject)) || strings.TrimSpace(schema.Text) == "" {
		return nil, nil
	}
	parsed, err := r.schemas.parse(s, subject, &last.Schema, parseOptions{})
	if err != nil {
		return nil, err
	}
	if previous, isAvro := parsed.(*avro.Schema); isAvro {
		var all []entityTags
		for _, tagged := range previous.Tagged() {
			e := entityTags{Tags: tagged.Tags}
			e.Entity.Path = tagged.Path
			if tagged.Record {
				e.Entity.Type = recordEntity
			}
			all = append(all, e)
		}
		return all, nil
	}
	if !hasTags(parsed) {
		return nil, nil
	}
	if same, err := r.lookUp(ctx, s, subject, schema, false, false, r.match); err != nil || same == last {
		return nil, err
	}
	return nil, errInvalidSchema.with("propagateSchemaTags is supported only for Avro, and version %d of subject %s has tags. "+
		"Write the tags into the new %s schema, and leave out propagateSchemaTags", last.Version, subject, last.Type)
}

// hasTags reports whether a Protobuf or JSON schema has inline tags.
func hasTags(parsed format.Parsed) bool {
	if file, isProtobuf := parsed.(*protobuf.Schema); isProtobuf {
		return file.HasTags()
	}
	return strings.Contains(parsed.Canonical(), `"confluent:tags":["`)
}

func changesTags(add, remove []entityTags) bool {
	return slices.ContainsFunc(slices.Concat(add, remove), func(e entityTags) bool { return len(e.Tags) > 0 })
}

// retagged returns the text of a schema with other tags in it.
func retagged(ctx context.Context, s *state.Snapshot, subject string, old *format.Schema, add, remove []entityTags) (string, error) {
	if !changesTags(add, remove) {
		return old.Text, nil
	}
	if old.Type != format.Avro {
		return "", errInvalidSchema.with("the tags within a %s schema are changed by registering its new text; "+
			"tagsToAdd, tagsToRemove, schemaTagsToAdd and schemaTagsToRemove are supported only for Avro", old.Type)
	}
	sources, err := sourcesOf(s, subject, old)
	if err != nil {
		return "", err
	}
	schema, err := avro.Parse(old.Text, sources, avro.Options{}) // a copy of its own, to change
	if err != nil {
		return "", errInvalidSchema.with("Invalid schema: %v", err)
	}
	for _, e := range add {
		if err := ended(ctx); err != nil {
			return "", err
		}
		if err := schema.Retag(e.Entity.Path, e.isRecord(), e.Tags, nil); err != nil {
			return "", errInvalidSchema.with("cannot add the tags %q: %v", e.Tags, err)
		}
	}
	for _, e := range remove {
		if err := ended(ctx); err != nil {
			return "", err
		}
		if err := schema.Retag(e.Entity.Path, e.isRecord(), nil, e.Tags); err != nil {
			return "", errInvalidSchema.with("cannot remove the tags %q: %v", e.Tags, err)
		}
	}
	return schema.Canonical(), nil
}

// without leaves out rules by their names.
func without(r *format.RuleSet, names []string) *format.RuleSet {
	if r == nil || len(names) == 0 {
		return r
	}
	left := func(rules []format.Rule) []format.Rule {
		return slices.DeleteFunc(slices.Clone(rules), func(rule format.Rule) bool { return slices.Contains(names, rule.Name) })
	}
	return &format.RuleSet{MigrationRules: left(r.MigrationRules), DomainRules: left(r.DomainRules), EncodingRules: left(r.EncodingRules), EnableAt: r.EnableAt}
}
