package scan

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Budget is what a scan may cost. A zero field sets no limit.
type Budget struct {
	Time    time.Duration
	Bytes   int64 // that the brokers send
	Records int64 // that are read
	Memory  int64 // for what the reader keeps of them
}

// Exhausted is the error of a budget that ran out.
type Exhausted = work.Exhausted

// Meter counts what scans spend of one budget. The zero value has no limits.
type Meter struct {
	Budget
	Read, Fetched, Kept int64 // records, bytes from brokers, bytes of memory

	// Reserve, unless nil, is called with all bytes that the reader is about to keep. It refuses them by returning an *Exhausted.
	Reserve func(bytes int64) error

	until time.Time
}

// Start returns a meter whose time runs from now on.
func (b Budget) Start() *Meter {
	m := &Meter{Budget: b}
	if b.Time > 0 {
		m.until = time.Now().Add(b.Time)
	}
	return m
}

// Check returns an *Exhausted if the time, the bytes or the records are used up.
func (m *Meter) Check() error {
	switch {
	case m.Records > 0 && m.Read >= m.Records:
		return &Exhausted{What: "records", Limit: fmt.Sprint(m.Records)}
	case m.Bytes > 0 && m.Fetched >= m.Bytes:
		return &Exhausted{What: "bytes", Limit: amount.Bytes(m.Bytes)}
	}
	return m.Late()
}

// Late returns an *Exhausted if the time is used up.
func (m *Meter) Late() error {
	if !m.until.IsZero() && !time.Now().Before(m.until) {
		return &Exhausted{What: "time", Limit: m.Time.String()}
	}
	return nil
}

// Within returns a context that ends with the time of the budget.
func (m *Meter) Within(ctx context.Context) (context.Context, context.CancelFunc) {
	if sooner, has := ctx.Deadline(); m.until.IsZero() || has && !sooner.After(m.until) {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, m.until)
}

// Keep takes n bytes of memory from the budget, or returns an *Exhausted. A negative n gives memory back. Each byte counts twice, since the
// garbage collector lets the heap grow to twice of what is in use.
func (m *Meter) Keep(n int) error {
	if n > 0 && m.Memory > 0 && m.Kept+2*int64(n) > m.Memory {
		return &Exhausted{What: "memory", Limit: amount.Bytes(m.Memory)}
	}
	if n > 0 && m.Reserve != nil {
		if err := m.Reserve(m.Kept/2 + int64(n)); err != nil {
			return err
		}
	}
	m.Kept += 2 * int64(n)
	return nil
}
