package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// CheckOptions say how logs are verified.
type CheckOptions struct {
	// Deep decompresses and reads every record, too.
	Deep bool
	// Compacted treats all logs as compacted, so gaps between their offsets are allowed. If the metadata log is next to the logs, it tells this
	// for each log.
	Compacted bool

	FS       vfs.FS         // nil for the machine's
	Progress func(Progress) // may be nil
}

// Checked is what was found in one log.
type Checked struct {
	Dir       string
	Segments  int
	Batches   int64
	Records   int64
	Bytes     int64
	StartsAt  int64
	EndsAt    int64
	Findings  []Finding
	CannotSay error // why the log could not be checked completely
}

// OK reports whether the whole log was checked and nothing is wrong.
func (c *Checked) OK() bool { return c.CannotSay == nil && len(c.Findings) == 0 }

// Finding is one thing that is wrong.
type Finding struct {
	// Severity is "rebuilt" for a file that the node rebuilds or completes before it relies on it, "torn" for the end of a log that the node may
	// truncate at startup, and "damaged" for records.
	Severity string
	Path     string
	Position int64 // in the file; -1 for the whole of it
	Offset   int64 // of the batch; -1 when it is about none
	Problem  string
}

// Check verifies the directory of a partition, or a log directory with everything in it, and changes nothing. It calls found for every log,
// good or not, in the order of their names. No process may be writing to them.
func Check(ctx context.Context, paths []string, o CheckOptions, found func(Checked)) error {
	if o.FS == nil {
		o.FS = vfs.OS
	}
	c := &checking{ctx: ctx, o: o, lacks: map[string]int64{}, floors: map[string]floors{}}
	defer func() { c.locks.Close() }()
	for _, dir := range paths {
		if err := c.find(filepath.Clean(dir)); err != nil {
			return err
		}
	}
	for _, l := range c.logs {
		if err := ctx.Err(); err != nil {
			return err
		}
		found(c.log(l))
	}
	for _, f := range c.ofDirs {
		found(Checked{Dir: f.Path, Findings: []Finding{f}})
	}
	for _, dir := range c.missing {
		found(Checked{Dir: dir, Findings: []Finding{{commitlog.SeverityDamaged.String(), dir, -1, -1, "the directory of this log is missing"}}})
	}
	return nil
}

// checking is one run of Check.
type checking struct {
	ctx      context.Context
	o        CheckOptions
	locks    Locks
	locked   map[string]bool
	image    *metadata.Image   // nil while no metadata was found
	lacks    map[string]int64  // by file, how many bytes the journal has and the file lacks
	floors   map[string]floors // by log directory
	logs     []string
	missing  []string
	ofDirs   []Finding // about a whole log directory
	progress Progress
	before   int64 // bytes of the logs that were checked
}

// floors say how far the logs of a directory were on the disk.
type floors struct {
	logDir string // whose files say so; the directory of a copy has the floors of its original

	byID      map[kafka.TopicIDPartition]int64
	byName    map[kafka.TopicPartition]int64
	sizes     map[kafka.TopicPartition]int64
	journaled map[kafka.TopicIDPartition]int64
	completes map[kafka.TopicPartition]commitlog.Offsets

	contradicted map[kafka.TopicPartition]*commitlog.Damage

	starts         logdir.LogStartOffsets
	startsComplete bool // as logdir.ReadLogStartOffsets
	clean          bool // the node stopped cleanly
}

// of returns how far a log was durable, in its files or in the journal.
func (f floors) of(log kafka.TopicIDPartition) int64 { return max(f.byID[log], f.journaled[log]) }

// readFloors reads how far the logs of a directory are known to have been on the disk. What cannot be read is left out, as
// it is by a start of the node. Unreadable log starts are an error.
func (c *checking) readFloors(logDir string, journal logdir.JournalState) (err error) {
	f := floors{logDir: logDir, journaled: journal.RequiredEndOffsets, completes: journal.OffsetsToReplay, contradicted: journal.Contradicted}
	f.byID, _ = logdir.ReadDurableFloors(c.o.FS, logDir)
	f.byName, _ = logdir.ReadRecoveryPoints(c.o.FS, logDir)
	f.starts, f.startsComplete, err = logdir.ReadLogStartOffsets(c.o.FS, logDir)
	_, f.clean, _ = commitlog.ReadCleanShutdown(c.o.FS, logDir)
	f.sizes = logdir.ReadSizes(c.o.FS, logDir)
	c.forgetMoved(logDir, f)
	c.floors[logDir] = f
	return err
}

// forgetMoved drops what the checkpoints still say of logs that have left a directory, by the metadata and on the disk.
func (c *checking) forgetMoved(logDir string, f floors) {
	own, err := ReadProperties(c.o.FS, logDir)
	if err != nil || c.image == nil || own.DirectoryID.IsZero() {
		return
	}
	moved := func(tp kafka.TopicPartition, _ int64) bool {
		if id, known := assignedDirectory(c.image, own.NodeID, tp); !known || id == own.DirectoryID {
			return false
		}
		_, err := c.o.FS.Stat(path.Join(logDir, tp.String()))
		return errors.Is(err, fs.ErrNotExist)
	}
	maps.DeleteFunc(f.byName, moved)
	for tp := range f.starts {
		if moved(tp, 0) {
			delete(f.starts, tp)
		}
	}
}

// floor is how far a log is known to have been on the disk: 0 when nothing says so. While the journal holds the end of the log, only
// the recovery point speaks of its files.
func (c *checking) floor(dir string, tp kafka.TopicPartition) int64 {
	f := c.floors[path.Dir(dir)]
	id, err := commitlog.ReadPartitionMetadata(c.o.FS, dir)
	if err != nil {
		return f.byName[tp]
	}
	log := kafka.TopicIDPartition{TopicID: id, Partition: tp.Partition}
	if end := f.of(log); end > f.completes[tp].To {
		return max(f.byName[tp], end)
	}
	return f.byName[tp]
}

// find adds the logs of a path.
func (c *checking) find(dir string) error {
	info, err := c.o.FS.Stat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return fmt.Errorf("%s is a file; name the directory of a partition or a log directory", dir)
	}
	if _, ok := commitlog.ParseDirName(path.Base(dir)); ok {
		return c.add(dir, path.Dir(dir))
	}
	entries, err := c.o.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	before := len(c.logs)
	there := map[kafka.TopicPartition]bool{}
	for _, e := range entries {
		if tp, ok := commitlog.ParseDirName(e.Name()); ok && e.IsDir() {
			there[tp] = true
			if err := c.add(path.Join(dir, e.Name()), dir); err != nil {
				return err
			}
		}
	}
	c.findMissing(dir, there)
	if len(c.logs) == before {
		if _, err := ReadProperties(c.o.FS, dir); err != nil {
			return fmt.Errorf("%s is neither the directory of a partition, whose name ends in its number, nor a log directory", dir)
		}
	}
	return nil
}

// findMissing adds the logs that had records in a log directory and are not there.
func (c *checking) findMissing(logDir string, there map[kafka.TopicPartition]bool) {
	if c.image == nil {
		return
	}
	f := c.floors[logDir]
	for t := range c.image.Topics() {
		for number := range int32(len(t.Partitions)) {
			tp, log := kafka.TopicPartition{Topic: t.Name, Partition: number}, kafka.TopicIDPartition{TopicID: t.ID, Partition: number}
			if !there[tp] && max(f.byName[tp], f.of(log)) > 0 {
				c.missing = append(c.missing, path.Join(logDir, tp.String()))
			}
		}
	}
	slices.Sort(c.missing)
}

// add adds a log, whose log directory must not be in use.
func (c *checking) add(dir, logDir string) error {
	if c.locked == nil {
		c.locked = map[string]bool{}
	}
	if !c.locked[logDir] {
		c.locked[logDir] = true
		// A copy of a log has no lock, and none is left there.
		if _, err := c.o.FS.Stat(path.Join(logDir, lockFile)); err == nil {
			locks, err := lockStopped(c.o.FS, []string{logDir})
			if err != nil {
				return err
			}
			c.locks = append(c.locks, locks...)
		}
		c.readImage(logDir)
		journal, err := logdir.InspectJournal(c.o.FS, logDir)
		if err != nil {
			return err
		}
		if err := c.readFloors(logDir, journal); err != nil {
			c.ofDirs = append(c.ofDirs, Finding{commitlog.SeverityDamaged.String(), logDir, -1, -1, err.Error()})
		}
		maps.Copy(c.lacks, journal.BytesToReplay)
		if journal.BadFrames > 0 {
			c.ofDirs = append(c.ofDirs, Finding{commitlog.SeverityDamaged.String(), logDir, -1, -1, badFrames(logDir, journal.BadFrames)})
		}
	}
	entries, err := c.o.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasSuffix(e.Name(), ".log") {
			c.progress.BytesTotal += info.Size()
		}
	}
	c.progress.LogsTotal++
	c.logs = append(c.logs, dir)
	return nil
}

// readImage looks for the metadata, which says which logs are compacted and what their ids are. Without it less is known; a
// metadata log that cannot be read is found when its turn comes.
func (c *checking) readImage(logDir string) {
	loader := metadata.NewLoader()
	if _, err := quorum.ReadStored(c.o.FS, logDir, loader); err == nil {
		c.image = loader.Image()
	}
}

// options returns what the metadata and the log directory say of a log.
func (c *checking) options(dir string, tp kafka.TopicPartition) commitlog.CheckOptions {
	o := commitlog.CheckOptions{Compacted: c.o.Compacted, Deep: c.o.Deep, Progress: func(read, _ int64) { c.reportProgress(c.before + read) }}
	if tp.Topic != kafka.MetadataTopic {
		o.DurableFloor, o.Size = c.floor(dir, tp), c.floors[path.Dir(dir)].sizes[tp]
	}
	if c.image != nil && tp.Topic != kafka.MetadataTopic {
		o.Compacted = o.Compacted || strings.Contains(c.image.Config(kafka.ResourceTopic, tp.Topic)["cleanup.policy"], "compact")
		if t := c.image.Topic(tp.Topic); t != nil {
			o.TopicID = t.ID
		}
	}
	logDir := cmp.Or(c.floors[path.Dir(dir)].logDir, path.Dir(dir))
	if compacted, err := logdir.ReadCompacted(c.o.FS, logDir); err == nil {
		o.CompactedTo = compacted[tp]
	}
	if id, err := commitlog.ReadPartitionMetadata(c.o.FS, dir); err == nil {
		o.CopiedGaps = logdir.ReadCompactionBasis(c.o.FS, logDir, kafka.TopicIDPartition{TopicID: id, Partition: tp.Partition}).Offset
	}
	return o
}

// verify is commitlog.Check, and adds a loss that only the files of the log directory reveal.
func (c *checking) verify(dir string, tp kafka.TopicPartition) commitlog.Report {
	o := c.options(dir, tp)
	f := c.floors[path.Dir(dir)]
	id, _ := commitlog.ReadPartitionMetadata(c.o.FS, dir)
	id = cmp.Or(id, o.TopicID)
	end := max(o.DurableFloor, f.of(kafka.TopicIDPartition{TopicID: id, Partition: tp.Partition}))
	// A metadata log begins as a snapshot alone.
	o.MayBeNew = tp.Topic == kafka.MetadataTopic || end == 0 && !id.IsZero() && logdir.HasDurableFloorFile(c.o.FS, path.Dir(dir))
	r := commitlog.Check(c.o.FS, dir, o)
	if r.Err != nil || slices.ContainsFunc(r.Findings, func(f commitlog.Finding) bool { return f.Severity == commitlog.SeverityDamaged }) {
		return r
	}
	start, _ := f.starts.Of(tp, id)
	if from, lacks := f.firstLost(&r, o, commitlog.Offsets{From: start, To: end}); lacks {
		r.Findings = append(r.Findings, commitlog.Finding{
			Severity: commitlog.SeverityDamaged, Position: -1, Offset: from, Problem: "records from here on were on the disk, and are missing",
		})
	}
	return r
}

// log verifies one log.
func (c *checking) log(dir string) Checked {
	tp, _ := commitlog.ParseDirName(path.Base(dir))
	r := c.verify(dir, tp)
	checked := Checked{Dir: dir, Segments: r.Segments, Batches: r.Batches, Records: r.Records, Bytes: r.Bytes, StartsAt: r.StartOffset, EndsAt: r.EndOffset, CannotSay: r.Err}
	for _, f := range r.Findings {
		checked.Findings = append(checked.Findings, Finding{f.Severity.String(), path.Join(dir, f.File), f.Position, f.Offset, f.Problem})
	}
	if d := c.floors[path.Dir(dir)].contradicted[tp]; d != nil {
		checked.Findings = append(checked.Findings, Finding{commitlog.SeverityDamaged.String(), d.File, d.Position, d.From, d.Cause.Error()})
	}
	for _, file := range slices.Sorted(maps.Keys(c.lacks)) {
		if path.Dir(file) == dir {
			checked.Findings = append(checked.Findings, Finding{commitlog.SeverityRebuildable.String(), file, -1, -1,
				fmt.Sprintf("the node did not stop cleanly, and its journal has %d bytes that the file lacks: the next start writes them", c.lacks[file])})
		}
	}
	if tp.Topic == kafka.MetadataTopic && len(r.Findings) == 0 {
		_, err := quorum.ReadStored(c.o.FS, path.Dir(dir), metadata.NewLoader())
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			checked.Findings = append(checked.Findings, Finding{commitlog.SeverityDamaged.String(), dir, -1, -1, err.Error()})
		}
	}
	c.before += r.Bytes
	c.progress.Logs++
	c.reportProgress(c.before)
	return checked
}

func (c *checking) reportProgress(bytes int64) {
	c.progress.Bytes = bytes
	if c.o.Progress != nil {
		c.o.Progress(c.progress)
	}
}
