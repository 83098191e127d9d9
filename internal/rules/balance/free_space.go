package balance

// How full a directory may be.
const (
	fillLimit  = 0.75 // a directory accepts replicas up to this level, and a full one is relieved until it is below
	fullLevel  = 0.85 // above this level, replicas are moved out
	drainLimit = 0.90 // the limit for replicas from a draining broker; above it, leaders move away and incoming moves are cancelled
)

// dir is a log directory with its pending changes. The broker's report of it may be older than the metadata, so both amounts come from
// comparing the two.
type dir struct {
	Dir
	arriving int64 // what its replicas lack of their partition's size
	leaving  int64 // what the report counts, and is gone or about to go
}

func newDirs(given []Dir) []dir {
	dirs := make([]dir, max(len(given), 1))
	for i, d := range given {
		dirs[i] = dir{Dir: d, leaving: d.Logs}
	}
	return dirs
}

// part returns the used fraction of the directory after adding this many bytes. A directory of unknown size is never full.
func (d *dir) part(more int64) float64 {
	if d.Total <= 0 {
		return 0
	}
	return float64(d.Total-d.Free+more) / float64(d.Total)
}

// fits reports whether a replica fits below the limit. It does not count on the space of departing replicas, which may be freed only after the
// new one has arrived.
func (d *dir) fits(size int64, limit float64) bool { return d.part(d.arriving+size) < limit }

// settled is how full the directory is once the replicas that leave it are gone.
func (d *dir) settled() float64 { return d.part(-max(d.leaving, 0)) }

// roomiest returns the directory in which the broker would put a new replica, or NoDir if all are cordoned.
func (b *broker) roomiest() int16 {
	best := int16(NoDir)
	for i := range b.dirs {
		if d := &b.dirs[i]; !d.Cordoned && (best == NoDir || d.Free-d.arriving > b.dirs[best].Free-b.dirs[best].arriving) {
			best = int16(i)
		}
	}
	return best
}

func (b *broker) fits(size int64, limit float64) bool {
	in := b.roomiest()
	return in != NoDir && b.dirs[in].fits(size, limit)
}

// reported reports whether the directory of a replica is known.
func (b *broker) reported(r Replica) bool { return r.Dir >= 0 && int(r.Dir) < len(b.dirs) }

// dirOf returns the directory that has a replica, or will have it.
func (b *broker) dirOf(r Replica) int16 {
	if b.reported(r) {
		return r.Dir
	}
	return max(b.roomiest(), 0)
}

// store counts a replica of the metadata in its directory, and returns that.
func (m *model) store(b *broker, r Replica, size int64) int16 {
	in := b.dirOf(r)
	if !r.Removing {
		b.dirs[in].leaving -= r.Size
		if !m.bug.is(ignoresArriving) {
			b.dirs[in].arriving += max(size-r.Size, 0)
		}
	}
	return in
}
