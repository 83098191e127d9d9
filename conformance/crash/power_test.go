package crash

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"golang.org/x/sys/unix"
)

// power is that of a disk with a file system of its own, on which it can be cut. The disk is a file on another file system, and
// it is that one which goes down: what the disk was sent and not told to flush is gone, in any order, as from the cache of a real
// disk, and with it what only the page cache had.
type power struct {
	under, upper disk
	off          atomic.Bool
}

// disk is a file with a file system, and where that is mounted.
type disk struct{ image, dir string }

// goingDown is the request that shuts down an ext4 or XFS (FS_IOC_SHUTDOWN), withoutLog the flag that leaves its journal as it is on
// the disk.
const (
	goingDown  = 0x8004587d
	withoutLog = 2
)

// newPower makes a disk with a file system of this kind; it is gone with the test.
func newPower(t *testing.T, kind string) *power {
	base := t.TempDir()
	under := newDisk(t, "ext4", powerDisk+powerDisk/8, filepath.Join(base, "image"), filepath.Join(base, "under"))
	return &power{under: under, upper: newDisk(t, kind, powerDisk, filepath.Join(under.dir, "disk"), filepath.Join(base, "mounted"))}
}

// powerDisk is the size of the disk.
const powerDisk = 1 << 30

// newDisk writes the image out: where each block has its place already, a flush is the data and nothing else. An ext4 that goes down
// while it gives blocks their place can call a sync done that was not.
func newDisk(t *testing.T, kind string, size int64, image, dir string) disk {
	t.Helper()
	f, err := os.Create(image)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for zeros := make([]byte, 1<<20); size > 0; size -= int64(len(zeros)) {
		if _, err := f.Write(zeros); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	keep := map[string][]string{"ext4": {"-E", "nodiscard"}, "xfs": {"-K"}}[kind] // no holes in the image
	if out, errOut, err := process.Run(time.Minute, "mkfs."+kind, append(keep, "-q", image)...); err != nil {
		t.Fatalf("mkfs.%s: %v\n%s%s", kind, err, out, errOut)
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	d := disk{image, dir}
	d.mount(t)
	t.Cleanup(func() { d.unmount(t) })
	return d
}

func (d disk) mount(t *testing.T) {
	t.Helper()
	eventually(t, d.image+" is mounted", func() bool {
		out, errOut, err := process.Run(time.Minute, "mount", "-o", "loop", d.image, d.dir)
		if err != nil && !strings.Contains(errOut, "loop device") { // else somebody has just taken that one
			t.Fatalf("mount %s: %v\n%s%s", d.image, err, out, errOut)
		}
		return err == nil
	})
}

// unmount waits for the kernel, which lets go of a file a moment after the file system in it.
func (d disk) unmount(t *testing.T) {
	t.Helper()
	eventually(t, d.dir+" is unmounted", func() bool {
		err := unix.Unmount(d.dir, 0)
		if err == unix.EINVAL { // it was not mounted again after a time-out
			return true
		}
		if err != nil && err != unix.EBUSY {
			t.Fatalf("unmount %s: %v", d.dir, err)
		}
		return err == nil
	})
}

// cut takes the power away: from here on the disk answers with errors.
func (p *power) cut(t *testing.T) {
	t.Helper()
	dir, err := os.Open(p.under.dir)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	p.off.Store(true)
	if err := unix.IoctlSetPointerInt(int(dir.Fd()), goingDown, withoutLog); err != nil {
		t.Fatalf("shut down %s: %v", p.under.dir, err)
	}
}

// restore mounts the file systems again, when the node is gone.
func (p *power) restore(t *testing.T) {
	t.Helper()
	p.upper.unmount(t)
	p.under.unmount(t)
	p.under.mount(t)
	p.upper.mount(t)
}

// isOff reports whether the power was cut and no node has been started since. What is acknowledged then counts for nothing: ext4 can call a sync done that was under way as its disk
// went (Linux 6.18, one cut in some hundreds, with nothing but write and fdatasync). Where the power really fails, no client gets that answer.
func (p *power) isOff() bool { return p != nil && p.off.Load() }

// explains reports whether an answer is one that a node gives whose power is cut, while it lives.
func (p *power) explains(answer error) bool {
	return p != nil && slices.Contains([]kafka.ErrorCode{kafka.KafkaStorageError, kafka.NotLeaderOrFollower, kafka.NotController}, refusedWith(answer))
}

// TestPowerCut is TestKill with the power cut each time, on the file systems that people keep their logs on: nothing
// acknowledged is lost, changed or doubled. POWER_CUTS is how often on each, 6 unless told otherwise.
func TestPowerCut(t *testing.T) {
	_, missing := os.Stat("/dev/loop-control")
	testrun.Needs(t, "loop devices", missing == nil)
	node.Binary(t)
	// A mount namespace that another test creates would copy these mounts, and keep a disk that was shut down from being mounted again.
	if !apart.Run(t) {
		return
	}
	_, seed := kills(t)
	n, err := strconv.Atoi(os.Getenv("POWER_CUTS"))
	if err != nil {
		n = 6
	}
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			t.Logf("POWER_CUTS=%d", n)
			p := newPower(t, kind)
			w := newWorld(t, seed, p.upper.dir)
			w.power = p
			w.run(t, n, seed)
		})
	}
}
