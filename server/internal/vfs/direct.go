package vfs

import (
	"errors"
	"unsafe"
)

// Direct is a flag of OpenFile: what is written goes to the disk past the page cache, which saves a copy and the memory
// when it is not read again. Sync is as necessary as ever. Positions and lengths are then multiples of DirectSector, and
// the bytes lie in an AlignedBuffer. It is a wish: where the file system or the disk cannot do that, the page cache is
// used.
const Direct = 1 << 30

// DirectSector is what positions and lengths in a file opened with Direct are multiples of.
const DirectSector = 512

// directPage is a multiple of every disk's sector, and of a page of memory: a buffer that begins at one takes the fewest
// pages.
const directPage = 4096

// AlignedBuffer makes an empty buffer of capacity n, or a little more, that can be written to a file opened with Direct.
func AlignedBuffer(n int) []byte {
	n = (n + DirectSector - 1) &^ (DirectSector - 1)
	b := make([]byte, n+directPage-1)
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) & (directPage - 1))
	return b[skip : skip : skip+n]
}

// aligned reports whether bytes can be written to a place past the page cache.
func aligned(p []byte, off int64) bool {
	address := uintptr(unsafe.Pointer(unsafe.SliceData(p)))
	return (uint64(off)|uint64(len(p))|uint64(address))%DirectSector == 0
}

// WriteAndSync is WriteAt followed by Sync. If the file was opened with Direct and has no other changes, that may take only one request
// to the kernel, and to a disk that supports forced unit access.
func WriteAndSync(f File, p []byte, off int64) error {
	if w, ok := f.(durableWriter); ok {
		if err := w.tryDurableWrite(p, off); err != errors.ErrUnsupported {
			return err
		}
	}
	if _, err := f.WriteAt(p, off); err != nil {
		return err
	}
	return f.Sync()
}

type durableWriter interface {
	// tryDurableWrite returns errors.ErrUnsupported itself if the caller must write all the bytes and sync the file instead.
	tryDurableWrite(p []byte, off int64) error
}
