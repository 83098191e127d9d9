package logdir

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// directSync fsyncs the segment files of those logs in a round of group commit that do not go through the journal (the write-ahead
// log). It fsyncs them in parallel, and every durableFloorSyncDelay also the durable floor entries of the earlier direct syncs.
// Meanwhile the following rounds continue to write small appends to the journal.
type directSync struct {
	dir *Dir
	// Guarded by syncer.mu.
	state   directState
	endedAt time.Time
	// number counts the direct syncs, for Log.lastDirectSync. Only rounds use it.
	number uint32

	// A full round sets these fields. From then on, the goroutine of the direct sync owns them.
	items             []syncItem
	bytes             int64 // of the backlog that the items have
	syncDurableFloors bool
	floorErr          error

	// next is the next job for the helper goroutines: the index of an item, or floorJob for the fsync of the durable floors.
	next    atomic.Int32
	helpers sync.WaitGroup
	// The functions are stored values, so that starting a goroutine allocates nothing.
	runner, helper, progress func()
}

type directState uint8

const (
	directIdle directState = iota
	directRunning
)

const (
	// syncsAtOnce limits the concurrent fsyncs in one directory, since even a short fsync blocks a thread.
	syncsAtOnce = 16
	floorJob    = -1
)

func (x *directSync) init(d *Dir) {
	x.dir = d
	x.runner = x.run
	x.progress = d.stall.direct.progress
	x.helper = func() {
		defer x.helpers.Done()
		x.work()
	}
}

// start begins to fsync the items that were not chosen for the journal. With syncDurableFloors it also fsyncs the file of durable
// floors. The caller is a full round, that is, a group commit that began while no direct sync was running.
func (x *directSync) start(items []syncItem, backlogBytes int64, syncDurableFloors bool) {
	d, s := x.dir, &x.dir.sync
	x.number++
	x.bytes = backlogBytes
	for _, it := range items {
		if it.chosenForJournal {
			bytes, _ := it.flush.JournalBytes()
			x.bytes -= bytes
		} else {
			it.log.lastDirectSync = x.number
			it.flush.Progress = x.progress
			x.items = append(x.items, it)
		}
	}
	x.syncDurableFloors = syncDurableFloors && d.durableFloors.unsynced()
	if len(x.items) == 0 && !x.syncDurableFloors {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	x.state = directRunning
	s.active++
	if d.tasks.simAfter != nil {
		x.scheduleSimulated()
	} else {
		go x.runner()
	}
}

// run fsyncs the items, lets the next full round start, and then sends the responses.
func (x *directSync) run() {
	d, s := x.dir, &x.dir.sync
	notices := d.host.Notices()
	d.stall.direct.start()
	begun := time.Now()
	err := x.syncAll()
	s.observe(x.items, begun)
	x.adaptBacklog(time.Since(begun))
	err = s.endFlushes(x.items, err, notices)
	d.stall.direct.stop()
	s.notify(x.items, err, notices)
	x.items = slices.Delete(x.items, 0, len(x.items))

	s.mu.Lock()
	x.state = directIdle
	x.endedAt = time.Now()
	s.start()
	s.mu.Unlock()
	s.respondAndExit(notices)
}

// adaptBacklog passes the duration of the fsyncs to the backlog. Many logs take several turns of syncsAtOnce, however few their bytes
// are. Only the time without progress counts then, or a volume at its IOPS limit would get ever smaller writes.
func (x *directSync) adaptBacklog(took time.Duration) {
	if turns := (len(x.items) + syncsAtOnce - 1) / syncsAtOnce; turns > 0 {
		x.dir.sync.adaptBacklogs(x.bytes, max(took/time.Duration(turns), x.dir.stall.direct.longestWait()))
	}
}

// syncAll issues the fsyncs together. It returns the first failure of the disk.
func (x *directSync) syncAll() error {
	// Once all logs have their blocks, their fsyncs share one commit of the file system's journal.
	if len(x.items) > 1 {
		for i := range x.items {
			x.items[i].flush.WriteBack()
		}
	}
	first := 0
	if x.syncDurableFloors {
		first = floorJob
	}
	x.floorErr = nil
	x.next.Store(int32(first))
	for range min(len(x.items)-first, x.dir.tasks.atOnce(syncsAtOnce)) - 1 {
		x.helpers.Add(1)
		go x.helper()
	}
	x.work()
	x.helpers.Wait()
	return cmp.Or(x.dir.classifyErrors(x.items), x.floorErr)
}

// work does the fsyncs of this direct sync, one after another, until none is left. Several goroutines run it at once.
func (x *directSync) work() {
	for {
		switch job := int(x.next.Add(1)) - 1; {
		case job == floorJob:
			x.floorErr = x.dir.durableFloors.sync()
		case job < len(x.items):
			x.items[job].err = x.items[job].flush.Sync()
		default:
			return
		}
		x.progress()
	}
}
