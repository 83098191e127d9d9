package server

import (
	"maps"
	"path"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestARefusedStartChangesNoFile(t *testing.T) {
	const (
		zooKeeper = "version=0\nbroker.id=1\ncluster.id=c\n"
		withoutID = "version=1\nnode.id=1\ncluster.id=c\n" // as before KIP-858
		withID    = withoutID + "directory.id=4L6g3nShT-eMCtK--X86sw\n"
	)
	withFeature := func(name string, level int16) *vfs.Mem {
		disk := formerCluster(t, map[string]int16{name: level})
		if err := vfs.WriteFileAtomic(disk, "/data/meta.properties", []byte(withoutID)); err != nil {
			t.Fatal(err)
		}
		return disk
	}
	// disk has /data and /b with these meta.properties, and /c without.
	disk := func(data, b string) *vfs.Mem {
		disk := vfs.NewMem()
		for dir, text := range map[string]string{"/data": data, "/b": b, "/c": ""} {
			disk.MkdirAll(dir, 0o755)
			if text != "" {
				vfs.WriteFileAtomic(disk, dir+"/meta.properties", []byte(text))
			}
		}
		return disk
	}
	withLog := disk(withID, "")
	withLog.MkdirAll("/data/t-0", 0o755)
	for _, c := range []struct {
		disk       *vfs.Mem
		dirs, says string
	}{
		{disk(zooKeeper, ""), "/data", "ZooKeeper"},
		{disk("", zooKeeper), "/data,/b", "`millrace link`"},
		{disk("", "version=0\n"), "/data,/b", "ZooKeeper"},
		{disk(withoutID, "version=1\nnode.id=1\ncluster.id=d\n"), "/data,/b", "belongs to the cluster"},
		{disk(withoutID, "version=1\nnode.id=1\ncluster.id=d\n"), "/data,/b,/c", "belongs to the cluster"},
		{disk(withoutID, "version=1\nnode.id=2\ncluster.id=c\n"), "/data,/b,/c", "belongs to node 2"},
		{disk(withID, withID), "/data,/b,/c", "a copy of the other"},
		{disk(withoutID, ""), "/data", "no snapshot"},
		{withLog, "/data", "no snapshot"},
		{withFeature("millrace.version", 99), "/data", "millrace.version 99 is newer than"},
		{withFeature("group.version", 2), "/data", "the release that the rest of the cluster runs"},
		{withFeature("future.version", 1), "/data", "a feature that this version does not know"},
	} {
		before := filesOf(t, c.disk, "/")
		s := on(t, c.disk, "log.dirs", c.dirs, "metadata.log.dir", "/data")
		if err := s.Start(t.Context()); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("the start returns %v, want %q", err, c.says)
		}
		after := filesOf(t, c.disk, "/")
		if _, read := before["/data/__cluster_metadata-0/00000000000000000000-0000000000.checkpoint"]; read {
			// A metadata log that is opened for the first time gets its empty files.
			maps.DeleteFunc(after, func(name, _ string) bool { return before[name] == "" && strings.Contains(name, "__cluster_metadata") })
		}
		if !maps.Equal(before, after) {
			t.Errorf("the start that says %q has changed %q to %q", c.says, before, after)
		}
	}
}

// filesOf returns the content of every file below a directory, except for locks.
func filesOf(t *testing.T, disk vfs.FS, dir string) map[string]string {
	entries, err := disk.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, e := range entries {
		if name := path.Join(dir, e.Name()); e.IsDir() {
			maps.Copy(files, filesOf(t, disk, name))
		} else if e.Name() != ".lock" {
			data, _ := vfs.ReadFile(disk, name)
			files[name] = string(data)
		}
	}
	return files
}
