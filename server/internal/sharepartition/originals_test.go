package sharepartition

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
)

func TestOriginalsAreCopiedInBoundedPieces(t *testing.T) {
	o := record.NewBuilderOptions()
	o.Codec = record.CodecLz4
	var log wire.BytesRange
	for _, sizes := range [][]int{{1, 600, 1 << 20, 600, 600}, {33 << 20}, {5, 6}} {
		b := record.NewBuilder(o)
		for _, size := range sizes {
			b.Append(record.Record{Value: make([]byte, size)})
		}
		log = b.Build(log)
		o.BaseOffset += int64(len(sizes))
	}
	memory, got := budget.New(16<<20), ""
	for next := int64(1); next < 7; {
		originals, end, err := readOriginals(memory, log, next, 7, 1000)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range originals {
			got += fmt.Sprintf("%d:%d/%d ", r.offset, len(r.value), r.size)
		}
		got += "| "
		next = end
	}
	check(t, "copies", got, "1:600/600 2:0/1048576 3:600/600 | 4:600/600 5:0/34603008 6:5/5 | ")
	check(t, "bytes in use", memory.InUse(), 0)
}
