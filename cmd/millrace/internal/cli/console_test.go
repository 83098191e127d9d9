package cli_test

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// running runs one of Kafka's tools in the background, until its context ends or it does.
func (s *shell) running(ctx context.Context, stdin io.Reader, command string) (out *lockedBuffer, ended chan int) {
	s.t.Helper()
	words := strings.Fields(strings.ReplaceAll(command, "{b}", s.cluster.Addrs()[0]))
	out, ended = &lockedBuffer{wrote: make(chan struct{}, 1)}, make(chan int, 1)
	for _, tool := range kafkatools.All() {
		if tool.Name == words[0] {
			go func() { ended <- tool.Run(ctx, words[1:], stdin, out, out) }()
			return out, ended
		}
	}
	s.t.Fatalf("there is no %s", words[0])
	return nil, nil
}

// awaitEnd returns the exit code of a tool.
func awaitEnd(t *testing.T, ended <-chan int) int {
	t.Helper()
	select {
	case code := <-ended:
		return code
	case <-time.After(time.Minute):
		testrun.TimedOut(t, "it does not end")
		return 0
	}
}

// Ctrl-C ends a producer that waits for a line; what it has read before it still sends.
func TestConsoleProducerEndsWhileItWaits(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	in, typing := io.Pipe()
	defer typing.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out, ended := s.running(ctx, in, "kafka-console-producer --bootstrap-server {b} --topic t --timeout 60000")
	io.WriteString(typing, "one\ntwo\n")
	io.WriteString(typing, "thr") // returns when what came before is read
	interrupt()
	if code := awaitEnd(t, ended); code != 130 || strings.Contains(out.String(), "Error") {
		t.Errorf("it ended with %d: %s", code, out)
	}
	s.is(s.run("", "consume", "t"), "one\ntwo\n")
}

// Lines may end as on Windows, and cost no more memory for it.
func TestConsoleProducerReadsLinesOfEveryKind(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.follow(transcript{{"kafka-console-producer --bootstrap-server {b} --topic t", "a\r\nb\rc\n\r\n\r\rd\n\ne", "", ""}})
	s.is(s.run("", "consume", "t", "-F", "%v,"), "a,b,c,,,,d,,e,")

	const lines = 20_000
	s.cluster.CreateTopic("many", 1)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s.follow(transcript{{"kafka-console-producer --bootstrap-server {b} --topic many", strings.Repeat("x\r\n", lines), "", ""}})
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / lines; each > 8<<10 {
		t.Errorf("a line takes %d bytes", each)
	}
	s.is(s.run("", "kafka-get-offsets", "--topic", "many"), fmt.Sprintf("many:0:%d\n", lines))
}
