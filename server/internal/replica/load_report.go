package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// This file measures the disk space of the log directories. The broker uses it to place new replicas, and reports it, together with
// the size and traffic of each replica, to the controller's balancer.

// diskSpace is the last measured capacity and free space of a log directory's disk. mu guards the other fields.
type diskSpace struct {
	mu    sync.Mutex
	usage vfs.Usage // as last measured; zero before that
	// pendingFrees has the deleted logs whose files still exist until file.delete.delay.ms has passed.
	pendingFrees []pendingFree
}

// pendingFree is disk space that becomes free at a certain time of the manager's clock.
type pendingFree struct {
	bytes int64
	at    time.Duration
}

// release records that the files of a deleted log will be removed after a delay.
func (s *diskSpace) release(bytes int64, now, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pendingFrees) > 0 && s.pendingFrees[0].at < now {
		s.pendingFrees = s.pendingFrees[1:]
	}
	if bytes > 0 {
		s.pendingFrees = append(s.pendingFrees, pendingFree{bytes, now + delay})
	}
}

// set stores a measurement of the disk. The blocks that the file system reserves do not count, as in the percentage that df shows.
// The bytes of deleted logs already count as free, because the balancer would otherwise move more replicas off a full disk than it
// needs to.
func (s *diskSpace) set(usage vfs.Usage, now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	usage = vfs.Usage{Total: usage.Total - usage.Reserved, Free: usage.Free}
	s.pendingFrees = slices.DeleteFunc(s.pendingFrees, func(r pendingFree) bool { return r.at < now })
	for _, r := range s.pendingFrees {
		usage.Free = min(usage.Free+r.bytes, usage.Total)
	}
	s.usage = usage
}

func (s *diskSpace) get() vfs.Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.usage
}

// usedFraction returns the fraction of the disk that is in use, or 0 while that is not known.
func (s *diskSpace) usedFraction() float64 {
	if u := s.get(); u.Total > 0 {
		return 1 - float64(u.Free)/float64(u.Total)
	}
	return 0
}

// deleteAtOnceUsage is the disk usage, as a fraction, from which the files of a deleted log are removed without waiting for
// file.delete.delay.ms. The balancer empties a full disk down to this usage, and the disk might fill up during the delay.
const deleteAtOnceUsage = 0.75

func (d *logDir) measureSpace() {
	if usage, err := d.FS().Usage(d.Path); err == nil {
		d.space.set(usage, d.manager.now())
	}
}

// spaceInterval is how often a broker with several directories measures them, to place new replicas.
const spaceInterval = time.Minute

func (d *logDir) watchSpace() {
	d.measureSpace()
	d.After(spaceInterval, d.watchSpace)
}

// measureTimeout is how long Report waits for the measurement of a disk before it uses the previous one.
const measureTimeout = time.Second

// measureSpaces measures the disks of all online log directories concurrently, and waits for at most measureTimeout.
func (m *Manager) measureSpaces(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	done, started := make(chan struct{}, len(m.dirs)), 0
	for _, d := range m.dirs {
		if !d.Offline() && d.Go(func() { d.measureSpace(); done <- struct{}{} }) {
			started++
		}
	}
	for range started {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// Pressure returns a score for the lack of disk space: one for each disk that is nearly full, and two for each that refuses writes.
func (m *Manager) Pressure() (n int) {
	for _, d := range m.dirs {
		if d.Full() {
			n += 2
		} else if d.NearlyFull() {
			n++
		}
	}
	return n
}

// Report measures the disks and the replicas, and returns the load report for the controller's balancer. A directory that refuses
// writes is reported with no free bytes.
func (m *Manager) Report(ctx context.Context) *wire.ReportLoadRequest {
	m.measureSpaces(ctx)
	m.MeasureTraffic()
	r, traffic := &wire.ReportLoadRequest{BrokerID: m.nodeID, BytesPerSecond: m.ArrivalRate()}, m.meter.last()
	indexes := make(map[*logDir]int, len(m.dirs))
	for _, d := range m.dirs {
		if d.Offline() {
			continue
		}
		usage := d.space.get()
		if d.Full() {
			usage.Free = 0
		}
		indexes[d] = len(r.Directories)
		r.Directories = append(r.Directories, wire.ReportLoadRequestDirectories{ID: d.ID, TotalBytes: usage.Total, FreeBytes: usage.Free})
	}
	for p := range m.topics.replicas() {
		index, online := indexes[p.dir]
		if !online || !p.disk.Online() {
			continue
		}
		size, t := p.log.Size(), traffic[p]
		if size == 0 && t == (Traffic{}) {
			continue
		}
		d := &r.Directories[index]
		if n := len(d.Topics); n == 0 || d.Topics[n-1].TopicID != p.topic.id {
			d.Topics = append(d.Topics, wire.ReportLoadRequestTopics{TopicID: p.topic.id})
		}
		last := &d.Topics[len(d.Topics)-1]
		last.Partitions = append(last.Partitions, wire.ReportLoadRequestPartitions{
			PartitionIndex: p.index, Size: size, Written: int64(t.Written), WrittenLately: int64(t.WrittenLately), Read: int64(t.Read),
		})
	}
	return r
}
