package logfile

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

type inode = rotation.Inode

// stamp is the size and the modification time of a file, so it changes when the file is written.
type stamp struct{ size, modified int64 }

func stampOf(info fs.FileInfo) stamp { return stamp{info.Size(), info.ModTime().UnixNano()} }

// file is a regular file as a scan saw it.
type file struct {
	path    string // its last element is not a symbolic link
	matched string // the name by which the setting paths matches the file; "" if it does not
	log     string // path, without the suffix of a rotation
	link    string // for a rotated file that paths does not match: the symbolic link to the newest one
	info    fs.FileInfo
	inode   inode
	stamp   stamp
	infixed bool // it has a date before the extension of its log, as in app-2024-01-31.log.gz
	taken   bool // it has a stream, or is left to the next scan

	*sample
}

func (f *file) rotated() bool { return f.log != f.path }
func (f *file) packed() bool  { return strings.HasSuffix(f.path, ".gz") }

// listing is the result of one scan.
type listing struct {
	source  *source
	dirs    map[string][]fs.DirEntry
	files   []*file // the oldest first
	byInode map[inode]*file
	// compressed has the compressed files that may have lines for the source. The value is true if the file is named like a rotated file.
	compressed map[string]bool
	// links has the logs that are only a symbolic link to their newest rotation, with the name by which paths matches that link.
	links map[string]string
}

// searchTime is how long a stream that has lost its file is looked for in the whole directory.
const searchTime = time.Minute

// list finds the files that paths matches, and those that streams may have moved to.
func (s *source) list(now time.Time) *listing {
	l := &listing{source: s, dirs: map[string][]fs.DirEntry{}, byInode: map[inode]*file{}, compressed: map[string]bool{},
		links: map[string]string{}}
	for _, g := range s.globs {
		found := false
		walk(g.root, g.parts, l.dir, func(path string) { found = l.addMatch(path) || found })
		if !found {
			// Verdict: harmless.
			s.report("no file matches; the task waits for one", filepath.Join(g.root, filepath.Join(g.parts...)), nil)
		}
	}
	l.addRotated()
	for _, st := range s.streams {
		if st.file != nil && l.byInode[st.inode] == nil {
			l.add(st.file.path)
		}
		if l.byInode[st.inode] == nil && (st.file != nil || now.Sub(st.changed) < searchTime) {
			l.addAll(filepath.Dir(st.log))
		}
	}
	slices.SortStableFunc(l.files, func(a, b *file) int { return cmp.Compare(a.stamp.modified, b.stamp.modified) })
	return l
}

// dir reads a directory once in a scan. Its entries are ordered by name.
func (l *listing) dir(name string) []fs.DirEntry {
	entries, known := l.dirs[name]
	if !known {
		err := l.source.within.Check(name) // a link may lead to a directory whose names are not to be shown
		if err == nil {
			entries, err = os.ReadDir(name)
		}
		if err != nil && !isAbsent(err) {
			// Verdict: harmless.
			l.source.report("cannot list a directory", name, err)
			l.source.failure = err
		}
		l.dirs[name] = entries
	}
	return entries
}

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, errMoved)
}

func (l *listing) addMatch(name string) bool {
	if l.source.excludes(name) {
		return false
	}
	if rotation.IsCompressed(name) {
		l.compressed[name] = false
		return false
	}
	path := name
	info, err := os.Lstat(path)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 { // the target is rotated in its own directory, as the logs of containers are
		if path, err = filepath.EvalSymlinks(name); err == nil {
			info, err = os.Lstat(path)
			l.noteLink(name, path)
		}
	}
	f := l.enter(path, info, err)
	if f != nil && f.matched == "" {
		f.matched = name
	}
	return f != nil
}

// noteLink notes a link such as app.log to app.log.2024-01-31 or app-2024-01-31.log.
// The link may lead to one of these files only between two scans.
func (l *listing) noteLink(name, target string) {
	dir, base := filepath.Split(target)
	log := filepath.Base(name)
	rest, prefixed := strings.CutPrefix(base, log)
	if plain, dated := rotation.TrimInfix(base); prefixed && rotation.IsSuffix(rest) || dated && plain == log {
		l.links[filepath.Join(dir, log)] = name
	}
}

// addRotated adds the files whose names are that of a log with the suffix of a rotation.
func (l *listing) addRotated() {
	logs, dirs := map[string]bool{}, map[string]bool{}
	for _, f := range l.files {
		logs[f.path], dirs[filepath.Dir(f.path)] = true, true
	}
	for _, st := range l.source.streams {
		logs[st.log], dirs[filepath.Dir(st.log)] = true, true
	}
	for log := range l.links {
		logs[log] = true
	}
	for dir := range dirs {
		for _, e := range l.dir(dir) {
			if !l.addSuffixed(dir, e.Name(), logs) {
				l.addInfixed(dir, e.Name(), logs)
			}
		}
	}
}

// addSuffixed adds a file such as app.log.1, and reports whether it has such a name.
func (l *listing) addSuffixed(dir, name string, logs map[string]bool) bool {
	for i := 1; i < len(name); i++ {
		if !rotation.IsSuffix(name[i:]) {
			continue
		}
		if log := filepath.Join(dir, name[:i]); logs[log] {
			l.addOf(log, filepath.Join(dir, name))
			return true
		}
	}
	return false
}

// addInfixed adds a file such as app-2024-01-31.log.gz. One that paths matches is a log of its own.
func (l *listing) addInfixed(dir, name string, logs map[string]bool) {
	path := filepath.Join(dir, name)
	packed := rotation.IsCompressed(name)
	if !packed && logs[path] {
		return
	}
	base, dated := rotation.TrimInfix(name)
	switch log := filepath.Join(dir, base); {
	case base == "" || !logs[log]:
	case l.source.excludes(strings.TrimSuffix(path, ".gz")): // the usual *.gz does not mean the rotations
	case dated:
		if f := l.addOf(log, path); f != nil {
			f.infixed = true
		}
	case packed:
		l.compressed[path] = true
	}
}

// addOf adds a rotated file of a log.
func (l *listing) addOf(log, path string) *file {
	f, link := l.add(path), l.links[log]
	if f != nil && f.matched != "" && link != "" { // the target of the link is the live file
		return nil
	}
	if f != nil {
		f.log, f.link = log, link
		delete(l.compressed, path)
	} else if rotation.IsCompressed(path) {
		l.compressed[path] = true
	}
	return f
}

// reportUnread names the compressed files that no stream reads. Rotations from before the first start are history.
func (l *listing) reportUnread() {
	read := map[string]bool{}
	for _, st := range l.source.streams {
		if st.file != nil && st.file.packed() {
			read[st.file.path] = true
		}
	}
	for _, path := range slices.Sorted(maps.Keys(l.compressed)) {
		info, err := os.Lstat(path)
		switch rotated := l.compressed[path]; {
		case err != nil || read[path]:
		case !rotated:
			// Verdict: elsewhere: The file was rotated away, damaged or compressed, or the sender does not wait.
			l.source.report("paths matches a compressed file, which is not read", path, nil)
		case !info.ModTime().Before(l.source.since):
			// Verdict: elsewhere: The file was rotated away, damaged or compressed, or the sender does not wait.
			l.source.report("a rotated file is not read, because of its name or its compression; lines may be missing", path, nil)
		}
	}
}

// addAll adds all files of a directory.
func (l *listing) addAll(dir string) {
	for _, e := range l.dir(dir) {
		l.add(filepath.Join(dir, e.Name()))
	}
	l.dirs[dir] = nil // once is enough
}

func (l *listing) add(path string) *file {
	if rotation.IsCompressed(path) && !strings.HasSuffix(path, ".gz") {
		return nil
	}
	info, err := os.Lstat(path)
	return l.enter(path, info, err)
}

// enter returns the entry of a regular file. A file with several names has one.
func (l *listing) enter(path string, info fs.FileInfo, err error) *file {
	if err == nil && !info.Mode().IsRegular() {
		return nil
	}
	var id inode
	if err == nil {
		id, err = rotation.InodeOf(path, info)
	}
	if err != nil {
		l.source.unreadable(path, err)
		return nil
	}
	if known := l.byInode[id]; known != nil {
		if known.path != path { // a hard link, or a file that was renamed during the scan
			return nil
		}
		return known
	}
	f := &file{path: path, log: path, info: info, inode: id, stamp: stampOf(info)}
	if before := l.source.files[id]; before != nil && before.stamp == f.stamp {
		f.sample = before.sample
	}
	l.files, l.byInode[id] = append(l.files, f), f
	return f
}
