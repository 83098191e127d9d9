package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/bench/load"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// asProgram tells the test binary to be the program of main.go, or one of those below, in a process of its own.
const asProgram = "BENCH_PROGRAM"

// self runs the test binary as a program.
func self(t testing.TB, args ...string) *exec.Cmd {
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), asProgram+"=yes")
	return cmd
}

func TestMain(m *testing.M) {
	switch {
	case os.Getenv(asProgram) == "":
		os.Exit(m.Run())
	case os.Args[1] == "crowd":
		beIdle(os.Args[2])
	case os.Args[1] == fsyncLimit:
		serveLimit(os.Args[2], os.Args[3])
	case os.Args[1] == "streams":
		runStreams(os.Args[2:])
	default:
		main()
	}
}

// number reads a number from the environment.
func number(b *testing.B, variable string, otherwise int) int {
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		b.Fatalf("%s is %q; it takes a number from 1 on", variable, text)
	}
	return n
}

// pattern reads a regular expression from the environment.
func pattern(b *testing.B, variable, otherwise string) *regexp.Regexp {
	re, err := regexp.Compile(cmp.Or(os.Getenv(variable), otherwise))
	if err != nil {
		b.Fatalf("%s: %v", variable, err)
	}
	return re
}

// generate runs the load generator in a process of its own.
func (c cluster) generate(t testing.TB, flags string, d time.Duration) (f load.Figures, err error) {
	args := slices.Concat([]string{"load", "-json", "-warmup", "0s", "-record-size", fmt.Sprint(recordBytes), "-duration", d.String()},
		c.flags(), strings.Fields(flags))
	command := pinned(c.clientCore, self(t, args...).Args)
	out, errOut, err := process.Run(d+2*time.Minute, "env", append([]string{asProgram + "=yes"}, command...)...)
	if err == nil {
		err = json.Unmarshal([]byte(out), &f)
	}
	if err != nil {
		return f, fmt.Errorf("%s: %w\n%s%s", strings.Join(args, " "), err, out, errOut)
	}
	return f, nil
}

func (c cluster) mustGenerate(t testing.TB, flags string, d time.Duration) load.Figures {
	f, err := c.generate(t, flags, d)
	check(t, err)
	return f
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually polls a condition for up to two minutes.
func eventually(b *testing.B, what string, done func() bool) {
	b.Helper()
	testrun.Await(b, 2*time.Minute, what, done)
}
