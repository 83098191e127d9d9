package logdir

import (
	"context"
	"errors"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// loadPair loads d1 and d2.
func loadPair(t *testing.T, disk vfs.FS) (first, second *node, both Set) {
	first, second = unloadedNode(t, disk, nil), unloadedNode(t, disk, func(o *Options) { o.Path = "d2" })
	both = Set{first.d, second.d}
	check(t, "load", errors.Join(disk.MkdirAll("d2", 0o755), both.Load(context.Background(), nil)), nil)
	return first, second, both
}

func TestAMovedLogKeepsWhatItsOldDirectoryKnew(t *testing.T) {
	for _, how := range []string{"to a new disk", "to a used disk", "without a manifest", "and the start crashes"} {
		t.Run(how, func(t *testing.T) {
			disk, basis := vfs.NewMem(), CompactionBasis{Offset: 2, Clean: 2, Purged: 1}
			n := newNode(t, disk, nil)
			n.host("t", idT, 1)
			l := n.log(0)
			l.UpdateCompactionBasis(func(CompactionBasis) CompactionBasis { return basis })
			check(t, "append", errors.Join(n.append("t", 0, "a"), n.append("t", 0, "b"), n.append("t", 0, "c")), nil)
			check(t, "delete and compact", errors.Join(l.log.AdvanceStart(1), l.SaveFirstDirty(2, l.log.TruncationGeneration())), nil)
			n.close()
			if how != "to a new disk" {
				first, second, _ := loadPair(t, disk)
				first.close()
				second.close()
			}
			check(t, "move", errors.Join(disk.MkdirAll("d2", 0o755), disk.Rename("d1/t-0", "d2/t-0")), nil)
			switch how {
			case "without a manifest":
				check(t, "remove", disk.Remove("d1/"+manifestFile), nil)
			case "and the start crashes":
				loadPair(t, disk)
				disk = killed(disk)
			}
			for range 2 {
				first, second, both := loadPair(t, disk)
				if how == "to a new disk" {
					check(t, "stopped cleanly", both.StoppedCleanly(), true)
				}
				l, damaged := both.Claim(kafka.TopicPartition{Topic: "t"}, idT, logConfig())
				l.Attach(&testReplica{Log: l})
				both.Start()
				values, err := readValues(l)
				check(t, "the log", []any{l.dir.Path, damaged, values, err}, "[d2 false [b c] <nil>]")
				check(t, "compaction", []any{l.FirstDirty(), l.Basis()}, []any{2, basis})
				first.close()
				second.close()
			}
		})
	}
}

func TestAStartFromTheManifestFindsWhatIsMissingWithoutARequest(t *testing.T) {
	const segment = "d1/t-0/00000000000000000000.log"
	for _, row := range []struct {
		name    string
		harm    func(disk vfs.FS, older []byte) error
		noticed bool
		served  string
	}{
		{"nothing", func(vfs.FS, []byte) error { return nil }, false, "[a b]"},
		{"the directory", func(disk vfs.FS, _ []byte) error { return disk.RemoveAll("d1/t-0") }, true, "[]"},
		{"the segment", func(disk vfs.FS, _ []byte) error { return disk.Remove(segment) }, true, "[]"},
		{"the end", func(disk vfs.FS, older []byte) error { return vfs.WriteFile(disk, segment, older) }, true, "[a]"},
	} {
		t.Run(row.name, func(t *testing.T) {
			disk := vfs.NewMem()
			n := newNode(t, disk, nil)
			n.host("t", idT, 1)
			check(t, "append", errors.Join(n.append("t", 0, "a"), n.append("t", 0, "b")), nil)
			n.close()
			data, err := vfs.ReadFile(disk, segment)
			check(t, "harm", errors.Join(err, row.harm(disk, data[:len(data)/2])), nil)
			for range 2 {
				n = newNode(t, disk, nil)
				n.host("t", idT, 1)
				n.d.compareSegments()
				check(t, "noticed", n.damaged.Load() > 0 || !n.log(0).Online(), row.noticed)
				if row.noticed {
					check(t, "a write", kafka.CodeOf(n.append("t", 0, "c")), kafka.KafkaStorageError)
				} else {
					check(t, "opened", n.log(0).log.Hot(), false)
				}
				values, _ := n.read(0)
				check(t, "served", values, row.served)
				n.close()
			}
		})
	}
}
