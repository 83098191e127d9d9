package mywire

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"io"
)

// Capabilities of client and server.
const (
	canCompress = 1<<5 | 1<<26 // zlib, zstd
	canTLS      = 1 << 11
)

// greeting is the server's first message.
//
//	10 │ version │ 0 │ connection id (4) │ scramble (8) │ 0 │ capabilities (2) │ ... │ default plugin │ 0
type greeting struct {
	version string
	id      uint32
	hasTLS  bool
}

func parseGreeting(body []byte) (greeting, error) {
	if len(body) > 0 && body[0] == statusError {
		return greeting{}, parseError(body[1:])
	}
	version, rest, _ := bytes.Cut(body, []byte{0})
	if len(version) == 0 || len(rest) < 15 {
		return greeting{}, errMalformed
	}
	return greeting{string(version[1:]), binary.LittleEndian.Uint32(rest), binary.LittleEndian.Uint16(rest[13:])&canTLS != 0}, nil
}

// parseError reads what follows statusError.
//
//	number (2) │ optional: # and state (5) │ text
func parseError(body []byte) error {
	if len(body) < 2 {
		return errMalformed
	}
	serverErr, text := &Error{Number: binary.LittleEndian.Uint16(body)}, body[2:]
	if len(text) >= 6 && text[0] == '#' {
		serverErr.SQLState, text = [5]byte(text[1:]), text[6:]
	}
	serverErr.Message = string(text)
	return serverErr
}

// login relays the packets of the driver's authentication exchange, and performs the TLS handshake before it sends the driver's first packet.
type login struct {
	wire     *wire
	tls      *tls.Config // nil: plain text
	password string

	shift   byte         // of sequence numbers: 1 after the request for TLS, which the driver does not count
	pending bytes.Reader // a packet for the driver
}

func (l *login) receive() (sequence byte, body []byte, err error) {
	var header [headerSize]byte
	if _, err := io.ReadFull(l.wire.in, header[:]); err != nil {
		return 0, nil, unexpected(err)
	}
	size := packetSize(header[:])
	if size > bufferSize {
		return 0, nil, errMalformed
	}
	body = make([]byte, size)
	_, err = io.ReadFull(l.wire.in, body)
	return header[3] - l.shift, body, unexpected(err)
}

// readGreeting reads the greeting ahead of the driver, whose settings depend on it.
func (l *login) readGreeting() (greeting, error) {
	sequence, body, err := l.receive()
	if err != nil {
		return greeting{}, err
	}
	// With another default, the server asks for sha256_password in a packet of its own, whose answer write can replace.
	l.pending.Reset(packet(sequence, bytes.Replace(body, []byte("\x00sha256_password"), []byte("\x00caching_sha2_password"), 1)))
	return parseGreeting(body)
}

func (l *login) read(p []byte) (int, error) {
	if l.pending.Len() == 0 {
		sequence, body, err := l.receive()
		if err != nil {
			return 0, err
		}
		l.pending.Reset(packet(sequence, body))
	}
	return l.pending.Read(p)
}

func (l *login) write(sequence byte, body []byte) error {
	const keyRequest = "\x01" // of sha256_password; inside TLS the server expects the password instead
	switch {
	case sequence == 1:
		capabilities := binary.LittleEndian.Uint32(body)
		l.wire.compressed = capabilities&canCompress != 0
		if l.tls != nil {
			body = append(binary.LittleEndian.AppendUint32(nil, capabilities|canTLS), body[4:]...)
			if err := l.startTLS(body); err != nil {
				return err
			}
		}
	case sequence > 1 && l.shift > 0 && string(body) == keyRequest:
		body = append([]byte(l.password), 0)
	}
	_, err := l.wire.tunnel.Write(packet(sequence+l.shift, body))
	return err
}

// startTLS sends the part of the driver's answer to the greeting that precedes the user's name.
func (l *login) startTLS(response []byte) error {
	const requestSize = 32
	if _, err := l.wire.Conn.Write(packet(1, response[:requestSize])); err != nil {
		return err
	}
	tunnel := tls.Client(l.wire.Conn, l.tls)
	l.wire.use(tunnel)
	l.shift = 1
	return tunnel.Handshake()
}
