package registry

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// modes are the valid modes of a subject. IMPORT takes ids and versions from the client, for a migration from another registry.
var modes = []string{"READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT", "FORWARD"}

func levelOf(text string) (format.Level, bool) {
	level := format.Level(strings.ToUpper(text))
	return level, slices.Contains(format.Levels, level)
}

// configFields are a configuration as requests write it: the level is called "compatibility" there, and in responses
// to them, while it is "compatibilityLevel" where a configuration is read.
type configFields struct {
	state.Config
	Compatibility      format.Level `json:"compatibility,omitempty"`
	CompatibilityLevel format.Level `json:"compatibilityLevel,omitempty"` // hides the field of Config
}

// updateConfig returns the records that change the configuration of a subject, a context or the whole registry (""). Fields that the body
// omits stay as they are, and those that are null are unset.
func updateConfig(s *state.Snapshot, subject string, body []byte) (*configFields, []state.Record, error) {
	if isReadOnly(s, subject) {
		return nil, nil, readOnly(subject)
	}
	var fields configFields
	if old := s.Config(subject); old != nil {
		fields.Config = *old
		fields.Compatibility = old.CompatibilityLevel
	}
	if err := json.Unmarshal(body, &fields); err != nil {
		return nil, nil, errUnprocessable.with("the configuration cannot be read: %v", err)
	}
	if fields.CompatibilityLevel != "" { // as it is read elsewhere
		fields.Compatibility = fields.CompatibilityLevel
	}
	var given map[string]json.RawMessage
	json.Unmarshal(body, &given)
	for key, value := range given { // null leaves a string as it is
		if string(value) != "null" {
			continue
		}
		switch key {
		case "compatibility", "compatibilityLevel":
			fields.Compatibility = ""
		case "alias":
			fields.Alias = ""
		case "aliasForDeks":
			fields.AliasForDeks = ""
		case "compatibilityPolicy":
			fields.CompatibilityPolicy = ""
		case "compatibilityGroup":
			fields.CompatibilityGroup = ""
		}
	}
	fields.CompatibilityLevel = ""
	if fields.Compatibility != "" {
		level, ok := levelOf(string(fields.Compatibility))
		if !ok {
			return nil, nil, errInvalidLevel.with("Invalid compatibility level. Valid values are none, backward, forward, full, backward_transitive, forward_transitive, and full_transitive")
		}
		fields.Compatibility = level
	}
	if policy := strings.ToUpper(fields.CompatibilityPolicy); policy != "" {
		if !slices.Contains(format.Policies, policy) {
			return nil, nil, errUnprocessable.with("the compatibility policy is strict or lenient, not %q", fields.CompatibilityPolicy)
		}
		fields.CompatibilityPolicy = policy
	}
	for _, rules := range []*format.RuleSet{fields.DefaultRuleSet, fields.OverrideRuleSet} {
		if err := rules.Check(); err != nil {
			return nil, nil, errInvalidRuleSet.with("Invalid ruleset: %v", err)
		}
	}
	stored := fields.Config
	stored.CompatibilityLevel = fields.Compatibility
	fields.Config.CompatibilityLevel = ""
	return &fields, []state.Record{state.SetConfig(subject, &stored)}, nil
}

// updateMode decides on the mode of a subject, a context or all. IMPORT takes the place of what is there, which must
// be nothing, unless it is forced.
func (r *Registry) updateMode(s *state.Snapshot, subject, mode string, force bool) ([]state.Record, error) {
	if r.cfg.FixedModes {
		return nil, errNotPermitted.with("Mode changes are not allowed")
	}
	if mode != "IMPORT" || s.ModeInScope(subject) == "IMPORT" || force {
		return []state.Record{state.SetMode(subject, mode)}, nil
	}
	if s.Has(subject, false) {
		return nil, errNotPermitted.with("Cannot import since found existing subjects")
	}
	records := []state.Record{s.Noop()}
	context, name := state.Split(subject)
	for v := range s.All(subject) {
		if v.Subject != subject && (name != "" || state.Context(v.Subject) != context) {
			continue
		}
		if len(s.ReferencedBy(v.Subject, v.Version, true)) > 0 {
			return nil, referenced(v.Subject, v.Version)
		}
		records = append(records, state.ForgetVersion(v.Subject, v.Version))
	}
	return append(records, state.ClearSubject(subject), state.SetMode(subject, mode)), nil
}
