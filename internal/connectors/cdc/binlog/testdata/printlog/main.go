// Printlog reads a server's binary log, and prints it as JSON. It serves conformance/capture/binlog, which cannot import the reader.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"io"
	"log"
	"os"
	"runtime"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

var (
	url     = flag.String("url", "", "the server")
	file    = flag.String("file", "", "the file to start in; without one, -after applies")
	offset  = flag.Int64("offset", 4, "the offset to start at")
	after   = flag.String("after", "", "the GTIDs to skip")
	ignored = flag.String("ignore", "", "a table that is not captured")
	idle    = flag.Bool("idle", false, "read as a replica, up to the third heartbeat in a row")
	count   = flag.Bool("count", false, "print no events")
)

type event struct {
	*binlog.Event
	Kind, GTID, Previous string
}

type result struct {
	Events         []json.RawMessage
	Rows, Reserved int
	Allocated      uint64
	Error          string
}

func main() {
	flag.Parse()
	var out result
	if err := out.read(); err != nil && err != io.EOF {
		out.Error = err.Error()
	}
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	out.Allocated = stats.TotalAlloc
	if err := json.NewEncoder(os.Stdout).Encode(out); err != nil {
		log.Fatal(err)
	}
}

func (out *result) open(ctx context.Context) (*binlog.Reader, error) {
	o := binlog.Options{ServerID: 1 << 31, From: binlog.Position{File: *file, Offset: *offset}, ToEnd: !*idle, Queries: !*count}
	o.Captures = func(_, table string) bool { return table != *ignored }
	o.Reserve = func(bytes int) error {
		out.Reserved = max(out.Reserved, bytes)
		return nil
	}
	if *idle {
		o.Heartbeat = 10 * time.Millisecond
	}
	if *file == "" {
		set, err := binlog.ParseGTIDSet(*after)
		if err != nil {
			return nil, err
		}
		o.After = &set
	}
	address, err := mywire.Parse(*url)
	if err != nil {
		return nil, err
	}
	conn, err := address.Dial(ctx, address.Hosts[0], mywire.Options{Program: "printlog"})
	if err != nil {
		return nil, err
	}
	return binlog.Dump(ctx, conn, o)
}

func (out *result) read() error {
	r, err := out.open(context.Background())
	if err != nil {
		return err
	}
	defer r.Close()
	for heartbeats := 0; heartbeats < 3 || !*idle; {
		if !r.Wait(time.Millisecond) {
			continue
		}
		e, err := r.Next()
		if err != nil {
			return err
		}
		heartbeats++
		if e.Kind != binlog.Heartbeat {
			heartbeats = 0
		}
		if e.Before != nil || e.After != nil {
			out.Rows++
		}
		if !*count {
			text, err := json.Marshal(event{e, e.Kind.String(), e.GTID.String(), e.Previous.String()})
			if err != nil {
				return err
			}
			out.Events = append(out.Events, text)
		}
	}
	return nil
}
