//go:build unix

package roundtriptest_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"syscall"
)

// host is an HTTP service in memory.
type host struct {
	*listener
	server  http.Server
	service io.Closer
}

func serve(handler http.Handler, service io.Closer) *host {
	h := &host{listener: newListener(), server: http.Server{Handler: handler}, service: service}
	go h.server.Serve(h.listener)
	return h
}

func (h *host) stop() {
	if h != nil {
		h.server.Close()
		h.service.Close()
	}
}

// listener is a net.Listener in memory.
type listener struct {
	conns   chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

func newListener() *listener {
	return &listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *listener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, syscall.ECONNREFUSED
	}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

func (l *listener) Addr() net.Addr { return &net.TCPAddr{} }
