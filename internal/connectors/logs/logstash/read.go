package logstash

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// settings are the settings of logstash.yml, or of one entry of pipelines.yml, by their dotted names, such as pipeline.id.
type settings map[string]string

// A source is the input of the conversion of one Logstash pipeline: its name, its settings and its files. It is not a source connector.
type source struct {
	name string
	settings
	files []*file
}

// readSources reads a file, a directory, a pattern of files or a pipelines.yml.
func readSources(path string, o Options) ([]*source, error) {
	base, err := readLogstashYML(path, o)
	if err != nil {
		return nil, err
	}
	entries := []settings{{"pipeline.id": cmp.Or(o.Name, nameOf(path)), "path.config": path}}
	listed := filepath.Ext(path) == ".yml" || filepath.Ext(path) == ".yaml"
	if listed {
		if entries, err = readPipelinesYML(path, o); err != nil {
			return nil, err
		}
	}
	var all []*source
	for _, entry := range entries {
		s := &source{name: entry["pipeline.id"], settings: maps.Clone(base)}
		maps.Copy(s.settings, entry)
		if listed && o.Name != "" {
			s.name = o.Name + "-" + s.name
		}
		if err := CheckName(s.name); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(all, func(other *source) bool { return other.name == s.name }) {
			return nil, fmt.Errorf("%s has the pipeline %s twice", path, entry["pipeline.id"])
		}
		if err := s.read(path, entry, listed, o); err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// CheckName returns an error for a name that cannot be that of a topic, a connector and a file.
func CheckName(name string) error {
	if name == "" || len(name) > 200 || name[0] == '.' || name[0] == '-' || strings.ContainsFunc(name, notInName) {
		return fmt.Errorf("%q cannot be a name: it takes up to 200 letters, digits, dots, dashes and underscores", name)
	}
	return nil
}

func notInName(r rune) bool {
	return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '.' || r == '_' || r == '-')
}

// nameOf returns the name of the file or directory without its extension.
func nameOf(path string) string {
	base := filepath.Base(path)
	name := strings.Trim(strings.Join(strings.FieldsFunc(strings.TrimSuffix(base, filepath.Ext(base)), notInName), "-"), ".-")
	if name == "" || base == "conf.d" || base == "pipeline" {
		return "main"
	}
	return name
}

func (s *source) read(path string, entry settings, listed bool, o Options) error {
	escapes := o.Escapes || s.settings["config.support_escapes"] == "true"
	if text := entry["config.string"]; text != "" {
		f, err := newFile(path, filepath.Base(path)+" ("+entry["pipeline.id"]+")", text, escapes)
		if err != nil {
			return err
		}
		s.files = []*file{f}
		return f.substitute(o.Variable)
	}
	pattern := entry["path.config"]
	paths := filesOf(pattern)
	// The files are often a copy of Logstash's directory: /etc/logstash/conf.d/*.conf is then conf.d/*.conf beside pipelines.yml.
	for rest, more := pattern, listed; paths == nil && more && rest != ""; _, rest, more = strings.Cut(rest, "/") {
		if paths = filesOf(filepath.Join(filepath.Dir(path), rest)); paths == nil {
			paths = filesOf(filepath.Join(filepath.Dir(path), "..", rest))
		}
	}
	if paths == nil {
		return fmt.Errorf("the pipeline %s has no files: nothing is at %q", s.name, pattern)
	}
	var problems []error
	for _, path := range paths {
		f, err := readFile(path, filepath.Base(path), escapes)
		if err == nil {
			s.files, err = append(s.files, f), f.substitute(o.Variable)
		}
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

// filesOf returns the files of a directory or a pattern, by name. As in Logstash, hidden files and those that end in ~ are left out.
func filesOf(pattern string) (paths []string) {
	if info, err := os.Stat(pattern); err == nil && !info.IsDir() {
		return []string{pattern}
	} else if err == nil {
		pattern = filepath.Join(pattern, "*")
	}
	for _, one := range alternatives(pattern) {
		matches, _ := filepath.Glob(one)
		for _, path := range matches {
			if info, err := os.Stat(path); err == nil && !info.IsDir() && info.Name()[0] != '.' && !strings.HasSuffix(path, "~") {
				paths = append(paths, path)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// alternatives writes out the braces of a pattern such as *.{log,txt}.
func alternatives(pattern string) (all []string) {
	const limit = 1000
	inner, after, closed := strings.Cut(pattern, "}")
	open := strings.LastIndexByte(inner, '{')
	if !closed || open < 0 {
		return []string{pattern}
	}
	for choice := range strings.SplitSeq(inner[open+1:], ",") {
		if all = append(all, alternatives(inner[:open]+choice+after)...); len(all) > limit {
			return append(all, pattern) // its braces are refused where a list has it
		}
	}
	return all
}

// readLogstashYML reads the logstash.yml that Logstash's packages and images have near the pipelines. Its path is the setting "".
func readLogstashYML(path string, o Options) (settings, error) {
	directory := path
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		directory = filepath.Dir(path)
	}
	s := settings{}
	for _, near := range []string{".", "..", "../config"} {
		name := filepath.Join(directory, near, "logstash.yml")
		var tree map[string]any
		if err := readYAML(name, &tree); errors.Is(err, os.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		s[""] = name
		return s, s.add(name, "", tree, o)
	}
	return s, nil
}

func readPipelinesYML(path string, o Options) (entries []settings, err error) {
	var list []map[string]any
	if err := readYAML(path, &list); err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s lists no pipeline", path)
	}
	for _, tree := range list {
		entry := settings{"pipeline.id": "main"}
		if err := entry.add(path, "", tree, o); err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

func readYAML(path string, into any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := yaml.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// add takes the settings that decide about documents. The others are about Logstash's process.
func (s settings) add(path, prefix string, tree map[string]any, o Options) (err error) {
	for key, value := range tree {
		name := prefix + key
		if inner, ok := value.(map[string]any); ok {
			err = cmp.Or(err, s.add(path, name+".", inner, o))
			continue
		}
		switch name {
		case "config.string":
			s[name] = fmt.Sprint(value)
		case "pipeline.id", "path.config", "pipeline.ecs_compatibility", "pipeline.workers", "config.support_escapes":
			var unset error
			if s[name], unset = replaceVariables(fmt.Sprint(value), o.Variable); unset != nil {
				err = fmt.Errorf("%s: %s: %w", path, name, unset)
			}
		}
	}
	return err
}
