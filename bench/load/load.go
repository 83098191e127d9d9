// Package load measures a broker that speaks Kafka's protocol: throughput, latency, and the processor time that the
// broker and the client take for it.
package load

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

// Main runs the load that the arguments describe and prints its figures. The exit code is 2 for a wrong command line, 1
// when the load could not run or a request failed.
func Main(args []string, stdout, stderr io.Writer) int {
	o, err := parse(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintln(stderr, "load:", err)
		return 2
	}
	if o.rate > 0 { // a paced client sleeps in a system call, which must not keep the responses from being read
		runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), o.clients+1))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	figures, err := run(ctx, o)
	if err != nil {
		fmt.Fprintln(stderr, "load:", err)
		return 1
	}
	if o.json {
		json.NewEncoder(stdout).Encode(figures)
	} else {
		fmt.Fprint(stdout, figures)
	}
	if figures.Errors > 0 {
		fmt.Fprintf(stderr, "load: %d errors; the first: %s\n", figures.Errors, figures.FirstError)
		return 1
	}
	return 0
}

// prepare creates the topic or the file of a load, and returns the function that runs it.
func prepare(ctx context.Context, o options, m *meter) (func(context.Context) error, error) {
	if o.bare() {
		l, err := newBareLog(o)
		return func(ctx context.Context) error { return l.run(ctx, m) }, err
	}
	t, err := findTopic(ctx, o)
	return map[string]func(context.Context) error{
		"produce": func(ctx context.Context) error { return produce(ctx, o, t, m) },
		"consume": func(ctx context.Context) error { return consume(ctx, o, t, m) },
		"e2e":     func(ctx context.Context) error { return endToEnd(ctx, o, m) },
	}[o.mode], err
}

// drainTimeout is how long the requests that are in flight at the end of a load may take.
const drainTimeout = 30 * time.Second

// run starts the clients and measures between the warm-up and the end.
func run(ctx context.Context, o options) (Figures, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o.values = makeValues(o.recordSize)
	m := newMeter(o.duration, o.interval)
	work, err := prepare(ctx, o, m)
	if err != nil {
		return Figures{}, err
	}
	ended := make(chan error, 1)
	start := func() { ended <- work(ctx) }

	warms := o.warmup > 0 && o.mode != "consume" // what is read once is measured from its first byte
	if warms {
		go start()
		select {
		case <-time.After(o.warmup):
		case err := <-ended:
			return Figures{}, err
		}
	}
	before, err := o.usage()
	if err != nil {
		return Figures{}, err
	}
	m.begin()
	if !warms {
		go start()
	}
	over := time.After(o.duration)
	var fileCalls float64
	if o.fileCalls {
		if fileCalls, err = countFileCalls(o.brokerPids, o.duration); err != nil {
			return Figures{}, err
		}
	}
	select {
	case <-over:
	case err = <-ended:
		ended <- err
	}
	if o.mode == "produce" { // the requests in flight count, or a stall at the end would be missing from the latencies
		cancel()
		err := <-ended
		ended <- err
	}
	m.end()
	after, usageErr := o.usage()
	cancel()
	if err := errors.Join(<-ended, usageErr); err != nil {
		return Figures{}, err
	}
	f := m.figures(before, after)
	if batches := m.batches.Load(); batches > 0 {
		f.FileCalls = fileCalls * f.Seconds / float64(batches)
	}
	return f, nil
}
