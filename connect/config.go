package connect

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/java/classname"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// ConfigDef lists the keys of a connector, converter, transform or predicate: values from [Required] and [Optional].
// A plugin that replaces another one also lists the keys that it does not implement: [Refused] and [Ignored].
type ConfigDef []Setting

// Setting is one key of a [ConfigDef], whatever the type of its value.
type Setting interface {
	Info() *KeyInfo
	parse(text string) (any, error)
}

// KeyInfo describes a key, for validation and for consoles.
type KeyInfo struct {
	Name        string
	Type        string  // as Java names it: STRING, INT, LIST…
	Default     *string // nil: null
	Required    bool
	Doc         string
	Importance  string // HIGH, MEDIUM or LOW
	Group       string
	Order       int    // in its group
	Width       string // NONE, SHORT, MEDIUM or LONG
	DisplayName string
	Dependents  []string
	Recommend   func(c Config) []string // values to choose from, given the others
	Visible     func(c Config) bool     // false: the key means nothing, given the others
	Support     Support
	Harmless    []string // the values that are accepted for an unsupported key
	Former      []string // older names, which are read if Name is not set

	// SinksOnly marks a key of a transform that has no effect in a source connector. A source that sets it to a non-default value is refused.
	SinksOnly bool

	lenient  bool
	refusals []func(Config) error
	checks   []func(v any) error
	spell    func(text string) string // gives a value the spelling that Get returns
}

// Password is the value of a key that is never shown.
type Password string

func (Password) String() string { return "[hidden]" }

// Class is the value of a key that names a class.
type Class string

// settingType lists the types that the value of a key may have. A time.Duration is written in milliseconds.
type settingType interface {
	string | bool | int | int16 | int64 | float64 | []string | Password | Class | time.Duration
}

// Key is one key of a configuration, with the type of its value.
type Key[T settingType] struct {
	info  KeyInfo
	value T
}

// Option changes a key: a check of its value, or something for consoles.
type Option func(*KeyInfo)

// Required returns a key without which a configuration is not valid.
func Required[T settingType](name, doc string, options ...Option) *Key[T] {
	k := newKey[T](name, doc)
	k.info.Required = true
	k.info.Importance = "HIGH"
	return k.apply(options)
}

// Optional returns a key with a default value.
func Optional[T settingType](name string, value T, doc string, options ...Option) *Key[T] {
	k := newKey[T](name, doc)
	k.value = value
	text := formatSetting(value)
	k.info.Default = &text
	return k.apply(options)
}

func newKey[T settingType](name, doc string) *Key[T] {
	var zero T
	return &Key[T]{info: KeyInfo{Name: name, Doc: doc, Type: typeOfSetting(zero), Importance: "MEDIUM", Width: "NONE", DisplayName: name, Order: -1}}
}

func (k *Key[T]) apply(options []Option) *Key[T] {
	for _, o := range options {
		o(&k.info)
	}
	return k
}

// Check refuses values for which f returns an error.
func Check[T settingType](f func(T) error) Option {
	return func(k *KeyInfo) { k.checks = append(k.checks, func(v any) error { return f(v.(T)) }) }
}

// OneOf refuses other values than these, and proposes them to consoles. White space around a value is ignored, as in Kafka.
func OneOf(values ...string) Option {
	return func(k *KeyInfo) {
		k.spell = func(text string) string {
			if slices.Contains(values, text) {
				return text
			}
			return strings.TrimSpace(text)
		}
		if k.Recommend == nil {
			k.Recommend = func(Config) []string { return values }
		}
		k.checks = append(k.checks, func(v any) error {
			if !slices.Contains(values, fmt.Sprint(v)) {
				return javaError("String must be one of: " + strings.Join(values, ", "))
			}
			return nil
		})
	}
}

// AnyCase is OneOf for keys where Java's connectors take IGNORE for ignore. Get returns the spelling given here.
func AnyCase(values ...string) Option {
	return func(k *KeyInfo) {
		OneOf(values...)(k)
		k.spell = func(text string) string {
			for _, value := range values {
				if strings.EqualFold(value, text) || strings.EqualFold(value, strings.TrimSpace(text)) {
					return value
				}
			}
			return text
		}
	}
}

// ShortNames lets a key name each of these classes without its package. Get returns the full name. The option follows [OneOf].
func ShortNames(classes ...string) Option {
	return func(k *KeyInfo) { k.spell = func(text string) string { return classname.Full(text, classes...) } }
}

// Trimmed ignores the white space around a text. It is for a key that selects topics or fields, or whose [Check] accepts a few choices.
// Other texts keep their white space, which may be a separator or a part of a name that is in use.
func Trimmed() Option { return func(k *KeyInfo) { k.spell = strings.TrimSpace } }

// AtLeast refuses smaller numbers; a duration is compared in milliseconds.
func AtLeast(min int64) Option {
	return numeric(func(n float64) bool { return n >= float64(min) }, fmt.Sprintf("Value must be at least %d", min))
}

// AtMost refuses larger numbers.
func AtMost(max int64) Option {
	return numeric(func(n float64) bool { return n <= float64(max) }, fmt.Sprintf("Value must be no more than %d", max))
}

func numeric(fits func(float64) bool, message string) Option {
	return func(k *KeyInfo) {
		k.checks = append(k.checks, func(v any) error {
			n, _ := strconv.ParseFloat(formatSetting(v), 64)
			if !fits(n) {
				return javaError(message)
			}
			return nil
		})
	}
}

// NotEmpty refuses a text or a list of nothing.
func NotEmpty() Option {
	return func(k *KeyInfo) {
		k.checks = append(k.checks, func(v any) error {
			if p, ok := v.(Password); ok && p != "" {
				return nil
			}
			if formatSetting(v) == "" {
				return javaError("String must be non-empty")
			}
			return nil
		})
	}
}

// NullDefault shows the default of an optional key as null: it has none, and Get returns the zero value.
func NullDefault() Option { return func(k *KeyInfo) { k.Default = nil } }

// Importance is HIGH, MEDIUM or LOW.
func Importance(level string) Option { return func(k *KeyInfo) { k.Importance = level } }

// InGroup puts a key into a group of a console's form, at this position.
func InGroup(group string, order int, width, displayName string) Option {
	return func(k *KeyInfo) { k.Group, k.Order, k.Width, k.DisplayName = group, order, width, displayName }
}

// Dependents names the keys whose values to choose from depend on this one.
func Dependents(keys ...string) Option { return func(k *KeyInfo) { k.Dependents = keys } }

// Recommend gives a console the values to choose from.
func Recommend(values func(c Config) []string) Option {
	return func(k *KeyInfo) { k.Recommend = values }
}

// VisibleIf hides a key that means nothing, given the others.
func VisibleIf(visible func(c Config) bool) Option { return func(k *KeyInfo) { k.Visible = visible } }

// Info returns the description of the key.
func (k *Key[T]) Info() *KeyInfo { return &k.info }

// Get returns the value of the key, and its default if it is not set. The configuration was checked before a task got it.
func (k *Key[T]) Get(c Config) T {
	text, set := k.lookup(c)
	if !set {
		return k.value
	}
	v, err := k.parse(text)
	if err != nil {
		return k.value
	}
	return v.(T)
}

// IsSet reports whether the configuration has the key.
func (k *Key[T]) IsSet(c Config) bool {
	_, set := k.lookup(c)
	return set
}

func (k *Key[T]) lookup(c Config) (text string, set bool) {
	text, set = c.props[k.info.Name]
	for i := 0; !set && i < len(k.info.Former); i++ {
		text, set = c.props[k.info.Former[i]]
	}
	return text, set
}

func (k *Key[T]) parse(text string) (any, error) {
	spelled := text
	if k.info.spell != nil {
		spelled = k.info.spell(text)
	}
	v, err := parseSetting(k.value, spelled)
	if err != nil {
		return nil, &invalidValue{text, k.info.Name, err}
	}
	for _, check := range k.info.checks {
		if err := check(v); err != nil {
			shown := text
			if _, secret := v.(Password); secret {
				shown = "[hidden]"
			}
			return nil, &invalidValue{shown, k.info.Name, err}
		}
	}
	return v, nil
}

// javaError is an error with the wording of Apache Kafka's Java code, which consoles and runbooks expect.
type javaError string

func (c javaError) Error() string { return string(c) }

type invalidValue struct {
	value, key string
	err        error
}

func (e *invalidValue) Error() string {
	return fmt.Sprintf("Invalid value %.500s for configuration %s: %s", e.value, e.key, e.err)
}
func (e *invalidValue) Unwrap() error { return e.err }

func typeOfSetting(zero any) string {
	switch zero.(type) {
	case bool:
		return "BOOLEAN"
	case int:
		return "INT"
	case int16:
		return "SHORT"
	case int64, time.Duration:
		return "LONG"
	case float64:
		return "DOUBLE"
	case []string:
		return "LIST"
	case Password:
		return "PASSWORD"
	case Class:
		return "CLASS"
	}
	return "STRING"
}

func formatSetting(v any) string {
	switch v := v.(type) {
	case []string:
		return strings.Join(v, ",")
	case time.Duration:
		return strconv.FormatInt(v.Milliseconds(), 10)
	case float64:
		return string(AppendFloat(nil, v))
	}
	return fmt.Sprint(v)
}

func parseSetting(zero any, text string) (any, error) {
	trimmed := strings.TrimSpace(text)
	whole := func(bits int, name string) (int64, error) {
		n, err := strconv.ParseInt(trimmed, 10, bits)
		if err != nil {
			return 0, javaError("Not a number of type " + name)
		}
		return n, nil
	}
	switch zero.(type) {
	case bool:
		switch strings.ToLower(trimmed) {
		case "true":
			return true, nil
		case "false":
			return false, nil
		}
		return nil, javaError("Expected value to be either true or false")
	case int:
		n, err := whole(32, "INT")
		return int(n), err
	case int16:
		n, err := whole(16, "SHORT")
		return int16(n), err
	case int64:
		return whole(64, "LONG")
	case time.Duration:
		n, err := whole(64, "LONG")
		return amount.Millis(n), err
	case float64:
		f, err := strconv.ParseFloat(trimmed, 64)
		if err != nil {
			return nil, javaError("Not a number of type DOUBLE")
		}
		return f, nil
	case []string:
		if trimmed == "" {
			return []string(nil), nil
		}
		items := strings.Split(trimmed, ",")
		for i := range items {
			items[i] = strings.TrimSpace(items[i])
		}
		return items, nil
	case Password:
		return Password(text), nil
	case Class:
		return Class(trimmed), nil
	}
	return text, nil
}

// Config is a checked configuration. Keys read it: file.Get(c).
type Config struct{ props map[string]string }

// KeyError is what is wrong with the value of a key.
type KeyError struct {
	Key string
	Err error
}

func (e KeyError) Error() string { return e.Err.Error() }
func (e KeyError) Unwrap() error { return e.Err }

// KeyResult is the outcome of the validation of one key.
type KeyResult struct {
	*KeyInfo
	Value       *string // nil: null
	Recommended []string
	Errors      []string
	Shown       bool // Visible said so
}

// Parse checks all keys at once, and returns all errors, joined; each is a [KeyError].
func (d ConfigDef) Parse(props map[string]string) (Config, error) {
	c := Config{maps.Clone(props)}
	var all []error
	for _, s := range d {
		if err := check(s, c); err != nil {
			all = append(all, KeyError{s.Info().Name, err})
		}
	}
	return c, errors.Join(all...)
}

func check(s Setting, c Config) error {
	k := s.Info()
	text, set := c.props[k.Name]
	if !set {
		if k.Required {
			return javaError(fmt.Sprintf("Missing required configuration %q which has no default value.", k.Name))
		}
		return nil
	}
	if k.lenient { // Review reports it
		return nil
	}
	_, err := s.parse(text)
	return err
}

// Validate returns the outcome for each key, in the order of the definition.
func (d ConfigDef) Validate(props map[string]string) []KeyResult {
	c := Config{props}
	out := make([]KeyResult, 0, len(d))
	for _, s := range d.Keys() {
		k := s.Info()
		r := KeyResult{KeyInfo: k, Value: k.Default, Shown: k.Visible == nil || k.Visible(c)}
		if text, set := props[k.Name]; set {
			r.Value = &text
		}
		if k.Recommend != nil {
			r.Recommended = k.Recommend(c)
		}
		if err := check(s, c); err != nil {
			r.Errors = append(r.Errors, err.Error())
		}
		out = append(out, r)
	}
	return out
}

// Name returns the name of the connector.
func (c Config) Name() string { return c.props["name"] }

// Lookup returns the text of any key, also of one that the definition does not have.
func (c Config) Lookup(key string) (string, bool) {
	text, set := c.props[key]
	return text, set
}

// With returns the configuration with other values, as key, value, key, value: how Plan makes those of its tasks.
func (c Config) With(pairs ...string) Config {
	out := Config{make(map[string]string, len(c.props)+len(pairs)/2)}
	maps.Copy(out.props, c.props)
	for i := 0; i+1 < len(pairs); i += 2 {
		out.props[pairs[i]] = pairs[i+1]
	}
	return out
}

// Under returns the keys that begin with prefix, without it: Under("transforms.a.").
func (c Config) Under(prefix string) map[string]string {
	out := map[string]string{}
	for key, value := range c.props {
		if rest, found := strings.CutPrefix(key, prefix); found && rest != "" {
			out[rest] = value
		}
	}
	return out
}

// Map returns a copy of all keys and values.
func (c Config) Map() map[string]string {
	if c.props == nil {
		return map[string]string{}
	}
	return maps.Clone(c.props)
}
