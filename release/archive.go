package main

import (
	"archive/tar"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"
)

// An entry is a file, a directory or a symbolic link of an archive or a package.
type entry struct {
	name  string      // relative, with slashes
	mode  fs.FileMode // 0o644 if zero; may have fs.ModeDir, fs.ModeSymlink and fs.ModeSticky
	data  []byte      // the content, or the target of a link
	owner int         // the id of both user and group

	rootGroup bool // the group is 0, whoever the owner is
}

// under returns the entries, moved into a directory.
func under(dir string, entries []entry) []entry {
	moved := slices.Clone(entries)
	for i := range moved {
		moved[i].name = path.Join(dir, moved[i].name)
	}
	return moved
}

// withDirectories returns the entries and the directories above them.
func withDirectories(entries []entry) []entry {
	dirs := make(map[string]entry)
	for _, e := range entries {
		for dir := path.Dir(e.name); dir != "." && dir != "/"; dir = path.Dir(dir) {
			dirs[dir] = entry{name: dir, mode: fs.ModeDir | 0o755}
		}
	}
	for _, e := range entries {
		delete(dirs, e.name)
	}
	return slices.AppendSeq(slices.Clone(entries), maps.Values(dirs))
}

// writeTar writes an archive whose bytes depend only on the set of entries and the time.
func writeTar(w io.Writer, modified time.Time, entries []entry) error {
	byName := make(map[string]entry)
	for _, e := range entries {
		if _, twice := byName[e.name]; twice || !fs.ValidPath(e.name) {
			return fmt.Errorf("the name %q is in the archive twice, or is not a relative path", e.name)
		}
		byName[e.name] = e
	}
	archive := tar.NewWriter(w)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		header := byName[name].header(modified)
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(byName[name].data[:header.Size]); err != nil {
			return err
		}
	}
	return archive.Close()
}

// writeTarGz is writeTar with gzip.
func writeTarGz(w io.Writer, modified time.Time, entries []entry) error {
	packed := gzip.NewWriter(w)
	if err := writeTar(packed, modified, entries); err != nil {
		return err
	}
	return packed.Close()
}

func (e entry) permissions() fs.FileMode {
	if e.mode == 0 {
		return 0o644
	}
	return e.mode.Perm()
}

func (e entry) header(modified time.Time) *tar.Header {
	h := &tar.Header{Name: e.name, Mode: int64(e.permissions()), Uid: e.owner, Gid: e.owner, ModTime: modified}
	if e.rootGroup {
		h.Gid = 0
	}
	if e.mode&fs.ModeSticky != 0 {
		h.Mode |= 0o1000
	}
	switch e.mode.Type() {
	case fs.ModeDir:
		h.Typeflag, h.Name = tar.TypeDir, e.name+"/"
	case fs.ModeSymlink:
		h.Typeflag, h.Linkname = tar.TypeSymlink, string(e.data)
	default:
		h.Typeflag, h.Size = tar.TypeReg, int64(len(e.data))
	}
	return h
}
