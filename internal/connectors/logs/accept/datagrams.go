package accept

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"

	"github.com/millrace-io/millrace/connect"
)

// Datagrams calls read for each UDP datagram, from one goroutine of the task. The bytes are valid during the call. If read returns false,
// the datagram counts as lost. The result closes the socket.
func (e Endpoint) Datagrams(ctx context.Context, t *connect.SourceContext, read func(text []byte, from netip.Addr) bool) (io.Closer, error) {
	socket, err := (&net.ListenConfig{}).ListenPacket(ctx, "udp", e.Address)
	if err != nil {
		return nil, connect.Retry(err)
	}
	conn := socket.(*net.UDPConn)
	conn.SetReadBuffer(4 << 20) // as much as the system allows
	t.Go("receive datagrams", func(ctx context.Context) error {
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		var lost losses
		defer lost.close()
		for buffer := make([]byte, 64<<10); ; {
			n, from, err := conn.ReadFromUDPAddrPort(buffer)
			if errors.Is(err, net.ErrClosed) {
				return nil
			}
			if err != nil {
				return err
			}
			if !read(buffer[:n], from.Addr().Unmap()) {
				// Verdict: elsewhere: The file was rotated away, damaged or compressed, or the sender does not wait.
				t.Skipped(1, "which arrived by UDP faster than Kafka accepted them")
				// Verdict: elsewhere: The file was rotated away, damaged or compressed, or the sender does not wait.
				lost.add(t, "dropping UDP messages: they arrive faster than Kafka accepts them", "messages lost")
			}
		}
	})
	return closer{conn}, nil
}
