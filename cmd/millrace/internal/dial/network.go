package dial

import (
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Dialer opens a connection, as net.Dialer.DialContext does.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

type dialerKey struct{}

// Through returns a context in which commands reach nodes by a function, without TLS. Tests run commands against a cluster in memory
// that way.
func Through(ctx context.Context, dialer Dialer) context.Context {
	return context.WithValue(ctx, dialerKey{}, dialer)
}

// TCP connects to the address of a node.
func TCP(ctx context.Context, address string) (net.Conn, error) {
	if dialer, ok := ctx.Value(dialerKey{}).(Dialer); ok {
		return dialer(ctx, "tcp", address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// Options returns those of a command's client: what the properties say, and the dialer of Through.
func Options(ctx context.Context, p Properties) ([]kgo.Opt, error) {
	options, err := p.Options()
	if dialer, ok := ctx.Value(dialerKey{}).(Dialer); ok && err == nil {
		options = append(options, kgo.Dialer(dialer))
	}
	return options, err
}
