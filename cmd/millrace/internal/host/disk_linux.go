package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/cgroup"
)

// foundDir is a directory with what identifies its file system and its lock.
type foundDir struct {
	Dir
	dev  uint64
	lock string // the file .lock as /proc/locks names it; "" if there is none
}

// eachWithin runs work for all directories at once, and waits until the context ends at most. A call into a hung file system cannot be
// cancelled, so its goroutine is left behind with a copy of the directory.
func eachWithin(ctx context.Context, dirs []foundDir, limit time.Duration, work func(*foundDir)) {
	results := make([]chan foundDir, len(dirs))
	for i, d := range dirs {
		results[i] = make(chan foundDir, 1)
		go func() {
			work(&d)
			results[i] <- d
		}()
	}
	for i, result := range results {
		select {
		case dirs[i] = <-result:
		case <-ctx.Done():
			if len(result) > 0 {
				dirs[i] = <-result
			} else {
				dirs[i].Fault, dirs[i].Reason = Hung, short(limit)
			}
		}
	}
}

// findDirs reads what can be known about the node's directories without writing.
func (m *Machine) findDirs(ctx context.Context, node Node) (dirs []foundDir) {
	for i, name := range append(slices.Clone(node.LogDirs), node.MetadataDir) {
		if name != "" && !slices.ContainsFunc(dirs, func(d foundDir) bool { return d.Path == filepath.Clean(name) }) {
			dirs = append(dirs, foundDir{Dir: Dir{Path: filepath.Clean(name), MetadataOnly: i == len(node.LogDirs)}})
		}
	}
	eachWithin(ctx, dirs, m.watchTime, func(d *foundDir) { d.fail(m.describe(d)) })
	return dirs
}

func (d *Dir) fail(err error) {
	switch {
	case err == nil:
	case errors.Is(err, fs.ErrNotExist):
		d.Fault = Missing
	case errors.Is(err, syscall.EACCES):
		d.Fault = Forbidden
	default:
		d.Fault, d.Reason = Failed, reason(err)
	}
}

// The flags of open(2) that package syscall lacks, or has wrong for some processors.
const (
	pathOnly = 0x200000                       // O_PATH
	unnamed  = 0x400000 | syscall.O_DIRECTORY // O_TMPFILE
)

func (m *Machine) describe(d *foundDir) error {
	fd, err := syscall.Open(d.Path, pathOnly|syscall.O_DIRECTORY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	var (
		file  syscall.Stat_t
		space syscall.Statfs_t
	)
	if err := syscall.Fstat(fd, &file); err != nil {
		return err
	}
	if err := syscall.Fstatfs(fd, &space); err != nil {
		return err
	}
	d.dev, d.Device = uint64(file.Dev), m.device(uint64(file.Dev))
	d.Total, d.Free = int64(space.Blocks)*int64(space.Frsize), int64(space.Bavail)*int64(space.Frsize)
	d.FileSystem = m.fileSystem(cgroup.Field(m.root, fmt.Sprintf("proc/self/fdinfo/%d", fd), "mnt_id:"))
	if syscall.Stat(filepath.Join(d.Path, ".lock"), &file) == nil {
		major, minor := deviceNumbers(uint64(file.Dev))
		d.lock = fmt.Sprintf("%02x:%02x:%d", major, minor, file.Ino)
	}
	return nil
}

func deviceNumbers(dev uint64) (major, minor uint64) {
	return dev>>8&0xfff | dev>>32&0xfffff000, dev&0xff | dev>>12&0xffffff00
}

// device names the disk of a file system: for a partition, the whole disk.
func (m *Machine) device(dev uint64) string {
	major, minor := deviceNumbers(dev)
	number := fmt.Sprintf("%d:%d", major, minor)
	target, err := fs.ReadLink(m.root, "sys/dev/block/"+number)
	if err != nil {
		return number
	}
	if m.text("sys/dev/block/"+number+"/partition") != "" {
		target = path.Dir(target)
	}
	return path.Base(target)
}

// fileSystem returns the type of a mount. Statfs cannot tell ext4 from ext2.
func (m *Machine) fileSystem(mount int64) string {
	for _, row := range m.rows("proc/self/mountinfo", 9) {
		if i := slices.Index(row, "-"); row[0] == strconv.FormatInt(mount, 10) && i > 0 && i+1 < len(row) {
			return row[i+1]
		}
	}
	return ""
}

// lockHolder returns the process that has locked one of the directories, or 0. It reads /proc/locks, because trying the lock could keep a
// node from starting.
func (m *Machine) lockHolder(dirs []foundDir) int {
	for _, row := range m.rows("proc/locks", 6) { // 1: FLOCK ADVISORY WRITE PID MAJOR:MINOR:INODE 0 EOF
		pid, _ := strconv.Atoi(row[4])
		if pid > 0 && slices.ContainsFunc(dirs, func(d foundDir) bool { return d.lock == row[5] }) &&
			strings.Contains(m.text("proc/"+row[4]+"/limits"), "open files") {
			return pid
		}
	}
	return 0
}

const (
	syncs     = 500
	syncBytes = 4 << 10
	// The speed is that of speedBytes, written in parts of speedPart, for speedTime at most.
	speedBytes = 64 << 20
	speedPart  = 8 << 20
	speedTime  = time.Second
	// A measurement takes a sixteenth of the free space at most, so that it never fills a node's disk.
	freeSpaceDivisor = 16
)

// timeDirs times one directory of each file system; two would slow each other.
func (m *Machine) timeDirs(ctx context.Context, dirs []foundDir) []Dir {
	ctx, cancel := context.WithTimeout(ctx, m.hangTime)
	defer cancel()
	timed := make(map[uint64]string)
	for _, d := range slices.Backward(dirs) {
		if d.Fault == "" {
			timed[d.dev] = d.Path
		}
	}
	eachWithin(ctx, dirs, m.hangTime, func(d *foundDir) {
		if d.Fault == "" {
			d.fail(m.timeDir(ctx, &d.Dir, timed[d.dev] == d.Path))
		}
	})
	all := make([]Dir, len(dirs))
	for i, d := range dirs {
		all[i] = d.Dir
	}
	return all
}

// timeDir checks that a file can be created, and with measure also times writes to it.
func (m *Machine) timeDir(ctx context.Context, d *Dir, measure bool) error {
	if d.Total > 0 && health.FreeSpaceSeverity(d.Free, d.Total) == finding.Error {
		return nil
	}
	f, err := createUnnamed(d.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	if !measure || d.Free < freeSpaceDivisor*syncs*syncBytes {
		return nil
	}
	times, err := timeWrites(ctx, f, syncBytes, syncs, m.syncTime)
	if err != nil {
		return err
	}
	d.Syncs, d.SyncMedian, d.SyncP99 = len(times), percentile(times, 50), percentile(times, 99)
	if d.Free < freeSpaceDivisor*speedBytes {
		return nil
	}
	if times, err = timeWrites(ctx, f, speedPart, speedBytes/speedPart, speedTime); err == nil {
		d.WriteSpeed = speedPart / percentile(times, 50).Seconds()
	}
	return err
}

// createUnnamed creates a file that is gone when it is closed. Where the file system cannot do that, the file has a name for a moment;
// Millrace and Apache Kafka ignore plain files in a log directory.
func createUnnamed(dir string) (*os.File, error) {
	f, err := os.OpenFile(dir, os.O_WRONLY|unnamed, 0o600)
	if !errors.Is(err, syscall.EOPNOTSUPP) && !errors.Is(err, syscall.EISDIR) {
		return f, err
	}
	if f, err = os.CreateTemp(dir, ".millrace-doctor-"); err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// timeWrites appends and syncs a block at least once and at most count times, and returns the sorted times.
func timeWrites(ctx context.Context, f *os.File, size, count int, within time.Duration) (times []time.Duration, err error) {
	block := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(block) // some disks compress
	for end := time.Now().Add(within); len(times) == 0 || len(times) < count && time.Now().Before(end) && ctx.Err() == nil; {
		began := time.Now()
		if _, err := f.Write(block); err != nil {
			return nil, err
		}
		if err := syscall.Fdatasync(int(f.Fd())); err != nil && err != syscall.EINTR {
			return nil, err
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times, nil
}
