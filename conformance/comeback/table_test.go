package comeback

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// comeback is a row of the table: how east comes back.
type comeback string

const (
	intact     comeback = "intact"
	empty      comeback = "empty with its old id"
	rebuilt    comeback = "rebuilt with a new id"
	olderDisks comeback = "from older disks"
	restored   comeback = "from a backup"
	undeleted  comeback = "through topic undelete"
)

var comebacks = []comeback{intact, empty, rebuilt, olderDisks, restored, undeleted}

// copier is a column of the table: what keeps west a copy of east. Its methods follow its runbook.
type copier interface {
	// connect starts the replication.
	connect()
	// failOver moves the clients to west while east is lost.
	failOver()
	// restore runs a command that restores east from its backup, or checks that it is refused.
	restore(line string, more ...string)
	// status returns when the copier has dealt with the returned region. It fails the test unless the status is true.
	status()
	// recover leads back to two copies, and returns the region that has the clients.
	recover() *region
}

// cell is one test. The clients begin in east, which is then lost.
type cell struct {
	t          *testing.T
	east, west *region
	how        comeback
	failedOver bool   // before east comes back
	want       state  // what the clients have done
	saved      string // the directory with the older disks or the backup
}

// runColumn runs all cells of a copier.
func runColumn(t *testing.T, newCopier func(*cell) copier) {
	for _, how := range comebacks {
		for _, when := range []string{"before", "after"} {
			t.Run(fmt.Sprintf("%s/%s a failover", how, when), func(t *testing.T) {
				if how != empty {
					testrun.NeedsWhole(t)
				}
				t.Parallel()
				c := startCell(t, how)
				c.failedOver = when == "after"
				c.play(newCopier(c))
			})
		}
	}
}

func startCell(t *testing.T, how comeback) *cell {
	return &cell{t: t, east: startRegion(t, "east"), west: startRegion(t, "west"), how: how, saved: filepath.Join(t.TempDir(), "saved")}
}

// prepare saves a state of east, and returns when west has a later one.
func (c *cell) prepare(k copier) {
	c.east.run("topic create orders --partitions 1")
	c.east.run("topic create prices --partitions 1")
	c.east.produce("prices", "unchanged")
	c.work(c.east, "a", "b")
	c.east.run("acl allow User:leaver read topic:orders")
	c.want.readers = "leaver"
	k.connect()
	c.west.await(c.want)
	c.save()

	c.work(c.east, "c", "d")
	c.east.run("acl allow User:joiner read topic:orders")
	c.east.run("acl remove User:leaver read topic:orders --yes")
	c.want.readers = "joiner"
	c.west.await(c.want)
}

func (c *cell) play(k copier) {
	c.prepare(k)
	c.lose()
	if c.failedOver {
		k.failOver()
		c.work(c.west, "e")
	}

	c.comeBack(k)
	c.east.run("topic create fresh --partitions 1") // as an application or a service does that finds the region again
	k.status()
	require(c.t, c.west.has(c.want))

	c.work(k.recover(), "f")
	c.east.await(c.want)
	c.west.await(c.want)
}

// work writes records, and lets the group read one.
func (c *cell) work(r *region, values ...string) {
	r.produce("orders", values...)
	r.run("consume orders --registry off --group billing --from start -n 1")
	c.want.records = strings.Join(append(strings.Fields(c.want.records), values...), " ")
	c.want.unread = strings.Join(append(strings.Fields(c.want.unread), values...)[1:], " ")
}

// save keeps the state with which east comes back.
func (c *cell) save() {
	switch c.how {
	case olderDisks:
		require(c.t, c.east.Stop(c.t, time.Minute))
		require(c.t, exec.Command("cp", "-a", c.east.Dir, c.saved).Run())
		c.east.start()
	case restored, undeleted:
		c.east.run("backup run --once", c.saved)
	}
}

func (c *cell) lose() {
	if c.how == undeleted {
		c.east.run("topic delete orders --yes")
		c.east.run("backup run --once", c.saved)
	} else {
		c.east.Kill()
	}
}

func (c *cell) comeBack(k copier) {
	switch c.how {
	case intact:
		c.east.start()
	case empty:
		c.east.startEmpty(c.east.ClusterID)
	case rebuilt:
		c.east.startEmpty(newClusterID)
	case olderDisks:
		require(c.t, os.RemoveAll(c.east.Dir))
		require(c.t, os.Rename(c.saved, c.east.Dir))
		c.east.start()
	case restored:
		c.east.startEmpty(c.east.ClusterID)
		k.restore("backup restore --yes --original-retention --from", c.saved)
	case undeleted:
		k.restore("topic undelete orders --yes --original-retention --from", c.saved)
	}
}
