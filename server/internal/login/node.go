package login

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Entry is how this node authenticates to a listener of the other nodes: by TLS, by SASL, or by both.
type Entry struct {
	get       Get
	tls       *TLS   // nil without TLS
	mechanism string // the key that names the SASL mechanism; "" without SASL
	bearer    bearer
	msk       *aws.MSK // nil unless the other side is Amazon MSK
}

// NewEntry reads the ssl.* and sasl.* keys of the listener that other nodes are reached at. mechanism is the key that names the SASL mechanism,
// or "" if nodes do not use SASL. The error names the key that is wrong.
func NewEntry(get Get, encrypts bool, mechanism string, log *slog.Logger) (*Entry, error) {
	e := &Entry{get: get, mechanism: mechanism}
	if encrypts {
		var err error
		if e.tls, err = newTLS(get, readClient, log); err != nil {
			return nil, err
		}
	}
	if mechanism == ClientMechanism {
		var err error
		if e.msk, err = readMSK(get); err != nil {
			return nil, err
		}
	}
	if mechanism != "" && e.msk == nil {
		if _, err := e.begin(context.Background(), ""); err != nil {
			return nil, err
		}
	}
	return e, nil
}

// BetweenNodes is TLS.BetweenNodes.
func (e *Entry) BetweenNodes() {
	if e.tls != nil {
		e.tls.BetweenNodes()
	}
}

// readClient reads the ssl.* keys for connections to other nodes. Their certificates are checked against the trust store, or
// without one against the authorities of this machine.
func readClient(r keystore.Reader) (s state, err error) {
	s.config = &tls.Config{}
	if err := r.Protocols(s.config); err != nil {
		return s, err
	}
	auth, _ := r.Get("ssl.client.auth")
	s.mutual = slices.Contains([]string{"required", "requested"}, strings.TrimSpace(auth))
	s.client, s.identity, err = r.FixedClient()
	return s, err
}

// Enter does the TLS handshake and the SASL authentication on a new connection, as far as the listener requires them. inside is the connection to
// use for requests. until is when a new connection should replace it to renew the SASL session, or zero for never. The caller closes the
// connection after an error.
func (e *Entry) Enter(ctx context.Context, nc net.Conn, host string) (inside net.Conn, until time.Time, err error) {
	socket := nc
	stop := context.AfterFunc(ctx, func() { socket.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if e.tls != nil {
		s := e.tls.now()
		c := s.client.For(host)
		c.MinVersion, c.MaxVersion, c.CipherSuites = s.config.MinVersion, s.config.MaxVersion, s.config.CipherSuites
		if choose := c.GetClientCertificate; choose != nil { // only the other side may know that it needs a certificate
			c.GetClientCertificate = func(requested *tls.CertificateRequestInfo) (*tls.Certificate, error) {
				e.tls.need(func(u *keystore.Use) { u.Client = true })
				return choose(requested)
			}
		}
		above := tls.Client(nc, c)
		if err := above.HandshakeContext(ctx); err != nil {
			return nil, until, fmt.Errorf("the TLS handshake failed: %w", err)
		}
		nc = above
	}
	if e.mechanism != "" {
		if until, err = e.logIn(ctx, nc, host); err != nil {
			return nil, until, err
		}
	}
	if !stop() {
		return nil, until, context.Cause(ctx)
	}
	return nc, until, nc.SetDeadline(time.Time{})
}

// logIn logs in by Kafka's two requests.
func (e *Entry) logIn(ctx context.Context, nc net.Conn, host string) (until time.Time, err error) {
	mechanism, _ := e.get(e.mechanism)
	exchange, err := e.begin(ctx, host)
	if err != nil {
		return until, err
	}
	version, err := e.authenticateVersion(nc)
	if err != nil {
		return until, err
	}
	shaken := &wire.SaslHandshakeResponse{}
	if err := roundTrip(nc, 0, 1, &wire.SaslHandshakeRequest{Mechanism: mechanism}, shaken); err != nil {
		return until, err
	}
	if shaken.ErrorCode != kafka.None {
		return until, fmt.Errorf("the other node does not take logins by %s, but by %s (%w)", mechanism, strings.Join(shaken.Mechanisms, ", "), shaken.ErrorCode)
	}
	begun := time.Now()
	var challenge []byte
	for id := int32(1); ; id++ {
		message, over, err := exchange.next(challenge)
		if err != nil {
			return until, fmt.Errorf("the login by %s failed: %w", mechanism, err)
		}
		if message == nil {
			return until, nil
		}
		response := &wire.SaslAuthenticateResponse{}
		if err := roundTrip(nc, id, version, &wire.SaslAuthenticateRequest{AuthBytes: message}, response); err != nil {
			return until, err
		}
		if response.ErrorCode != kafka.None {
			return until, fmt.Errorf("%w: %s", response.ErrorCode, cmp.Or(deref(response.ErrorMessage), "the other node does not say why"))
		}
		if response.SessionLifetimeMs > 0 { // Kafka's clients renew a login after 85 % of its time at the earliest
			until = begun.Add(amount.Millis(response.SessionLifetimeMs) / 100 * 85)
		}
		if challenge = response.AuthBytes; over {
			return until, nil
		}
	}
}

// authenticateVersion returns the version of SaslAuthenticate for a login. The nodes of this cluster have version 1. A broker of another
// cluster is asked: Kafka 2.1 has version 0 only, and closes the connection for any other.
func (e *Entry) authenticateVersion(nc net.Conn) (int16, error) {
	const wanted = 1
	if e.mechanism != ClientMechanism {
		return wanted, nil
	}
	offered := &wire.ApiVersionsResponse{}
	if err := roundTrip(nc, 0, 0, wire.NewApiVersionsRequest(), offered); err != nil {
		return 0, err
	}
	for _, k := range offered.ApiKeys {
		if wire.APIKey(k.ApiKey) == wire.KeySaslAuthenticate {
			return min(k.MaxVersion, wanted), nil
		}
	}
	return 0, errors.New("the broker does not offer SaslAuthenticate, which Kafka has since 1.0")
}

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// maxResponseBytes is the longest answer to a login.
const maxResponseBytes = 1 << 20

// roundTrip sends a request, and reads the response to it.
func roundTrip(nc net.Conn, id int32, version int16, request, response wire.Message) error {
	key := wire.APIKey(request.Info().Type)
	frame := wire.AppendRequestHeader(wire.BeginFrame(nil), wire.RequestHeader{Key: key, Version: version, CorrelationID: id, ClientID: "millrace"})
	frame = request.AppendTo(frame, version)
	wire.EndFrame(frame, 0)
	if _, err := nc.Write(frame); err != nil {
		return err
	}
	head := make([]byte, wire.FrameHead)
	if _, err := io.ReadFull(nc, head); err != nil {
		return fmt.Errorf("the other node ended the connection in the middle of the login: %w", err)
	}
	size, err := wire.FrameSize(head, maxResponseBytes)
	if err != nil {
		return err
	}
	frame = make([]byte, size)
	if _, err := io.ReadFull(nc, frame); err != nil {
		return err
	}
	got, body, err := wire.ParseResponseHeader(frame, key, version)
	if err != nil {
		return err
	}
	if got != id {
		return errors.New("received the response to another request during SASL authentication")
	}
	return wire.Decode(response, version, body)
}

// clientExchange is the client's side of a login.
type clientExchange interface {
	// next takes what the server answered, nothing at first, and returns what to say: nil when there is nothing more to say. over says
	// that the server's answer to it needs no look.
	next(challenge []byte) (message []byte, over bool, err error)
}

// begin begins a login by what the node's login module has: a user and a password, a key table, or where tokens come from.
func (e *Entry) begin(ctx context.Context, host string) (clientExchange, error) {
	mechanism, _ := e.get(e.mechanism)
	if e.msk != nil {
		return beginMSK(ctx, e.msk, mechanism, host)
	}
	if !slices.Contains(mechanisms, mechanism) {
		return nil, fmt.Errorf("%s is %s; this node logs in to others by %s", e.mechanism, mechanism, strings.Join(mechanisms, ", "))
	}
	of := func(key string) (string, bool) { return (&SASL{get: e.get}).of(mechanism, key) }
	switch mechanism {
	case oauthBearer:
		return e.bearer.begin(ctx, of, host)
	case gssapi:
		return newGSSClient(of, host)
	}
	text, _ := of(jaasKey)
	_, options, err := loginModule(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", jaasKey, err)
	}
	user, password := options["username"], options["password"]
	if user == "" || password == "" {
		return nil, fmt.Errorf("%s has no username and password, by which this node logs in to the others with %s", jaasKey, mechanism)
	}
	if mechanism == plain {
		return oneMessage("\x00" + user + "\x00" + password), nil
	}
	return newScramClient(mechanism, user, password), nil
}

// oneMessage is a login that the server accepts, or refuses by an error code.
type oneMessage []byte

func (m oneMessage) next([]byte) ([]byte, bool, error) { return m, true, nil }
