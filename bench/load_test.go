package main

import (
	"bytes"
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/millrace-io/millrace/bench/load"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Every kind of load runs without an error, and reads what was written.
func TestLoadsRun(t *testing.T) {
	addr := startNodes(t, 1).addr
	t.Chdir(t.TempDir())
	for _, flags := range []string{
		"-mode produce -raw -topic a -partitions 2 -clients 2 -batch-bytes 5000 -compression lz4",
		"-mode produce -raw -topic a -rate 100 -batch-bytes 1",
		"-mode produce -raw -topic a -acks 0 -rate 10000",
		"-mode consume -raw -topic a -clients 2 -fetch-bytes 3000000",
		"-mode produce -topic b -partitions 2 -rate 2000",
		"-mode consume -topic b",
		"-mode consume -raw -topic b -repeat",
		"-mode consume -raw -topic b -rate 100000",
		"-mode produce -topic b -rate 2000 -transaction 20ms",
		"-mode e2e -topic c",
		"-mode e2e -topic c -fetch-min-bytes 10000",
		"-mode produce -topic b -synchronous",
		"-mode produce -topic b -rate 2000 -linger 5ms -buffer-bytes 100000",
		"-mode append -rate 2000 -dir .",
		"-mode overwrite -dir .",
	} {
		t.Run(flags, func(t *testing.T) {
			runLoad(t, flags, "-brokers", addr)
		})
	}
}

func TestAFollowerReadsOnlyNewRecords(t *testing.T) {
	c := startNodes(t, 1)
	runLoad(t, "-raw -topic a -rate 1000 -batch-bytes 1", c.flags()...)
	if f := c.mustGenerate(t, "-mode consume -raw -follow -topic a", time.Second); f.RecordsPS > 0 || f.Seconds < 1 {
		t.Errorf("a follower of an idle topic has read %.0f records a second for %.1f s", f.RecordsPS, f.Seconds)
	}
	var producer errgroup.Group
	producer.Go(func() error {
		_, err := c.generate(t, "-raw -topic a -rate 1000 -batch-bytes 1", 3*time.Second)
		return err
	})
	runLoad(t, "-mode consume -raw -follow -topic a", c.flags()...)
	check(t, producer.Wait())
}

func startNodes(t *testing.T, n int) cluster {
	return system{name: "millrace", program: millraceNode, dirs: dataDirs(t.TempDir(), n)}.start(t)
}

// The broker would acknowledge a repeated sequence number without storing the batch, and the load would count it all the same.
func TestRawProducerCountsWhatIsStored(t *testing.T) {
	c := startNodes(t, 1)
	f := c.mustGenerate(t, "-raw -idempotent -topic a -partitions 5 -batches 3 -clients 2 -batch-bytes 3000 -rate 5000", time.Second)
	client, err := c.client()
	check(t, err)
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "a")
	check(t, err)
	var stored int64
	ends.Each(func(end kadm.ListedOffset) { stored += end.Offset })
	if counted := int64(math.Round(f.RecordsPS * f.Seconds)); counted != stored {
		t.Errorf("the load counted %d records, and the broker stored %d", counted, stored)
	}
}

// runLoad runs a load for a moment and returns its figures. A busy machine may complete no request in that time, so a measurement
// that is empty and has no error is repeated for twice as long.
func runLoad(t *testing.T, flags string, more ...string) (f load.Figures) {
	t.Helper()
	for duration := 200 * time.Millisecond; duration < time.Minute; duration *= 2 {
		args := append(append(strings.Fields(flags), more...), "-warmup", "50ms", "-duration", duration.String(), "-json")
		cmd := self(t, append([]string{"load"}, args...)...)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err == nil {
			err = json.Unmarshal(out, &f)
		}
		if err != nil {
			t.Fatalf("%v: %s\n%s", err, out, &stderr)
		}
		if f.MBps > 0 && f.RecordsPS > 0 {
			return f
		}
	}
	testrun.TimedOut(t, "load %s measures no records: %+v", flags, f)
	return f
}

// TestLoadsRunOverTLS also holds that no load falls back to plaintext: the listener speaks none.
func TestLoadsRunOverTLS(t *testing.T) {
	c := startNodes(t, 1).overTLS()
	for _, flags := range []string{
		"-mode produce -raw -topic a",
		"-mode consume -raw -topic a -repeat",
		"-mode produce -topic b -rate 2000 -idempotent",
		"-mode consume -topic b",
	} {
		f := runLoad(t, flags, c.flags()...)
		if f.RSS <= 0 || f.CPU <= 0 {
			t.Errorf("%s: %+v", flags, f)
		}
	}
}

// The usage of several brokers is added up.
func TestSeveralBrokers(t *testing.T) {
	c := startNodes(t, 2)
	f := runLoad(t, "-mode produce -raw -topic a -batch-bytes 1 -rate 100", c.flags()...)
	if both := float64(resident(t, c.nodes[0].Pid())+resident(t, c.nodes[1].Pid())) / 1e6; f.RSS < 0.7*both {
		t.Errorf("%.1f MB, and both have %.1f MB", f.RSS, both)
	}
}

func TestWrongFlags(t *testing.T) {
	for _, flags := range []string{"-mode both", "-acks 2", "-compression bz2", "-record-size 4", "-raw -mode e2e", "-transaction 1s -acks 1",
		"-idempotent -inflight 2", "-batches 2", "-repeat", "-file-calls", "-mode append", "-dir .", "-raw -synchronous", "-follow",
		"-interval 1h", "-raw -fetch-min-bytes 2", "more"} {
		cmd := self(t, append([]string{"load"}, strings.Fields(flags)...)...)
		cmd.Run()
		if code := cmd.ProcessState.ExitCode(); code != 2 {
			t.Errorf("load %s: exit code %d, want 2", flags, code)
		}
	}
}
