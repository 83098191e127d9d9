package vfs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// openDirect returns a file that bypasses the page cache, and a block that it accepts.
func openDirect(t *testing.T) (*osFile, []byte) {
	opened, err := OS.OpenFile(filepath.Join(t.TempDir(), "f"), os.O_RDWR|os.O_CREATE|Direct, 0o644)
	must(t, err)
	t.Cleanup(func() { opened.Close() })
	f := opened.(*osFile)
	testrun.Needs(t, "ext4 or XFS", f.durableWrites)
	return f, append(AlignedBuffer(directPage), bytes.Repeat([]byte("x"), directPage)...)
}

func TestWriteAndSyncTakesOneRequestOnlyIfNothingElseNeedsASync(t *testing.T) {
	a := parked.get()
	testrun.Needs(t, "asynchronous I/O", a != nil)
	parked.put(a) // the next request uses it
	f, block := openDirect(t)
	for i, c := range []struct {
		after      string
		change     func()
		oneRequest bool
	}{
		{"the file was opened", func() {}, true},
		{"a write", func() { f.WriteAt(block, 0) }, false},
		{"a write that was synced", func() {}, true},
		{"a truncation", func() { f.Truncate(3 * directPage) }, false},
		{"a truncation that was synced", func() {}, true},
	} {
		c.change()
		a.control = controlBlock{}
		must(t, WriteAndSync(f, block, int64(i)*directPage))
		if got := a.control.operation == opWrite && a.control.writeFlags == unix.RWF_DSYNC<<32; got != c.oneRequest {
			t.Errorf("after %s: one request: %v, want %v", c.after, got, c.oneRequest)
		}
		if got := content(t, OS, f.name); got != string(bytes.Repeat(block, i+1)) {
			t.Errorf("after %s: the file has %d bytes, or wrong ones", c.after, len(got))
		}
	}
}

func TestOtherFileSystemsGetAWriteAndASync(t *testing.T) {
	disk, anonymous := unix.Stat_t{Dev: 8 << 8}, unix.Stat_t{Dev: 42}
	for name, c := range map[string]struct {
		fs   unix.Statfs_t
		file unix.Stat_t
		want bool
	}{
		"ext4":           {unix.Statfs_t{Type: unix.EXT4_SUPER_MAGIC}, disk, true},
		"XFS":            {unix.Statfs_t{Type: unix.XFS_SUPER_MAGIC}, disk, true},
		"FUSE on a disk": {unix.Statfs_t{Type: unix.FUSE_SUPER_MAGIC}, disk, false},
		"9p from ext4":   {unix.Statfs_t{Type: unix.EXT4_SUPER_MAGIC}, anonymous, false},
	} {
		if got := isExt4OrXFS(&c.fs, &c.file); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
	f, block := openDirect(t)
	f.durableWrites = false
	if err := f.tryDurableWrite(block, 0); err != errors.ErrUnsupported {
		t.Errorf("got %v, want %v", err, errors.ErrUnsupported)
	}
}

// The kernel refuses flags that it does not know, which shows that it reads them where durableWrite puts RWF_DSYNC.
func TestTheKernelReadsTheFlagsOfAWrite(t *testing.T) {
	a := parked.get()
	testrun.Needs(t, "asynchronous I/O", a != nil)
	defer parked.put(a)
	f, block := openDirect(t)
	const unknownFlag = 1 << 30
	address := uint64(uintptr(unsafe.Pointer(&block[0])))
	if a.ask(controlBlock{writeFlags: unknownFlag << 32, operation: opWrite, file: uint32(f.fd), address: address, length: directPage}) {
		a.wait()
		t.Error("the kernel took a write with an unknown flag")
	}
}

func TestADurableWriteThatFails(t *testing.T) {
	for _, c := range []struct {
		written        int
		err            error
		want, nextSync error
	}{
		{DirectSector, nil, errors.ErrUnsupported, nil},
		{0, unix.ENOSPC, errors.ErrUnsupported, nil},
		{0, unix.EINVAL, errors.ErrUnsupported, nil},
		{0, unix.EINTR, errors.ErrUnsupported, nil},
		{0, unix.EIO, unix.EIO, unix.EIO},
	} {
		f, block := openDirect(t)
		disk := func(int, []byte, int64) (int, error) { return c.written, c.err }
		if err := f.writeDurablyBy(disk, block, 0); !errors.Is(err, c.want) {
			t.Errorf("%d bytes and %v gave %v, want %v", c.written, c.err, err, c.want)
		}
		if err := WriteAndSync(f, block, 0); !errors.Is(err, c.nextSync) {
			t.Errorf("after %d bytes and %v, the next write gave %v, want %v", c.written, c.err, err, c.nextSync)
		}
	}
}

func TestARefusedContextIsRequestedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pool askedPool
		calls := 0
		for range 150 {
			pool.getOr(func() *asked {
				calls++
				return nil
			})
			time.Sleep(time.Second)
		}
		if calls != 3 {
			t.Errorf("the kernel was asked %d times in 150 s", calls)
		}
		time.Sleep(setupBackoff)
		if pool.getOr(func() *asked { return &asked{} }) == nil {
			t.Error("the pool stays empty although the kernel now grants a context")
		}
	})
}
