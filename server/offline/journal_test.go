package offline

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// crashedNode is stoppedNode with logs in /k/a, of which t-0 and t-1 have their last records only in the journal.
func crashedNode(t *testing.T) *vfs.Mem {
	disk := vfs.NewMem()
	stoppedNode(t, disk, false)
	fixture, err := zip.OpenReader("../internal/logdir/testdata/journal-161ef72c.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer fixture.Close()
	for _, f := range fixture.File {
		data, err := fs.ReadFile(fixture, f.Name)
		if err != nil {
			t.Fatal(err)
		}
		write(t, disk, "/k/a"+strings.TrimPrefix(f.Name, "d1"), string(data))
	}
	return disk
}

func flip(t *testing.T, disk vfs.FS, name string, at int) {
	data, err := vfs.ReadFile(disk, name)
	if err != nil {
		t.Fatal(err)
	}
	data[at] ^= 0x40
	write(t, disk, name, string(data))
}

// TestToolsAfterACrash: no tool reports success while it leaves acknowledged records behind.
func TestToolsAfterACrash(t *testing.T) {
	export := func(disk vfs.FS) string {
		node := importOptions(disk, false, "/k/a", "/k/b").Node
		_, err := Export(t.Context(), ExportOptions{FS: disk, To: []string{"/x", "/y"}, Node: node})
		return fmt.Sprint(err)
	}
	takeOver := func(disk vfs.FS) string {
		_, err := Import(t.Context(), importOptions(disk, true, "/x"))
		return fmt.Sprint(err)
	}
	check := func(disk vfs.FS) (said string) {
		err := Check(t.Context(), []string{"/k/a/t-0"}, CheckOptions{FS: disk}, func(c Checked) { said += fmt.Sprint(c.Findings) })
		return fmt.Sprint(said, err)
	}
	nothing := func(vfs.FS) {}
	badFrame := func(disk vfs.FS) { flip(t, disk, "/k/a/millrace-journal.0", 600) }
	moved := func(disk vfs.FS) { disk.Rename("/k/a/t-0", "/k/b/t-0") }
	short := func(disk vfs.FS) { write(t, disk, "/k/a/t-0/00000000000000000000.log", "") }
	shortWithoutFloor := func(disk vfs.FS) { // as when the last appends went only to the journal
		short(disk)
		disk.Remove("/k/a/millrace-durable-floor")
	}
	gone := func(disk vfs.FS) { disk.Remove("/k/a/t-0/00000000000000000000.log") }
	retired := func(disk vfs.FS) {
		gone(disk)
		write(t, disk, "/k/a/t-0/00000000000000000099.log", "")
		write(t, disk, "/k/a/log-start-offset-checkpoint", "0\n1\nt 0 99\n")
	}
	stale := func(disk vfs.FS) {
		b := record.NewBuilder(record.NewBuilderOptions())
		for range 99 {
			b.Append(record.Record{Value: []byte("stale")})
		}
		write(t, disk, "/k/a/t-0/00000000000000000000.log", string(b.Build(nil)))
	}
	badLength := func(disk vfs.FS) {
		flip(t, disk, "/k/a/t-0/00000000000000000000.log", 9)
		write(t, disk, "/k/a/recovery-point-offset-checkpoint", "0\n1\nt 0 5\n")
	}
	for name, c := range map[string]struct {
		tool func(vfs.FS) string
		harm func(vfs.FS)
		want string
	}{
		"export":                  {export, nothing, "<nil>"},
		"export with a bad frame": {export, badFrame, "1 bad frames"},
		"export of a moved log":   {export, moved, "move it back"},
		"import":                  {takeOver, nothing, "only in its journal"},
		"import of a moved log":   {takeOver, moved, "move it back"},
		"check with a bad frame":  {check, badFrame, "1 bad frames"},
		"export of a short log":   {export, short, "do not fit"},
		"import of a short log":   {takeOver, short, "do not fit"},
		"check of a short log":    {check, shortWithoutFloor, "{damaged"},
		"export without segment":  {export, gone, "do not fit"},
		"export after retention":  {export, retired, "<nil>"},
		"check of a stale batch":  {check, stale, "the journal has other records"},
		"check of old records":    {check, badLength, "{damaged"},
	} {
		disk := crashedNode(t)
		c.harm(disk)
		if said := c.tool(disk); !strings.Contains(said, c.want) {
			t.Errorf("%s: %s, want %q", name, said, c.want)
		}
	}
	if said := check(crashedNode(t)); strings.Contains(said, "{damaged") {
		t.Errorf("check after a crash alone: %s", said)
	}
}

// TestALogOutsideOfTheNode is refused, unless its topic was deleted.
func TestALogOutsideOfTheNode(t *testing.T) {
	disk := crashedNode(t)
	if err := disk.Rename("/k/a/t-0", "/k/away"); err != nil {
		t.Fatal(err)
	}
	for topic, want := range map[string]string{"t": "put it back", "other": "<nil>"} {
		d := metadata.NewDelta(metadata.Empty())
		if err := d.Replay(&wire.TopicRecord{Name: topic, TopicID: kafka.TopicID{15: 1}}); err != nil {
			t.Fatal(err)
		}
		n := &stopped{image: d.Apply(1, 1, 0), dirs: []*stoppedDir{{path: "/k/a"}}}
		if _, err := n.journals(disk); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with the topic %s: %v, want %q", topic, err, want)
		}
	}
}

// TestCheckOfALogWithoutSegments: that is damage only if the log had records.
func TestCheckOfALogWithoutSegments(t *testing.T) {
	const metadataLog = "/k/a/__cluster_metadata-0"
	for name, c := range map[string]struct {
		dir, file, content string
		damaged            bool
	}{
		"only a snapshot":             {metadataLog, "other", "", false},
		"lost metadata segments":      {metadataLog, "leader-epoch-checkpoint", "0\n1\n1 10\n", true},
		"a new log after a power cut": {"/k/a/t-3", "partition.metadata", "", false},
		"a log with a floor":          {"/k/a/t-2", "partition.metadata", "", true},
	} {
		disk := crashedNode(t)
		registerTopic(t, disk)
		disk.RemoveAll("/k/a/t-2")
		write(t, disk, c.dir+"/"+c.file, c.content)
		var found []Finding
		err := Check(t.Context(), []string{c.dir}, CheckOptions{FS: disk}, func(l Checked) { found = append(found, l.Findings...) })
		if err != nil || strings.Contains(fmt.Sprint(found), "{damaged") != c.damaged {
			t.Errorf("%s: %v, %v", name, found, err)
		}
	}
}

// Release 0.6.0 has copied compacted logs without a gaps file, so only their basis explains the gaps.
func TestCheckOfCopiedGaps(t *testing.T) {
	const dir = "/k/a/copy-0"
	id := kafka.TopicID{7}
	batch := record.Emptied(nil, &record.Header{BaseOffset: 7, ProducerID: record.NoProducerID})
	for basis, damaged := range map[string]bool{"0 0 8 0 0": false, "1 0 8 0 0": true} {
		disk := crashedNode(t)
		write(t, disk, dir+"/00000000000000000000.log", string(batch))
		write(t, disk, dir+"/partition.metadata", fmt.Sprintf("version: 0\ntopic_id: %s", id))
		write(t, disk, "/k/a/millrace-compaction-basis", fmt.Sprintln(id, basis))
		var found []Finding
		err := Check(t.Context(), []string{dir}, CheckOptions{FS: disk}, func(l Checked) { found = append(found, l.Findings...) })
		if err != nil || strings.Contains(fmt.Sprint(found), "offsets are missing") != damaged {
			t.Errorf("basis %s: %v, %v", basis, found, err)
		}
	}
}

// TestCheckAfterAMove: until its next checkpoint, a directory has the recovery point of a log that has left it.
func TestCheckAfterAMove(t *testing.T) {
	disk := crashedNode(t)
	registerTopic(t, disk)
	write(t, disk, "/k/a/recovery-point-offset-checkpoint", "0\n1\nt 3 7\n")
	err := Check(t.Context(), []string{"/k/a"}, CheckOptions{FS: disk}, func(l Checked) {
		if l.Dir == "/k/a/t-3" {
			t.Error(l.Findings)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
