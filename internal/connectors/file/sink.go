package file

import (
	"context"
	"errors"
	"os"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/confine"
)

// Sink appends the value of each record to a file, as one line.
var Sink = connect.Sink{
	Class: "org.apache.kafka.connect.file.FileStreamSinkConnector", Version: version, Doc: "The value of each record is appended to a file, as one line.",
	Config: connect.ConfigDef{sinkFile},
	Open: func(_ context.Context, c connect.Config, _ *connect.SinkContext) (connect.SinkTask, error) {
		return openSink(c, nil)
	},
	CheckOffsets: func(connect.Config, map[connect.TopicPartition]int64) error { return nil }, // any will do
}

var sinkFile = connect.Optional("file", "", "The file to append to. The default is stdout.",
	connect.NullDefault(), connect.Importance("HIGH"))

type sink struct {
	within confine.Directories
	name   string
	file   *os.File
}

func openSink(c connect.Config, within confine.Directories) (connect.SinkTask, error) {
	s := &sink{within: within, name: sinkFile.Get(c), file: os.Stdout}
	if err := s.open(); err != nil {
		return nil, err
	}
	return s, nil
}

// open keeps the earlier file if it fails.
func (s *sink) open() error {
	if s.name == "" {
		return nil
	}
	file, err := s.within.Open(s.name, os.O_CREATE|os.O_APPEND|os.O_WRONLY)
	if err == nil {
		s.file = file
	}
	return err
}

// Put writes whole lines at once, so that those of several tasks do not mix.
func (s *sink) Put(_ context.Context, records []connect.SinkRecord) error {
	size := 0
	for i := range records {
		size += len(records[i].Value.Str()) + 1
	}
	lines := make([]byte, 0, size)
	for i := range records {
		lines = append(records[i].Value.AppendExactString(lines), '\n')
	}
	_, err := s.file.Write(lines)
	return err
}

// Flush fsyncs the lines before their offsets are committed. If the file was renamed meanwhile, Flush opens a new one under the configured name.
func (s *sink) Flush(context.Context) error {
	if s.name == "" {
		return nil
	}
	here, err := s.file.Stat()
	if err != nil {
		return err
	}
	if !here.Mode().IsRegular() { // a pipe or a device, which has nothing to sync
		return nil
	}
	if err := s.file.Sync(); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	if there, err := os.Stat(s.name); err == nil && os.SameFile(here, there) {
		return nil
	}
	old := s.file
	if err := s.open(); err != nil {
		return err
	}
	return old.Close()
}

func (s *sink) Close() error {
	if s.name == "" {
		return nil
	}
	return s.file.Close()
}

// WritesUnsigned implements task.UnsignedWriter.
func (*sink) WritesUnsigned() {}
