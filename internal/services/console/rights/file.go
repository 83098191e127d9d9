package rights

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// The keys of a rights file, after role.NAME. and mask.NAME.
var (
	roleKeys = []string{"users", "user.groups", "clusters", "view", "read", "write", "operate", "manage", "unmask"}
	maskKeys = []string{"topics", "fields", "clusters"}
)

// ReadFile reads a rights file for a console with the given clusters.
func ReadFile(path string, clusters []string) (*Policy, error) {
	text, err := smallfile.Read(path)
	if err != nil {
		return nil, err
	}
	p, err := ReadText(string(text), clusters)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

// ReadText reads the text of a rights file.
func ReadText(text string, clusters []string) (*Policy, error) {
	text, err := smallfile.Text([]byte(text), smallfile.Properties)
	if err != nil {
		return nil, err
	}
	lines, err := config.ParseProperties(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	if key := repeated(text, lines); key != "" {
		return nil, fmt.Errorf("%s is set twice; write one list, with commas between", key)
	}
	p := &Policy{}
	for _, line := range lines.All() {
		if err := p.set(line.Key, config.ParseList(line.Value), clusters); err != nil {
			return nil, fmt.Errorf("line %d: %s: %w", line.Line, line.Key, err)
		}
	}
	return p, p.check()
}

// repeated returns a key that is set on two lines. A properties file keeps only the last value, which would silently drop the fields of a mask.
func repeated(text string, lines config.Properties) string {
	seen := make(map[string]bool)
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		line = strings.TrimLeft(line, " \t")
		key := line[:strings.IndexAny(line+"=", "=: \t")]
		if _, isKey := lines.Get(key); isKey && seen[key] {
			return key
		}
		seen[key] = true
	}
	return ""
}

func (p *Policy) set(key string, values, clusters []string) error {
	section, rest, _ := strings.Cut(key, ".")
	name, setting, _ := strings.Cut(rest, ".")
	known := map[string][]string{"role": roleKeys, "mask": maskKeys}[section]
	switch {
	case known == nil || name == "":
		return errors.New("unknown key; a key begins with role.NAME. or mask.NAME., and NAME has no dot")
	case !slices.Contains(known, setting):
		if near := config.Nearest(setting, slices.Values(known)); near != "" {
			return fmt.Errorf("unknown key; did you mean %s.%s.%s?", section, name, near)
		}
		return fmt.Errorf("unknown key; a %s has %s", section, strings.Join(known, ", "))
	case len(values) == 0 || slices.Contains(values, ""):
		return errors.New("the list or one of its elements is empty")
	}
	for _, value := range values {
		if err := checkElement(setting, value, clusters); err != nil {
			return err
		}
	}
	if section == "role" {
		return entry(&p.roles, role{name: name}, func(r *role) bool { return r.name == name }).set(setting, values)
	}
	return entry(&p.masks, mask{name: name}, func(m *mask) bool { return m.name == name }).set(setting, values)
}

// checkElement refuses the elements of a list that would match nothing.
func checkElement(setting, value string, clusters []string) error {
	switch {
	case strings.Contains(value, " #"):
		return fmt.Errorf("%q has a comment; a comment needs a line of its own", value)
	case setting == "clusters" && value != "*" && !slices.Contains(clusters, value):
		return fmt.Errorf("the key clusters of the console's file does not list %q", value)
	case setting == "user.groups" && strings.Contains(value, "*"), setting == "users" && value != "*" && strings.Contains(value, "*"):
		return fmt.Errorf("%q is a pattern; members are whole names, and users=* stands for every user", value)
	case setting == "topics" && strings.ContainsFunc(value, notInTopic):
		return fmt.Errorf("%q matches no topic; a pattern has letters, digits, '.', '_', '-', and * for any text", value)
	}
	return nil
}

func notInTopic(r rune) bool {
	return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("._-*", r))
}

// entry returns the element of a list that is looked for, after adding it if it is new.
func entry[T any](list *[]*T, fresh T, is func(*T) bool) *T {
	if i := slices.IndexFunc(*list, is); i >= 0 {
		return (*list)[i]
	}
	*list = append(*list, &fresh)
	return &fresh
}

func (r *role) set(setting string, values []string) error {
	switch setting {
	case "users":
		r.users = values
	case "user.groups":
		r.groups = values
	case "clusters":
		r.clusters = values
	case "unmask":
		r.unmask = values
	default:
		level := map[string]Level{"view": View, "read": Read, "write": Write, "operate": Operate, "manage": Manage}[setting]
		for _, value := range values {
			rules, err := rulesOf(level, value)
			if err != nil {
				return err
			}
			r.grant = append(r.grant, rules...)
		}
	}
	return nil
}

// rulesOf reads a resource: *, cluster, or KIND:PATTERN.
func rulesOf(level Level, resource string) (Grant, error) {
	word, pattern, _ := strings.Cut(resource, ":")
	kind := map[string]Kind{"topic": Topics, "group": Groups, "connector": Connectors, "subject": Subjects}[word]
	if pattern = strings.TrimSpace(pattern); resource == "cluster" {
		kind, pattern = Cluster, string(all)
	}
	switch {
	case resource == "*" && level != Write && level != Operate:
		return Everything().AtMost(level), nil
	case level == Operate && kind != Connectors:
		return nil, fmt.Errorf("%q is no connector:PATTERN; only connectors have this level", resource)
	case (level == Read || level == Write) && kind != Topics:
		return nil, fmt.Errorf("%q is no topic:PATTERN; only topics have this level", resource)
	case kind == 0 || pattern == "":
		return nil, fmt.Errorf("%q is none of *, cluster, topic:PATTERN, group:PATTERN, connector:PATTERN and subject:PATTERN", resource)
	case kind == Topics:
		if err := checkElement("topics", pattern, nil); err != nil {
			return nil, err
		}
	}
	return Grant{{kind, level, Pattern(pattern)}}, nil
}

func (m *mask) set(setting string, values []string) error {
	for _, value := range values {
		switch setting {
		case "clusters":
			m.clusters = append(m.clusters, value)
		case "topics":
			m.topics, m.applied = append(m.topics, Pattern(value)), append(m.applied, &finding{text: value})
		case "fields":
			f, err := newField(value)
			if err != nil {
				return err
			}
			f.mask = m.name
			m.fields = append(m.fields, f)
		}
	}
	return nil
}

// check refuses roles and masks that would not act.
func (p *Policy) check() error {
	if len(p.roles) == 0 {
		return errors.New("there is no role; the smallest one is role.all.users=* with role.all.read=*")
	}
	for _, r := range p.roles {
		switch {
		case r.users == nil && r.groups == nil:
			return fmt.Errorf("the role %s has no members; set role.%[1]s.users or role.%[1]s.user.groups", r.name)
		case r.grant == nil && r.unmask == nil:
			return fmt.Errorf("the role %s gives no right; set role.%[1]s.view, read, write, operate, manage or unmask", r.name)
		}
		for _, name := range r.unmask {
			if name != "*" && !slices.ContainsFunc(p.masks, func(m *mask) bool { return m.name == name }) {
				return fmt.Errorf("role.%s.unmask: there is no mask %q", r.name, name)
			}
		}
	}
	for _, m := range p.masks {
		if m.topics == nil || m.fields == nil {
			return fmt.Errorf("the mask %s needs both mask.%[1]s.topics and mask.%[1]s.fields", m.name)
		}
	}
	return nil
}
