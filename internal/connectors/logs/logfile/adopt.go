package logfile

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

// adopt creates a stream for each wanted file that has none. Current log files come first, since a rotated file may be a copy of one of them.
func (s *source) adopt(l *listing, now time.Time) {
	for _, rotated := range []bool{false, true} {
		for _, f := range l.files {
			if f.taken || f.rotated() != rotated || !s.wants(f) {
				continue
			}
			if err := s.adoptFile(f, now); err != nil {
				s.unreadable(f.path, err)
			}
		}
	}
}

// beginningOf returns when the connector began to follow the log of a file.
func (s *source) beginningOf(f *file) beginning {
	if b, followed := s.earlier[cmp.Or(f.link, f.log)]; followed {
		return b
	}
	return s.beginning
}

func (s *source) writtenSinceStart(f *file) bool {
	return f.stamp.modified >= s.beginningOf(f).since.UnixNano()
}

// wants reports whether a file should be read, judging by its name and age. A file that the setting paths does not match qualifies only if it has
// a number or a date as its suffix, or a date before its extension: app-2.log is not a rotated file of app.
func (s *source) wants(f *file) bool {
	if f.matched != "" {
		return true
	}
	if !f.rotated() || !f.infixed && strings.Trim(strings.TrimSuffix(f.path[len(f.log):], ".gz"), "0123456789.-_:T") != "" {
		return false
	}
	_, carried := s.sincedb.find(f)
	return carried || s.writtenSinceStart(f) && (!f.infixed || f.stamp.modified >= s.beginningOf(f).dated.UnixNano())
}

func (s *source) adoptFile(f *file, now time.Time) error {
	if f.rotated() {
		if own, err := s.hasOwnText(f); !own {
			return err
		}
	}
	st := &stream{path: s.pathOf(f), log: f.log, modified: f.info.ModTime(), dirty: true}
	err := s.with(f, func(c *content) error {
		start, err := c.start(&s.start)
		if err != nil {
			return err
		}
		if f.sample != nil && !bytes.HasPrefix(start, f.start) { // the inode was used again since hasOwnText
			return errMoved
		}
		st.head = rotation.Head(start)
		st.checkpoint, err = s.firstCheckpoint(f, c, now)
		return err
	})
	if err != nil {
		return err
	}
	s.named = max(s.named+1, now.UnixMilli())
	st.from = s.Partition(connect.Fields{streamKey: fmt.Sprintf("%s@%d", f.inode, s.named)})
	s.settle(st, f, now)
	s.streams = append(s.streams, st)
	s.RequestCommit()
	return nil
}

// pathOf returns the path for the events of a file: a rotated file that paths does not match has that of its log.
func (s *source) pathOf(f *file) string {
	if name := cmp.Or(f.matched, f.link); name != "" {
		return name
	}
	for _, st := range s.streams {
		if st.log == f.log && st.current() {
			return st.path
		}
	}
	for _, st := range s.streams {
		if st.log == f.log {
			return st.path
		}
	}
	return f.log
}

// firstCheckpoint returns where a new stream begins.
func (s *source) firstCheckpoint(f *file, c *content, now time.Time) (checkpoint, error) {
	if position, carried := s.sincedb.find(f); carried {
		return s.carry(f, c, position)
	}
	unread := s.sincedb != nil && s.writtenSinceStart(f) // by Logstash
	old := s.ignoreOlder > 0 && now.Sub(f.info.ModTime()) > s.ignoreOlder
	if old || s.first && s.fromEnd && !unread {
		return c.end()
	}
	return checkpoint{}, nil
}

// hasOwnText reports whether a rotated file has a text that no stream of its log has. If that is uncertain, it returns false,
// and the next scan checks again.
func (s *source) hasOwnText(f *file) (bool, error) {
	if err := s.sampleStart(f); err != nil || len(f.start) == 0 || f.copied || beingPacked(f) {
		return false, err
	}
	for _, st := range s.streams {
		if st.log != f.log && (f.link == "" || st.path != f.link) || st.file == nil {
			continue
		}
		if copied, err := s.isCopy(f, st); copied || err != nil {
			f.copied = copied && len(f.start) == rotation.FingerprintSize // short logs may have equal texts by chance
			return false, err
		}
		// A rotation since the listing may have moved the stream to f.
		if info, err := os.Lstat(st.file.path); err != nil || !os.SameFile(info, st.file.info) || st.file.packed() && stampOf(info) != st.file.stamp {
			return false, nil
		}
		if !st.file.packed() {
			if fits, err := s.fits(st, st.file); !fits {
				return false, err
			}
		}
	}
	return true, nil
}

// isCopy reports whether f has the beginning of a stream, as the copy of copytruncate has before the truncation.
func (s *source) isCopy(f *file, st *stream) (copied bool, err error) {
	if st.file.packed() || !f.packed() && !st.current() {
		return false, nil
	}
	err = s.with(st.file, func(c *content) error {
		start, err := c.start(&s.start)
		if err != nil || !bytes.HasPrefix(start, f.start) {
			return err
		}
		if err = s.sampleEnd(f); err == nil {
			copied, err = c.has(*f.end)
		}
		return err
	})
	return copied, err
}
