package logdir

import (
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

type harmKind string

const (
	unharmed harmKind = "unharmed"
	flipped  harmKind = "flipped"
	lost     harmKind = "lost"
	cutShort harmKind = "cut short" // a directory is emptied
	stale    harmKind = "stale"
	swapped  harmKind = "swapped"  // for another of its kind
	reverted harmKind = "reverted" // stale with its time, from life.former
	unsaved  harmKind = "unsaved"  // reverted together with startsFile
)

// tree is the content of a file or a directory, by the rest of each path: "" for the file itself. A directory's path ends in a slash.
type tree map[string]string

// harm puts other content in the place of a file or a directory.
type harm struct {
	kind    harmKind
	path    string
	content tree
}

func readTree(disk vfs.FS, name string) tree {
	entries, err := disk.ReadDir(name)
	if err != nil {
		if data, err := vfs.ReadFile(disk, name); err == nil {
			return tree{"": string(data)}
		}
		return nil
	}
	all := tree{"/": ""}
	for _, e := range entries {
		for rest, data := range readTree(disk, path.Join(name, e.Name())) {
			all["/"+e.Name()+rest] = data
		}
	}
	return all
}

func (l *life) put(disk vfs.FS, name string, content tree) {
	time.Sleep(time.Millisecond) // the fake clock would give the new files the time of the old ones
	check(l.t, "remove", disk.RemoveAll(name), nil)
	for rest, data := range content {
		check(l.t, "make a directory", disk.MkdirAll(path.Dir(name+rest), 0o755), nil)
		if !strings.HasSuffix(rest, "/") {
			check(l.t, "write", vfs.WriteFile(disk, name+rest, []byte(data)), nil)
		}
	}
}

// revert brings a file back as it was in l.former.
func (l *life) revert(disk *vfs.Mem, name string) {
	info, err := l.former.Stat(name)
	check(l.t, "stat", err, nil)
	l.put(disk, name, readTree(l.former, name))
	check(l.t, "set the time", disk.SetModTime(name, info.ModTime()), nil)
}

// undo takes a harm back after some starts, and makes the next start a recovery. A log that was set aside gets its name back.
func (l *life) undo(disk vfs.FS, h harm) {
	entries, _ := disk.ReadDir("d1")
	for _, e := range entries {
		name := path.Join("d1", e.Name())
		if strings.HasPrefix(name, path.Dir(h.path)+".") && strings.HasSuffix(name, commitlog.StrayDirSuffix) {
			l.put(disk, path.Dir(h.path), readTree(disk, name))
		}
	}
	original := readTree(l.disk, h.path)
	if h.kind == flipped && path.Ext(h.path) == ".log" { // what the journal has added stays
		now := []byte(readTree(disk, h.path)[""])
		for i, b := range []byte(original[""]) {
			if i < len(now) && b != h.content[""][i] {
				now[i] = b
			}
		}
		original[""] = string(now)
	}
	l.put(disk, h.path, original)
	l.put(disk, path.Join("d1", commitlog.CleanShutdownFile), nil)
}

// harms returns each kind of harm for everything in the log directory. It knows no file by name.
func (l *life) harms() []harm {
	all := []harm{{unharmed, "nothing", nil}}
	names := slices.Sorted(maps.Keys(readTree(l.disk, "d1")))[1:]
	for _, rest := range names {
		name := path.Join("d1", rest)
		now := readTree(l.disk, name)
		oneOf := func(kind harmKind, contents ...tree) {
			contents = slices.DeleteFunc(contents, func(c tree) bool { return c == nil || maps.Equal(c, now) })
			if len(contents) > 0 {
				all = append(all, harm{kind, name, contents[l.dice.IntN(len(contents))]})
			}
		}
		all = append(all, harm{lost, name, nil})
		if data, isFile := now[""]; !isFile {
			oneOf(cutShort, tree{"/": ""})
		} else if used := len(strings.TrimRight(data, "\x00")); used > 0 {
			oneOf(cutShort, tree{"": ""}, tree{"": data[:l.dice.IntN(used)]})
			oneOf(flipped, l.flip(data, l.dice.IntN(used)), l.flip(data, l.dice.IntN(min(used, 32))))
			oneOf(flipped, l.flip(data, max(0, used-2)))
		}
		var older, others []tree
		for _, disk := range l.earlier {
			older = append(older, readTree(disk, name))
		}
		oneOf(stale, older...)
		for _, other := range names {
			if kindOf(other) == kindOf(rest) {
				others = append(others, readTree(l.disk, path.Join("d1", other)))
			}
		}
		oneOf(swapped, others...)
	}
	return all
}

func (l *life) flip(data string, at int) tree {
	b := []byte(data)
	b[at] ^= 1 << l.dice.IntN(8)
	return tree{"": string(b)}
}

// kindOf returns a file's name without its number, and "" for a directory. The metadata log is of its own kind.
func kindOf(name string) string {
	if strings.Contains(name, kafka.MetadataTopic) {
		return name
	}
	_, file := path.Split(name)
	return strings.Trim(file, "0123456789")
}

// lengthens reports whether a harm makes a log end after its acknowledged records.
func (l *life) lengthens(h harm, tp kafka.TopicPartition) bool {
	disk := killed(l.disk)
	l.put(disk, h.path, h.content)
	return commitlog.Check(disk, path.Join("d1", tp.String()), commitlog.CheckOptions{}).EndOffset > int64(len(l.logs[tp].values))
}
