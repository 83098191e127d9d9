package incremental

// OperatorMemory returns Memory without that of the tables, and of the last step's changes.
func (e *Engine) OperatorMemory() int64 { return e.bytes - e.tableBytes - int64(e.output.bytes) }

// Small partitions must overflow too.
func init() { minSorted = 1 }
