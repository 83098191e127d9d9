package logstash

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// maxDictionary is the size of the largest dictionary that is copied into the text.
const maxDictionary = 64 << 10

// filters checks the filters, and copies what they read from files into the text, so that workers need no files.
func (m *mover) filters() {
	for _, f := range m.files {
		m.report(refuseDetectedHeaders(m.missingPatterns(f, pipeline.Check(f.only("filter"), m.settingsOf(f)))))
		for _, plugin := range f.Plugins("filter") {
			switch {
			case plugin.Name == "grok" && plugin.Get("patterns_dir") != nil:
				f.copyPatterns(plugin)
			case plugin.Name == "translate" && plugin.Get("dictionary_path") != nil:
				m.copyDictionary(f, plugin)
			case plugin.Name == "date" && needsZone(plugin):
				m.noteZone()
			}
		}
	}
}

// refuseDetectedHeaders turns the warning about autodetect_column_names into a refusal. The moved rows go through several partitions
// and tasks, so most would get wrong names.
func refuseDetectedHeaders(problems []pipeline.Problem) []pipeline.Problem {
	for i, p := range problems {
		if p.Plugin == "csv" && strings.Contains(p.Message, "first row for the header") {
			problems[i].Refused, problems[i].Message = true, "autodetect_column_names is not supported. "+p.Message
		}
	}
	return problems
}

// missingPatterns replaces the problems of undefined patterns with their cause, if that is a patterns_dir without files.
func (m *mover) missingPatterns(f *file, problems []pipeline.Problem) []pipeline.Problem {
	undefined := func(p pipeline.Problem) bool {
		return strings.Contains(p.Message, "define it with pattern_definitions")
	}
	for _, grok := range f.Plugins("filter") {
		inside := func(p pipeline.Problem) bool { return p.Offset >= grok.Start.Offset && p.Offset < grok.End }
		dirs := grok.Get("patterns_dir").Texts()
		if !slices.ContainsFunc(problems, func(p pipeline.Problem) bool { return inside(p) && undefined(p) }) {
			continue
		}
		if dirs == nil {
			m.note("", false, "If Logstash has the undefined patterns in the directory patterns of its home, name it in patterns_dir.")
		} else if _, found := f.patternFiles(grok); !found {
			m.note("", true, "grok: patterns are undefined, because patterns_dir %s has no file. Copy them there, or correct the path.",
				strings.Join(dirs, ", "))
			problems = slices.DeleteFunc(problems, func(p pipeline.Problem) bool {
				return inside(p) && (undefined(p) || !p.Refused && strings.HasPrefix(p.Message, "patterns_dir"))
			})
		}
	}
	return problems
}

// patternFiles returns the definitions in the patterns_dir of a grok filter or a multiline codec, and whether it names any file.
func (f *file) patternFiles(plugin *pipeline.Plugin) (definitions map[string]string, found bool) {
	definitions = map[string]string{}
	glob := cmp.Or(strings.Join(plugin.Get("patterns_files_glob").Texts(), ""), "*")
	for _, name := range plugin.Get("patterns_dir").Texts() {
		path := f.locate(f.unescape(name))
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			path = filepath.Join(path, glob)
		}
		for _, path := range filesOf(path) {
			text, err := smallfile.ReadText(path, smallfile.INI)
			if err != nil {
				return nil, false
			}
			maps.Copy(definitions, pattern.ParseDefinitions(text))
			found = true
		}
	}
	return definitions, found
}

// library returns the patterns that a grok filter can use, and its expressions.
func (f *file) library(grok *pipeline.Plugin) (l pattern.Library, expressions []string) {
	l.Definitions, _ = f.patternFiles(grok)
	for _, pair := range grok.Get("pattern_definitions").Entries() {
		if l.Definitions != nil {
			l.Definitions[pair.Name] = f.unescape(pair.Value.Text)
		}
	}
	for _, pair := range grok.Get("match").Entries() {
		for _, text := range pair.Value.Texts() {
			expressions = append(expressions, f.unescape(text))
		}
	}
	return l, expressions
}

// copyPatterns replaces patterns_dir by pattern_definitions with the patterns that the filter uses.
func (f *file) copyPatterns(grok *pipeline.Plugin) {
	fromFiles, found := f.patternFiles(grok)
	if own := grok.Get("pattern_definitions"); !found || own != nil && own.Kind != pipeline.Hash {
		return
	}
	for _, pair := range grok.Get("pattern_definitions").Entries() {
		delete(fromFiles, pair.Name)
	}
	l, expressions := f.library(grok)
	used := l.Uses(expressions...)
	l.ECS = true
	used = append(used, l.Uses(expressions...)...)
	maps.DeleteFunc(fromFiles, func(name, _ string) bool { return !slices.Contains(used, name) })
	for _, o := range grok.Options {
		switch {
		case o.Name == "patterns_dir" && len(fromFiles) > 0:
			f.replace(o.Span, f.definitionsOption(fromFiles, f.indentAt(o.Start.Offset)))
			fromFiles = nil
		case o.Name == "patterns_dir" || o.Name == "patterns_files_glob":
			f.remove(o.Span)
		}
	}
}

func (f *file) indentAt(offset int) string {
	line := f.text[strings.LastIndexByte(f.text[:offset], '\n')+1:]
	return line[:len(line)-len(strings.TrimLeft(line, " \t"))]
}

func (f *file) definitionsOption(definitions map[string]string, indent string) string {
	text := "pattern_definitions => {\n"
	for _, name := range slices.Sorted(maps.Keys(definitions)) {
		expr := f.escape(definitions[name])
		if strings.HasSuffix(expr, `\`) {
			expr += "(?:)"
		}
		quoted, ok := pipeline.Quote(expr)
		if !ok { // in an expression, \" is the same as "
			quoted = `"` + strings.NewReplacer(`\"`, `\"`, `"`, `\"`).Replace(expr) + `"`
		}
		text += indent + `  "` + name + `" => ` + quoted + "\n"
	}
	return text + indent + "}"
}

func (m *mover) copyDictionary(f *file, translate *pipeline.Plugin) {
	path := f.unescape(translate.Get("dictionary_path").Text)
	hash, err := pipeline.DictionaryLiteral(path)
	if _, missing := os.Stat(path); missing != nil { // the check of the filter has reported it
		return
	}
	if err != nil || len(hash) > maxDictionary || f.escapes || translate.Get("yaml_load_strategy") != nil {
		m.note(locationOf(translate.Start), false, "translate: each worker needs the file %s.", path)
		return
	}
	for _, o := range translate.Options {
		switch o.Name {
		case "dictionary_path":
			f.replace(o.Span, "dictionary => "+hash)
		case "refresh_interval", "refresh_behaviour", "yaml_dictionary_code_point_limit":
			f.remove(o.Span)
		}
	}
	m.note(locationOf(translate.Start), false, "translate: the text has a copy of %s. To follow changes of the file, put dictionary_path back.", path)
}

// chooseECS decides between the two sets of field names. Logstash 8 has v8 by default and Logstash 7 the legacy names, so a pipeline
// without a setting is classified by what it does.
func (m *mover) chooseECS() {
	if set := cmp.Or(m.ECS, m.settings["pipeline.ecs_compatibility"]); set != "" {
		m.legacy = set == "disabled"
		return
	}
	reason := ""
	if field := m.legacyField(); field != "" {
		reason = "uses the legacy field " + field
	} else if m.refusals(true) < m.refusals(false) {
		reason = "has filters that run only without ECS"
	}
	if m.legacy = reason != ""; m.legacy {
		m.note("", false, "The pipeline %s %s, so ecs is disabled, as in Logstash 7. --ecs v8 chooses the default of Logstash 8.", m.name, reason)
		return
	}
	m.note("", false, "Nothing sets ecs_compatibility for the pipeline %s, so it is v8, as in Logstash 8: host is an object, "+
		"and fields and default indices have other names than in Logstash 6 and 7. For a pipeline of these, give --ecs disabled.", m.name)
}

func (m *mover) refusals(legacy bool) (n int) {
	for _, f := range m.files {
		s := m.settingsOf(f)
		s.Legacy = legacy
		for _, p := range pipeline.Check(f.only("filter"), s) {
			if p.Refused {
				n++
			}
		}
	}
	return n
}

// legacyField returns a field that the pipeline reads and that only the legacy patterns or inputs set, or "".
func (m *mover) legacyField() string {
	sets := [2]map[string]bool{{}, {}} // by legacy and by ECS
	for _, f := range m.files {
		for _, plugin := range slices.Concat(f.Plugins("input"), f.Plugins("filter")) {
			for _, name := range legacyInputFields[plugin.Name] {
				sets[0][name] = sets[0][name] || plugin.Get("ecs_compatibility") == nil
			}
			if plugin.Name == "grok" && plugin.Get("ecs_compatibility") == nil {
				f.addCaptures(plugin, sets)
			}
		}
	}
	var read []string
	for _, f := range m.files {
		toStream := func(p *pipeline.Plugin) bool { return slices.Contains(p.Get("data_stream").Texts(), "true") }
		if slices.ContainsFunc(f.Plugins("output"), toStream) {
			sets[1]["host"], sets[1]["port"] = true, true // a data stream needs ECS, so these come from the events
		}
		for _, section := range f.only("filter", "output").Sections {
			visitFields(section.Body, func(name string) { read = append(read, name) })
		}
	}
	for _, name := range read {
		// [host][name] says that host is the object of ECS.
		isMember := func(other string) bool { return strings.HasPrefix(other, name+"][") }
		if sets[0][name] && !sets[1][name] && !slices.ContainsFunc(read, isMember) {
			return name
		}
	}
	return ""
}

// legacyInputFields are the texts and numbers that inputs set without ECS.
var legacyInputFields = map[string][]string{
	"file": {"path", "host"}, "tcp": {"host", "port"}, "udp": {"host"}, "http": {"host"}, "syslog": {"host"},
}

func (f *file) addCaptures(grok *pipeline.Plugin, sets [2]map[string]bool) {
	l, expressions := f.library(grok)
	for i, set := range sets {
		l.ECS = i == 1
		for _, expr := range expressions {
			if g, err := l.Compile(expr); err == nil {
				for _, field := range g.Fields {
					set[strings.Trim(field.Name, "[]")] = true
				}
			}
		}
	}
}

// visitFields calls visit with what may be the name of a field that the statements read.
func visitFields(body []pipeline.Statement, visit func(name string)) {
	name := func(text string) { visit(strings.Trim(text, "[]")) }
	templates := func(l *pipeline.Literal) {
		for _, part := range strings.Split(l.Text, "%{")[1:] {
			inside, _, _ := strings.Cut(part, "}")
			name(inside)
		}
	}
	for _, s := range body {
		for _, b := range s.Branches {
			visitCondition(b.Condition, func(l *pipeline.Literal) {
				if l.Kind == pipeline.Selector {
					name(l.Text)
				}
			})
			visitFields(b.Body, visit)
		}
		if s.Plugin == nil {
			continue
		}
		visitOptions(s.Plugin.Options, templates)
		for _, option := range []string{"source", "field", "match", "convert", "rename", "copy", "split", "gsub", "lowercase", "uppercase"} {
			if value := s.Plugin.Get(option); value != nil && value.Kind == pipeline.Hash {
				for _, pair := range value.Pairs {
					name(pair.Name)
				}
			} else if texts := value.Texts(); texts != nil {
				name(texts[0])
			}
		}
	}
}
