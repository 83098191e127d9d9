package replica

import (
	"bytes"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Node 3 is down with the records a, b and c. The source is restored to a, and the copy is cut.
func TestAFollowerMissesThatTheSourceRewritesAnEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		written           []string
		eligible          []int32
		promoted, emptied bool
	}{
		"with fewer records":     {written: []string{"B"}, emptied: true},
		"with as many":           {written: []string{"B", "C"}, emptied: true},
		"with more":              {written: []string{"B", "C", "D"}, emptied: true},
		"and the promotion":      {written: []string{"B", "C", "D"}, emptied: true, promoted: true},
		"while it is in the ELR": {written: []string{"B", "C", "D"}, eligible: []int32{3}},
		"with none":              {},
	} {
		inBubble(t, name, func(t *testing.T) {
			source, restored := sourceSite(t), sourceSite(t)
			source.write("a")
			restored.plantBytes(source.leader().bytes())
			source.write("b", "c")
			copied := copySite(source, 3)
			copied.awaitCopyOf(source)
			disk := copied.powerOff(3)
			copied.from.set(func() { copied.from.node = restored.leader() })
			copied.alterState(func(r *wire.PartitionRecord) {
				r.Isr, r.EligibleLeaderReplicas = []int32{1, 2}, c.eligible
			}, setting(kafka.TopicLinkCut, "2"))
			copied.awaitCopyOf(restored)
			restored.write(c.written...)
			copied.awaitCopyOf(restored)
			if c.promoted {
				copied.promote()
			}
			n := copied.start(3, disk, copied.change)
			await(t, "the leader's bytes", func() bool { return bytes.Equal(n.bytes(), copied.leader().bytes()) })
			await(t, "a full ISR", func() bool { return len(copied.partition().ISR) == 3 })
			check(t, "emptied", strings.Contains(n.logs.String(), "emptied a replica"), c.emptied)
			copied.whole()
		})
	}
}
