package replica

import (
	"fmt"
	"path"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// StrayState says what a node will do with a stray log: a directory whose name ends in "-stray", and which the node does not serve.
type StrayState uint8

const (
	// StrayKept is a log that the node neither uses nor deletes.
	StrayKept StrayState = iota
	// StrayTemporary is a log that the node never uses again, and deletes by itself when it is no longer needed.
	StrayTemporary
	// StrayStandby is the previous log of a replica that is being re-replicated. The node restores it if an unclean election picks
	// the replica before it has caught up.
	StrayStandby
)

// ReadStrayStates returns the states of the stray logs in a log directory, by directory name. A stray log that the result omits is
// StrayKept.
//
// The node may be running, provided that the caller has listed the stray directories before this call. That is safe because the node
// records a state before it creates such a directory, and a log never becomes StrayStandby later.
func ReadStrayStates(fsys vfs.FS, dir string) (map[string]StrayState, error) {
	logs, err := readStrayList(fsys, dir)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path.Join(dir, strayListFile), err)
	}
	states := make(map[string]StrayState, len(logs))
	for _, a := range logs {
		switch a.Kind {
		case strayCorrupt, strayTruncated:
			states[a.Directory] = StrayTemporary
		default: // also a kind of a later release, which may still need the log
			states[a.Directory] = StrayStandby
		}
	}
	return states, nil
}
