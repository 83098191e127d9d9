package confine

import (
	"fmt"
	"os"
	"path/filepath"
)

// HiddenVariable names a file that no connector may read or write, whatever the worker's settings allow. The systemd unit sets it to the
// node's settings, because Linux drops the mount that hides a file when a tool replaces the file by renaming.
const HiddenVariable = "MILLRACE_HIDDEN_FILE"

// CheckHidden returns an error if a path leads to the hidden file. It compares paths, which stay the same when the file is replaced.
func CheckHidden(name string) error {
	hidden := os.Getenv(HiddenVariable)
	if hidden == "" || destination(name) != destination(hidden) {
		return nil
	}
	return fmt.Errorf("the worker's environment variable %s hides %s from connectors", HiddenVariable, hidden)
}

// destination returns the absolute path that a name leads to. Links are followed first, because filepath.Abs would cancel one
// against a following "..".
func destination(name string) string {
	path := resolved(name)
	if absolute, err := filepath.Abs(path); err == nil {
		return resolved(absolute)
	}
	return path
}
