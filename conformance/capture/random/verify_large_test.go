package random

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestVerifyLargeTables plants ten differences in a million rows and in ten million, and compares the memory that finding them takes.
func TestVerifyLargeTables(t *testing.T) {
	testrun.NeedsLong(t)
	smaller := setting(t, "ROWS", 1_000_000)
	var peaks []peakMemory
	for _, rows := range []int{smaller, 10 * smaller} {
		t.Run(fmt.Sprint(rows), func(t *testing.T) {
			newSite(t).run(t, "PostgreSQL", pipelineKind{from: postgreSQL, to: postgreSQL}, 1, func(p *pipeline) {
				peaks = append(peaks, p.verifyLarge(rows))
			})
		})
	}
	t.Logf("peak resident bytes: %+v", peaks)
	if len(peaks) == 2 && (peaks[1].worker > peaks[0].worker*12/10 || peaks[1].command > peaks[0].command*12/10) {
		t.Error("ten times the rows take more than 1.2 times the memory")
	}
}

type peakMemory struct{ worker, command int }

func (p *pipeline) verifyLarge(rows int) (peak peakMemory) {
	p.fill(p.source, "a", rows)
	p.fill(p.sink, p.copyOf("a"), rows)
	p.start("a", "snapshot.mode=no_data")
	var want, got []string
	plant := func(kind rowdiff.Kind, sql string, keys ...int) {
		for _, key := range keys {
			p.execOn(p.sink, sql, p.copyOf("a"), key)
			want = append(want, fmt.Sprint(kind, rowdiff.Key{fmt.Sprint(key)}))
		}
	}
	plant(rowdiff.Missing, "DELETE FROM %s WHERE id = %d", 1, rows/2, rows)
	plant(rowdiff.Different, "UPDATE %s SET v = nullif(-id, -2) WHERE id = %d", 2, 2000, 2001, rows-1) // a chunk ends at 2000
	plant(rowdiff.Extra, "INSERT INTO %s VALUES (%d, 0)", -5, 0, 3*rows)

	defer p.keepWriting(func(int) string {
		key := p.random.IntN(rows/100)*100 + 7 // never a planted one
		return fmt.Sprintf(`UPDATE a SET v = v + 1 WHERE id IN (7, %d); DELETE FROM a WHERE id = %[1]d + 1;
			INSERT INTO a VALUES (%[1]d + %d, 0) ON CONFLICT DO NOTHING`, key, rows)
	})()
	verify := process.Start(p.t, "verify", exec.Command(p.binary, "capture", "verify", "--rate", "0", "-o", "json", "--url", p.worker.url))
	for ; !verify.Exited(); time.Sleep(time.Second) {
		peak.command = max(peak.command, memoryOf(verify, "VmHWM"))
	}
	peak.worker = p.worker.memory("VmHWM")

	var result rowdiff.Result
	err := json.Unmarshal([]byte(jsonLine.FindString(verify.Output())), &result)
	for _, d := range result.Differences {
		got = append(got, fmt.Sprint(d.Kind, d.Key))
	}
	slices.Sort(got)
	slices.Sort(want)
	if err != nil || !slices.Equal(got, want) {
		fail(equal, "verify has found %v, want %v (%v):\n%s", got, want, err, verify.Output())
	}
	return peak
}

var jsonLine = regexp.MustCompile(`(?m)^\{.*`)

// fill creates a table in steps that each end within the time limit of a statement.
func (p *pipeline) fill(db session, table string, rows int) {
	const step = 500_000
	p.execOn(db, "CREATE TABLE %s (id int PRIMARY KEY, v int)", table)
	for done := 0; done < rows; done += step {
		p.execOn(db, "INSERT INTO %s SELECT i, i FROM generate_series(%d, %d) i", table, done+1, min(done+step, rows))
	}
}

// keepWriting runs statements on the source until stop is called, which may happen more than once.
func (p *pipeline) keepWriting(statement func(i int) string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	writer, ended := p.source.connect(), make(chan error, 1)
	go func() {
		defer close(ended)
		defer writer.close()
		var err error
		for i := 0; ctx.Err() == nil && err == nil; i++ {
			_, err = writer.run(statement(i))
			time.Sleep(100 * time.Millisecond)
		}
		ended <- err
	}()
	return func() {
		cancel()
		check(<-ended)
	}
}
