package plugin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/expression"
)

// Infos is the outcome of a validation, in the JSON of Kafka's REST API.
type Infos struct {
	Name       string   `json:"name"`
	ErrorCount int      `json:"error_count"`
	Groups     []string `json:"groups"`
	Configs    []Info   `json:"configs"`
	Warnings   []string `json:"-"` // keys without an effect; Kafka's JSON has no place for them
}

// Info is the outcome for one key.
type Info struct {
	Definition *Definition `json:"definition"`
	Value      Value       `json:"value"`
}

// Definition describes a key.
type Definition struct {
	Name          string   `json:"name"`
	Type          string   `json:"type"`
	Required      bool     `json:"required"`
	DefaultValue  *string  `json:"default_value"`
	Importance    string   `json:"importance"`
	Documentation string   `json:"documentation"`
	Group         *string  `json:"group"`
	Width         string   `json:"width"`
	DisplayName   string   `json:"display_name"`
	Dependents    []string `json:"dependents"`
	OrderInGroup  int      `json:"order_in_group"`
}

// Value is what a configuration has for a key.
type Value struct {
	Name        string   `json:"name"`
	Value       *string  `json:"value"`
	Recommended []string `json:"recommended_values"`
	Errors      []string `json:"errors"`
	Visible     bool     `json:"visible"`
}

// validation collects the outcome.
type validation struct {
	Infos
	props map[string]string
	index map[string]int
}

// define validates the keys of def and adds the results. A prefix is put before their names, and a group before the names of their groups.
func (v *validation) define(def connect.ConfigDef, prefix, group string, order int) {
	props := v.props
	if prefix != "" {
		props = under(props, prefix)
	}
	for _, r := range def.Validate(props) {
		d := definition(r.KeyInfo)
		d.Name = prefix + d.Name
		for i, dependent := range d.Dependents {
			d.Dependents[i] = prefix + dependent
		}
		if group != "" {
			name := group
			if d.Group != nil {
				name += ": " + *d.Group
			}
			d.Group, d.OrderInGroup = &name, order
			order++
		}
		v.add(Info{d, Value{d.Name, r.Value, append([]string{}, r.Recommended...), append([]string{}, r.Errors...), r.Shown}})
	}
}

func (v *validation) add(i Info) {
	if i.Definition != nil && i.Definition.Group != nil && !slices.Contains(v.Groups, *i.Definition.Group) {
		v.Groups = append(v.Groups, *i.Definition.Group)
	}
	if at, found := v.index[i.Value.Name]; found { // a connector may define a common key again
		i.Value.Errors = append(v.Configs[at].Value.Errors, i.Value.Errors...)
		v.Configs[at] = i
		return
	}
	v.index[i.Value.Name] = len(v.Configs)
	v.Configs = append(v.Configs, i)
}

// fail notes what is wrong with a key.
func (v *validation) fail(key string, message string) {
	at, found := v.index[key]
	if !found {
		i := Info{Value: Value{Name: key, Recommended: []string{}, Visible: true}}
		if text, set := v.props[key]; set {
			i.Value.Value = &text
		}
		v.add(i)
		at = v.index[key]
	}
	v.Configs[at].Value.Errors = append(v.Configs[at].Value.Errors, message)
}

func definition(k *connect.KeyInfo) *Definition {
	d := &Definition{Name: k.Name, Type: k.Type, Required: k.Required, DefaultValue: k.Default, Importance: k.Importance, Documentation: k.Doc,
		Width: k.Width, DisplayName: k.DisplayName, Dependents: append([]string{}, k.Dependents...), OrderInGroup: k.Order}
	if k.Group != "" {
		d.Group = &k.Group
	}
	return d
}

func under(props map[string]string, prefix string) map[string]string {
	out := map[string]string{}
	for key, value := range props {
		if rest, found := strings.CutPrefix(key, prefix); found && rest != "" {
			out[rest] = value
		}
	}
	return out
}

// Rules are what a worker adds to the validation.
type Rules struct {
	WorkerGroup string            // that of the workers: no sink may have it
	ExactlyOnce bool              // the worker supports it for sources
	Offsets     string            // its topic for the positions of sources; "": it has a file
	Worker      map[string]string // its own key.converter and the like
	Overrides   Policy            // for the clients of connectors
	Providers   []string          // config providers that the connector uses although only the worker names providers
	// Pairs checks a valid configuration together with the worker's other connectors. It may be nil.
	Pairs func(ctx context.Context, props map[string]string) []connect.KeyError
	// Unresolved are the config providers that the connector refers to and the worker lacks. They may explain why a probe fails.
	Unresolved []string
	Offline    bool // no config provider has been asked, so a value with a reference is not known
	Stored     bool // the configuration may have run under an earlier release: refusals are warnings
}

// inherit shows the worker's values for the converters and versions that a connector does not set.
func (s *Set) inherit(v *validation, class Connector, worker map[string]string) {
	var converters []string
	for _, c := range s.Converters {
		converters = append(converters, c.Class)
	}
	slices.Sort(converters)
	show := func(key, otherwise string, choice ...string) {
		i := &v.Configs[v.index[key]]
		d := *i.Definition
		d.DefaultValue = &otherwise
		i.Definition, i.Value.Recommended = &d, choice
		if i.Value.Value == nil {
			i.Value.Value = &otherwise
		}
	}
	version := func(key, has string) {
		if wanted := strings.TrimSpace(v.props[key]); wanted != "" && !fits(wanted, has) {
			v.fail(key, fmt.Sprintf("Invalid value %s for configuration %s: this worker has version %s", wanted, key, has))
		}
		show(key, has, has)
	}
	version("connector.plugin.version", class.Version())
	for _, key := range []string{"key.converter", "value.converter", "header.converter"} {
		name := worker[key]
		if name == "" {
			name = "org.apache.kafka.connect.storage.SimpleHeaderConverter"
		}
		show(key, name, slices.DeleteFunc(slices.Clone(converters), func(class string) bool { // which is for headers only
			return key != "header.converter" && strings.HasSuffix(class, ".SimpleHeaderConverter")
		})...)
		if own := strings.TrimSpace(v.props[key]); own != "" {
			name = own
		}
		if c, err := s.Converter(name); err == nil {
			version(key+".plugin.version", c.Version)
		}
	}
}

// fits reports whether a version is what a configuration asks for: the same, latest, or within a range as Maven writes it, such as
// [1.0,2.0).
func fits(wanted, has string) bool {
	if wanted == has || wanted == "latest" {
		return true
	}
	if len(wanted) < 3 || !strings.ContainsAny(wanted[:1], "[(") || !strings.ContainsAny(wanted[len(wanted)-1:], "])") {
		return false
	}
	low, high, several := strings.Cut(wanted[1:len(wanted)-1], ",")
	if !several {
		high = low
	}
	above := low == "" || compareVersions(has, low) > 0 || wanted[0] == '[' && compareVersions(has, low) == 0
	below := high == "" || compareVersions(has, high) < 0 || wanted[len(wanted)-1] == ']' && compareVersions(has, high) == 0
	return above && below
}

func compareVersions(a, b string) int {
	x, y := strings.Split(strings.TrimSpace(a), "."), strings.Split(strings.TrimSpace(b), ".")
	for i := range max(len(x), len(y)) {
		var m, n int
		if i < len(x) {
			m, _ = strconv.Atoi(x[i])
		}
		if i < len(y) {
			n, _ = strconv.Atoi(y[i])
		}
		if m != n {
			return m - n
		}
	}
	return 0
}

// Definitions returns the keys of any class, for consoles.
func (s *Set) Definitions(name string) ([]*Definition, error) {
	var def connect.ConfigDef
	version := ""
	if c, err := s.Connector(name); err == nil {
		version = c.Version()
		own := sinkKeys
		if c.Source != nil {
			own = sourceKeys
		}
		def = slices.Concat(common, own, c.Config())
	} else if c, err := s.Converter(name); err == nil {
		def = c.Config
	} else if c, err := s.Transform(name); err == nil {
		def = c.Config
	} else if c, err := s.Predicate(name); err == nil {
		def = c.Config
	} else {
		return nil, javaError("Unknown plugin " + name + ".")
	}
	out := []*Definition{}
	at := map[string]int{}
	for _, k := range def.Keys() {
		d := definition(k.Info())
		if d.Name == ClassVersion.Info().Name {
			d.DefaultValue = &version
		}
		if i, found := at[d.Name]; found {
			out[i] = d
			continue
		}
		at[d.Name] = len(out)
		out = append(out, d)
	}
	return out, nil
}

// Validate checks the configuration of a connector, with those of its converters, transforms and predicates.
func (s *Set) Validate(ctx context.Context, props map[string]string, rules Rules) (Infos, error) {
	class, err := s.Connector(props["connector.class"])
	if err != nil {
		return Infos{}, err
	}
	v := &validation{Infos: Infos{Name: props["connector.class"], Groups: []string{}, Configs: []Info{}}, props: props, index: map[string]int{}}
	v.define(common, "", "", 0)
	if class.Source != nil {
		v.define(sourceKeys, "", "", 0)
		v.source(class.Source, rules)
	} else {
		v.define(sinkKeys, "", "", 0)
		v.sink(rules)
	}
	v.overrides(class, rules.Overrides)
	for _, name := range rules.Providers {
		v.fail("config.providers", fmt.Sprintf("A connector has only the config providers of its worker, which has none that is named %s. Name it in config.providers of the worker's file.", name))
	}
	s.inherit(v, class, rules.Worker)
	s.chain(v)
	v.define(class.Config(), "", "", 0)
	for _, key := range []*connect.Key[connect.Class]{HeadConverter, KeyConverter, ValueConverter} {
		name := key.Info().Name
		if props[name] == "" {
			continue
		}
		c, err := s.Converter(strings.TrimSpace(props[name]))
		if err != nil {
			v.fail(name, fmt.Sprintf("Invalid value %.500s for configuration %s: %v", props[name], name, err))
			continue
		}
		v.define(c.Config, name+".", "", 0)
	}
	if v.errors() == 0 {
		c, _ := class.Config().Parse(props)
		validate := class.validate()
		for _, e := range validate(ctx, c) {
			v.fail(e.Key, e.Err.Error())
		}
	}
	for _, f := range s.Review(props, rules.Worker) {
		if f.Refused && !rules.Stored {
			v.fail(f.Key, f.Message)
		} else {
			v.Warnings = append(v.Warnings, f.Message)
		}
	}
	if v.errors() == 0 && !rules.Stored {
		s.build(v, rules)
	}
	if v.errors() == 0 && !rules.Stored && class.Source != nil && class.Source.Probe != nil {
		c, _ := class.Config().Parse(props)
		for _, e := range class.Source.Probe(ctx, c) {
			v.fail(e.Key, e.Err.Error())
		}
		if v.errors() > 0 && len(rules.Unresolved) > 0 {
			v.fail("config.providers", fmt.Sprintf("The worker has no config provider %s, so it took the references to it as text. "+
				"Name it in config.providers of the worker's file, or write the values themselves.", rules.Unresolved[0]))
		}
	}
	if v.errors() == 0 && rules.Pairs != nil {
		for _, e := range rules.Pairs(ctx, props) {
			v.fail(e.Key, e.Err.Error())
		}
	}
	v.ErrorCount = v.errors()
	return v.Infos, nil
}

func (c Connector) validate() func(context.Context, connect.Config) []connect.KeyError {
	f := (func(context.Context, connect.Config) []connect.KeyError)(nil)
	if c.Source != nil {
		f = c.Source.Validate
	} else {
		f = c.Sink.Validate
	}
	if f == nil {
		return func(context.Context, connect.Config) []connect.KeyError { return nil }
	}
	return f
}

func (v *validation) errors() (n int) {
	for _, c := range v.Configs {
		n += len(c.Value.Errors)
	}
	return n
}

func (v *validation) source(class *connect.Source, rules Rules) {
	c, _ := sourceKeys.Parse(v.props)
	if strings.EqualFold(ExactlyOnce.Get(c), "required") {
		if !rules.ExactlyOnce {
			v.fail("exactly.once.support", "This worker does not have exactly-once source support enabled.")
		}
		own, _ := class.Config.Parse(v.props)
		if class.ExactlyOnce == nil || !class.ExactlyOnce(own) {
			v.fail("exactly.once.support", "The connector does not support exactly-once semantics with the provided configuration.")
		}
	}
	if rules.ExactlyOnce && class.NoBoundaries && strings.EqualFold(Boundary.Get(c), "connector") {
		v.fail("transaction.boundary", "This connector does not end transactions itself, so none would be committed. Use poll or interval.")
	}
	if topic := OffsetsTopic.Get(c); topic != "" && topic != rules.Offsets {
		where := "in the topic " + rules.Offsets
		if rules.Offsets == "" {
			where = "in a file"
		}
		v.fail("offsets.storage.topic", fmt.Sprintf("offsets.storage.topic is %s, but this worker keeps the positions of all connectors %s: leave the setting out", topic, where))
	}
	for _, name := range CreationGroups.Get(c) {
		if include := "topic.creation." + name + ".include"; name != "default" && v.props[include] == "" {
			v.fail(include, fmt.Sprintf("Missing required configuration %q which has no default value.", include))
		}
	}
}

func (v *validation) sink(rules Rules) {
	topics, regex, dead := strings.TrimSpace(v.props["topics"]), strings.TrimSpace(v.props["topics.regex"]), strings.TrimSpace(v.props["errors.deadletterqueue.topic.name"])
	both := func(message string) { v.fail("topics", message); v.fail("topics.regex", message) }
	switch {
	case topics != "" && regex != "":
		both("topics and topics.regex are mutually exclusive options, but both are set.")
	case topics == "" && regex == "":
		both("Must configure one of topics or topics.regex")
	case dead == "":
	case regex != "":
		p, err := expression.Parse(regex)
		if err != nil {
			break // the check of the key reports it
		}
		if matches, err := p.Match(dead); matches || err != nil {
			v.fail("topics.regex", fmt.Sprintf("The DLQ topic '%s' may not be matched by the regex for the topics ('topics.regex=%s') consumed by the connector", dead, regex))
		}
	default:
		c, _ := sinkKeys.Parse(v.props)
		if list := Topics.Get(c); slices.Contains(list, dead) {
			v.fail("topics", fmt.Sprintf("The DLQ topic '%s' may not be included in the list of topics ('topics=[%s]') consumed by the connector", dead, strings.Join(list, ", ")))
		}
	}
	if rules.WorkerGroup == "" {
		return
	}
	if group, set := v.props["consumer.override.group.id"]; set {
		if group == rules.WorkerGroup {
			v.fail("consumer.override.group.id", fmt.Sprintf("Consumer group %s conflicts with Connect worker group %s", group, rules.WorkerGroup))
		}
	} else if name := v.props["name"]; rules.WorkerGroup == "connect-"+name {
		v.fail("name", fmt.Sprintf("Consumer group for sink connector named %s conflicts with Connect worker group %s", name, rules.WorkerGroup))
	}
}

// Keys that every transform has in addition to its own.
var (
	stepPredicate = connect.Optional("predicate", "", "The name of a predicate that decides whether the transform is applied.", connect.NullDefault())
	stepNegate    = connect.Optional("negate", false, "Whether the transform is applied where the predicate says no.")
	stepKeys      = connect.ConfigDef{stepPredicate, stepNegate}
)

// chain checks the transforms and predicates.
func (s *Set) chain(v *validation) {
	c, _ := common.Parse(v.props)
	predicates := Predicates.Get(c)
	for _, name := range Transforms.Get(c) {
		prefix := "transforms." + name + "."
		class, err := s.Transform(v.props[prefix+"type"])
		v.typeKey(prefix, "Transforms: "+name, "transformation", "Transformation type for "+name, name, err, func() (out []string) {
			for _, t := range s.Transforms {
				out = append(out, t.Class)
			}
			return out
		})
		if err == nil {
			v.define(slices.Concat(stepKeys, class.Config), prefix, "Transforms: "+name, 1)
		}
		predicate, has := v.props[prefix+"predicate"]
		if _, negate := v.props[prefix+"negate"]; negate && !has {
			v.fail(prefix+"type", fmt.Sprintf("Config '%snegate' was provided but there is no config '%spredicate' defining a predicate to be negated.", prefix, prefix))
		}
		if has && !slices.Contains(predicates, predicate) {
			v.fail(prefix+"predicate", fmt.Sprintf("predicates does not name %s", predicate))
		}
	}
	for _, name := range predicates {
		prefix := "predicates." + name + "."
		class, err := s.Predicate(v.props[prefix+"type"])
		v.typeKey(prefix, "Predicates: "+name, "predicate", "Predicate type for "+name, name, err, func() (out []string) {
			for _, t := range s.Predicates {
				out = append(out, t.Class)
			}
			return out
		})
		if err == nil {
			v.define(class.Config, prefix, "Predicates: "+name, 1)
		}
	}
}

// typeKey adds the key that names the class of a transform or predicate.
func (v *validation) typeKey(prefix, group, kind, title, name string, err error, have func() []string) {
	key := prefix + "type"
	d := &Definition{Name: key, Type: "CLASS", Required: true, Importance: "HIGH", Documentation: fmt.Sprintf("Class for the '%s' %s.", name, kind),
		Group: &group, Width: "LONG", DisplayName: title, Dependents: []string{}}
	i := Info{d, Value{Name: key, Recommended: have(), Errors: []string{}, Visible: true}}
	slices.Sort(i.Value.Recommended)
	text, set := v.props[key]
	if set {
		i.Value.Value = &text
	}
	if !set {
		i.Value.Errors = append(i.Value.Errors, fmt.Sprintf("Missing required configuration %q which has no default value.", key))
	} else if err != nil {
		i.Value.Errors = append(i.Value.Errors, fmt.Sprintf("Invalid value %.500s for configuration %s: %v", text, key, err))
	}
	v.add(i)
}

// Message returns the errors in the form of Kafka's response to a request that creates a connector.
func (i Infos) Message() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Connector configuration is invalid and contains the following %d error(s):", i.ErrorCount)
	for _, c := range i.Configs {
		for _, e := range c.Value.Errors {
			b.WriteString("\n" + e)
		}
	}
	b.WriteString("\nYou can also find the above list of errors at the endpoint `/connector-plugins/{connectorType}/config/validate`")
	return b.String()
}
