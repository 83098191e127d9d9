package logfile

import (
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

// glob is a pattern of paths. As in a shell, a wildcard does not match a dot at the start of a name.
type glob struct {
	root  string   // the part before the first wildcard
	parts []string // the patterns of the names below it
}

func hasWildcard(text string) bool { return strings.ContainsAny(text, "*?[") }

func newGlob(pattern string) glob {
	g := glob{root: filepath.Clean(pattern)}
	for hasWildcard(g.root) {
		g.parts = slices.Insert(g.parts, 0, filepath.Base(g.root))
		g.root = filepath.Dir(g.root)
	}
	if len(g.parts) > 0 && g.parts[len(g.parts)-1] == "**" {
		g.parts = append(g.parts, "*")
	}
	return g
}

func checkPatterns(patterns []string) error {
	for _, pattern := range patterns {
		if _, err := path.Match(filepath.ToSlash(pattern), ""); err != nil {
			return fmt.Errorf("%q: %w", pattern, err)
		}
		if strings.Count(pattern, "{") != strings.Count(pattern, "}") {
			return fmt.Errorf("%q: braces are not expanded; write each pattern of the list in full", pattern)
		}
	}
	return nil
}

func checkPaths(patterns []string) error {
	if err := checkPatterns(patterns); err != nil {
		return err
	}
	for _, pattern := range patterns {
		if !filepath.IsAbs(pattern) {
			return fmt.Errorf("%q is not an absolute path", pattern)
		}
		if rotation.IsCompressed(pattern) {
			return fmt.Errorf("%q: compressed files are not followed; unpack them first", pattern)
		}
	}
	return nil
}

func matchesName(pattern, name string) bool {
	matches, _ := filepath.Match(pattern, name) // checkPatterns has refused what is no pattern
	return matches && (pattern[0] == '.' || name[0] != '.')
}

// matches reports whether a path fits the pattern. The path need not exist.
func (g glob) matches(name string) bool {
	rest, err := filepath.Rel(g.root, name)
	if err != nil || !filepath.IsLocal(rest) || rest == "." {
		return rest == "." && len(g.parts) == 0
	}
	return matchesParts(g.parts, strings.Split(rest, string(filepath.Separator)))
}

func matchesParts(parts, names []string) bool {
	switch {
	case len(parts) == 0 || len(names) == 0:
		return len(parts) == len(names)
	case parts[0] == "**":
		return matchesParts(parts[1:], names) || matchesParts(parts, names[1:])
	}
	return matchesName(parts[0], names[0]) && matchesParts(parts[1:], names[1:])
}

// walk calls found with each path below dir that the parts stand for. ** does not follow symbolic links.
func walk(dir string, parts []string, list func(dir string) []fs.DirEntry, found func(path string)) {
	switch {
	case len(parts) == 0:
		found(dir)
	case !hasWildcard(parts[0]):
		walk(filepath.Join(dir, parts[0]), parts[1:], list, found)
	case parts[0] == "**":
		walk(dir, parts[1:], list, found)
		for _, e := range list(dir) {
			if e.IsDir() && matchesName("*", e.Name()) {
				walk(filepath.Join(dir, e.Name()), parts, list, found)
			}
		}
	default:
		for _, e := range list(dir) {
			if matchesName(parts[0], e.Name()) && (len(parts) == 1 || !e.Type().IsRegular()) {
				walk(filepath.Join(dir, e.Name()), parts[1:], list, found)
			}
		}
	}
}

// selection is what paths and exclude say.
type selection struct {
	globs   []glob
	exclude []string
}

func (s selection) excludes(name string) bool {
	return slices.ContainsFunc(s.exclude, func(pattern string) bool {
		switch {
		case filepath.IsAbs(pattern):
			return newGlob(pattern).matches(name)
		case strings.Contains(pattern, "/"): // for the end of the path
			return matchesParts(append([]string{"**"}, strings.FieldsFunc(pattern, isSlash)...), strings.FieldsFunc(filepath.ToSlash(name), isSlash))
		}
		matches, _ := filepath.Match(pattern, filepath.Base(name))
		return matches
	})
}

func isSlash(r rune) bool { return r == '/' }

func (s selection) has(name string) bool {
	return slices.ContainsFunc(s.globs, func(g glob) bool { return g.matches(name) }) && !s.excludes(name)
}
