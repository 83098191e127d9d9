package offline

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// journals returns an error if a journal of the node cannot complete its logs. needed are the directories whose logs lack bytes of it.
func (s *stopped) journals(fsys vfs.FS) (needed []string, err error) {
	for _, d := range s.dirs {
		journal, err := logdir.InspectJournal(fsys, d.path)
		if err != nil {
			return nil, err
		}
		for _, tp := range journal.MissingLogs {
			if i := slices.IndexFunc(s.dirs, func(other *stoppedDir) bool { return slices.Contains(other.logs, tp.String()) }); i >= 0 {
				return nil, fmt.Errorf("%s lies in %s, but the journal of %s has its last records; if you moved it by hand, move it back, "+
					"and otherwise start the node and stop it cleanly", tp, s.dirs[i].path, d.path)
			}
			if s.image.Topic(tp.Topic) != nil {
				return nil, fmt.Errorf("%s is missing from %s, whose journal has its last records; if you moved it by hand, put it back, "+
					"and otherwise start the node, which reports a lost log, and stop it cleanly", tp, d.path)
			}
		}
		if journal.BadFrames > 0 {
			return nil, errors.New(badFrames(d.path, journal.BadFrames))
		}
		if len(journal.Mismatched) > 0 {
			return nil, fmt.Errorf("the journal has records that do not fit %s, which was removed, replaced or cut short; "+
				"start the node, which reports a log that lacks records, and stop it cleanly", journal.Mismatched[0])
		}
		for _, damage := range journal.Contradicted {
			return nil, damage
		}
		if len(journal.BytesToReplay) > 0 {
			needed = append(needed, d.path)
		}
	}
	return needed, nil
}

// withoutJournals returns an error unless the logs are whole as they are.
func (s *stopped) withoutJournals(fsys vfs.FS) error {
	needed, err := s.journals(fsys)
	if len(needed) > 0 {
		return fmt.Errorf("%s belongs to a Millrace node that has records only in its journal; start it and stop it cleanly", needed[0])
	}
	return err
}

func badFrames(dir string, n int) string {
	return fmt.Sprintf("the journal of %s has %d bad frames, so logs may lack acknowledged records; "+
		"start the node, which reports such logs, and stop it cleanly", dir, n)
}
