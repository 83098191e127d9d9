package cluster

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/canary"
	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// testDisplay shows the events and the progress of `cluster test`.
type testDisplay struct {
	mu   sync.Mutex
	w    io.Writer
	line *command.ProgressLine
}

func newTestDisplay(w io.Writer) *testDisplay {
	return &testDisplay{w: w, line: command.NewProgress(w)}
}

func (d *testDisplay) notify(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.line.End()
	fmt.Fprintln(d.w, time.Now().Format(amount.TimeOnly), text)
}

func (d *testDisplay) progress(p canary.Progress) {
	text := fmt.Sprintf("%s, produce p99 %.0f ms", throughput(p), p.Operations[0].P99Ms)
	if len(p.Violations) > 0 {
		text = "Wrong data. " + text
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.line.Line(text)
}

func throughput(p canary.Progress) string {
	records := command.Plural(p.Records.Verified, "record")
	return fmt.Sprintf("Verified %s (%.0f/s, %s/s)", records, p.RecordsPerSecond, command.Size(int64(p.BytesPerSecond)))
}

func (t *tester) print(w io.Writer, r canary.Result) {
	if r.Seconds > 0 {
		printOperations(w, r.Operations)
		fmt.Fprintf(w, "\n%s in %.0f s. Another %s were aborted, and %s failed.\n",
			throughput(r.Progress), r.Seconds, command.Grouped(r.Records.Aborted), command.Grouped(r.Records.Failed))
	}
	for _, v := range r.Examples {
		fmt.Fprintf(w, "  %s: %s\n", v.Kind, v.Text)
	}
	if len(r.Kept) > 0 {
		remove := t.connection.Suggest(append([]string{"topic", "delete"}, r.Kept...)...)
		fmt.Fprintf(w, "The topics remain, and keep records for %v. To delete them:\n  %s\n", t.config.Retention, remove)
	}
	if r.Reason != "" {
		fmt.Fprintf(w, "Incomplete: %s\n", r.Reason)
	}
	switch r.Outcome {
	case canary.Passed:
		fmt.Fprintln(w, "Passed: no acknowledged record was lost, duplicated, reordered or changed.")
	case canary.WrongData:
		var counts []string
		for _, kind := range check.Kinds {
			if n := r.Violations[kind]; n > 0 {
				counts = append(counts, fmt.Sprintf("%s (%s)", kind, command.Plural(n, "case")))
			}
		}
		fmt.Fprintf(w, "Wrong data: %s.\n", strings.Join(counts, ", "))
	}
}

func printOperations(w io.Writer, operations []canary.Summary) {
	table := command.NewTable("OPERATION", ">COUNT", ">ERRORS", ">P50", ">P99", ">P99.9", ">MAX", ">OUTAGES", ">LONGEST")
	for _, o := range operations {
		table.Add(string(o.Operation), command.Grouped(o.Count), o.Errors, latency(o.P50Ms), latency(o.P99Ms), latency(o.P999Ms),
			latency(o.MaxMs), o.Outages, latency(o.LongestOutageSeconds*1000))
	}
	table.Print(w)
}

func latency(ms float64) string {
	switch {
	case ms == 0:
		return "-"
	case ms < 10:
		return fmt.Sprintf("%.1f ms", ms)
	case ms < 1000:
		return fmt.Sprintf("%.0f ms", ms)
	}
	return fmt.Sprintf("%.1f s", ms/1000)
}
