package logfile

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

const (
	// commitInterval bounds what is read again after a crash, whatever offset.flush.interval.ms is.
	commitInterval = 5 * time.Second
	// pollRecords and pollBytes end a Poll. The bytes are those of the files.
	pollRecords, pollBytes = 500, 128 << 10
)

// source is the task. All of it runs in Poll.
type source struct {
	*connect.SourceContext
	selection
	within       confine.Directories
	format       *lines.Format
	host         string
	fromEnd      bool
	ignoreOlder  time.Duration
	scanInterval time.Duration
	lastLine     time.Duration

	first   bool    // the connector has never run, and the first scan is not done
	sincedb sincedb // nil except for that scan
	// started is the record that stores the beginning as a source offset. It is nil once it has been sent.
	started *connect.SourceRecord
	// earlier is set if the setting paths has just been extended. It has the beginnings of the logs that were followed before, under both names of
	// their streams.
	earlier map[string]beginning
	beginning

	streams    []*stream // ordered by log, and within one from old to new
	next       int       // the stream at which the next Poll begins
	opened     int
	named      int64           // the time in the name of the newest stream
	files      map[inode]*file // of the last scan
	reported   map[string]int  // the scan in which a problem was last seen
	failure    error           // why a file or a directory could not be read since the last scan began
	scans      int
	nextScan   time.Time
	nextCommit time.Time
	moved      bool // a position has advanced since the last request for a commit

	batch         *lines.Batch
	reader        *lines.Reader
	buffer, start []byte
}

// beginning is when the connector first ran with its current setting paths.
type beginning struct {
	since time.Time // rotated files that were last written before this time are not read
	dated time.Time // the same limit for files with a date before their extension
}

func open(c connect.Config, t *connect.SourceContext, within confine.Directories) (connect.SourceTask, error) {
	format, err := lines.NewTextFormat(c)
	if err != nil {
		return nil, err
	}
	s := &source{SourceContext: t, selection: selection{exclude: exclude.Get(c)}, within: within, format: format, batch: format.NewBatch(),
		fromEnd: start.Get(c) == "end", ignoreOlder: ignoreOlder.Get(c), scanInterval: scanInterval.Get(c),
		lastLine: lastLine.Get(c), reported: map[string]int{}}
	s.reader = s.batch.NewReader()
	if s.host, err = os.Hostname(); err != nil {
		return nil, err
	}
	for _, pattern := range paths.Get(c) {
		s.globs = append(s.globs, newGlob(pattern))
	}
	if err := s.resume(c, time.Now()); err != nil {
		return nil, err
	}
	return s, nil
}

// resume reads the stored positions. Those of files that paths no longer matches stay as they are.
func (s *source) resume(c connect.Config, now time.Time) error {
	for _, p := range s.Partitions() {
		if st := storedStream(p, now); p.Fields().Text(streamKey) != "" && s.has(st.path) {
			s.streams = append(s.streams, st)
		}
	}
	from, patterns := s.Partition(connect.Fields{"connector": "started"}), strings.Join(paths.Get(c), ",")
	storeStart := func(dated time.Time) {
		at := connect.Fields{"since": s.since.UnixMilli(), "datedSince": dated.UnixMilli(), "paths": patterns}
		s.dated, s.started = dated, &connect.SourceRecord{From: from, At: at}
	}
	at := from.Stored()
	stored := beginning{time.UnixMilli(at.Int("since")), time.UnixMilli(at.Int("datedSince"))}
	if at["datedSince"] == nil { // an earlier release has read the text of dated copies, and kept no positions in them
		stored.dated = now
	}
	if at.Text("paths") == patterns {
		if s.beginning = stored; at["datedSince"] == nil {
			storeStart(now)
		}
		return nil
	}
	// The logs that stay may have unread rotations. But a pattern that was removed takes the positions in its files with it.
	removed := func(pattern string) bool { return !slices.Contains(paths.Get(c), pattern) }
	if !slices.ContainsFunc(strings.Split(at.Text("paths"), ","), removed) {
		s.earlier = map[string]beginning{}
		for _, st := range s.streams {
			s.earlier[st.log], s.earlier[st.path] = stored, stored
		}
	}
	s.first = len(s.Partitions()) == 0
	s.since = now.Add(-time.Second) // the times of files are coarse
	if names := sincedbPaths.Get(c); s.first && len(names) > 0 {
		var err error
		if s.since, err = s.readSincedb(names); err != nil {
			return fmt.Errorf("%s: %w", sincedbPaths.Info().Name, err)
		}
	}
	storeStart(s.since)
	return nil
}

func (s *source) Close() error {
	for _, st := range s.streams {
		s.close(st)
	}
	return nil
}

func (s *source) Poll(context.Context) ([]connect.SourceRecord, error) {
	now := time.Now()
	var records []connect.SourceRecord
	if !now.Before(s.nextScan) {
		records = s.scan(now)
	}
	records, more := s.round(records, now)
	if s.moved = s.moved || len(records) > 0; s.moved && !now.Before(s.nextCommit) {
		s.moved, s.nextCommit = false, now.Add(commitInterval)
		s.RequestCommit()
	}
	if cap(s.buffer) > 4*chunk { // a long event has grown it
		s.buffer = nil
	}
	if more || !now.Before(s.nextScan) {
		return records, nil
	}
	return records, io.EOF
}

// scan finds new and rotated files. It returns records that only store positions.
func (s *source) scan(now time.Time) (records []connect.SourceRecord) {
	s.Retrying(s.failure)
	s.scans, s.failure = s.scans+1, nil
	l := s.list(now)
	s.assignFiles(l, now)
	s.adopt(l, now)
	l.reportUnread()
	s.files, s.first, s.sincedb, s.nextScan = l.byInode, false, nil, time.Now().Add(s.scanInterval)
	slices.SortStableFunc(s.streams, func(a, b *stream) int { return cmp.Or(cmp.Compare(a.log, b.log), cmp.Compare(a.age(), b.age())) })
	for problem, scan := range s.reported {
		if scan < s.scans-1 {
			delete(s.reported, problem)
		}
	}
	for _, st := range s.streams {
		if st.dirty {
			st.dirty, records = false, append(records, connect.SourceRecord{From: st.from, At: st.fields()})
		}
	}
	if s.started != nil {
		records, s.started = append(records, *s.started), nil
		s.RequestCommit()
	}
	return records
}

// age orders the streams of a log: the smallest was written first.
func (st *stream) age() int64 {
	if st.current() {
		return 1<<63 - 1
	}
	return st.stamp.modified
}

// round reads a chunk of each log, until the Poll is full. A stream waits while an older one of its log has more.
func (s *source) round(records []connect.SourceRecord, now time.Time) (_ []connect.SourceRecord, more bool) {
	for s.next > 0 && !s.begins(s.next) { // a scan has changed the streams
		s.next--
	}
	behind, bytes := false, int64(0)
	for range s.streams {
		if s.begins(s.next) {
			if behind = false; len(records) >= pollRecords || bytes >= pollBytes {
				return records, true
			}
		}
		st := s.streams[s.next]
		if s.next = (s.next + 1) % len(s.streams); behind {
			continue
		}
		before := st.position
		s.follow(st, now)
		records, bytes = s.take(records, st), bytes+st.position-before
		behind, more = st.more, more || st.more
	}
	return records, more
}

// begins reports whether there is a stream i, and it is the first of its log.
func (s *source) begins(i int) bool {
	return i < len(s.streams) && (i == 0 || s.streams[i-1].log != s.streams[i].log)
}

// take appends the events of the batch, which are those of one stream. The last has the position.
func (s *source) take(records []connect.SourceRecord, st *stream) []connect.SourceRecord {
	if !st.dirty {
		return records
	}
	first := len(records)
	if records = s.batch.Take(records); len(records) == first {
		records = append(records, connect.SourceRecord{})
	}
	for i := first; i < len(records); i++ {
		records[i].From = st.from
	}
	st.dirty, records[len(records)-1].At = false, st.fields()
	return records
}

// report logs a problem once, and again only if it has ended in between. No problem of one file fails the task.
func (s *source) report(what, path string, err error) {
	problem := what + path
	if _, known := s.reported[problem]; !known {
		args := []any{"file", path}
		if err != nil {
			args = append(args, "error", err)
		}
		s.Log.Warn(what, args...)
		s.Event(what, args...)
	}
	s.reported[problem] = s.scans
}

// unreadable reports an error, unless the file was renamed or deleted since the scan.
func (s *source) unreadable(path string, err error) {
	if !isAbsent(err) {
		// Verdict: harmless.
		s.report("cannot read a file; the task keeps trying", path, err)
		s.failure = fmt.Errorf("cannot read %s: %w", path, err)
	}
}
