package accept

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// skipHost counts the records that its task skips.
type skipHost struct {
	connect.SourceHost
	ctx     context.Context
	running sync.WaitGroup
	skipped int
}

func (h *skipHost) Go(_ string, f func(context.Context) error) { h.running.Go(func() { f(h.ctx) }) }
func (h *skipHost) Event(string, ...any)                       {}
func (h *skipHost) Skipped(records int, _ string)              { h.skipped += records }

func TestADroppedDatagramCountsAsSkipped(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	host := &skipHost{ctx: ctx}
	task := connect.NewSourceContext(slog.New(slog.DiscardHandler), "udp", 0, host)
	socket, err := Endpoint{Address: "127.0.0.1:0"}.Datagrams(ctx, task, func([]byte, netip.Addr) bool { stop(); return false })
	if err != nil {
		t.Fatal(err)
	}
	conn := socket.(closer).socket.(*net.UDPConn)
	if _, err := conn.WriteTo([]byte("line"), conn.LocalAddr()); err != nil {
		t.Fatal(err)
	}
	if host.running.Wait(); host.skipped != 1 {
		t.Errorf("the status has %d skipped records", host.skipped)
	}
}

// sumHost keeps the counts of its task's events.
type sumHost struct {
	connect.SourceHost
	sums []int64
}

func (h *sumHost) Event(_ string, args ...any) { h.sums = append(h.sums, args[1].(int64)) }

func TestTheSumOfLossesIsReportedAfterABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := &sumHost{}
		task := connect.NewSourceContext(slog.New(slog.DiscardHandler), "udp", 0, host)
		var lost losses
		burst := func() {
			for range 100 {
				lost.add(task, "dropping", "lost")
			}
		}
		burst()
		time.Sleep(3 * reportInterval)
		burst()
		lost.close()
		if want := []int64{1, 100, 101, 200}; !slices.Equal(host.sums, want) {
			t.Errorf("the reports have the sums %v; want %v", host.sums, want)
		}
	})
}
