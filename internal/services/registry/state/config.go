package state

import "github.com/millrace-io/millrace/registry/format"

// Config is the configuration of a subject, a context or the whole registry. What is nil or empty comes from the next wider one.
type Config struct {
	Alias               string           `json:"alias,omitempty"`
	AliasForDeks        string           `json:"aliasForDeks,omitempty"`
	Normalize           *bool            `json:"normalize,omitempty"`
	ValidateFields      *bool            `json:"validateFields,omitempty"`
	ValidateNewSchemas  *bool            `json:"validateNewSchemas,omitempty"`
	ValidateRules       *bool            `json:"validateRules,omitempty"`
	CompatibilityLevel  format.Level     `json:"compatibilityLevel,omitempty"`
	CompatibilityPolicy string           `json:"compatibilityPolicy,omitempty"`
	CompatibilityGroup  string           `json:"compatibilityGroup,omitempty"`
	DefaultMetadata     *format.Metadata `json:"defaultMetadata,omitempty"`
	OverrideMetadata    *format.Metadata `json:"overrideMetadata,omitempty"`
	DefaultRuleSet      *format.RuleSet  `json:"defaultRuleSet,omitempty"`
	OverrideRuleSet     *format.RuleSet  `json:"overrideRuleSet,omitempty"`
}

// fill copies the unset fields from the configuration of a wider scope. Aliases are not inherited.
func (c *Config) fill(wider *Config) {
	if wider == nil {
		return
	}
	for _, pair := range [][2]**bool{{&c.Normalize, &wider.Normalize}, {&c.ValidateFields, &wider.ValidateFields}, {&c.ValidateNewSchemas, &wider.ValidateNewSchemas}, {&c.ValidateRules, &wider.ValidateRules}} {
		if *pair[0] == nil {
			*pair[0] = *pair[1]
		}
	}
	if c.CompatibilityLevel == "" {
		c.CompatibilityLevel = wider.CompatibilityLevel
	}
	if c.CompatibilityPolicy == "" {
		c.CompatibilityPolicy = wider.CompatibilityPolicy
	}
	if c.CompatibilityGroup == "" {
		c.CompatibilityGroup = wider.CompatibilityGroup
	}
	for _, pair := range [][2]**format.Metadata{{&c.DefaultMetadata, &wider.DefaultMetadata}, {&c.OverrideMetadata, &wider.OverrideMetadata}} {
		if *pair[0] == nil {
			*pair[0] = *pair[1]
		}
	}
	for _, pair := range [][2]**format.RuleSet{{&c.DefaultRuleSet, &wider.DefaultRuleSet}, {&c.OverrideRuleSet, &wider.OverrideRuleSet}} {
		if *pair[0] == nil {
			*pair[0] = *pair[1]
		}
	}
}

// GlobalContext names the context whose settings hold where no other has any.
const GlobalContext = ":" + globalContext + ":"

// scope lists the scopes in which a subject's setting is looked up, the narrowest first. "" is the whole registry.
func scope(subject string) []string {
	scopes := append(make([]string, 0, 3), subject)
	if context := Join(Context(subject), ""); context != subject {
		scopes = append(scopes, context)
	}
	return append(scopes, GlobalContext)
}

// Config returns what is set for a subject itself, a context, or all (""); nil for nothing.
func (s *Snapshot) Config(subject string) *Config {
	c, _ := s.configs.Get(entry[*Config]{key: subject})
	s.reads.add(func(other *Snapshot) bool { return other.Config(subject) == c.value })
	return c.value
}

// ConfigInScope returns the effective configuration of a subject.
func (s *Snapshot) ConfigInScope(subject string, otherwise format.Level) Config {
	var c Config
	for i, name := range scope(subject) {
		wider := s.Config(name)
		if i == 0 && wider != nil {
			c = *wider
		}
		c.fill(wider)
	}
	if c.CompatibilityLevel == "" {
		c.CompatibilityLevel = otherwise
	}
	return c
}

// ReadWrite is the mode of a subject that has none.
const ReadWrite = "READWRITE"

// Mode returns the mode of a subject itself, a context, or all (""); "" for none.
func (s *Snapshot) Mode(subject string) string {
	m, _ := s.modes.Get(entry[string]{key: subject})
	s.reads.add(func(other *Snapshot) bool { return other.Mode(subject) == m.value })
	return m.value
}

// ModeInScope returns the mode that holds for a subject.
func (s *Snapshot) ModeInScope(subject string) string {
	for _, name := range scope(subject) {
		if mode := s.Mode(name); mode != "" {
			return mode
		}
	}
	return ReadWrite
}

// ModesWithin lists the subjects in a context that have a mode of their own.
func (s *Snapshot) ModesWithin(context string) []string {
	var subjects []string
	s.modes.Ascend(func(m entry[string]) bool {
		if c, subject := Split(m.key); c == context && subject != "" {
			subjects = append(subjects, m.key)
		}
		return true
	})
	return subjects
}

// Aliases returns the other names of each subject that has some, in their order.
func (s *Snapshot) Aliases() map[string][]string {
	aliases := make(map[string][]string)
	s.configs.Ascend(func(c entry[*Config]) bool {
		if c.value.Alias != "" {
			subject := ResolveReference(c.key, c.value.Alias)
			aliases[subject] = append(aliases[subject], c.key)
		}
		return true
	})
	return aliases
}
