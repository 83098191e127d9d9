package manifest

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// The limits hold for all input together. They bound the memory of the YAML parser, which makes a tree of each document.
const (
	maxFiles    = 10_000
	maxBytes    = 16 << 20
	maxEntries  = 500_000  // lines, and entries within lines
	maxExpanded = 64 << 20 // the weight of the documents with every alias written out
)

// limits tracks how much of the limits on the input remains.
type limits struct{ bytes, entries, expanded int }

// found is a manifest file that is to be read.
type found struct {
	path  string
	named bool // by the user, and not found in a directory
}

// lister walks directories. It follows symbolic links, because the files of a ConfigMap are links.
type lister struct {
	files []found
	seen  map[string]bool // by real path
}

// list returns the files of the paths, each once.
func list(paths []string) ([]found, error) {
	l := lister{seen: make(map[string]bool)}
	for _, path := range paths {
		if err := l.add(path, true); err != nil {
			return nil, err
		}
	}
	return l.files, nil
}

func (l *lister) add(path string, named bool) error {
	directory := false
	if path != Stdin {
		manifest := named || slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path)))
		info, err := os.Stat(path)
		if directory = err == nil && info.IsDir(); !directory && !manifest {
			return nil
		}
		if err != nil {
			return unreadable(path, err)
		}
		if !directory && !named && !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file", path)
		}
	}
	real := realPath(path)
	if l.seen[real] {
		return nil
	}
	if l.seen[real] = true; len(l.seen) > maxFiles {
		return fmt.Errorf("there are more than %s files and directories; apply them in parts", amount.Grouped(maxFiles))
	}
	if !directory {
		l.files = append(l.files, found{path, named})
		return nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return unreadable(path, err)
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") { // .git, the files of editors, and the ..data of a ConfigMap
			continue
		}
		if err := l.add(path+separator(path)+e.Name(), false); err != nil {
			return err
		}
	}
	return nil
}

// separator returns what joins a directory and a name. filepath.Join would resolve ".." without regard to links.
func separator(directory string) string {
	if os.IsPathSeparator(directory[len(directory)-1]) {
		return ""
	}
	return string(filepath.Separator)
}

// realPath resolves the links of a path, as far as that is possible.
func realPath(path string) string {
	if path == Stdin {
		return path
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	if absolute, err := filepath.Abs(path); err == nil {
		return absolute
	}
	return path
}

func unreadable(path string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	return fmt.Errorf("cannot read %s: %w", path, err)
}

// file reads the documents of a file.
func (r *reader) file(f found) {
	var data []byte
	var err error
	if f.path == Stdin {
		r.name = "stdin"
		data, err = r.take(r.source.Input)
	} else {
		r.name = f.path
		data, err = r.load(f.path)
	}
	if err != nil {
		r.problem(0, "%v", err)
		return
	}
	r.parse(data, f.named)
}

// load returns the bytes of a file.
func (r *reader) load(path string) ([]byte, error) {
	r.stamp.add(path)
	f, err := r.open(path)
	if err != nil {
		return nil, unreadable(path, err)
	}
	defer f.Close()
	return r.take(f)
}

func (r *reader) take(in io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(in, int64(r.left.bytes)+1))
	if r.left.bytes -= len(data); r.left.bytes < 0 {
		r.left.bytes = 0
		return nil, fmt.Errorf("the input is larger than %s; apply it in parts", amount.Bytes(maxBytes))
	}
	return data, err
}

// Stamp has the state of each file at the time when it was read: manifests, schemas and passwords.
type Stamp map[string]string

func (s Stamp) add(path string) {
	if _, known := s[path]; known {
		return
	}
	s[path] = "missing"
	if info, err := os.Stat(path); err == nil {
		s[path] = fmt.Sprint(realPath(path), info.Size(), info.ModTime().UnixNano(), info.Mode())
	}
}

// Stat returns the stamp that the files of the source, and those of an earlier stamp, have now. It reads no file.
func (s Source) Stat(earlier Stamp) Stamp {
	now := Stamp{}
	files, _ := list(s.Paths) // Read reports the error
	for _, f := range files {
		now.add(f.path)
	}
	for path := range earlier {
		now.add(path)
	}
	return now
}
