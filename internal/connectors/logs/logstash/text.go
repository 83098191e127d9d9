package logstash

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// A file is the text of a pipeline, its syntax tree, and the edits that the conversion makes to the text.
type file struct {
	*pipeline.Tree
	path, text string
	escapes    bool // config.support_escapes
	edits      []edit
}

// An edit replaces text[from:to]. One that lies inside another is dropped.
type edit struct {
	from, to int
	text     string
}

func readFile(path, name string, escapes bool) (*file, error) {
	text, err := smallfile.ReadText(path, smallfile.Pipeline)
	if err != nil {
		return nil, err
	}
	return newFile(path, name, text, escapes)
}

// newFile parses the text of a pipeline. name identifies the file in messages.
func newFile(path, name, text string, escapes bool) (*file, error) {
	tree, err := pipeline.Parse(name, text)
	if err != nil {
		return nil, err
	}
	return &file{Tree: tree, path: path, text: text, escapes: escapes}, nil
}

func (f *file) replace(s pipeline.Span, text string) {
	f.edits = append(f.edits, edit{s.Start.Offset, s.End, text})
}

// remove also removes the line of s, if nothing else is on it.
func (f *file) remove(s pipeline.Span) {
	before, after := strings.TrimRight(f.text[:s.Start.Offset], " \t"), strings.TrimLeft(f.text[s.End:], " \t\r")
	from, to := s.Start.Offset, len(f.text)-len(after)
	if (before == "" || strings.HasSuffix(before, "\n")) && strings.HasPrefix(after, "\n") {
		from, to = len(before), to+1
	}
	f.edits = append(f.edits, edit{from, to, ""})
}

// edited returns the text with its edits applied. If two edits have the same span, the later one wins.
func (f *file) edited() string {
	edits := slices.Clone(f.edits)
	slices.Reverse(edits)
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Or(a.from-b.from, b.to-a.to) })
	var out strings.Builder
	done := 0
	for _, e := range edits {
		if e.from >= done {
			out.WriteString(f.text[done:e.from] + e.text)
			done = e.to
		}
	}
	return out.String() + f.text[done:]
}

// escape returns how a text is written between quotes.
func (f *file) escape(text string) string {
	if f.escapes {
		return strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text)
	}
	return text
}

// unescape returns what a text between quotes stands for.
func (f *file) unescape(text string) string {
	if f.escapes {
		return strings.NewReplacer(`\"`, `"`, `\'`, `'`, `\\`, `\`, `\n`, "\n", `\r`, "\r", `\t`, "\t", `\0`, "\x00").Replace(text)
	}
	return text
}

// set gives a literal another text, in the tree and in the moved text. It reports whether the language can write that text.
func (f *file) set(l *pipeline.Literal, text string) bool {
	l.Text = text
	quoted, ok := pipeline.Quote(text)
	if ok {
		f.replace(l.Span, quoted)
	}
	return ok
}

// locate returns the absolute path of a file that the pipeline names. Logstash looks in its working directory, which is unknown here:
// a relative path is tried beside the pipeline, in the directory above, and in our working directory.
func (f *file) locate(name string) string {
	if filepath.IsAbs(name) || strings.HasPrefix(name, "/") {
		return name
	}
	pipelineDir := filepath.Dir(f.path)
	found := filepath.Join(pipelineDir, name)
	for _, directory := range []string{pipelineDir, filepath.Join(pipelineDir, ".."), "."} {
		if matches, _ := filepath.Glob(filepath.Join(directory, name)); matches != nil {
			found = filepath.Join(directory, name)
			break
		}
	}
	absolute, err := filepath.Abs(found)
	if err != nil {
		return found
	}
	return absolute
}

// locateAll makes the paths in the options of filters absolute.
func (f *file) locateAll() {
	for _, plugin := range f.Plugins("filter") {
		for i, o := range plugin.Options {
			if !slices.Contains([]string{"patterns_dir", "dictionary_path", "network_path", "database", "regexes"}, o.Name) {
				continue
			}
			visitLiteral(&plugin.Options[i].Value, func(l *pipeline.Literal) {
				if path := f.escape(f.locate(f.unescape(l.Text))); path != l.Text {
					f.set(l, path)
				}
			})
		}
	}
}

var variable = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\$\{([A-Za-z_.][\w.]*)(:[^}]*)?\}`) })

// replaceVariables replaces ${NAME} and ${NAME:default} in text. The error names those that have no value.
func replaceVariables(text string, lookup func(string) (string, bool)) (_ string, err error) {
	return variable().ReplaceAllStringFunc(text, func(written string) string {
		name, fallback, hasDefault := strings.Cut(written[2:len(written)-1], ":")
		if value, ok := lookup(name); ok {
			return value
		}
		if !hasDefault {
			err = cmp.Or(err, fmt.Errorf("%s has no value: set the variable for this command, also if it is in Logstash's keystore", written))
		}
		return fallback
	}), err
}

// substitute replaces the variables in the values of the tree.
func (f *file) substitute(lookup func(string) (string, bool)) error {
	var problems []error
	escaped := func(name string) (string, bool) {
		value, ok := lookup(name)
		return f.escape(value), ok
	}
	for _, section := range f.Sections {
		visitBody(section.Body, func(l *pipeline.Literal) {
			if l.Kind != pipeline.Quoted {
				return
			}
			text, err := replaceVariables(l.Text, escaped)
			if err == nil && text != l.Text && !f.set(l, text) && section.Kind == "filter" {
				err = errors.New("a pipeline cannot have the value of this variable: it has both kinds of quotes, or ends in a backslash")
			}
			if err != nil {
				problems = append(problems, fmt.Errorf("%s: %w", l.Start, err))
			}
		})
	}
	return errors.Join(problems...)
}

// visitBody calls visit for each value in the options and conditions of some statements.
func visitBody(body []pipeline.Statement, visit func(*pipeline.Literal)) {
	for _, s := range body {
		if s.Plugin != nil {
			visitOptions(s.Plugin.Options, visit)
		}
		for _, b := range s.Branches {
			visitCondition(b.Condition, visit)
			visitBody(b.Body, visit)
		}
	}
}

func visitCondition(x *pipeline.Expression, visit func(*pipeline.Literal)) {
	if x == nil {
		return
	}
	for i := range x.Values {
		visitLiteral(&x.Values[i], visit)
	}
	for _, operand := range x.Operands {
		visitCondition(operand, visit)
	}
}

func visitOptions(options []pipeline.Option, visit func(*pipeline.Literal)) {
	for i := range options {
		visitLiteral(&options[i].Value, visit)
	}
}

func visitLiteral(l *pipeline.Literal, visit func(*pipeline.Literal)) {
	switch l.Kind {
	case pipeline.Array:
		for i := range l.Items {
			visitLiteral(&l.Items[i], visit)
		}
	case pipeline.Hash:
		visitOptions(l.Pairs, visit)
	case pipeline.Nested:
		visitOptions(l.Plugin.Options, visit)
	default:
		visit(l)
	}
}

// only returns the tree with the sections of some kinds.
func (f *file) only(kinds ...string) *pipeline.Tree {
	other := func(s pipeline.Section) bool { return !slices.Contains(kinds, s.Kind) }
	return &pipeline.Tree{Sections: slices.DeleteFunc(slices.Clone(f.Sections), other)}
}
