package worker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/system/atomicfile"
)

const (
	// maxCrashes is how many consecutive worker crashes may follow the start of a connector before that connector starts paused.
	maxCrashes = 3
	// crashWindow is how long a connector must run for a later crash not to count.
	crashWindow = time.Minute
)

// crashCounts counts, for each connector, the starts in a row after which the process ended within crashWindow and without Close.
// A start is counted in advance, since a process that runs out of memory writes nothing more. The file is a JSON object of these counts:
//
//	{"logs-sink": 2}
//
// A nil *crashes counts nothing.
type crashCounts struct {
	file string
	log  *slog.Logger

	mu      sync.Mutex
	counts  map[string]int
	started map[string]*time.Timer // the connectors that this process has started, each with a timer for the end of its crashWindow
	paused  map[string]bool        // the connectors that have reached maxCrashes and have since been seen paused
	closed  bool
}

// openCrashes loads the crash counts. It treats a missing or damaged file as empty, because the file must not prevent the worker's startup.
func openCrashes(file string, log *slog.Logger) *crashCounts {
	if file == "" {
		return nil
	}
	c := &crashCounts{file: file, log: log, started: map[string]*time.Timer{}, paused: map[string]bool{}}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &c.counts)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		// Verdict: harmless.
		log.Warn("ignoring the unreadable file that counts worker crashes by connector", "file", file, "err", err)
	}
	if err != nil || c.counts == nil {
		c.counts = map[string]int{}
	}
	return c
}

// admit reports whether a connector may start, and counts that start. A connector that has reached maxCrashes may start only after it has been
// paused and then resumed.
func (c *crashCounts) admit(connector string, target herder.State) bool {
	if c == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.started[connector] != nil || c.closed {
		return !c.closed
	}
	if c.counts[connector] >= maxCrashes {
		if target != herder.Started || !c.paused[connector] {
			c.paused[connector] = target != herder.Started
			return false
		}
		c.counts[connector] = 0
	}
	c.counts[connector]++
	c.started[connector] = time.AfterFunc(crashWindow, func() { c.forget(connector) })
	c.save()
	return true
}

// forget removes the count of a connector, and lets one that is created under its name start at zero.
func (c *crashCounts) forget(connector string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		delete(c.counts, connector)
		delete(c.paused, connector)
		c.save()
	}
}

// keepOnly forgets the started connectors that were deleted, once their crashWindow has ended.
func (c *crashCounts) keepOnly(connectors []string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.started, func(name string, _ *time.Timer) bool {
		return c.counts[name] == 0 && !slices.Contains(connectors, name)
	})
}

// reason says why a connector is held back; "" if it is not.
func (c *crashCounts) reason(connector string) string {
	if c == nil {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.started[connector] != nil || c.counts[connector] < maxCrashes {
		return ""
	}
	return fmt.Sprintf("It was paused because the process crashed or was killed %d times in a row, each time within a minute after "+
		"this connector had started. It may be the cause, or only have run beside it. Resume such connectors one at a time.", maxCrashes)
}

// close ends the process without a crash.
func (c *crashCounts) close() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for connector, timer := range c.started {
		timer.Stop()
		delete(c.counts, connector)
	}
	if !c.closed {
		c.save()
	}
	c.closed = true
}

// save writes the counts. The caller has the lock.
func (c *crashCounts) save() {
	text, err := json.Marshal(c.counts)
	if len(c.counts) == 0 {
		err = os.Remove(c.file)
	} else if err == nil {
		err = atomicfile.Write(c.file, text, 0o600)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		// Verdict: harmless.
		c.log.Warn("cannot write the file that counts worker crashes by connector", "file", c.file, "err", err)
	}
}

// awaitAdmission pauses a connector that was running at repeated crashes, and waits until it is resumed or the run ends.
// Unlike another paused connector it is not opened meanwhile, since that may be what crashes.
func (r *run) awaitAdmission() {
	w, name := r.w, r.unit.Connector
	for logged := false; ; logged = true {
		r.mu.Lock()
		changed := r.changed
		r.mu.Unlock()
		w.mu.Lock()
		configured, target := w.herder.Configs.Get(name), herder.Stopped
		if configured != nil {
			target = configured.Target
		}
		// The lock is still held, since a target from before the pause would look like a resume.
		admitted := r.ctx.Err() == nil && w.crashes.admit(name, target)
		w.mu.Unlock()
		if r.ctx.Err() != nil && configured == nil && w.crashes.reason(name) != "" {
			w.crashes.forget(name)
		}
		if admitted || r.ctx.Err() != nil {
			return
		}
		if !logged && r.unit.Task < 0 {
			// Verdict: harmless.
			w.log.Error("a connector starts paused, because it may have crashed the worker; fix the cause, and resume it",
				"connector", name, "reason", w.crashes.reason(name))
		}
		var again <-chan time.Time
		if target == herder.Paused {
			r.put(store.Paused, "")
		} else if target == herder.Stopped && configured != nil && r.unit.Task < 0 {
			r.put(store.Stopped, "")
		} else if again = time.After(time.Second); target == herder.Started && r.unit.Task < 0 {
			// The outcome shows in the target. A request that is refused during a rebalance is made again.
			_, _ = w.do(r.ctx, herder.Request{Op: herder.Aimed, Connector: name, Target: herder.Paused})
		}
		select {
		case <-changed:
		case <-again:
		case <-r.ctx.Done():
		}
	}
}
