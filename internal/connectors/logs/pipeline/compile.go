package pipeline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/work"
)

// compiler turns a syntax tree into a Pipeline. It continues after a problem, in order to report all of them. The result is run only if all
// problems are warnings.
type compiler struct {
	pipeline  *Pipeline
	settings  *Settings
	problems  []Problem
	seeds     uint64
	dissected []string // the fields that dissect converts
	constants event    // owns the array and object literals of the pipeline, and is never reset
}

func compile(t *Tree, s Settings) (*Pipeline, []Problem) {
	s.Zone = cmp.Or(s.Zone, time.UTC)
	p := &Pipeline{settings: s, bytes: eventBytes, work: eventSteps, compiled: allowance{pool: work.Process().Pipelines}}
	defer p.compiled.lock()()
	p.compiled.compiling = true
	defer func() { p.compiled.compiling = false }()
	p.result.event.account = work.Account{Pool: work.Process().Records, Free: keptBytes}
	c := &compiler{pipeline: p, settings: &p.settings}
	p.body = c.sections(t, "filter", c.filter)
	outputs, chosen := t.Plugins("output"), max(s.Output, 1)
	if p.routes = len(outputs) > 0; chosen > max(len(outputs), 1) {
		c.refuse(Position{Line: 1, Column: 1}, "", "The setting output is %d, but the text has %d outputs.", chosen, len(outputs))
	} else if p.routes {
		p.body = append(p.body, c.sections(t, "output", func(plugin *Plugin) statement {
			if plugin != outputs[chosen-1] {
				return nil
			}
			return c.output(plugin)
		})...)
	}
	if s.ofTask {
		p.compiled.used += c.constants.account.Used()
		p.memoryErr = cmp.Or(p.memoryErr, p.compiled.join())
	}
	slices.SortStableFunc(c.problems, func(a, b Problem) int { return a.Offset - b.Offset })
	return p, slices.Compact(c.problems)
}

func (c *compiler) sections(t *Tree, kind string, plugin func(*Plugin) statement) (all []statement) {
	for _, section := range t.Sections {
		if section.Kind == kind {
			all = append(all, c.body(section.Body, plugin)...)
		}
	}
	return all
}

// body leaves out a plugin for which plugin returns nil.
func (c *compiler) body(statements []Statement, plugin func(*Plugin) statement) (all []statement) {
	for _, s := range statements {
		if c.pipeline.compiled.spent {
			break
		}
		var made statement
		if s.Plugin != nil {
			made = plugin(s.Plugin)
		} else {
			made = c.branches(s.Branches, plugin)
		}
		if made != nil {
			all = append(all, made)
		}
	}
	return all
}

// branches does not evaluate the conditions after the last branch that does something.
func (c *compiler) branches(branches []Branch, plugin func(*Plugin) statement) statement {
	conditions, bodies, used := make([]condition, len(branches)), make([][]statement, len(branches)), 0
	for i, b := range branches {
		if b.Condition != nil {
			conditions[i] = c.condition(b.Condition)
		}
		if bodies[i] = c.body(b.Body, plugin); bodies[i] != nil {
			used = i + 1
		}
	}
	if used == 0 {
		return nil
	}
	return func(r *Result) {
		for i, holds := range conditions[:used] {
			if holds == nil || holds(&r.event) {
				runAll(bodies[i], r)
				return
			}
		}
	}
}

func (c *compiler) refuse(at Position, plugin, format string, args ...any) {
	c.problems = append(c.problems, Problem{at, plugin, fmt.Sprintf(format, args...), true})
}

func (c *compiler) warn(at Position, plugin, format string, args ...any) {
	c.problems = append(c.problems, Problem{at, plugin, fmt.Sprintf(format, args...), false})
}

// constant returns the value of a literal. A bare true is a text, as in Logstash.
func (c *compiler) constant(l Literal) value {
	switch l.Kind {
	case Number:
		if n, ok := strictInteger(l.Text); ok {
			return n
		}
		return leadingFloat(l.Text)
	case Array:
		array := c.constants.array()
		for _, item := range l.Items {
			array.node.add(c.constant(item))
		}
		return array
	case Hash:
		object := c.constants.object()
		for _, pair := range l.Pairs {
			object.node.put(c.unescape(pair.Name), c.constant(pair.Value))
		}
		return object
	}
	return textValue(c.unescape(l.Text))
}

func (c *compiler) textOf(l Literal) string { return c.constants.rubyText(c.constant(l)) }

func (c *compiler) unescape(text string) string {
	if !c.settings.Escapes || !strings.Contains(text, `\`) {
		return text
	}
	return strings.NewReplacer(`\"`, `"`, `\'`, `'`, `\\`, `\`, `\n`, "\n", `\r`, "\r", `\t`, "\t", `\0`, "\x00").Replace(text)
}
