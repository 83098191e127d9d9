package api

import (
	"context"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The lookup of a credential takes a second here. It stands for the computation of a step.
func TestSCRAMLoginsTakeTheListenersTurns(t *testing.T) {
	for _, mechanism := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} {
		synctest.Test(t, func(t *testing.T) {
			turns := max(1, runtime.GOMAXPROCS(0)/2)
			clients := 3 * turns
			var computing atomic.Int64
			sasl, err := login.NewSASL(
				func(key string) (string, bool) {
					value, set := map[string]string{"sasl.enabled.mechanisms": mechanism}[key]
					return value, set
				},
				func(string, int8) *metadata.ScramCredential {
					if n := computing.Add(1); n > int64(turns) {
						t.Errorf("%s: %d logins compute at once, with %d turns", mechanism, n, turns)
					}
					defer computing.Add(-1)
					time.Sleep(time.Second)
					return &metadata.ScramCredential{Salt: []byte("salt"), Iterations: 4096}
				})
			if err != nil {
				t.Fatal(err)
			}
			g := newGate(t)
			l := listener.New(listener.Config{Name: "SASL_PLAINTEXT", Budget: g.o.Budget}, New(g.o).Behind(sasl))
			socket := &oneConn{conns: make(chan net.Conn, clients), closed: make(chan struct{})}
			go l.Serve(socket)
			defer l.Close(context.Background())

			start := time.Now()
			var all sync.WaitGroup
			for range clients {
				conn, far := net.Pipe()
				defer conn.Close()
				socket.conns <- pipeEnd{far}
				send := g.over(conn)
				all.Go(func() {
					if err := send(&wire.SaslHandshakeRequest{Mechanism: mechanism}, wire.NewSaslHandshakeResponse(), 1); err != nil {
						t.Error(err)
					}
					response := wire.NewSaslAuthenticateResponse()
					err := send(&wire.SaslAuthenticateRequest{AuthBytes: []byte("n,,n=ada,r=nonce")}, response, 2)
					if err != nil || len(response.AuthBytes) == 0 {
						t.Errorf("%s: the first step returns %+v, %v", mechanism, response, err)
					}
				})
			}
			all.Wait()
			if took := time.Since(start); took != 3*time.Second {
				t.Errorf("%s: three logins for each turn took %v", mechanism, took)
			}
		})
	}
}
