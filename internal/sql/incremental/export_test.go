package incremental

import "testing"

// OperatorMemory returns Memory without that of the tables, and of the last step's changes.
func (e *Engine) OperatorMemory() int64 { return e.bytes - e.tableBytes - int64(e.output.bytes) }

// OverflowEarly lets small partitions overflow during a test.
func OverflowEarly(t *testing.T) {
	usual := minSorted
	minSorted = 1
	t.Cleanup(func() { minSorted = usual })
}
