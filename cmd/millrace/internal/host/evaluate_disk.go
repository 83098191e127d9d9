package host

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// freeSpaceAdvice is what to do about a disk with little free space.
const freeSpaceAdvice = "free some space, or lower the retention of topics: retention.ms, retention.bytes"

func (v *findingList) dir(d Dir) {
	before := len(*v)
	v.fileSystem(d)
	if severity := health.FreeSpaceSeverity(d.Free, d.Total); d.Total > 0 && severity != 0 {
		v.add(severity.String(), refusesWrites, "disk", fmt.Sprintf("%s has %s of %s free", d.Path, amount.Bytes(d.Free), amount.Bytes(d.Total)), freeSpaceAdvice)
	}
	v.dirFault(d)
	syncs := fmt.Sprintf("fsync takes %s (median), %s (p99)", short(d.SyncMedian), short(d.SyncP99))
	v.add(above(d.SyncP99, 10*time.Millisecond, 100*time.Millisecond), delaysWrites, "disk",
		fmt.Sprintf("%s: %s. Each write with acks=all waits for it", d.Path, syncs), "use a local SSD that no other program keeps busy")
	if len(*v) > before || d.Syncs == 0 {
		return
	}
	text := fmt.Sprintf("%s: %s, %s free; %s", d.Path, d.FileSystem, amount.Bytes(d.Free), syncs)
	if d.WriteSpeed > 0 {
		text += fmt.Sprintf("; writes %.0f MB/s", d.WriteSpeed/1e6)
	}
	v.add(Fine, harmless, "disk", text, "")
}

func (v *findingList) dirFault(d Dir) {
	switch d.Fault {
	case Missing:
		v.add(Risky, refusesWrites, "disk", d.Path+" does not exist", "mount its disk, or create it for the node's user, and check again")
	case Forbidden:
		v.add(Skipped, harmless, "disk", d.Path+": this user may not write there, so fsync latency was not measured", "check as the node's user")
	case Failed:
		v.add(Broken, refusesWrites, "disk", fmt.Sprintf("%s cannot be written to: %s", d.Path, d.Reason),
			"look at the mount's options, the free inodes (df -i) and the kernel's log")
	case Hung:
		v.add(Broken, refusesWrites, "disk", fmt.Sprintf("%s did not answer within %s", d.Path, d.Reason), "look at the disk and the kernel's log")
	}
}

func (v *findingList) fileSystem(d Dir) {
	const advice = "use ext4 or XFS on a disk or a volume of its own"
	on := fmt.Sprintf("%s is on %s", d.Path, d.FileSystem)
	switch d.FileSystem {
	case "", "ext4", "xfs":
	case "tmpfs", "ramfs", "devtmpfs":
		v.add(Broken, losesData, "disk", on+", which is memory: a reboot loses all records", advice)
	case "overlay", "fuse.fuse-overlayfs":
		v.add(Broken, losesData, "disk", on+", a container's writable layer: the records are deleted with the container", advice)
	case "nfs", "nfs4", "cifs", "smb3":
		v.add(Broken, losesData, "disk", on+", a network file system: its locks can expire, and its file handles can go stale", advice)
	default:
		v.add(Risky, lacksMargin, "disk", on+"; only ext4 and XFS are tested against power failures", advice)
	}
}

// sharedDevice warns of a log directory on the device of an earlier one. The metadata log may share a device.
func (v *findingList) sharedDevice(d Dir, earlier []Dir) {
	i := slices.IndexFunc(earlier, func(e Dir) bool { return e.Device == d.Device && !e.MetadataOnly })
	if i >= 0 && d.Device != "" && !d.MetadataOnly {
		v.add(Risky, lacksMargin, "disk",
			fmt.Sprintf("%s and %s are on one device, %s: they fail together and wait for each other's fsyncs", earlier[i].Path, d.Path, d.Device),
			"name one directory for each disk in log.dirs")
	}
}
