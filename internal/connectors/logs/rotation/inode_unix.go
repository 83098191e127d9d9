//go:build unix

package rotation

import (
	"io/fs"
	"syscall"
)

// InodeOf returns the inode of the file that has this path and this info.
func InodeOf(_ string, info fs.FileInfo) (Inode, error) {
	stat := info.Sys().(*syscall.Stat_t)
	return Inode{uint64(stat.Dev), stat.Ino}, nil
}
