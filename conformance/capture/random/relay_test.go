package random

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/conformance/process"
)

// relay is the network between the connector and a server.
type relay struct {
	addr   string
	close  func()       // to the connector, the server is then down
	silent sync.RWMutex // no byte passes while it is locked
}

func startRelay(t testing.TB, server string) *relay {
	ctx, cancel := context.WithCancel(context.Background())
	r := &relay{addr: process.FreeAddr(t), close: cancel} // no other trial gets this port after close
	listener, err := net.Listen("tcp", r.addr)
	check(err)
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go r.serve(ctx, client, server)
		}
	}()
	return r
}

func (r *relay) serve(ctx context.Context, client net.Conn, addr string) {
	defer client.Close()
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { client.Close() })()
	go r.pass(server, client)
	r.pass(client, server)
}

func (r *relay) pass(to io.WriteCloser, from io.Reader) {
	defer to.Close()
	for buffer := make([]byte, 64<<10); ; {
		n, err := from.Read(buffer)
		r.silent.RLock()
		if err == nil {
			_, err = to.Write(buffer[:n])
		}
		r.silent.RUnlock()
		if err != nil {
			return
		}
	}
}
