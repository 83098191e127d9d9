package iceberg

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

const (
	// maxOpen is the number of files that a task has on disk at once.
	maxOpen = 32
	// A task buffers at most maxBuffered bytes of rows. While the worker is short of memory, it may still buffer minBuffered.
	maxBuffered, minBuffered = 24 << 20, 1 << 20
	// maxDescribed is the memory for the descriptions of files and row groups. Only a commit frees it.
	maxDescribed = 12 << 20
	// fileBytes and columnBytes estimate such a description.
	fileBytes, columnBytes = 1 << 10, 200
)

// allBuffered counts the rows that the tasks of the process buffer. They are not reserved, because a task that kept a reservation for a
// whole interval would make other connectors wait that long.
var allBuffered atomic.Int64

// files has the rows of a task that are not committed. Its memory does not depend on the number of tables and their partitions: the
// largest buffers become row groups first, the largest open file is closed first, and the task commits when it has many files.
//
// After an error, the files are incomplete and must be dropped.
type files struct {
	ctx    context.Context // of the task
	memory *connect.Reservation

	growing map[fileKey]*growingFile
	stored  map[*table.Table][]manifest.DataFile
	open    int // of growing, on disk

	buffered, described int
}

type fileKey struct {
	kind      *fileKind
	partition string
}

type growingFile struct {
	*dataFile
	key      fileKey
	buffered int  // as files counts it
	open     bool // the same
}

func newFiles(ctx context.Context, memory *connect.Reservation) *files {
	return &files{ctx: ctx, memory: memory, growing: map[fileKey]*growingFile{}, stored: map[*table.Table][]manifest.DataFile{}}
}

// reserve covers the encoding of a row group. Its records were accepted, so one beyond the limit takes the task's maximum.
func (fs *files) reserve(bytes int) error {
	return fs.memory.Reserve(fs.ctx, min(bytes, fs.memory.Max())-fs.memory.Bytes())
}

// add adds the entry of a row.
func (fs *files) add(ctx context.Context, s *shape, tuple partition.Tuple, entry []byte) error {
	key := fileKey{s.kind, tuple.Key()}
	f := fs.growing[key]
	if f == nil {
		f = &growingFile{dataFile: s.kind.newFile(fs.ctx, fs.reserve), key: key}
		f.SpecID, f.Partition = s.partitions.Spec.ID, tuple
		fs.growing[key] = f
		fs.described += f.descriptionBytes() + 2*len(key.partition)
	}
	before := f.Bytes
	if _, err := f.rows.Write(entry); err != nil {
		return err
	}
	if fs.count(f); f.Bytes > before {
		if err := fs.grown(ctx, f); err != nil {
			return err
		}
	}
	if fs.buffered > maxBuffered || fs.buffered > minBuffered && allBuffered.Load() > int64(fs.memory.Max()/2) {
		return fs.halveBuffers(ctx)
	}
	return nil
}

func (f *growingFile) descriptionBytes() int { return fileBytes + columnBytes*f.layout.Columns() }

func (fs *files) count(f *growingFile) {
	if change := f.rows.Buffered() - f.buffered; change != 0 {
		f.buffered += change
		fs.buffered += change
		allBuffered.Add(int64(change))
	}
}

// grown follows a new row group of a file.
func (fs *files) grown(ctx context.Context, f *growingFile) error {
	fs.memory.Release()
	fs.described += f.descriptionBytes()
	if !f.open {
		f.open = true
		fs.open++
	}
	if f.Bytes >= f.format.bytes {
		return fs.store(ctx, f)
	}
	if fs.open <= maxOpen {
		return nil
	}
	all := slices.Collect(maps.Values(fs.growing))
	slices.SortFunc(all, func(a, b *growingFile) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return fs.store(ctx, all[:maxOpen/2]...)
}

func (fs *files) halveBuffers(ctx context.Context) error {
	all, goal := slices.Collect(maps.Values(fs.growing)), fs.buffered/2
	slices.SortFunc(all, func(a, b *growingFile) int { return cmp.Compare(b.buffered, a.buffered) })
	for _, f := range all {
		if fs.buffered <= goal {
			break
		}
		if fs.growing[f.key] != f { // it was stored for an earlier one
			continue
		}
		if err := f.rows.Flush(); err != nil {
			return err
		}
		fs.count(f)
		if err := fs.grown(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

// store completes files, and makes them durable.
func (fs *files) store(ctx context.Context, all ...*growingFile) error {
	for some := range slices.Chunk(all, maxOpen/2) {
		for _, f := range some {
			if err := f.end(ctx); err != nil {
				return err
			}
			fs.count(f)
		}
		fs.memory.Release()
		for _, f := range some { // from here on, drop deletes those that were stored
			fs.stored[f.table] = append(fs.stored[f.table], f.DataFile)
		}
		if err := parallel.Each(ctx, some, parallel.Requests, func(ctx context.Context, f *growingFile) error { return f.out.Commit(ctx) }); err != nil {
			return err
		}
		for _, f := range some {
			delete(fs.growing, f.key)
			if f.open {
				fs.open--
			}
		}
	}
	return nil
}

// storeAll stores the files that are growing.
func (fs *files) storeAll(ctx context.Context) error {
	return fs.store(ctx, slices.Collect(maps.Values(fs.growing))...)
}

// take hands the stored files of a table to the caller, who commits or discards them.
func (fs *files) take(t *table.Table) []manifest.DataFile {
	taken := fs.stored[t]
	if delete(fs.stored, t); fs.empty() {
		fs.described = 0
	}
	return taken
}

func (fs *files) empty() bool { return len(fs.stored)+len(fs.growing) == 0 }

// full reports that the task must commit before it adds more rows.
func (fs *files) full() bool { return fs.described > maxDescribed }

// drop forgets all rows, and deletes their files, which no commit has named.
func (fs *files) drop(ctx context.Context) {
	for _, f := range fs.growing {
		f.abort()
	}
	for t, stored := range fs.stored {
		t.Discard(ctx, &table.Batch{Files: stored})
	}
	allBuffered.Add(int64(-fs.buffered))
	fs.memory.Release()
	*fs = *newFiles(fs.ctx, fs.memory)
}
