package connect

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/java/classname"
)

// Support says what a plugin does with a key.
type Support uint8

const (
	Built       Support = iota // the key takes effect
	Unsupported                // the key of the original plugin is not implemented, and is refused if it would take effect
	Meaningless                // the key of the original plugin is accepted, and has no effect here
)

// Rule is an entry of a [ConfigDef] without a typed value: see [Refused], [Ignored] and [Family].
//
// Its name is a key or several, separated by commas. A key may have one *, which matches any text: "s3.sse.*". An entry that names a key in
// full takes precedence over patterns, and a longer pattern over a shorter one.
type Rule struct {
	info KeyInfo
	acts func(Config) bool
}

// Refused declares keys of the original plugin that are not implemented. instead is a sentence that tells the user what to do. An empty value
// and the harmless values are accepted, regardless of case. List as harmless the original's default, and values that ask for what the plugin
// does anyway.
//
// A refusal keeps a configuration from being created or updated. A configuration that is already stored runs, with a warning.
func Refused(names, instead string, harmless ...string) *Rule {
	return &Rule{info: KeyInfo{Name: names, Doc: instead, Support: Unsupported, Harmless: harmless}}
}

// When limits a refusal to configurations in which the key would take effect, given the other keys.
func (r *Rule) When(acts func(Config) bool) *Rule {
	limited := *r
	limited.acts = acts
	return &limited
}

// Ignored declares keys of the original plugin that are accepted with any value. why is a sentence that says why they have no meaning here.
func Ignored(names, why string) *Rule {
	return &Rule{info: KeyInfo{Name: names, Doc: why, Support: Meaningless}}
}

// Family declares keys that take effect, and that the plugin reads with [Config.Under] or [Config.Lookup]: "connection.*".
func Family(names, doc string) *Rule { return &Rule{info: KeyInfo{Name: names, Doc: doc}} }

// Info returns the description of the rule. Its Type is empty.
func (r *Rule) Info() *KeyInfo { return &r.info }

func (r *Rule) parse(text string) (any, error) { return text, nil }

func (r *Rule) refuses(value string, c Config) bool {
	value = classname.Full(value, r.info.Harmless...)
	harmless := value == "" || slices.ContainsFunc(r.info.Harmless, func(h string) bool { return strings.EqualFold(h, value) })
	return r.info.Support == Unsupported && !harmless && (r.acts == nil || r.acts(c))
}

// Lenient turns an invalid value into a refusal (see [Refused]): a stored configuration runs with the default of the key, and with a warning.
// It is for a key that earlier versions of the plugin did not read, so that stored configurations may have any value for it.
func Lenient() Option { return func(k *KeyInfo) { k.lenient = true } }

// Formerly gives an optional key older names. They are read if the key itself is not set, and are [Lenient].
func Formerly(names ...string) Option { return func(k *KeyInfo) { k.Former = names } }

// RefuseIf adds a refusal (see [Refused]) to a key that is implemented, for values that conflict with other keys. f is called when the key is
// set, and must not block. Its error is the whole message. Get still returns the value.
func RefuseIf(f func(Config) error) Option {
	return func(k *KeyInfo) { k.refusals = append(k.refusals, f) }
}

// Finding is a key that is set and does not take effect as written.
type Finding struct {
	Key     string
	Refused bool // false: a warning, such as for an unknown key
	Message string
}

// Review returns the refused and the unknown keys of a configuration, sorted by key. [ConfigDef.Parse] reports neither.
func (d ConfigDef) Review(props map[string]string) []Finding { return d.ReviewUnder("", props) }

// ReviewUnder is Review for the keys that begin with a prefix, such as "value.converter.". Findings have the full keys.
func (d ConfigDef) ReviewUnder(prefix string, props map[string]string) (found []Finding) {
	c := Config{Config{props}.Under(prefix)}
	for _, name := range slices.Sorted(maps.Keys(c.props)) {
		key := prefix + name
		switch s := d.Find(name).(type) {
		case nil:
			message := key + " is unknown and has no effect."
			if nearest := config.Nearest(name, slices.Values(d.names())); nearest != "" {
				message += " The nearest known key is " + prefix + nearest + "."
			}
			found = append(found, Finding{key, false, message})
		case *Rule:
			if s.refuses(c.props[name], c) {
				found = append(found, Finding{key, true, s.refusal(key)})
			}
		default:
			own := s.Info().Name
			if _, both := c.props[own]; both && name != own {
				found = append(found, Finding{key, false, fmt.Sprintf("%s has no effect, because its newer name %s is set too.", key, prefix+own)})
				continue
			}
			if _, err := s.parse(c.props[name]); err != nil && (s.Info().lenient || name != own) {
				invalid := *err.(*invalidValue)
				invalid.key = key
				found = append(found, Finding{key, true, invalid.Error()})
			}
			for _, refusal := range s.Info().refusals {
				if err := refusal(c); err != nil {
					found = append(found, Finding{key, true, err.Error()})
				}
			}
		}
	}
	return found
}

// refusal does not quote the value, which may be a secret.
func (r *Rule) refusal(key string) string {
	if len(r.info.Harmless) == 0 {
		return fmt.Sprintf("%s is not supported. %s", key, r.info.Doc)
	}
	return fmt.Sprintf("%s is supported only as %s. %s", key, strings.Join(r.info.Harmless, " or "), r.info.Doc)
}

// Find returns the entry that applies to a key, or nil. Of two entries with the same name the later applies.
func (d ConfigDef) Find(key string) Setting {
	var best Setting
	longest := -1
	for _, s := range slices.Backward(d) {
		for _, name := range s.Info().Names() {
			head, tail, pattern := strings.Cut(name, "*")
			if !pattern && name == key {
				return s
			}
			if fixed := len(head) + len(tail); pattern && fixed > longest && len(key) > fixed && strings.HasPrefix(key, head) && strings.HasSuffix(key, tail) {
				best, longest = s, fixed
			}
		}
	}
	return best
}

// Names returns the keys and patterns that an entry declares.
func (k *KeyInfo) Names() []string {
	if k.Type != "" {
		return append([]string{k.Name}, k.Former...)
	}
	return strings.Fields(strings.ReplaceAll(k.Name, ",", " "))
}

// names returns the keys that are named in full.
func (d ConfigDef) names() (all []string) {
	for _, s := range d {
		all = append(all, s.Info().Names()...)
	}
	return slices.DeleteFunc(all, func(name string) bool { return strings.Contains(name, "*") })
}

// Keys returns the definition without its rules: the keys that have a type.
func (d ConfigDef) Keys() ConfigDef {
	return slices.DeleteFunc(slices.Clone(d), func(s Setting) bool { _, rule := s.(*Rule); return rule })
}
