package logfile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// sincedb has the positions of Logstash's file input, by inode number. Each is a line of a sincedb file; old versions write only the first four
// fields:
//
//	INODE MAJOR MINOR POSITION TIME PATH
//
// The device numbers are not compared, because JRuby splits them differently from the operating system. The directories are compared instead.
type sincedb map[uint64][]carried

// carried is one line of a sincedb file: a position that is carried over from Logstash.
type carried struct {
	position int64
	path     string
}

// readSincedb reads the files of sincedb.path, and returns when the oldest of them was written.
func (s *source) readSincedb(names []string) (written time.Time, err error) {
	const largest = 64 << 20
	s.sincedb = sincedb{}
	for _, name := range names {
		f, err := s.within.Open(name, os.O_RDONLY)
		if err != nil {
			return written, err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return written, err
		}
		if !info.Mode().IsRegular() || info.Size() > largest {
			return written, fmt.Errorf("%s is not a file of at most %d bytes", name, largest)
		}
		text, err := io.ReadAll(f)
		if err == nil {
			err = parseSincedb(text, s.sincedb)
		}
		if err != nil {
			return written, fmt.Errorf("%s: %w", name, err)
		}
		if written.IsZero() || info.ModTime().Before(written) {
			written = info.ModTime()
		}
	}
	return written, nil
}

func parseSincedb(text []byte, into sincedb) error {
	n := 0
	for line := range strings.Lines(smallfile.TrimMark(string(text))) {
		n++
		words := strings.SplitN(strings.TrimSpace(line), " ", 6)
		if len(words) == 1 && words[0] == "" {
			continue
		}
		words = append(words, make([]string, 6-len(words))...)
		number, inodeErr := strconv.ParseUint(words[0], 10, 64)
		position, positionErr := strconv.ParseInt(words[3], 10, 64)
		if inodeErr != nil || positionErr != nil || position < 0 {
			return fmt.Errorf("line %d is not INODE MAJOR MINOR POSITION, as Logstash writes it on Linux and macOS", n)
		}
		into[number] = append(into[number], carried{position, words[5]})
	}
	return nil
}

// find returns Logstash's position in a file.
func (db sincedb) find(f *file) (position int64, found bool) {
	for _, c := range db[f.inode.Number] {
		dir := filepath.Dir(c.path)
		if !f.packed() && (c.path == "" || dir == filepath.Dir(f.path) || f.matched != "" && dir == filepath.Dir(f.matched)) {
			position, found = c.position, true
		}
	}
	return position, found
}

// carry returns the checkpoint at Logstash's position. Where no line ends there, the file is another one, and is read whole.
func (s *source) carry(f *file, c *content, position int64) (checkpoint, error) {
	if position == 0 {
		return checkpoint{}, nil
	}
	before, err := c.read(position-1, 1, new([]byte))
	if err != nil {
		return checkpoint{}, err
	}
	if string(before) != "\n" {
		s.Event("no line ends at Logstash's position; the file is read from its beginning", "file", f.path, "position", position)
		return checkpoint{}, nil
	}
	return c.checkpointAt(position)
}
