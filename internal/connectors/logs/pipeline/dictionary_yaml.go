package pipeline

import (
	"errors"
	"strings"

	"go.yaml.in/yaml/v3"
)

// readYAMLDictionary leaves out keys that are no texts, which never match in Logstash.
func readYAMLDictionary(memory *event, text string, streaming bool) (*node, error) {
	tree := yamlBytes(text)
	memory.take(tree)
	defer memory.account.Give(tree)
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		return nil, err
	}
	if len(document.Content) == 0 {
		return &node{}, nil
	}
	r := yamlReader{memory: memory, streaming: streaming, budget: len(text) + 1<<20}
	v := r.value(document.Content[0], 0)
	switch {
	case r.budget < 0:
		return nil, errors.New("its aliases expand to too many values")
	case v.kind != kindObject:
		return nil, errors.New("it is no mapping of keys to values")
	}
	return v.node, nil
}

type yamlReader struct {
	memory    *event
	streaming bool
	budget    int // how many more values may be read; it limits the expansion of aliases
}

func (r *yamlReader) value(n *yaml.Node, depth int) value {
	if r.budget--; r.budget < 0 || depth > maxNesting {
		r.budget = -1
		return null
	}
	members := &node{owner: r.memory}
	switch n.Kind {
	case yaml.AliasNode:
		return r.value(n.Alias, depth+1)
	case yaml.SequenceNode:
		for _, item := range n.Content {
			members.add(r.value(item, depth+1))
		}
		return value{kind: kindArray, node: members}
	case yaml.MappingNode:
		for pairs := n.Content; len(pairs) >= 2; pairs = pairs[2:] {
			switch key, v := r.value(pairs[0], depth+1), r.value(pairs[1], depth+1); {
			case key.text == "<<" && v.kind == kindObject:
				for _, m := range v.node.members {
					members.put(m.name, m.value)
				}
			case key.kind == kindText || depth > 0:
				r.memory.requireTextMemory(r.memory.bytes, key, "")
				name := string(appendRubyText(nil, key))
				r.memory.take(len(name))
				members.put(name, v)
			}
		}
		return value{kind: kindObject, node: members}
	}
	if n.Style != 0 {
		return textValue(n.Value)
	}
	return r.plain(n.Value)
}

// plain reads a scalar without quotes by the rules of YAML 1.1, as Ruby does. Logstash's streaming reader knows fewer forms.
func (r *yamlReader) plain(s string) value {
	word := s
	d, isDecimal := readDecimal(s)
	if !r.streaming {
		word = strings.ToLower(s)
	}
	switch {
	case word == "", word == "~", word == "null":
		return null
	case word == "true", !r.streaming && (word == "yes" || word == "on"):
		return boolValue(true)
	case word == "false", !r.streaming && (word == "no" || word == "off"):
		return boolValue(false)
	case isDecimal && strings.Contains(s, ".") && (!strings.Contains(word, "e") || strings.Contains(word, "e+") || strings.Contains(word, "e-")):
		return leadingFloat(s)
	case r.streaming && isDecimal && d.whole == strings.TrimPrefix(s, "-"):
		return leadingInteger(s)
	}
	if n, ok := strictInteger(s); ok && !r.streaming {
		return n
	}
	return textValue(s)
}
