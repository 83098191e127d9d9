package variables

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// dataDirs are where the images keep their data: Confluent's, Bitnami's, and Apache's two.
var dataDirs = []string{"/var/lib/kafka/data", "/bitnami/kafka/data", "/tmp/kafka-logs", "/tmp/kraft-combined-logs"}

// chooseData sets log.dirs if it is missing. The variables do not tell which image they were written for, but the volumes do.
// log.dir is only one of the candidates: Confluent's and Bitnami's images set log.dirs, which wins over it.
func (t *translation) chooseData() error {
	if t.get("log.dirs") != "" || len(t.list("log.dir")) > 1 {
		return nil
	}
	candidates := dataDirs
	if t.get("log.dir") != "" {
		own := path.Join("/", t.inFiles(t.get("log.dir")))
		candidates = append([]string{own}, slices.DeleteFunc(slices.Clone(dataDirs), func(dir string) bool { return dir == own })...)
	}
	var used []string
	for _, dir := range candidates {
		if _, err := fs.Stat(t.Files, t.inFiles(path.Join(dir, "meta.properties"))); err == nil {
			used = append(used, dir)
		} else if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%s may have data, but this user cannot read it; %s", dir, otherUser)
		}
	}
	dir, why := candidates[0], "is not on a volume"
	switch mounted := t.mountedData(candidates); {
	case len(used) > 1:
		return fmt.Errorf("%s have data of a broker; set KAFKA_LOG_DIRS to the one to use", strings.Join(used, " and "))
	case len(used) == 1:
		dir, why = used[0], "has data"
		if len(mounted) > 0 && !slices.Contains(mounted, dir) { // a start script has formatted it from another file
			t.warn("the data is in %s, outside the volume of %s, and is lost with the container; KAFKA_LOG_DIRS chooses the directory",
				dir, mounted[0])
		}
	case slices.ContainsFunc(mounted, t.Writable):
		dir, why = mounted[slices.IndexFunc(mounted, t.Writable)], "is on a volume"
	case len(mounted) > 0 && !strings.HasPrefix(mounted[0], "/tmp/"):
		return fmt.Errorf("%s is on a volume that this user cannot write: %s. Change the volume's owner or the tag, or remove the volume "+
			"if the data need not outlive the container", mounted[0], otherUser)
	case len(mounted) > 0:
		t.warn("%s is on a volume that this user cannot write; %s", mounted[0], otherUser)
	}
	if t.get("log.dir") != "" && dir != candidates[0] {
		t.warn("%s is ignored, as Confluent's and Bitnami's images ignore it; KAFKA_LOG_DIRS chooses the directory", t.Name("log.dir"))
	}
	t.set("log.dirs", dir, "")
	t.choose("no variable sets log.dirs, so it is %s, which %s", dir, why)
	return nil
}

const otherUser = "the image runs as user 1000, and its tag VERSION-bitnami as user 1001"

// mountedData returns the directories that lie on a mount. One that is a mount point itself comes before one below /tmp.
func (t *translation) mountedData(dirs []string) (mounted []string) {
	table, _ := t.text("/proc/self/mountinfo") // only Linux has it
	points := make(map[string]bool)
	for line := range strings.Lines(table) {
		if fields := strings.Fields(line); len(fields) > 4 {
			points[fields[4]] = true
		}
	}
	var inTemporary []string
	for _, dir := range dirs {
		point := dir
		for point != "/" && !points[point] {
			point = path.Dir(point)
		}
		if point == "/tmp" {
			inTemporary = append(inTemporary, dir)
		} else if point != "/" {
			mounted = append(mounted, dir)
		}
	}
	return append(mounted, inTemporary...)
}
