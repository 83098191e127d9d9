package avro

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// Resolution converts the records of a writer's schema into those of a reader's schema. It pairs types as [Schema.Compare] does, so it
// reads whatever the registry accepts. Unlike Avro's specification, it keeps each value equal: it converts units and scales, and
// refuses a value that the reader's type cannot hold. It is safe for concurrent use.
type Resolution struct {
	convert conversion
	// Structural says that the schemas differ only in ways that change no value, such as added and removed fields, and that
	// each union has at most one type besides null. Any implementation of Avro's specification then gives the same result.
	Structural bool
}

// conversion reads a value of the writer, and appends that of the reader. It reports errors to the cursor.
type conversion func(dst []byte, c *Cursor) []byte

// Resolve returns the resolution that reads the records of a writer as records of s. If the schemas are incompatible in some part, only the
// records that have a value in that part fail.
func (s *Schema) Resolve(writer *Schema) (*Resolution, error) {
	if err := s.CheckDefaults(); err != nil {
		return nil, err
	}
	r := &resolver{comparison: newComparison(context.Background()), named: make(map[[2]*node]*conversion), structural: true}
	convert := r.resolve(s.root, writer.root)
	if !r.steps.Take(0) {
		return nil, errors.New("the schemas are too large to be compared")
	}
	return &Resolution{convert, r.structural}, nil
}

// Append appends a record of the writer in the reader's encoding.
func (r *Resolution) Append(dst, record []byte) ([]byte, error) {
	var c Cursor
	c.Reset(record)
	dst = r.convert(dst, &c)
	return dst, c.Finish()
}

type resolver struct {
	*comparison
	named      map[[2]*node]*conversion // of pairs of records, which may contain themselves
	defaults   parser                   // remembers which defaults fit which types
	structural bool
}

func (r *resolver) resolve(reader, writer *node) conversion {
	switch {
	case !r.steps.Take(1):
		return nil
	case writer.kind == "union":
		return r.fromUnion(reader, writer)
	case reader.kind == "union":
		return r.toUnion(reader, writer)
	case !matches(reader, writer):
		return r.refuse("the reader's schema has %s where the writer's has %s", reader.label(), writer.label())
	case reader.isRecord():
		return r.record(reader, writer)
	case reader.kind == "enum":
		return r.enum(reader, writer)
	case reader.items != nil:
		return r.blocks(reader, writer)
	}
	return r.scalar(reader, writer)
}

// matches reports whether a type that is no union can read another, whatever the types inside them are.
func matches(reader, writer *node) bool {
	if reader.kind != writer.kind && !(reader.isRecord() && writer.isRecord()) {
		return slices.Contains(promotions[reader.kind], writer.kind)
	}
	isAlias := func(alias name) bool { return alias.local == writer.name.local }
	return reader.size == writer.size && (reader.name.local == writer.name.local || slices.ContainsFunc(reader.aliases, isAlias))
}

func (r *resolver) refuse(text string, args ...any) conversion {
	r.structural = false
	err := fmt.Errorf(text, args...)
	return func(dst []byte, c *Cursor) []byte {
		c.Fail(err)
		return dst
	}
}

// hasChoice reports whether a union has several types besides null.
func hasChoice(union *node) bool {
	return len(union.branches) > 2 || len(union.branches) == 2 && union.branches[0].kind != "null" && union.branches[1].kind != "null"
}

func (r *resolver) fromUnion(reader, writer *node) conversion {
	r.structural = r.structural && !hasChoice(writer)
	branches := make([]conversion, len(writer.branches))
	for i, branch := range writer.branches {
		branches[i] = r.resolve(reader, branch)
	}
	return func(dst []byte, c *Cursor) []byte {
		if i := c.Index(len(branches)); i >= 0 {
			return branches[i](dst, c)
		}
		return dst
	}
}

// toUnion prefers the branch of the writer's own type. A scalar that does not fit there goes to the next branch that holds it.
func (r *resolver) toUnion(reader, writer *node) conversion {
	r.structural = r.structural && !hasChoice(reader)
	var indexes []int
	for i, branch := range reader.branches {
		if matches(branch, writer) {
			indexes = append(indexes, i)
		}
	}
	if !r.steps.Take(len(reader.branches)/64) || indexes == nil {
		return r.refuse("the union of the reader's schema has no branch for %s", writer.label())
	}
	rank := func(index int) (rank int) {
		branch := reader.branches[index]
		if writer.isNamed() && len(r.compare(branch, writer, "")) > 0 {
			rank += 2
		}
		if branch.label() != writer.label() {
			rank++
		}
		return rank
	}
	slices.SortStableFunc(indexes, func(a, b int) int { return rank(a) - rank(b) })
	if writer.isNamed() {
		indexes = indexes[:1]
	}
	branches := make([]conversion, len(indexes))
	for i, index := range indexes {
		branches[i] = r.resolve(reader.branches[index], writer)
	}
	return func(dst []byte, c *Cursor) []byte {
		for i, start := 0, *c; ; i++ {
			converted := branches[i](binary.AppendVarint(dst, int64(indexes[i])), c)
			if c.err == nil || i == len(branches)-1 {
				return converted
			}
			*c = start
		}
	}
}

func (r *resolver) enum(reader, writer *node) conversion {
	r.steps.Take((len(reader.symbols) + len(writer.symbols)) / 8)
	known := make(map[string]int, len(reader.symbols))
	for i, symbol := range reader.symbols {
		known[symbol] = i
	}
	indexes := make([]int, len(writer.symbols)) // -1 for a symbol that the reader lacks
	for i, symbol := range writer.symbols {
		index, has := known[symbol]
		if !has && reader.enumElse != nil {
			index, has = known[*reader.enumElse]
		}
		if indexes[i] = index; !has {
			indexes[i], r.structural = -1, false
		}
	}
	return func(dst []byte, c *Cursor) []byte {
		i := c.Index(len(indexes))
		switch {
		case i < 0:
			return dst
		case indexes[i] < 0:
			c.Fail(fmt.Errorf("the enum %s of the reader's schema has no symbol %s", reader.label(), writer.symbols[i]))
		}
		return binary.AppendVarint(dst, int64(indexes[i]))
	}
}

// blocks converts an array or a map.
func (r *resolver) blocks(reader, writer *node) conversion {
	item, keyed := r.resolve(reader.items, writer.items), reader.kind == "map"
	return func(dst []byte, c *Cursor) []byte {
		for count := c.Block(); count > 0; count = c.Block() {
			for dst = binary.AppendVarint(dst, count); count > 0 && c.err == nil; count-- {
				if keyed {
					dst = appendBytes(dst, c.Bytes())
				}
				dst = item(dst, c)
			}
		}
		return append(dst, 0)
	}
}

// fieldStep makes one field of the reader.
type fieldStep struct {
	name    string
	from    int // the writer's field that convert reads, or -1 if it appends a default
	convert conversion
}

func (r *resolver) record(reader, writer *node) conversion {
	pair := [2]*node{reader, writer}
	if known := r.named[pair]; known != nil {
		return func(dst []byte, c *Cursor) []byte { return (*known)(dst, c) }
	}
	convert := new(conversion)
	r.named[pair] = convert
	r.steps.Take(len(writer.fields) / 8)
	written := make(map[string]int, len(writer.fields))
	for i, f := range writer.fields {
		written[f.name] = i
	}
	steps := make([]fieldStep, len(reader.fields))
	for i, f := range reader.fields {
		from, has := written[f.name]
		for k := 0; !has && k < len(f.aliases); k++ {
			from, has = written[f.aliases[k]]
		}
		if r.structural = r.structural && len(f.aliases) == 0; has {
			steps[i] = fieldStep{f.name, from, r.resolve(f.schema, writer.fields[from].schema)}
		} else {
			steps[i] = fieldStep{f.name, -1, r.fieldDefault(f)}
		}
	}
	*convert = convertFields(steps, writer.fields)
	return *convert
}

// convertFields takes the steps in the reader's order. It remembers where the writer's fields begin, because a step may need one that
// has been passed.
func convertFields(steps []fieldStep, written []*field) conversion {
	return func(dst []byte, c *Cursor) []byte {
		if !c.Enter(len(steps) + len(written)) {
			return dst
		}
		record := c.rest
		starts := make([]int, 0, 32)
		skipTo := func(field int) {
			for len(starts) < field {
				starts = append(starts, len(record)-len(c.rest))
				c.skip(written[len(starts)-1].schema)
			}
		}
		for _, step := range steps {
			switch {
			case step.from < 0:
				dst = step.convert(dst, c)
			case step.from >= len(starts):
				skipTo(step.from)
				starts = append(starts, len(record)-len(c.rest))
				dst = step.convert(dst, c)
			default:
				next := c.rest
				c.rest = record[starts[step.from]:]
				if dst = step.convert(dst, c); c.err == nil {
					c.rest = next
				}
			}
			if c.err != nil {
				c.InField(step.name)
				return dst
			}
		}
		skipTo(len(written))
		c.Leave()
		return dst
	}
}

func (r *resolver) fieldDefault(f *field) conversion {
	if f.value == nil || !r.defaults.fits(f.schema, f.value) {
		return r.refuse("the writer's schema lacks it, and the reader's has no valid default")
	}
	value := r.defaults.appendDefault(nil, f.schema, f.value)
	r.steps.Take(len(value) / 64)
	return func(dst []byte, c *Cursor) []byte {
		c.spend(int64(len(value) / 8))
		return append(dst, value...)
	}
}

// fieldError is the error of a value, with the names of the fields that lead to it.
type fieldError struct {
	path string
	err  error
}

func (e fieldError) Error() string { return fmt.Sprintf("the field %s: %v", e.path, e.err) }
func (e fieldError) Unwrap() error { return e.err }

func inField(name string, err error) error {
	if inner, is := err.(fieldError); is {
		return fieldError{fmt.Sprintf("%.200s", name+"."+inner.path), inner.err}
	}
	return fieldError{name, err}
}
