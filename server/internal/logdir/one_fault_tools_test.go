package logdir_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/vfs"
	"github.com/millrace-io/millrace/server/offline"
)

// TestOneFault harms each file and directory of a stopped node in each way, one at a time. A start, an export, an import and a check
// must each give all acknowledged records or report damage. A second start must not forget the damage, and once the harm is undone
// all records must be back.
func TestOneFault(t *testing.T) {
	tools := logdir.Tools{Format: format, Export: export, Import: takeOver, Check: checkLogs}
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for _, seed := range logdir.Draw(dice, []uint64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, 3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { logdir.RunOneFault(t, seed, tools, dice) })
		})
	}
}

func nodeIn(disk vfs.FS, dir string) offline.FormatOptions {
	return offline.FormatOptions{
		FS: disk, ClusterID: "4L6g3nShT-eMCtK--X86sw", NodeID: 1, LogDirs: []string{dir}, MetadataLogDir: dir,
		Controller: true, StaticVoters: true,
	}
}

// format gives d1 its properties, and a metadata log with the topics.
func format(disk vfs.FS, topics []logdir.LifeTopic) error {
	if _, err := offline.Format(nodeIn(disk, "new")); err != nil {
		return err
	}
	loader := metadata.NewLoader()
	stored, err := quorum.ReadStored(disk, "new", loader)
	if err != nil {
		return err
	}
	var records [][]byte
	for r := range metadata.SnapshotRecords(loader.Image()) {
		records = append(records, wire.AppendMetadataRecord(nil, r.Message, r.Version))
	}
	for _, t := range topics {
		records = append(records, wire.AppendMetadataRecord(nil, &wire.TopicRecord{Name: t.Name, TopicID: t.ID}, 0))
		for i := range int32(t.Partitions) {
			p := &wire.PartitionRecord{TopicID: t.ID, PartitionID: i, Replicas: []int32{1}}
			records = append(records, wire.AppendMetadataRecord(nil, p, 0))
		}
	}
	stored.EndOffset = int64(len(records))
	stored.Epoch = 1
	return errors.Join(
		quorum.WriteStored(disk, "d1", stored, slices.Values(records)),
		disk.Rename("new/meta.properties", "d1/meta.properties"),
	)
}

func export(disk vfs.FS, to string) error {
	_, err := offline.Export(context.Background(), offline.ExportOptions{FS: disk, Node: nodeIn(disk, "d1"), To: []string{to}})
	return err
}

func takeOver(disk vfs.FS, to string) error {
	_, err := offline.Import(context.Background(), offline.ImportOptions{FS: disk, From: []string{"d1"}, Node: nodeIn(disk, to)})
	return err
}

func checkLogs(disk vfs.FS) error {
	var damage error
	err := offline.Check(context.Background(), []string{"d1"}, offline.CheckOptions{FS: disk}, func(c offline.Checked) {
		damage = errors.Join(damage, c.CannotSay)
		for _, f := range c.Findings {
			if f.Severity == commitlog.SeverityDamaged.String() {
				damage = errors.Join(damage, fmt.Errorf("%s: %s", f.Path, f.Problem))
			}
		}
	})
	return errors.Join(err, damage)
}
