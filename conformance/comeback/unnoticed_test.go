package comeback

import (
	"strings"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The mirror is frozen while east returns from older disks, and its state topics there grow beyond their former ends. So it never
// sees a truncation, and has only its memory of the records that east has lost.
func TestAMirrorThatMissesTheReturnFromOlderDisks(t *testing.T) {
	testrun.NeedsWhole(t)
	test := func(t *testing.T, k copier, m *mirror) {
		t.Parallel()
		m.cell = startCell(t, olderDisks)
		m.prepare(k)
		require(t, m.process.Signal(syscall.SIGSTOP))
		m.lose()
		m.comeBack(k)
		for _, topic := range []string{"mm2-sync.internal", "mm2-sync-groups.internal"} {
			_, err := millrace(t, strings.Repeat("filler\n", 1000), "produce", topic, "--key", "filler", "--registry", "off", "-b", m.east.Addr)
			require(t, err)
		}
		m.east.run("topic create fresh --partitions 1")
		require(t, m.process.Signal(syscall.SIGCONT))
		k.status()
		require(t, m.west.has(m.want))
	}
	t.Run("provenance", func(t *testing.T) {
		k := &provenanceMirror{}
		test(t, k, &k.mirror)
	})
	t.Run("connectors", func(t *testing.T) {
		k := &connectorMirror{}
		test(t, k, &k.mirror)
	})
}
