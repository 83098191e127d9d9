package registry

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// latest is the number that stands for the last version.
const latest = -1

// schemaRequest is the body of a request that contains a schema.
type schemaRequest struct {
	format.Schema
	ID      *int `json:"id,omitempty"`      // only in mode IMPORT
	Version int  `json:"version,omitempty"` // likewise; otherwise it must be the next one
	tagFields
}

// UnmarshalJSON takes numbers in quotes as well, as Java's readers do.
func (r *schemaRequest) UnmarshalJSON(text []byte) error {
	in := struct {
		*format.Schema
		*tagFields
		ID, Version json.Number
	}{Schema: &r.Schema, tagFields: &r.tagFields}
	if err := json.Unmarshal(text, &in); err != nil {
		return err
	}
	var err error
	if in.ID != "" {
		r.ID = new(int)
		*r.ID, err = strconv.Atoi(in.ID.String())
	}
	if err == nil && in.Version != "" {
		r.Version, err = strconv.Atoi(in.Version.String())
	}
	return err
}

// prepare parses a schema, and rewrites its text to the canonical or normalized form in which it is stored. fresh is true for a new schema,
// which may be validated more strictly.
func (r *Registry) prepare(s *state.Snapshot, subject string, schema *format.Schema, normalize, fresh bool) (format.Parsed, error) {
	if schema.Type == "" {
		schema.Type = format.Avro
	}
	if strings.TrimSpace(schema.Text) == "" {
		return nil, errInvalidSchema.with("Empty schema")
	}
	config := s.ConfigInScope(subject, "")
	parsed, err := r.schemas.parse(s, subject, schema, parseOptions{strict: fresh && (config.ValidateNewSchemas == nil || *config.ValidateNewSchemas)})
	if err != nil {
		return nil, err
	}
	if normalize || isTrue(config.Normalize) {
		schema.Text = parsed.Normal()
		schema.References = slices.Clone(schema.References)
		slices.SortFunc(schema.References, func(a, b format.Reference) int { return strings.Compare(a.Name, b.Name) })
		schema.References = slices.Compact(schema.References)
	} else {
		schema.Text = parsed.Canonical()
	}
	return parsed, nil
}

func isTrue(b *bool) bool { return b != nil && *b }

// pinned replaces "latest" in references with the current version. Otherwise the meaning of an id would change with the referenced
// subject, and existing records would be decoded with a schema that they were not written with.
func pinned(s *state.Snapshot, subject string, references []format.Reference) []format.Reference {
	references = slices.Clone(references)
	for i, r := range references {
		if r.Version != latest {
			continue
		}
		if v := s.Latest(state.ResolveReference(subject, r.Subject)); v != nil {
			references[i].Version = v.Version
		}
	}
	return references
}

// lookUp finds a version of a subject that has the schema, the last one first; nil for none.
func (r *Registry) lookUp(ctx context.Context, s *state.Snapshot, subject string, schema format.Schema, normalize, deleted bool, match matcher) (*state.Version, error) {
	parsed, err := r.prepare(s, subject, &schema, normalize, false)
	if err != nil {
		return nil, err
	}
	versions := slices.DeleteFunc(slices.Collect(s.Versions(subject)), func(v *state.Version) bool { return v.Deleted && !deleted })
	return match(ctx, s, versions, &schema, parsed), ended(ctx)
}

// decision is what becomes of a new schema of a subject.
type decision struct {
	version *state.Version
	known   bool // the version was there already; a new one has no id yet
	id      int  // that the request wants, -1 for none
	maxID   int  // of an import: the highest id that the registry of origin has assigned
}

// register has the leader decide on a new version of a subject. It returns the version, which may have been there already.
//
// The schema is evaluated by the goroutine of the request, since that may take seconds, and other changes wait for the writer. The
// writer then confirms that what the decision has read is still the same; otherwise the schema is evaluated again.
func (r *Registry) register(c *call, evaluate func(*state.Snapshot) (decision, error)) (*state.Version, error) {
	if err := r.mustLead(c); err != nil {
		return nil, err
	}
	for {
		s, reads := r.now().Watched()
		j, failure := evaluate(s)
		if err := ended(c.ctx); err != nil {
			return nil, err
		}
		err := r.change(c.ctx, func(now *state.Snapshot) ([]state.Record, error) {
			switch {
			case !reads.Same(now):
				return nil, errMoved
			case failure != nil || j.known:
				return nil, failure
			}
			var err error
			if j.version.ID, err = idFor(now, j.version, j.id); err != nil {
				return nil, err
			}
			return append(now.ReserveIDs(state.Context(j.version.Subject), j.maxID), recordsOf(now, j.version)...), nil
		})
		if errors.Is(err, errMoved) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if stored := r.now().Version(j.version.Subject, j.version.Version); stored != nil && stored.ID == j.version.ID {
			return stored, nil // which has its timestamp
		}
		return j.version, nil
	}
}

// ended returns the error for a request whose context has ended.
func ended(ctx context.Context) error {
	switch err := ctx.Err(); {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return errTimeout.with("the schema was not compared with the earlier ones in time")
	}
	return errTimeout.with("the client has closed the request")
}

func isImporting(mode string) bool { return mode == "IMPORT" || mode == "FORWARD" }

// evaluate decides what becomes of a schema. It reads only what a watched snapshot notes.
func (r *Registry) evaluate(ctx context.Context, s *state.Snapshot, subject string, request schemaRequest, normalize, force bool) (decision, error) {
	mode := s.ModeInScope(subject)
	importing := isImporting(mode)
	j := decision{id: -1}
	if request.ID != nil {
		j.id = *request.ID
	}
	switch {
	case mode == "READONLY" || mode == "READONLY_OVERRIDE":
		return j, readOnly(subject)
	case j.id >= 0 && !importing:
		return j, errNotPermitted.with("Subject %s is not in import mode", subject)
	case j.id < 0 && importing:
		return j, errNotPermitted.with("Subject %s is not in read-write mode", subject)
	}
	next, earlier := 1, []*state.Version(nil)
	for v := range s.Versions(subject) {
		next = v.Version + 1
		if !v.Deleted {
			earlier = append(earlier, v)
		}
	}
	if last := s.LastSkipped(subject, math.MaxInt); last != nil {
		next = max(next, last.Version+1)
	}
	schema := request.Schema
	if !importing {
		populate(s.ConfigInScope(subject, ""), &schema, earlier)
	}
	parsed, err := r.prepare(s, subject, &schema, normalize && !importing, j.id < 0)
	if err != nil {
		return j, err
	}
	if importing {
		schema = r.imported(ctx, s, s.ByID(state.Context(subject), j.id), request.Schema, schema, parsed)
	}
	if request.Version == 0 {
		alike := slices.DeleteFunc(slices.Clone(earlier), func(v *state.Version) bool {
			return j.id >= 0 && j.id != v.ID || !sameContent(&format.Schema{Metadata: schema.Metadata, RuleSet: schema.RuleSet}, &format.Schema{Metadata: v.Metadata, RuleSet: v.RuleSet})
		})
		if v := r.match(ctx, s, alike, &schema, parsed); v != nil {
			j.version, j.known = v, true
			return j, nil
		}
	}
	if !importing && !force {
		messages, err := r.compatible(ctx, s, subject, &schema, parsed, earlier)
		if err != nil {
			return j, err
		}
		if len(messages) > 0 {
			return j, errIncompatible.with("Schema being registered is incompatible with an earlier schema for subject \"%s\", details: [%s]", subject, strings.Join(messages, ", "))
		}
	}
	if !importing { // an import keeps the content, and with it the GUID
		schema.References = pinned(s, subject, schema.References)
	}
	v := &state.Version{Schema: schema, Subject: subject, Version: max(request.Version, 0), Hash: schema.Hash()}
	if v.Version == 0 {
		v.Version = next
	} else if v.Version != next && !importing {
		return j, errInvalidSchema.with("Version %d is not one more than the previous version %d", v.Version, next-1)
	}
	j.version = v
	if force {
		return j, nil
	}
	if importing { // the registry of origin has accepted the version
		return j, r.checkReplacement(s, v, j.id, parsed)
	}
	return j, r.checkFloatingReferences(s, subject, parsed)
}

// idFor returns the id of a new version: that of the same content elsewhere in the context, or the next one.
func idFor(s *state.Snapshot, v *state.Version, wanted int) (int, error) {
	context := state.Context(v.Subject)
	known, found := s.IDOf(context, v.Hash)
	switch {
	case wanted < 0 && found:
		return known, nil
	case wanted < 0:
		return s.MaxID(context) + 1, nil
	}
	if other := s.ByID(context, wanted); other != nil && !sameContent(&other.Schema, &v.Schema) {
		return 0, errNotPermitted.with("Overwrite new schema with id %d in context %s is not permitted.", wanted, context)
	}
	return wanted, nil
}

// recordsOf returns the records of a new version: its context, the version, and tombstones for deleted versions with its id.
// The tombstones come last, so that the id always has a schema, even if the write is interrupted.
func recordsOf(s *state.Snapshot, v *state.Version) []state.Record {
	var records []state.Record
	if context := state.Context(v.Subject); !slices.Contains(s.Contexts(), context) {
		records = append(records, state.SetContext(context, true))
	}
	records = append(records, v.Record())
	for old := range s.Versions(v.Subject) {
		if old.Deleted && old.ID == v.ID && old.Version < v.Version && len(s.ReferencedBy(old.Subject, old.Version, true)) == 0 {
			records = append(records, state.ForgetVersion(old.Subject, old.Version))
		}
	}
	return records
}

// populate fills in what a request leaves out: the schema, metadata and rules of the version before, and what is
// configured for all.
func populate(config state.Config, schema *format.Schema, earlier []*state.Version) {
	var previous format.Schema
	if len(earlier) > 0 {
		previous = earlier[len(earlier)-1].Schema
	}
	if strings.TrimSpace(schema.Text) == "" {
		schema.Text, schema.Type, schema.References = previous.Text, previous.Type, previous.References
	}
	if schema.Metadata == nil {
		schema.Metadata = previous.Metadata
	}
	if schema.RuleSet == nil {
		schema.RuleSet = previous.RuleSet
	}
	schema.Metadata = mergeMetadata(mergeMetadata(config.DefaultMetadata, schema.Metadata), config.OverrideMetadata)
	schema.RuleSet = mergeRuleSets(mergeRuleSets(config.DefaultRuleSet, schema.RuleSet), config.OverrideRuleSet)
}

// mergeMetadata puts one over another.
func mergeMetadata(under, over *format.Metadata) *format.Metadata {
	if under == nil || over == nil {
		if over == nil {
			return under
		}
		return over
	}
	merged := &format.Metadata{Tags: maps.Clone(under.Tags), Properties: maps.Clone(under.Properties), Sensitive: slices.Compact(slices.Sorted(slices.Values(slices.Concat(under.Sensitive, over.Sensitive))))}
	if merged.Tags == nil {
		merged.Tags = make(map[string][]string)
	}
	if merged.Properties == nil {
		merged.Properties = make(map[string]string)
	}
	maps.Copy(merged.Tags, over.Tags)
	maps.Copy(merged.Properties, over.Properties)
	return merged
}

// mergeRuleSets puts the rules of one over those of another with the same names.
func mergeRuleSets(under, over *format.RuleSet) *format.RuleSet {
	if under == nil || over == nil {
		if over == nil {
			return under
		}
		return over
	}
	merge := func(under, over []format.Rule) []format.Rule {
		merged := slices.DeleteFunc(slices.Clone(under), func(rule format.Rule) bool {
			return slices.ContainsFunc(over, func(other format.Rule) bool { return other.Name == rule.Name })
		})
		return append(merged, over...)
	}
	merged := &format.RuleSet{
		MigrationRules: merge(under.MigrationRules, over.MigrationRules), DomainRules: merge(under.DomainRules, over.DomainRules),
		EncodingRules: merge(under.EncodingRules, over.EncodingRules), EnableAt: over.EnableAt,
	}
	if merged.EnableAt == "" {
		merged.EnableAt = under.EnableAt
	}
	return merged
}

// compatible returns why a schema is incompatible with earlier versions, as the subject's level asks.
func (r *Registry) compatible(ctx context.Context, s *state.Snapshot, subject string, schema *format.Schema, parsed format.Parsed, earlier []*state.Version) ([]string, error) {
	config := s.ConfigInScope(subject, format.Level(r.cfg.Compatibility))
	if group := config.CompatibilityGroup; group != "" {
		earlier = slices.DeleteFunc(slices.Clone(earlier), func(v *state.Version) bool { return property(v.Metadata, group) != property(schema.Metadata, group) })
	}
	if config.CompatibilityLevel == "NONE" || len(earlier) == 0 {
		return nil, nil
	}
	if !strings.HasSuffix(string(config.CompatibilityLevel), "_TRANSITIVE") {
		earlier = earlier[len(earlier)-1:]
	}
	previous := make([]format.Previous, len(earlier))
	for i, v := range earlier {
		if err := ended(ctx); err != nil {
			return nil, err
		}
		old, err := r.schemas.parse(s, subject, &v.Schema, parseOptions{})
		if err != nil {
			return nil, errInvalidSchema.with("Version %d of subject %s cannot be read any more: %v", v.Version, subject, err)
		}
		previous[i] = format.Previous{Version: v.Version, Type: v.Type, Schema: old}
	}
	messages, err := format.CheckContext(ctx, config.CompatibilityLevel, config.CompatibilityPolicy == "LENIENT", schema.Type, parsed, previous)
	if err != nil {
		return nil, ended(ctx)
	}
	return messages, nil
}

func property(m *format.Metadata, key string) string {
	if m == nil {
		return ""
	}
	return m.Properties[key]
}
