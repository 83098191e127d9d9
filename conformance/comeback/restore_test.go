package comeback

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// startMirrored returns a cell whose east has the records a and b.
func startMirrored(t *testing.T, how comeback) *cell {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := startCell(t, how)
	c.east.run("topic create orders --partitions 1")
	c.east.produce("orders", "a", "b")
	return c
}

// replaceMirroredRegion returns a stopped provenance mirror whose east is a new, empty cluster. West and the backup have a, b and c.
func replaceMirroredRegion(t *testing.T) (*cell, *provenanceMirror) {
	c := startMirrored(t, restored)
	m := &provenanceMirror{mirror{cell: c}}
	m.connect()
	c.west.awaitRecords("a b")
	c.west.produce("orders", "c")
	c.east.awaitRecords("a b c")
	c.save()
	m.stop()
	c.lose()
	c.east.startEmpty(newClusterID)
	return c, m
}

func (r *region) awaitRecords(want string) {
	r.t.Helper()
	r.await(state{records: want, unread: want})
}

// The clients stay in east, although it has lost records or a topic.
func TestAConnectorMirrorContinuesWithoutDuplicates(t *testing.T) {
	for how, logged := range map[comeback]string{undeleted: "a topic was restored", restored: "a topic was restored",
		olderDisks: "a partition has lost records"} {
		t.Run(string(how), func(t *testing.T) {
			c := startMirrored(t, how)
			m := &connectorMirror{mirror{cell: c}}
			m.connect()
			c.west.awaitRecords("a b")
			c.save()
			c.east.produce("orders", "c", "d", "e")
			c.west.awaitRecords("a b c d e")
			// The mirror finds the copies through its offset index, which it writes up to a second after them.
			c.west.run("consume mm2-offset-index.east.internal --from start --follow --count 1")
			if how == undeleted {
				c.save()
			}
			c.lose()
			c.comeBack(m)
			m.process.AwaitOutput(t, logged, time.Minute)
			c.east.produce("orders", "f")
			c.west.awaitRecords("a b c d e f")
			if how == undeleted {
				m.retry("verify")
			} else if _, err := millrace(t, "", "mirror", "verify", m.file); err == nil {
				t.Error("verify does not report the records that only west has")
			} else {
				m.process.AwaitOutput(t, "the target keeps records that the source no longer has", time.Minute)
			}
		})
	}
}

func TestAConnectorMirrorCopiesRestoredRecordsOnRequest(t *testing.T) {
	c := startMirrored(t, undeleted)
	m := &connectorMirror{mirror{cell: c}}
	m.run(sameNames, "east->west.enabled=true", "copy.restored.records.enabled=true")
	c.west.awaitRecords("a b")
	c.save()
	c.lose()
	c.comeBack(m)
	c.west.await(state{records: "a b a b", unread: "a b a b"})
}

// The restore cannot tell the new cluster from a test cluster, so it is the mirror that must notice.
func TestAProvenanceMirrorLeavesOutATopicThatAnotherClusterHasRestored(t *testing.T) {
	c, m := replaceMirroredRegion(t)
	c.east.run("backup restore --yes --from", c.saved)

	c.east.run("topic create fresh --partitions 1")
	m.run(bothWays)
	m.says("east->west: topics: orders is not copied: it was restored")
	m.says("west->east: topics: orders is not copied: it was restored")
	c.east.awaitRecords("a b c")
	c.west.awaitRecords("a b c")

	m.stop()
	c.east.run("topic delete orders --yes")
	m.run(bothWays, "provenance.refill.topics=orders")
	c.east.awaitRecords("a b c")
	m.retry("verify")
	c.west.awaitRecords("a b c")
}

func TestASwitchoverClosesNothingIfThePromotionWouldBeRefused(t *testing.T) {
	c := startMirrored(t, intact)
	standby{c}.connect()
	c.west.run("link alter east --groups billing")
	c.west.awaitRecords("a b")
	c.east.run("consume orders --registry off --group local --from start -n 1")
	node.Await(t, "the refusal", func() error {
		_, err := c.east.try("link back west --all --yes --strict")
		if err == nil {
			t.Fatal("the topics were closed")
		}
		return contains(err.Error(), "the other cluster lacks the offsets of the groups local")
	})
	c.east.produce("orders", "c")
	c.east.run("link back west --all --yes --force")
	c.west.run("link promote east --all --ignore-groups")
	c.west.awaitRecords("a b c")
}
