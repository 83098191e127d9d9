// Package file copies the lines of a file into a topic, and the records of topics into a file. The source follows a file that is rotated.
package file

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

// version is the Kafka version whose FileStream connectors these implement.
const version = "4.3.1"

// Source makes a record of each line that is added to a file.
var Source = connect.Source{
	Class: "org.apache.kafka.connect.file.FileStreamSourceConnector", Version: version, Doc: "Each line that is added to a file becomes a record.",
	Config: connect.ConfigDef{sourceFile, sourceTopic, batchSize},
	Plan: func(_ context.Context, c connect.Config, _ int) ([]connect.Config, error) {
		return []connect.Config{c}, nil
	}, // one file, one task
	Open: func(_ context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
		return openSource(c, t, nil)
	}, CheckOffsets: checkOffsets,
	ExactlyOnce: func(c connect.Config) bool { return sourceFile.Get(c) != "" },
	NeverWaits:  true,
}

var (
	sourceFile = connect.Optional("file", "", "The file to read. The default is stdin.", connect.NullDefault(), connect.Importance("HIGH"))

	sourceTopic = connect.Required[string]("topic", "The topic that gets the lines.", connect.NotEmpty())
	batchSize   = connect.Optional("batch.size", 2000, "The most lines that one poll returns.",
		connect.Importance("LOW"), connect.AtLeast(1))
)

// maxLine is the longest line. What is longer becomes several records.
const maxLine = 16 << 20

// source follows one file. Its position is
// {"position": bytes, "head": fingerprint, "tail": fingerprint, "inode": "DEVICE:INODE", "modified": ms}.
// The last four find the file again after a rotation, and each may be missing: Apache Kafka's worker stores and reads
// "position" alone, and earlier releases add only "head".
type source struct {
	*connect.SourceContext
	within      confine.Directories
	name, topic string
	batch       int
	from        *connect.Partition

	file *os.File
	readPosition
	previous readPosition // the position in the last earlier file that was not empty
	// modified is the file's modification time at the last read, or zero if it is unknown. No older file can have its content.
	modified time.Time
	old      bool      // file had already been rotated when it was opened
	gone     time.Time // since when another file has the name
	polled   time.Time // when the last Poll began
	logged   bool

	// These fields are used only while pos is 0.
	seen      time.Time     // of the last change of file that the task knows
	listedAt  time.Time     // when the rotated files were last listed
	unrelated []rotatedFile // rotated files that existed before file changed, so none is its copy

	buffer []byte // read at pos, not yet a whole line
}

// readPosition says how far a file was read.
type readPosition struct {
	pos  int64
	head rotation.Fingerprint
	// tail covers the last lines before pos. It is only used to choose between files, since a user may change pos.
	tail  rotation.Fingerprint
	inode rotation.Inode
}

func openSource(c connect.Config, t *connect.SourceContext, within confine.Directories) (connect.SourceTask, error) {
	if sourceFile.Get(c) == "" {
		return &input{topic: sourceTopic.Get(c), batch: batchSize.Get(c)}, nil
	}
	s := &source{SourceContext: t, within: within, name: sourceFile.Get(c), topic: sourceTopic.Get(c), batch: batchSize.Get(c)}
	s.from = t.Partition(connect.Fields{"filename": s.name})
	s.resume(s.from.Stored())
	return s, nil
}

// resume takes over a stored position.
func (s *source) resume(at connect.Fields) {
	s.pos = max(at.Int("position"), 0)
	s.head, s.tail = rotation.ParseFingerprint(at.Text("head")), rotation.ParseFingerprint(at.Text("tail"))
	s.inode = rotation.ParseInode(at.Text("inode"))
	if modified := at.Int("modified"); modified != 0 {
		s.modified = time.UnixMilli(modified)
	}
}

func (s *source) Close() error {
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}

// longWait is the time between two polls after which the task looks for rotations as it does at its start.
// The task was paused then, or waited for Kafka.
const longWait = 2 * time.Second

func (s *source) Poll(context.Context) ([]connect.SourceRecord, error) {
	if s.file != nil && time.Since(s.polled) >= longWait && s.wasCopyTruncated() {
		s.leave()
	}
	if s.polled = time.Now(); s.file == nil {
		if err := s.find(); err != nil {
			return nil, err
		}
	}
	if s.pos == 0 && !s.old {
		s.resumeRotated()
	}
	if info, err := s.file.Stat(); err == nil && info.Size() > s.pos+int64(len(s.buffer)) && !s.fits(s.file) {
		s.leave() // it was truncated, and has grown again since
		return nil, s.find()
	}
	records, err := s.read(false)
	if len(records) > 0 || err != nil {
		s.gone = time.Time{}
		return records, err
	}
	return s.rotated()
}

// read returns the whole lines that are there. last: the file gets no more, so that what has no end is a line, too.
func (s *source) read(last bool) ([]connect.SourceRecord, error) {
	for {
		found, rest := split(s.buffer, s.batch, last)
		if len(found) > 0 {
			return s.records(found, rest), nil
		}
		if len(s.buffer) >= maxLine {
			return s.records([]line{{0, len(s.buffer), len(s.buffer)}}, len(s.buffer)), nil
		}
		if len(s.buffer) == cap(s.buffer) {
			s.buffer = append(make([]byte, 0, max(64<<10, 2*cap(s.buffer))), s.buffer...)
		}
		n, err := s.file.ReadAt(s.buffer[len(s.buffer):cap(s.buffer)], s.pos+int64(len(s.buffer)))
		s.buffer = s.buffer[:len(s.buffer)+n]
		if n == 0 {
			if errors.Is(err, io.EOF) {
				return nil, nil
			}
			return nil, err
		}
		info, err := s.file.Stat()
		if err != nil {
			return nil, err
		}
		s.modified = info.ModTime().Truncate(time.Millisecond)
	}
}

// line is a line in a buffer: [start, end), and where the next begins.
type line struct{ start, end, next int }

// split finds lines as Java does: they end with \n, \r\n or \r.
func split(b []byte, limit int, last bool) (found []line, rest int) {
	for len(found) < limit {
		text, length := lines.AsJava.FirstLine(b[rest:], last)
		if length == 0 {
			break
		}
		found, rest = append(found, line{rest, rest + len(text), rest + length}), rest+length
	}
	return found, rest
}

func (s *source) records(found []line, rest int) []connect.SourceRecord {
	text := string(s.buffer[:rest]) // one allocation for all
	now := time.Now()
	s.head.Extend(s.pos, s.buffer[:rest])
	head, inode, modified := s.head.String(), s.inode.String(), s.modified.UnixMilli()
	records := make([]connect.SourceRecord, len(found))
	for i, l := range found {
		r := &records[i]
		r.Topic, r.Time, r.Value = s.topic, now, connect.String(text[l.start:l.end])
		if r.From = s.from; i == len(found)-1 || i%100 == 99 {
			s.tail = rotation.Tail(s.buffer[:l.next])
			r.At = connect.Fields{"position": s.pos + int64(l.next), "head": head, "tail": s.tail.String(),
				"inode": inode, "modified": modified}
		}
	}
	s.pos += int64(rest)
	s.buffer = s.buffer[:copy(s.buffer, s.buffer[rest:])]
	return records
}

// gracePeriod is how long the task still reads a renamed file: its writer may append to it until it opens the new one.
const gracePeriod = time.Second

// rotated looks, at the end of the file, whether another one has its name now, or whether it was truncated.
func (s *source) rotated() ([]connect.SourceRecord, error) {
	here, err := s.file.Stat()
	if err != nil {
		return nil, err
	}
	if !s.old {
		there, err := os.Stat(s.name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, io.EOF // it will come again
		case err != nil:
			return nil, err
		case os.SameFile(here, there) && there.Size() >= s.pos && s.fits(s.file):
			return nil, io.EOF
		case os.SameFile(here, there): // truncated: what was not read is in a copy, or lost
			s.leave()
			return nil, s.find()
		}
	}
	if s.gone.IsZero() {
		s.gone = time.Now()
	}
	next, unread := s.after(here)
	defer func() {
		if next != nil && next != s.file {
			next.Close()
		}
	}()
	passed := s.old && next != nil // its writer has gone on to another, which was renamed since
	if !passed && time.Since(s.gone) < gracePeriod {
		return nil, io.EOF
	}
	records, err := s.read(true)
	if len(records) > 0 || err != nil {
		return records, err
	}
	for _, r := range unread {
		s.passOver(r)
	}
	s.leave()
	before := source{readPosition: s.previous}
	s.resetPosition()
	if next != nil {
		s.enter(next, true)
		if before.pos > 0 && before.inode == s.inode && before.fits(next) && before.tailIsIn(next) {
			s.readPosition = before.readPosition // a late line has made the file before look newer
		}
	}
	return nil, nil // the next Poll opens the file if nothing lies between
}

// resetPosition sets the position to the beginning of another file.
func (s *source) resetPosition() {
	if s.pos > 0 {
		s.previous = s.readPosition
	}
	s.readPosition = readPosition{}
}

// enter makes f the open file.
func (s *source) enter(f *os.File, old bool) {
	s.file, s.old, s.inode = f, old, rotation.Inode{}
	if info, err := f.Stat(); err == nil {
		s.seen = info.ModTime()
		s.inode, _ = rotation.InodeOf(f.Name(), info) // without it, the head and the time find the file
	}
}

func (s *source) leave() {
	s.file.Close()
	s.file, s.old, s.gone, s.buffer = nil, false, time.Time{}, s.buffer[:0]
}

// checkOffsets is Kafka's check of a position that a user sets.
func checkOffsets(c connect.Config, at map[*connect.Partition]connect.Fields) error {
	if sourceFile.Get(c) == "" {
		return kafkaError("Offsets cannot be modified if the 'file' configuration is unspecified. This is because stdin is used for input and offsets are not tracked.")
	}
	for p, offset := range at {
		if offset == nil {
			continue
		}
		position, has := offset["position"]
		n, whole := position.(int64)
		_, named := p.Fields()["filename"]
		switch {
		case !has:
			return kafkaError("Offset objects should either be null or contain the key 'position'")
		case !whole:
			return kafkaError("The value for the 'position' key in the offset is expected to be a Long value")
		case n < 0:
			return kafkaError("The value for the 'position' key in the offset should be a non-negative value")
		case !named:
			return kafkaError("Partition objects should contain the key 'filename'")
		}
	}
	return nil
}

// kafkaError is an error with the wording of Apache Kafka's connector.
type kafkaError string

func (c kafkaError) Error() string { return string(c) }
