package mywire

import (
	"bufio"
	"errors"
	"io"
	"net"
)

const (
	// Large is the size of a message from which its memory is reserved.
	Large = 1 << 20

	headerSize           = 4
	compressedHeaderSize = 7 // the length before compression follows
	packetSizeMax        = 1<<24 - 1
	bufferSize           = 16 << 10
)

// The first byte of an answer.
const (
	statusOK    = 0x00
	statusEOF   = 0xfe
	statusError = 0xff
)

var errMalformed = errors.New("the server's answer is not in MySQL's protocol; check the host and the port")

// wire is the net.Conn that the driver uses. It follows the packet boundaries, so that memory can be reserved before the driver reads a message.
type wire struct {
	net.Conn               // the socket
	tunnel   io.ReadWriter // the socket, or TLS on it
	in       *bufio.Reader // reads tunnel
	login    *login        // nil once the driver has logged in
	reserve  func(size int) error

	compressed bool
	left       int   // the unread bytes of the current packet
	earlier    int   // the bytes in earlier packets of the message, if another packet follows
	failed     error // the actual cause, since the driver reports each failure as an invalid connection
}

func packetSize(header []byte) int { return int(header[0]) | int(header[1])<<8 | int(header[2])<<16 }

func packet(sequence byte, body []byte) []byte {
	n := len(body)
	return append([]byte{byte(n), byte(n >> 8), byte(n >> 16), sequence}, body...)
}

// use sends all further bytes through tunnel. It drops buffered bytes, so that none from before a TLS handshake count as protected.
func (w *wire) use(tunnel io.ReadWriter) {
	w.tunnel, w.in = tunnel, bufio.NewReaderSize(tunnel, bufferSize)
}

// Read never returns bytes of two packets. So a row is reserved only once the driver has returned all rows before it.
func (w *wire) Read(p []byte) (n int, err error) {
	if w.login != nil {
		n, w.failed = w.login.read(p)
		return n, w.failed
	}
	if w.left == 0 {
		w.failed = w.beginPacket()
		if w.failed != nil {
			return 0, w.failed
		}
	}
	n, err = w.in.Read(p[:min(len(p), w.left)])
	w.left = w.left - n
	w.failed = unexpected(err)
	return n, w.failed
}

func (w *wire) beginPacket() error {
	header, err := w.in.Peek(headerSize)
	if err != nil {
		return unexpected(err)
	}
	size := packetSize(header)
	total := w.earlier + size
	if total >= Large && w.reserve != nil {
		if err := w.reserve(total); err != nil {
			return err
		}
	}
	w.left = headerSize + size
	w.earlier = 0
	if w.compressed {
		w.left = compressedHeaderSize + size
	}
	if size == packetSizeMax {
		w.earlier = total
	}
	return nil
}

func (w *wire) Write(p []byte) (int, error) {
	if w.login == nil {
		return w.tunnel.Write(p)
	}
	w.failed = w.login.write(p[3], p[headerSize:])
	if w.failed != nil {
		return 0, w.failed
	}
	return len(p), nil
}

// unexpected keeps a closed connection from looking like the end of a result.
func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
