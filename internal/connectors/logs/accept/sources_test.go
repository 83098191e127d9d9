package accept_test

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connectors/logs/beats"
	"github.com/millrace-io/millrace/internal/connectors/logs/listen"
	"github.com/millrace-io/millrace/internal/connectors/logs/syslog"
	"github.com/millrace-io/millrace/internal/system/work"
)

// watched is a budget that reports when so much is lent.
type watched struct {
	lent    atomic.Int64
	least   int64
	reached func()
}

func watch(least int64) (*work.Pool, <-chan struct{}) {
	reached := make(chan struct{})
	return work.NewPool(1<<30, &watched{least: least, reached: sync.OnceFunc(func() { close(reached) })}), reached
}

func (w *watched) Release(n int64) { w.lent.Add(-n) }
func (w *watched) TryAcquire(n int64) bool {
	if w.lent.Add(n) >= w.least {
		w.reached()
	}
	return true
}

func TestEachSourceChargesItsConnectionsAndUnfinishedEvents(t *testing.T) {
	const size = 200_000
	long, number := strings.Repeat("a", size), func(n int) string { return string(binary.BigEndian.AppendUint32(nil, uint32(n))) }
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	io.WriteString(w, "2J"+number(1)+number(2*size)+long)
	w.Flush()
	const overSyslog = "syslog.listener=TCP syslog.host=127.0.0.1 syslog.max.message.bytes=1000000 syslog.port="
	for name, c := range map[string]struct {
		source         connect.Source
		settings, sent string
	}{
		"beats":  {beats.Source, "port=", "2W" + number(1) + "2C" + number(size) + packed.String()},
		"a line": {listen.Source, "protocol=tcp port=", long},
		"joined lines": {listen.Source, "protocol=tcp multiline.pattern=^a multiline.what=previous multiline.timeout.ms=3600000 port=",
			strings.Repeat(long[:999]+"\n", size/1000)},
		"http": {listen.Source, "protocol=http port=",
			fmt.Sprintf("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", 2*size, long)},
		"syslog":         {syslog.Source, overSyslog, long},
		"counted syslog": {syslog.Source, overSyslog, "999999 <13>" + long},
	} {
		t.Run(name, func(t *testing.T) {
			pools := work.Process()
			var charged, countedConn <-chan struct{}
			pools.Senders, charged = watch(size)
			pools.Connections, countedConn = watch(1)
			t.Cleanup(work.SetProcess(pools))
			address, settings := connecttest.FreeAddress(t, "tcp"), map[string]string{"topic": "logs"}
			_, port, _ := net.SplitHostPort(address)
			for setting := range strings.FieldsSeq(c.settings + port) {
				key, value, _ := strings.Cut(setting, "=")
				settings[key] = value
			}
			connecttest.NewSource(t, c.source, settings).Poll(0)
			conn, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			io.WriteString(conn, c.sent)
			for _, event := range []<-chan struct{}{countedConn, charged} {
				select {
				case <-event:
				case <-time.After(connecttest.Patience):
					t.Fatalf("%d connections and %d bytes are charged", pools.Connections.Used(), pools.Senders.Used())
				}
			}
		})
	}
}
