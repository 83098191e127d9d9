package cli_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// pseudoTerminal returns a terminal, and what is shown on it.
func pseudoTerminal(t *testing.T) (terminal *os.File, shown func() string) {
	t.Helper()
	outside, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	testrun.Needs(t, "pseudo terminals", err == nil)
	if err := unix.IoctlSetPointerInt(int(outside.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(outside.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	var all bytes.Buffer
	done := make(chan struct{})
	go func() {
		defer close(done)
		io.Copy(&all, outside) // ends with an error when the terminal is closed
	}()
	return terminal, func() string {
		terminal.Close()
		<-done
		outside.Close()
		return all.String()
	}
}

// Records and names reach a terminal without what would steer it, and a pipe as they are.
func TestRecordsDoNotSteerTheTerminal(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	const text, seen = "\x1b]0;x\x07", `\x1b]0;x\x07`
	s.run("", "topic", "create", "t")
	s.run(text+"\n", "produce", "t")
	b := s.cluster.Addrs()[0]
	s.run("", "consume", "t", "--group", text)
	for _, args := range [][]string{
		{"consume", "t", "-b", b},
		{"group", "list", "-b", b},
		{"kafka-console-consumer", "--bootstrap-server", b, "--topic", "t", "--from-beginning", "--max-messages", "1"},
		{"kafka-consumer-groups", "--bootstrap-server", b, "--list"},
	} {
		terminal, shown := pseudoTerminal(t)
		code := cli.Main(append([]string{"millrace"}, args...), strings.NewReader(""), terminal, terminal)
		if out := shown(); code != 0 || !strings.Contains(out, seen) || strings.Contains(out, "\x1b") {
			t.Errorf("%v: code %d, the terminal got %q", args, code, out)
		}
		var pipe bytes.Buffer
		if code := cli.Main(append([]string{"millrace"}, args...), strings.NewReader(""), &pipe, io.Discard); code != 0 || !strings.Contains(pipe.String(), text) {
			t.Errorf("%v: code %d, the pipe got %q", args, code, pipe.String())
		}
	}
}
