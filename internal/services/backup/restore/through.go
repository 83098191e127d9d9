package restore

import (
	"context"
	"net"
)

type listenerKey struct{}

// Through returns a context whose restores serve the brokers on a listener instead of a TCP port. The fake clock of testing/synctest
// does not advance while a goroutine waits for a socket.
func Through(ctx context.Context, l net.Listener) context.Context {
	return context.WithValue(ctx, listenerKey{}, l)
}

func openPort(ctx context.Context, address string) (net.Listener, error) {
	if l, ok := ctx.Value(listenerKey{}).(net.Listener); ok {
		return l, nil
	}
	return net.Listen("tcp", address)
}
