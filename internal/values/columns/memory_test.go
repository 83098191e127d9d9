package columns

import (
	"io"
	"runtime"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestWhatIsReservedCoversARecordOfManyNulls(t *testing.T) {
	s, nulls := connect.ArrayOf(wide(100).Schema.Optional()), connect.ArrayValue(make([]connect.Value, 4000)...)
	w, reserved := writerOf(t, s, io.Discard, 16<<20), 0
	w.Reserve = func(bytes int) error {
		reserved = bytes
		return nil
	}
	entry, err := w.Layout.AppendWithin(nil, nulls, w.Reserve)
	if err != nil || reserved < 400_000*cellBytes {
		t.Fatalf("%d bytes are reserved for the entry: %v", reserved, err)
	}
	reserved = 0
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err = w.Write(entry); err == nil {
		err = w.Close()
	}
	runtime.ReadMemStats(&after)
	// Slices that grow leave about twice their size as garbage.
	if allocated := int(after.TotalAlloc - before.TotalAlloc); err != nil || allocated > 3*reserved {
		t.Errorf("%d bytes are reserved for the row group, and %d allocated: %v", reserved, allocated, err)
	}
}
