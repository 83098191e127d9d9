//go:build unix && !linux

package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// datasync asks for a full sync: these systems have no fdatasync that x/sys knows of.
func datasync(fd int) error { return fullSync(fd) }

// longSync is no other.
func longSync(fd int) error { return datasync(fd) }

// durableWrite needs the asynchronous I/O of Linux.
func durableWrite(int, []byte, int64) (int, error) { return 0, errors.ErrUnsupported }

func syncsDurableWrites(int) bool { return false }

// writeBack does nothing: there is no such call.
func writeBack(fd int) error { return nil }

// directFlag is nothing: there is no such flag, or it means something else.
const directFlag = 0

func undirect(int) error { return nil }

// preallocate does nothing where there is no fallocate that keeps the size.
func preallocate(fd int, offset, length int64) error { return nil }

// lockRecords takes no second lock: record locks of the process would be lost when any descriptor of the file
// is closed.
func lockRecords(fd int) error { return nil }

// blockUnit is the size of the blocks that statfs counts in.
func blockUnit(st *unix.Statfs_t) int64 { return int64(st.Bsize) }
