package production

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const oneDay = 24 * time.Hour

// instrumentedBinary is this commit with the files of testdata/overlay in its package main, which make it follow a clock. No other package
// is compiled again, and the product has no code for it.
func instrumentedBinary(t *testing.T, flags ...string) string {
	testrun.Needs(t, "amd64", runtime.GOARCH == "amd64")
	overlay := []string{"-overlay=conformance/production/testdata/overlay/overlay.json", "-ldflags=-w -checklinkname=0"}
	path, err := node.Build(append(overlay, flags...)...)
	require(t, err)
	return path
}

// clock is the time of all instrumented processes of a site. The test's own process, with the join, and PostgreSQL keep the real time.
// testdata/overlay/clock.go has the layout of its file.
type clock struct {
	file            *os.File
	wall, monotonic time.Duration // how far each is ahead
	steps           int64
}

func newClock(t *testing.T) *clock {
	c := &clock{file: must(os.Create(filepath.Join(t.TempDir(), "clock")))}
	t.Cleanup(func() { c.file.Close() })
	require(t, c.file.Truncate(4096))
	return c
}

func (c *clock) now() time.Time { return time.Now().Round(0).Add(c.wall) }

// suspend advances both clocks, as if all machines had been suspended: timers fire, and sessions and requests in flight time out.
func (c *clock) suspend(d time.Duration) {
	c.monotonic += d
	c.jump(d)
}

// jump advances the wall clock. That ages records, offsets and files, and fires no timer.
func (c *clock) jump(d time.Duration) {
	// The step is announced before it applies to files, so that a file's time never changes. It applies to the clocks still later,
	// so that no new file looks old.
	const margin = 50 * time.Millisecond
	c.wall += d
	c.steps++
	c.write(c.steps, time.Now().Add(margin).UnixNano(), int64(c.wall.Seconds()))
	time.Sleep(2 * margin)
	c.write(0, int64(c.wall.Seconds()), int64(c.monotonic.Seconds()))
}

func (c *clock) write(row, first, second int64) {
	pair := must(binary.Append(nil, binary.NativeEndian, [2]int64{first, second}))
	must(c.file.WriteAt(pair, row*int64(len(pair))))
}
