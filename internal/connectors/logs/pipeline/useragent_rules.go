package pipeline

import (
	_ "embed"
	"errors"
	"fmt"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
)

// uapCore is regexes.yaml of github.com/ua-parser/uap-core 0.12.0, unchanged; see uap/LICENSE. Logstash has this version, and later ones
// give other names.
//
//go:embed uap/regexes.yaml
var uapCore string

var builtInAgents struct {
	once  sync.Once
	rules *agentRules
}

type agentRules struct {
	Browsers []agentRule `yaml:"user_agent_parsers"`
	Systems  []agentRule `yaml:"os_parsers"`
	Devices  []agentRule `yaml:"device_parsers"`
}

// agentRule is an entry of regexes.yaml. Where a replacement is nil, the corresponding capture group of the expression is used.
type agentRule struct {
	Regex  string  `yaml:"regex"`
	Flag   string  `yaml:"regex_flag"`
	Family *string `yaml:"family_replacement"`
	Major  *string `yaml:"v1_replacement"`
	Minor  *string `yaml:"v2_replacement"`
	OS     *string `yaml:"os_replacement"`
	OS1    *string `yaml:"os_v1_replacement"`
	OS2    *string `yaml:"os_v2_replacement"`
	OS3    *string `yaml:"os_v3_replacement"`
	Device *string `yaml:"device_replacement"`

	re *pattern.Regexp
}

// product is a name and the four parts of a version.
type product [5]value

// newAgentRules returns a function, so that the built-in rules are compiled for the first event, not to check a pipeline.
func newAgentRules(a *arguments) func() *agentRules {
	if !a.has("regexes") {
		return builtInAgentRules
	}
	var rules *agentRules
	a.watchText("regexes", 0, func(memory *event, text string) (err error) {
		rules, err = readAgentRules(memory, text)
		return err
	})
	return func() *agentRules { return rules }
}

func builtInAgentRules() *agentRules {
	builtInAgents.once.Do(func() {
		// As in Logstash, this repeat is lazy: greedy, it takes the build number of Outlook for the version of macOS.
		rules, err := readAgentRules(&event{}, strings.Replace(uapCore, `Mac OS X\s.{1,50}\s`, `Mac OS X\s.{1,50}?\s`, 1))
		if err != nil {
			panic("pipeline: uap/regexes.yaml: " + err.Error())
		}
		builtInAgents.rules = rules
	})
	return builtInAgents.rules
}

func readAgentRules(memory *event, text string) (*agentRules, error) {
	memory.requireMemory(yamlBytes(text))
	rules := &agentRules{}
	err := yaml.Unmarshal([]byte(text), rules)
	if err != nil {
		return nil, err
	}
	for _, list := range [][]agentRule{rules.Browsers, rules.Systems, rules.Devices} {
		if list == nil {
			return nil, errors.New("it must have user_agent_parsers, os_parsers and device_parsers")
		}
		for i := range list {
			expression := list[i].Regex
			if list[i].Flag == "i" {
				expression = "(?i)" + expression
			}
			if list[i].re, err = memory.regexp(expression); err != nil {
				return nil, fmt.Errorf("%.100q: %w", expression, err)
			}
		}
	}
	return rules, nil
}

// agentMatch is a match of a rule.
type agentMatch struct {
	agent string
	spans []int
}

// firstMatch returns what read makes of the first rule that matches and gives a name.
func firstMatch(rules []agentRule, agent string, read func(r *agentRule, m agentMatch) product) product {
	for i := range rules {
		if spans := rules[i].re.Find(nil, nil, agent, 0); spans != nil {
			if p := read(&rules[i], agentMatch{agent, spans}); p[0].kind != kindMissing {
				return p
			}
		}
	}
	return product{textValue("Other")}
}

func (m agentMatch) group(n int) value {
	if 2*n >= len(m.spans) || m.spans[2*n] < 0 {
		return value{}
	}
	return textValue(m.agent[m.spans[2*n]:m.spans[2*n+1]])
}

func (m agentMatch) groups() product {
	return product{m.group(1), m.group(2), m.group(3), m.group(4), m.group(5)}
}

func (rules *agentRules) browser(agent string) product {
	return firstMatch(rules.Browsers, agent, func(r *agentRule, m agentMatch) product {
		p := m.groups()
		for i := 1; i < len(p); i++ {
			if p[i].text == "" {
				p[i] = value{}
			}
		}
		if r.Family != nil && p[0].kind == kindText {
			p[0].text = strings.Replace(*r.Family, "$1", p[0].text, 1)
		} else if r.Family != nil {
			p[0] = textValue(*r.Family)
		}
		if r.Major != nil {
			p[1] = textValue(*r.Major)
		}
		if r.Minor != nil {
			p[2], p[3], p[4] = textValue(*r.Minor), value{}, value{}
		}
		return p
	})
}

func (rules *agentRules) system(agent string) product {
	return firstMatch(rules.Systems, agent, func(r *agentRule, m agentMatch) product {
		p := m.groups()
		if r.OS != nil {
			p[0] = textValue(strings.ReplaceAll(*r.OS, "$1", p[0].text))
		}
		for i, replacement := range []*string{r.OS1, r.OS2, r.OS3} {
			if replacement == nil {
				continue
			}
			p[i+1] = textValue(*replacement)
			if number, refers := strings.CutPrefix(*replacement, "$"); refers && len(number) == 1 && isDigit(number[0]) {
				p[i+1] = m.group(int(number[0] - '0'))
			}
		}
		return p
	})
}

func (rules *agentRules) device(agent string) value {
	return firstMatch(rules.Devices, agent, func(r *agentRule, m agentMatch) product {
		if r.Device == nil {
			return product{m.group(1)}
		}
		var name strings.Builder
		for rest := *r.Device; rest != ""; rest = rest[1:] {
			if len(rest) > 1 && rest[0] == '$' && isDigit(rest[1]) {
				rest = rest[1:]
				name.WriteString(m.group(int(rest[0] - '0')).text)
			} else {
				name.WriteByte(rest[0])
			}
		}
		return product{textValue(strip(name.String()))}
	})[0]
}
