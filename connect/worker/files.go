package worker

import (
	"bytes"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/smallfile"
	"github.com/millrace-io/millrace/registry/format"
)

// ReadFile reads the configuration of a worker or a connector: properties, or JSON with or without "name" beside "config".
// It reads the files that its values name, as [ReadValues] does.
func ReadFile(name string) (map[string]string, error) {
	props, err := readProperties(name)
	if err != nil {
		return nil, err
	}
	return props, ReadValues(props, filepath.Dir(name))
}

// ReadValues replaces the value @FILE of each key that ends in .pipeline by the text of that file. A relative path begins in directory.
// The key with .name after it gets the name of the file, unless it is set. Other keys keep their values, such as @timestamp.
func ReadValues(props map[string]string, directory string) error {
	for key, value := range props {
		path, named := strings.CutPrefix(value, "@")
		if !named || !strings.HasSuffix(key, ".pipeline") {
			continue
		}
		if !filepath.IsAbs(path) {
			path = filepath.Join(directory, path)
		}
		text, err := smallfile.ReadText(path, smallfile.Pipeline)
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		if props[key] = text; props[key+".name"] == "" {
			props[key+".name"] = filepath.Base(path)
		}
	}
	return nil
}

// startsAsJSON matches a file in which an object, or an array of objects, follows any comments.
var startsAsJSON = regexp.MustCompile(`^(\s|(//|#).*\n|/\*([^*]|\*+[^*/])*\*+/)*(\[\s*)?\{`)

func readProperties(name string) (map[string]string, error) {
	data, err := smallfile.Read(name)
	if err != nil {
		return nil, err
	}
	props, err := parseProperties(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return props, nil
}

// parseProperties reads JSON or Java's properties.
func parseProperties(data []byte) (map[string]string, error) {
	text, err := smallfile.Text(data, smallfile.Slashes)
	if !startsAsJSON.MatchString(text) {
		p, err := config.ParseTrimmedProperties(bytes.NewReader(data))
		return p.Map(), err
	}
	if err != nil {
		return nil, err
	}
	return readJSON(text)
}

// readJSON reads a configuration as people save it: with comments, and with numbers and booleans outside quotes.
func readJSON(text string) (map[string]string, error) {
	all, err := format.ParseJSON(text)
	if err != nil {
		return nil, err
	}
	if all.Kind != format.Object {
		return nil, all.Errorf("the file has an array; it must have one configuration, as an object")
	}
	out := map[string]string{}
	if inner := all.Get("config"); inner != nil && inner.Kind == format.Object {
		if name := all.Get("name"); name != nil && name.Kind == format.String {
			out["name"] = name.Text
		}
		all = inner
	}
	for i, key := range all.Keys {
		value := all.Items[i]
		if value.Kind != format.String && value.Kind != format.Number && value.Kind != format.Bool {
			return nil, value.Errorf("the value of %q must be a string; write a list as \"a,b\"", key)
		}
		out[key] = value.Text
	}
	return out, nil
}
