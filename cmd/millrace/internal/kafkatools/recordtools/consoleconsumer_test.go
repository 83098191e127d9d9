package recordtools

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/client/live"
)

// linesSource gives each poll a batch of lines, until none is left.
type linesSource struct {
	batches, lines int
	padding        int // bytes of a line beyond its first
	settled        int
}

func (s *linesSource) poll(ctx context.Context, _ int) live.Consumed {
	if s.batches == 0 || ctx.Err() != nil {
		<-ctx.Done()
		return live.Consumed{}
	}
	s.batches--
	var b live.Batch
	for range s.lines {
		b.Records = append(b.Records, &kgo.Record{Value: bytes.Repeat([]byte("x"), 1+s.padding)})
	}
	return live.Consumed{Batches: []live.Batch{b}}
}

func (s *linesSource) settle(live.Batch, *kgo.Record, error) error {
	s.settled++
	return nil
}

func (s *linesSource) close(context.Context) error { return nil }

// output is a standard output that takes so many bytes, and so long for each write.
type output struct {
	room, written int
	delay         time.Duration
}

func (o *output) Write(b []byte) (int, error) {
	time.Sleep(o.delay)
	n := min(len(b), o.room-o.written)
	if o.written += n; n < len(b) {
		return n, io.ErrShortWrite
	}
	return n, nil
}

// printLines runs the tool with --timeout-ms 1000, and returns how many lines it has written.
func printLines(t *testing.T, source *linesSource, out *output) int {
	t.Helper()
	values, err := consoleConsumerOptions().ReadOrUsage([]string{"--timeout-ms", "1000"})
	if err != nil {
		t.Fatal(err)
	}
	call := &tool.Call{Context: t.Context(), Stdout: bufio.NewWriterSize(out, 1<<16), Stderr: io.Discard}
	s := &consoleConsumer{Call: call, Values: values}
	if err := s.chooseFormat(); err != nil {
		t.Fatal(err)
	}
	if err := s.poll(source); err != nil {
		t.Fatal(err)
	}
	return out.written / (len("x\n") + source.padding)
}

func TestTheWaitForASlowOutputIsNoTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := printLines(t, &linesSource{batches: 3, lines: 250}, &output{room: 1 << 20, delay: time.Minute}); got != 750 {
			t.Errorf("%d of 750 records are printed", got)
		}
	})
}

func TestOnlyWrittenRecordsAreSettled(t *testing.T) {
	for _, room := range []int{0, 301, 1000, 1500} {
		synctest.Test(t, func(t *testing.T) {
			source := &linesSource{batches: 3, lines: 250}
			if written := printLines(t, source, &output{room: room}); source.settled > written || source.settled < written-100 {
				t.Errorf("%d records are written, and %d settled", written, source.settled)
			}
		})
	}
}

func TestLargeRecordsAreSettledAsTheyAreWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &linesSource{batches: 1, lines: 60, padding: 10 << 10}
		if written := printLines(t, source, &output{room: 500 << 10}); source.settled > written || source.settled < written-4 {
			t.Errorf("%d records are written, and %d settled", written, source.settled)
		}
	})
}
