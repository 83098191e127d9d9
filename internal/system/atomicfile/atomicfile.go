// Package atomicfile replaces a small file in one step, so that neither a reader nor a crash sees a part of it.
package atomicfile

import (
	"fmt"
	"io/fs"
)

// Write replaces a file, or creates it, and fsyncs its content. The file gets exactly the given mode, whatever the umask and the mode of the
// file that it replaces. The content is never in another directory, or under a wider mode. A caller that needs the replacement itself
// to survive a power failure must fsync the directory.
func Write(path string, content []byte, mode fs.FileMode) error {
	if err := write(path, content, mode); err != nil {
		return fmt.Errorf("cannot write %s: %w", path, err)
	}
	return nil
}
