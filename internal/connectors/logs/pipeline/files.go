package pipeline

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// maxTextFile is the size of the largest dictionary or list, as in Logstash.
const maxTextFile = 128 << 20

type openFile struct {
	*os.File
	version fileVersion
}

type fileVersion struct {
	path          string
	size, changed int64
}

func (s *Settings) resolve(path string) string {
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.Dir, path)
	}
	if absolute, err := filepath.Abs(path); err == nil {
		return absolute
	}
	return path
}

// open opens a regular file within the allowed directories. It checks the file's type first, since opening a pipe would block.
func (s *Settings) open(path string) (*openFile, error) {
	path, within := s.resolve(path), confine.Directories(s.Within)
	if err := within.Check(path); err != nil {
		return nil, err
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("%s does not exist", path)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is no regular file", path)
	}
	f, err := within.Open(path, os.O_RDONLY)
	return &openFile{f, fileVersion{path, info.Size(), info.ModTime().UnixNano()}}, err
}

func (f *openFile) read(limit int64) ([]byte, error) {
	if f.version.size > limit {
		return nil, fmt.Errorf("it has %d bytes, and the limit is %d", f.version.size, limit)
	}
	content := make([]byte, f.version.size)
	_, err := io.ReadFull(f, content)
	return content, err
}

func (f *openFile) text() (string, error) {
	content, err := f.read(maxTextFile)
	if err != nil {
		return "", err
	}
	return smallfile.Text(content, smallfile.NoComments)
}

func (s *Settings) readText(path string) (text string, err error) {
	_, err = s.watch(path, 0, func(f *openFile) error {
		text, err = f.text()
		return err
	})
	return text, err
}

// watch calls load with a file. refresh calls it again if the interval has passed and the file has changed; with 0 seconds it never does.
// If that fails, the filter keeps what it has.
func (s *Settings) watch(path string, seconds float64, load func(*openFile) error) (refresh func(), err error) {
	var loaded fileVersion
	poll := func() error {
		f, err := s.open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		if f.version == loaded {
			return nil
		}
		if err := load(f); err != nil {
			return fmt.Errorf("%s: %w", f.version.path, err)
		}
		loaded = f.version
		return nil
	}
	last := time.Now()
	return func() {
		if seconds <= 0 || time.Since(last).Seconds() < seconds {
			return
		}
		if err := poll(); err != nil {
			// Verdict: harmless.
			slog.Warn("a pipeline filter cannot reload a file that it uses, and continues with the content that it loaded last; will "+
				"retry", "error", err)
		}
		last = time.Now()
	}, poll()
}

// watchText watches the text file that an option names.
func (a *arguments) watchText(option string, seconds float64, load func(memory *event, text string) error) (refresh func()) {
	return a.watchFile(option, a.text(option), seconds, load)
}

// watchFile watches a text file. The text, and what load charges, count as memory of the pipeline.
func (a *arguments) watchFile(option, path string, seconds float64, load func(memory *event, text string) error) (refresh func()) {
	compiled, held := &a.pipeline.compiled, new(int64)
	refresh, err := a.settings.watch(path, seconds, func(f *openFile) error {
		return compiled.load(held, func(memory *event) error {
			memory.take(int(min(f.version.size, maxTextFile)))
			text, err := f.text()
			if err != nil {
				return err
			}
			return load(memory, text)
		})
	})
	if err != nil {
		a.reject(a.at(option), "%s: %v.", option, err)
	}
	return refresh
}

// filesIn returns the files of a directory that match a glob, or those that the name matches. As in Ruby, * skips hidden files.
func (a *arguments) filesIn(option, name, glob string) (files []string) {
	path := a.settings.resolve(name)
	within := confine.Directories(a.settings.Within)
	if within.Check(path) == nil && isDirectory(path) {
		path = filepath.Join(path, glob)
	}
	if err := within.Check(path); err != nil {
		a.reject(a.at(option), "%s: %v.", option, err)
		return nil
	}
	found, err := filepath.Glob(path)
	for _, file := range found {
		if within.Check(filepath.Dir(file)) != nil { // a wildcard has matched a link to another directory, whose names are not to be shown
			continue
		}
		if !isDirectory(file) && (filepath.Base(file)[0] != '.' || filepath.Base(path)[0] == '.') {
			files = append(files, file)
		}
	}
	if err != nil {
		a.reject(a.at(option), "%s: %s: %v.", option, path, err)
	} else if files == nil {
		a.caution(a.at(option), "%s has no effect, because no file matches %s.", option, path)
	}
	return files
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
