package jsonschema

import (
	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// expansion charges the memory for the paths and patterns of one schema to an account.
type expansion struct {
	account  work.Account
	patterns map[string]*pattern // nil once the schema is compiled
	schema   *Schema
}

// paths charges the address of each value that a $ref could make a schema.
func (e *expansion) paths(n *format.Node, path int) {
	for _, key := range []string{"$id", "id"} {
		if id := n.Get(key); id != nil {
			path += len(id.Text)
		}
	}
	if n.Kind == format.Object || n.Kind == format.Bool {
		e.account.Take(int(format.NameExpansion(path)))
	}
	for i, item := range n.Items {
		if n.Kind == format.Object {
			e.paths(item, path+1+len(n.Keys[i]))
		} else {
			e.paths(item, path+2)
		}
	}
}

// pattern compiles each pattern of the schema once. Later the library calls it for the values with the format "regex".
func (e *expansion) pattern(text string) (library.Regexp, error) {
	if e.patterns == nil {
		return work.SettingPattern(text)
	}
	if e.patterns[text] == nil {
		re, instructions, err := e.account.Regexp(text)
		if err != nil {
			return nil, err
		}
		e.patterns[text] = &pattern{re, int64(instructions), e.schema}
	}
	e.schema.instructions += e.patterns[text].instructions
	return e.patterns[text], nil
}

// Expansion returns the bytes that count toward [format.MaxExpansion].
func (s *Schema) Expansion() int64 { return s.expansion }
