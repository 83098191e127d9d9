package logdir

import (
	"fmt"
	"testing"
)

// FuzzBasis: a line that is accepted has its offsets in order, and is read back as it is written.
func FuzzBasis(f *testing.F) {
	for _, rest := range []string{"0 3 50", "0 3 50 40 20", "0 3 50 10 20", "0 3 50 60 20", "0 -1 50", "0 3"} {
		f.Add("4L6g3nShT-eMCtK--X86sw " + rest + "\n")
	}
	f.Fuzz(func(t *testing.T, line string) {
		log, b, ok := parseBasis(line)
		if !ok {
			return
		}
		if b.Purged < 0 || b.Purged > b.Clean || b.Clean > b.Offset {
			t.Errorf("%q gives %+v", line, b)
		}
		written := fmt.Sprintln(log.TopicID, log.Partition, b.Epoch, b.Offset, b.Clean, b.Purged)
		if again, same, ok := parseBasis(written); !ok || again != log || same != b {
			t.Errorf("%q gives %+v, and that %+v", line, b, same)
		}
	})
}
