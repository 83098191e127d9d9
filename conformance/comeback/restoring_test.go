package comeback

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
)

// These tests run a mirror while a restore is unfinished.

const (
	oneDay   = "86400000"
	oneMonth = "2592000000"
)

// interruptRestore lets a restore fail after it has created a topic, by damaging the backup. The returned function finishes it.
func (c *cell) interruptRestore(topic, line string) (finish func()) {
	line += " --yes --original-retention --from"
	names, err := filepath.Glob(filepath.Join(c.saved, "packs", "*"))
	require(c.t, err)
	packs := map[string][]byte{}
	for _, name := range names {
		packs[name], err = os.ReadFile(name)
		require(c.t, err)
		require(c.t, os.WriteFile(name, make([]byte, len(packs[name])), 0o600))
	}
	if _, err := c.east.try(line, c.saved); err == nil {
		c.t.Fatal("the restore of a damaged backup has finished")
	}
	require(c.t, contains(c.east.run("config get topic", topic, "retention.ms"), "-1"))
	return func() {
		for name, data := range packs {
			require(c.t, os.WriteFile(name, data, 0o600))
		}
		c.east.run(line, c.saved)
	}
}

// awaitRound returns when the mirror has created a new topic in west, and has then replicated a change of its configuration.
func (m *mirror) awaitRound(marker string) {
	m.east.run("topic create --partitions 1", marker)
	m.west.retry("topic describe", marker)
	m.east.run("config set topic", marker, "segment.ms=7000000")
	node.Await(m.t, "the marker", func() error { return contains(m.west.run("config get topic", marker, "segment.ms"), "7000000") })
}

func (r *region) requireRetention(topic, want string) {
	r.t.Helper()
	require(r.t, contains(r.run("config get topic", topic, "retention.ms"), want))
}

func TestARestoreDoesNotShortenTheRetentionOfACopy(t *testing.T) {
	c := startMirrored(t, undeleted)
	c.east.run("config set topic orders retention.ms=" + oneDay)
	c.save()
	c.east.run("config set topic orders retention.ms=" + oneMonth)
	m := &connectorMirror{mirror{cell: c}}
	m.connect()
	m.awaitRound("before")
	c.east.run("topic delete orders --yes")

	finish := c.interruptRestore("orders", "backup restore orders")
	m.awaitRound("during")
	c.west.requireRetention("orders", oneMonth)
	m.stop() // a topic still has unlimited retention for a moment after its promotion
	finish()
	m.connect()
	m.awaitRound("after")
	c.east.requireRetention("orders", oneDay)
	c.west.requireRetention("orders", oneMonth)
}

func TestANewCopyDoesNotGetTheUnlimitedRetentionOfARestore(t *testing.T) {
	c := startMirrored(t, undeleted)
	c.east.run("config set topic orders retention.ms=" + oneDay)
	c.save()
	finish := c.interruptRestore("old-orders", "backup restore orders --as old-orders")
	m := &connectorMirror{mirror{cell: c}}
	m.connect()
	m.awaitRound("during")
	m.stop()
	finish()
	m.connect()
	m.awaitRound("after")
	c.west.requireRetention("old-orders", oneDay)
}

func TestAProvenanceMirrorThatStartsDuringARestoreLeavesTheTopicOut(t *testing.T) {
	c, m := replaceMirroredRegion(t)

	finish := c.interruptRestore("orders", "backup restore orders")
	m.run(bothWays)
	m.process.AwaitOutput(t, "it is being restored in east", time.Minute)
	finish()
	m.awaitRound("after")
	m.process.AwaitOutput(t, `from=west topic=orders reason="it was restored`, time.Minute)
	c.east.awaitRecords("a b c")
	c.west.awaitRecords("a b c")
}

func TestAProvenanceMirrorCopiesTheOnlyCopyAfterItsRestore(t *testing.T) {
	c := startMirrored(t, undeleted)
	c.save()
	c.lose()
	finish := c.interruptRestore("orders", "topic undelete orders")
	m := &provenanceMirror{mirror{cell: c}}
	m.run(bothWays)
	m.process.AwaitOutput(t, "the source topic is being restored", time.Minute)
	finish()
	c.west.awaitRecords("a b")
	c.west.produce("orders", "c")
	c.east.awaitRecords("a b c")
}
