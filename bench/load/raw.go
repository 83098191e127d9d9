package load

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// connection sends whole frames and reads responses, in order, into one buffer.
type connection struct {
	net.Conn
	in     *bufio.Reader
	buffer []byte
}

// connect dials; the connection ends drainTimeout after the context.
func (o options) connect(ctx context.Context, addr string) (*connection, error) {
	dial := (&net.Dialer{}).DialContext
	if o.tls != nil {
		dial = (&tls.Dialer{Config: o.tls}).DialContext
	}
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now().Add(drainTimeout)) })
	return &connection{Conn: conn, in: bufio.NewReaderSize(conn, 4<<10)}, nil
}

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("load"))

func frameOf(r kmsg.Request) []byte { return formatter.AppendRequest(nil, r, 0) }

// read decodes the next response. It refers to the buffer of the connection until the next read.
func (c *connection) read(r kmsg.Response) error {
	n, err := c.readSize()
	if err != nil {
		return err
	}
	c.buffer = slices.Grow(c.buffer[:0], n)[:n]
	if _, err := io.ReadFull(c.in, c.buffer); err != nil {
		return err
	}
	header := 4 // the correlation id
	if r.IsFlexible() {
		header++ // no tags
	}
	if n < header {
		return io.ErrUnexpectedEOF
	}
	return r.ReadFrom(c.buffer[header:])
}

func (c *connection) readSize() (int, error) {
	var size [4]byte
	_, err := io.ReadFull(c.in, size[:])
	return int(binary.BigEndian.Uint32(size[:])), err
}

// discard skips n bytes. Without TLS, the kernel drops them without copying.
func (c *connection) discard(n int) error {
	tcp, plaintext := c.Conn.(*net.TCPConn)
	if !plaintext || n <= c.in.Buffered() {
		_, err := c.in.Discard(n)
		return err
	}
	n -= c.in.Buffered()
	c.in.Reset(c.Conn)
	socket, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	c.buffer = slices.Grow(c.buffer[:0], n)
	waitErr := socket.Read(func(fd uintptr) (done bool) {
		for n > 0 {
			var dropped int
			dropped, _, err = syscall.Recvfrom(int(fd), c.buffer[:n], syscall.MSG_TRUNC)
			if err == nil && dropped == 0 {
				err = io.ErrUnexpectedEOF
			}
			if err != nil {
				return err != syscall.EAGAIN
			}
			n -= dropped
		}
		return true
	})
	return cmp.Or(waitErr, err)
}

// ending returns nil for an error of a connection that ends with its context.
func ending(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}
