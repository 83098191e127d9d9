package mywire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/go-sql-driver/mysql"
)

// ErrSettings matches the errors of Dial that a retry cannot fix, because the settings must change.
var ErrSettings = errors.New("the settings allow no login")

// Options describe one connection.
type Options struct {
	Program         string // shown to the server's administrator
	MultiStatements bool
	// Reserve, if set, is called before the driver reads a message of at least Large bytes, and again before each further 16 MiB. size is the size
	// of the message so far. If Reserve returns an error, the connection is closed.
	Reserve func(size int) error
}

// WithConnectTimeout applies the parameter connectTimeout.
func (a *Address) WithConnectTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if a.config.Timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, a.config.Timeout)
}

// Dial logs in at one host, and sets the parameter sessionVariables.
func (a *Address) Dial(ctx context.Context, host string, o Options) (*Conn, error) {
	ctx, cancel := a.WithConnectTimeout(ctx)
	defer cancel()
	secure, err := a.tlsConfig(host)
	if err != nil {
		return nil, fmt.Errorf("%w: the TLS parameters: %w", ErrSettings, err)
	}
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", host)
	if err != nil {
		return nil, err
	}
	w := &wire{Conn: socket, reserve: o.Reserve}
	w.use(socket)
	w.login = &login{wire: w, tls: secure, password: a.Password}
	c, err := a.logIn(ctx, w, o)
	if err != nil {
		_ = socket.Close()
		if errors.Is(err, mysql.ErrNoTLS) || errors.Is(err, mysql.ErrUnknownPlugin) || errors.Is(err, mysql.ErrCleartextPassword) {
			return nil, fmt.Errorf("%w: %w", ErrSettings, err)
		}
		return nil, cmp.Or(ctx.Err(), w.failed, err)
	}
	if variables := a.Parameter("sessionVariables"); variables != "" {
		if err := c.Exec(ctx, "SET "+variables); err != nil {
			_ = c.Close()
			return nil, fmt.Errorf("sessionVariables: %w", err)
		}
	}
	return c, nil
}

func (a *Address) logIn(ctx context.Context, w *wire, o Options) (*Conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = w.Close() })
	server, err := w.login.readGreeting()
	stop()
	if err != nil {
		return nil, err
	}
	config := a.config.Clone()
	config.User = a.User
	config.Passwd = a.Password
	config.DBName = a.Database
	config.ConnectionAttributes, config.MultiStatements = "program_name:"+o.Program, o.MultiStatements
	config.Addr = w.RemoteAddr().String()
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return w, nil }
	switch {
	case w.login.tls == nil:
	case server.hasTLS:
		config.Net = "unix" // the driver then sends the password itself, as the server expects inside TLS
	case a.SSLMode == "PREFERRED":
		w.login.tls = nil
	default:
		return nil, mysql.ErrNoTLS
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	conn, err := connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	w.login = nil
	return &Conn{session: conn.(session), wire: w, server: server}, nil
}
