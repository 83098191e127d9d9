package s3

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/columns"
	"github.com/millrace-io/millrace/internal/values/digits"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// sink has one open batch for each partition. A file is named after the offset of its first record, and offsets are committed only at the
// end of a batch. After a crash the sink therefore writes the same files again under the same names.
type sink struct {
	t           *connect.SinkContext
	store       *store
	partitioner *partitioner
	rotation    rotation
	views       []*view
	typings     typings
	watch       *unavailable.Watch
	values      digits.Watch
	keys        *digits.Format // nil: keys are not stored
	memory      memory
	spool       spool

	onNull, tombstoneDir string
	reportNull           bool
	prefix, fileDelim    string // of file names
	padWidth             int
	needsSchemas         bool
	projects             bool // a value may be projected to the schema of the open file

	mu    sync.Mutex // serializes the worker's calls and the scheduled rotation
	parts map[connect.TopicPartition]*part
	dir   []byte // of the current record
}

// part is the state of one assigned partition.
type part struct {
	next    int64 // the offset after the last record that was taken
	batch   *batch
	rewound bool // rewound during this Put, whose remaining records of the partition are delivered again
	// unconfirmed says that a scheduled rotation has rewound the partition. The next Put may still have records that were read before the rewind.
	unconfirmed bool
	// refused has the preconditions that the store has rejected for the files of the batch, by file name. It survives a rewind.
	refused map[string]condition
}

// longestName is the limit of S3 for the key of an object, in bytes.
const longestName = 1024

func open(ctx context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
	s := &sink{
		t: t, parts: map[connect.TopicPartition]*part{}, onNull: onNull.Get(c), tombstoneDir: tombstoneDir.Get(c), reportNull: reportNull.Get(c),
		fileDelim: fileDelim.Get(c), padWidth: padWidth.Get(c), projects: compatibility.Get(c) != "NONE",
		watch: unavailable.NewWatch(c, t), memory: memory{ctx, t.NewReservation()},
	}
	s.needsSchemas = needsSchema(strings.TrimSpace(format.Get(c)))
	s.values = digits.Watch{Format: digitsOf(format.Get(c)), Task: t}
	if storeKeys.Get(c) {
		s.keys = new(digitsOf(keysFormat.Get(c)))
	}
	s.spool.maxBytes = int64(s.memory.Max() / 2)
	if top := topicsDir.Get(c); top != "" {
		s.prefix = top + dirDelim.Get(c)
	}
	err := tombstonesWithoutKeys(c)
	if err != nil {
		return nil, err
	}
	if s.partitioner, err = newPartitioner(c, partition.Get(c)); err != nil {
		return nil, err
	}
	s.rotation = newRotation(c, s.partitioner.pattern != nil)
	if s.views, err = newViews(c, s.memory.forRecord); err != nil {
		return nil, err
	}
	if s.store, err = newStore(c, t.Log); err != nil {
		return nil, err
	}
	s.typings = newTypings(c, s)
	if interval := schedule.Get(c); interval > 0 {
		t.Go("rotate files on schedule", func(ctx context.Context) error { return s.rotateOnSchedule(ctx, interval) })
	}
	return s, nil
}

// Put adds records to the open batches, and stores those that end. After an error the same records come again, and Put skips those that
// it has taken.
func (s *sink) Put(ctx context.Context, records []connect.SinkRecord) error {
	s.watch.Check(records)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values.Reset()
	for _, p := range s.parts {
		p.rewound = false
	}
	for i := range records {
		r := &records[i]
		p := s.partOf(r.Mark)
		if p.rewound {
			continue
		}
		if r.Mark.Offset() >= p.next {
			if err := s.take(ctx, p, r); err != nil {
				return err
			}
		}
		if err := s.upload(ctx, p); err != nil {
			return err
		}
		if err := s.rotateIfCannotSpill(ctx); err != nil {
			return err
		}
	}
	for _, p := range s.parts {
		if p.batch != nil {
			s.t.Hold(p.batch.last)
		}
	}
	return nil
}

// partOf returns the partition of a record that is being put.
func (s *sink) partOf(m connect.Mark) *part {
	p := s.parts[m.TopicPartition()]
	if p == nil {
		p = &part{refused: map[string]condition{}}
		s.parts[m.TopicPartition()] = p
	}
	if p.unconfirmed && m.Offset() != p.next { // the record may have been read before the rewind
		s.t.Rewind(m.TopicPartition(), p.next)
		p.rewound = true
	}
	p.unconfirmed = false
	return p
}

// take adds a record to the batch of its partition, or rejects it.
func (s *sink) take(ctx context.Context, p *part, r *connect.SinkRecord) error {
	offset, views, tombstone := r.Mark.Offset(), s.views, r.Value.IsNull()
	if tombstone && s.onNull != "write" {
		p.next = offset + 1
		return s.skip(r.Mark)
	}
	if tombstone {
		views = views[1:]
	}
	typing, err := s.typings.of(ctx, r.Mark.TopicPartition().Topic)
	if err != nil {
		return err
	}
	defer s.forgetRecord()
	at, err := s.encode(r, views, typing)
	if errors.Is(err, context.Canceled) { // the task has ended while it waited for memory
		return err
	} else if errors.Is(err, columns.ErrNotUTF8) || errors.Is(err, errJSONNotUTF8) { // errors.tolerance=all would lose the whole record
		return fmt.Errorf("the record %s cannot be stored: %w. Use AvroFormat, which keeps the bytes, or remove the field with a transform. "+
			"For keys and headers, StringConverter replaces the bytes with key.converter.converter.encoding.errors=replace and "+
			"header.converter.converter.encoding.errors=replace", r.Mark, err)
	} else if err != nil {
		p.next = offset + 1
		return s.t.Reject(r.Mark, err)
	}
	if err := s.checkDigits(r); err != nil {
		return err
	}
	if b := p.batch; b != nil && (b.ended || s.rotation.before(b, s.dir, at, tombstone) || !s.joins(b.byDir[string(s.dir)], views, r)) {
		b.ended = true
		if err := s.upload(ctx, p); err != nil || p.rewound {
			return err
		}
	}
	p.next = offset + 1
	b := p.batch
	if b == nil {
		b = &batch{begin: offset, byDir: map[string][]*file{}}
	}
	files := b.byDir[string(s.dir)]
	if files == nil {
		if files, err = s.openFiles(p, r.Mark, views); err != nil {
			return s.t.Reject(r.Mark, err)
		}
		b.byDir[string(s.dir)], b.files = files, append(b.files, files...)
	}
	if len(files) != len(views) {
		return fmt.Errorf("tombstone.encoded.partition is %s, which is also a directory of values", s.tombstoneDir)
	}
	for i, v := range views {
		if err := files[i].write(offset, v.entry, s.memory.forGroup); err != nil {
			return err
		}
		b.size += int64(len(v.entry))
	}
	if b.timeDir == "" && !tombstone {
		b.timeDir, b.first = string(s.dir), at
	}
	b.count++
	p.batch, b.last, b.ended = b, r.Mark, s.rotation.after(b)
	return nil
}

// NeedsSchemas implements task.SchemaNeeder.
func (s *sink) NeedsSchemas() bool { return s.needsSchemas }

// checkDigits reports the values that lose digits in their files, and returns an error for a key that would.
func (s *sink) checkDigits(r *connect.SinkRecord) error {
	for part := range r.Each {
		if s.keys != nil {
			if err := s.keys.CheckKey(part); err != nil {
				return err
			}
		}
		s.values.CheckValue(part)
	}
	return nil
}

// skip handles a tombstone that is not written.
func (s *sink) skip(m connect.Mark) error {
	if s.onNull == "fail" {
		return s.t.Reject(m, errors.New("the record has no value, and behavior.on.null.values is fail"))
	}
	if !s.reportNull || s.t.Reject(m, errors.New("the record has no value, and behavior.on.null.values is ignore")) != nil {
		s.t.Done(m)
	}
	return nil
}

// encode puts the entries of a record into the views and its directory into s.dir, and returns its time.
func (s *sink) encode(r *connect.SinkRecord, views []*view, typing columns.Typing) (at time.Time, err error) {
	for _, v := range views {
		if err := v.encode(r, typing); err != nil {
			return at, err
		}
	}
	if r.Value.IsNull() {
		s.dir = append(s.dir[:0], s.tombstoneDir...)
		return at, nil
	}
	if len(r.Parts) > 0 { // all parts go where the first belongs
		r = &connect.SinkRecord{Record: r.Parts[0], LogAppendTime: r.LogAppendTime}
	}
	if at, err = s.partitioner.time(r); err == nil {
		s.dir, err = s.partitioner.appendDir(s.dir[:0], r, at)
	}
	return at, err
}

// openFiles returns the files in s.dir that begin with a record.
func (s *sink) openFiles(p *part, first connect.Mark, views []*view) (files []*file, err error) {
	tp, delim := first.TopicPartition(), s.partitioner.delim
	dir, id := s.prefix+tp.Topic+delim+string(s.dir)+delim, first.TopicID()
	suffix := fmt.Sprintf("%s%d%s%0*d", s.fileDelim, tp.Partition, s.fileDelim, s.padWidth, first.Offset())
	for _, v := range views {
		f := &file{stem: dir + first.Origin(), suffix: suffix + v.ending, topicID: id, first: first.Offset(), layout: v.layout, refused: p.refused}
		f.name = f.stem + f.suffix
		if id != "" && first.Origin() == tp.Topic { // the worker knows no earlier topic, but it may have lost its offsets
			f.spare = f.stem + "~" + id + f.suffix
		}
		if len(f.name) > longestName {
			return nil, fmt.Errorf("the name of the record's file has %d bytes, and S3 allows %d", len(f.name), longestName)
		}
		f.body.spool, f.group.spool, f.checksums.spool = &s.spool, &s.spool, &s.spool
		files = append(files, f)
	}
	for _, f := range files {
		f.siblings = files
	}
	return files, nil
}

// upload sends the full parts of a partition's files, and all of them if their batch has ended. It may be called again after an error.
func (s *sink) upload(ctx context.Context, p *part) error {
	b := p.batch
	if b == nil {
		return nil
	}
	if !b.ended {
		for _, f := range b.byDir[string(s.dir)] { // only the files of the latest record have grown
			if err := s.store.sendParts(ctx, f); err != nil {
				return s.failed(ctx, p, f, err)
			}
		}
		return nil
	}
	confirm := func() error {
		if s.t.Replaced(b.last.TopicPartition()) { // a replaced topic has no next owner
			return nil
		}
		return s.t.Confirm(ctx)
	}
	for ; len(b.files) > 0; b.files = b.files[1:] {
		if err := s.closeFile(b.files[0]); err != nil {
			return err
		}
		if err := s.store.finish(ctx, b.files[0], confirm); err != nil {
			return s.failed(ctx, p, b.files[0], err)
		}
		b.files[0].release()
	}
	s.t.DoneThrough(b.last)
	s.t.RequestCommit()
	p.batch = nil
	clear(p.refused)
	return nil
}

// failed handles an error of the store. If the store has dropped the first parts of a file, only Kafka still has their records.
func (s *sink) failed(ctx context.Context, p *part, f *file, err error) error {
	if !forgotten(f, err) {
		return classify(fmt.Errorf("storing %s: %w", f.name, err))
	}
	s.t.Event("a multipart upload cannot be completed; writing the file again", "file", f.name, "error", err)
	b := p.batch
	s.abort(ctx, p)
	p.next, p.batch, p.rewound = b.begin, nil, true
	s.t.Rewind(b.last.TopicPartition(), b.begin)
	return nil
}

func (s *sink) abort(ctx context.Context, p *part) {
	if p != nil && p.batch != nil {
		for _, f := range p.batch.files {
			s.store.abort(ctx, f)
			f.release()
		}
	}
}

// Assigned begins at the committed offsets.
func (s *sink) Assigned(ctx context.Context, partitions []connect.TopicPartition) error {
	return s.Revoked(ctx, partitions, false)
}

// Revoked drops the open files. The next owner of the partition writes them from their beginning. It cannot if the topic was
// replaced, so those files are stored, unless the partition is lost and another task may have stored longer ones.
func (s *sink) Revoked(ctx context.Context, partitions []connect.TopicPartition, lost bool) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tp := range partitions {
		p := s.parts[tp]
		if p != nil && p.batch != nil && !lost && s.t.Replaced(tp) {
			p.batch.ended = true
			err = errors.Join(err, s.upload(ctx, p))
		}
		s.abort(ctx, p)
		delete(s.parts, tp)
	}
	return err
}

func (s *sink) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	for _, p := range s.parts {
		s.abort(ctx, p)
	}
	clear(s.parts)
	s.spool.close()
	s.store.client.Close()
	return nil
}
