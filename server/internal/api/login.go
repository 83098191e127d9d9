package api

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/login"
)

// SaslHandshake, versions 0 to 1, and SaslAuthenticate, versions 0 to 2, on SASL listeners. After version 0 of the handshake, the client
// sends raw SASL tokens without a Kafka request header. Clients reauthenticate on the same connection before their session expires
// (KIP-368).

// Door is the request handler of a SASL listener. Until a client has authenticated, it answers only ApiVersions and the SASL requests.
type Door struct {
	t    *Table
	sasl *login.SASL
}

// Behind returns a handler that requires SASL authentication before it passes requests to the table.
func (t *Table) Behind(sasl *login.SASL) *Door { return &Door{t, sasl} }

// entrance is the SASL authentication state of a connection. Only the connection's own handler uses it.
type entrance struct {
	mechanism string
	exchange  login.Exchange // nil while there is no login under way
	// inside says that the client has authenticated.
	inside  bool
	renewed time.Time // when the client last began to reauthenticate; zero if it never has
	until   time.Time // when the SASL session expires; zero for never
	byToken bool      // the client has authenticated with a delegation token
	// removed returns errUserRemoved once the user is removed, and may be called from any goroutine. It is nil unless a stored SCRAM
	// credential has authenticated the client. The owner of a delegation token need not have one, and a mistaken removal of the nodes'
	// user must not split the cluster.
	removed func() error
}

var errUserRemoved = errors.New("the user has been removed")

// againAfter is the shortest time between two reauthentications. The first may come at any time, because a client whose token is about to
// expire reauthenticates sooner than that.
const againAfter = time.Second

// Handle implements listener.Handler.
func (d *Door) Handle(r *listener.Request) {
	v, _ := r.Conn.Login.(*entrance)
	if v == nil {
		v = &entrance{}
		r.Conn.Login = v
	}
	switch key := r.Header.Key; {
	case r.Conn.Bare:
		d.bare(r, v)
	case v.exchange != nil && key == wire.KeyApiVersions:
		response := wire.NewApiVersionsResponse()
		response.ErrorCode = kafka.IllegalSaslState
		d.turnAway(r, response, fmt.Errorf("unexpected %s request during SASL authentication", key))
	case v.exchange != nil && key == wire.KeySaslHandshake:
		response := wire.NewSaslHandshakeResponse()
		response.ErrorCode = kafka.IllegalSaslState
		d.turnAway(r, response, fmt.Errorf("unexpected %s request during SASL authentication", key))
	case v.exchange != nil && key != wire.KeySaslAuthenticate:
		r.Fail(r.Conn.Reject(fmt.Errorf("unexpected %s request during SASL authentication", key)))
	case key == wire.KeySaslHandshake && (!v.inside || v.renewed.IsZero() || r.Received.Sub(v.renewed) >= againAfter):
		d.handshake(r, v)
	case key == wire.KeySaslAuthenticate && v.exchange != nil:
		d.authenticate(r, v)
	case v.inside && !v.until.IsZero() && r.Received.After(v.until):
		r.Fail(errors.New("the SASL session has expired (connections.max.reauth.ms), and the client did not reauthenticate"))
	case v.removed != nil && v.removed() != nil:
		r.Fail(errUserRemoved)
	case v.inside || key == wire.KeyApiVersions:
		if key == wire.KeyFetch || key == wire.KeyShareFetch { // these wait for records, which may be written after the removal
			r.Revoked = v.removed
		}
		d.t.Handle(r)
	default:
		r.Fail(r.Conn.Reject(fmt.Errorf("%s came before a login: this listener requires SASL authentication", key)))
	}
}

// handshake agrees on a mechanism.
func (d *Door) handshake(r *listener.Request, v *entrance) {
	request := &wire.SaslHandshakeRequest{}
	if err := wire.DecodeRequest(request, r.Header.Version, r.Body); err != nil {
		r.Fail(err)
		return
	}
	response := wire.NewSaslHandshakeResponse()
	response.Mechanisms = d.sasl.Mechanisms()
	exchange := d.sasl.Begin(request.Mechanism)
	switch {
	case exchange == nil:
		response.ErrorCode = kafka.UnsupportedSaslMechanism
		d.turnAway(r, response, fmt.Errorf("the client wants the SASL mechanism %.40q, which is not among sasl.enabled.mechanisms", request.Mechanism))
		return
	case v.inside && v.mechanism != request.Mechanism:
		response.ErrorCode = kafka.IllegalSaslState
		d.turnAway(r, response, fmt.Errorf("a client that authenticated with %s cannot reauthenticate with %.40q",
			v.mechanism, request.Mechanism))
		return
	}
	v.mechanism, v.exchange = request.Mechanism, exchange
	if v.inside {
		v.renewed = r.Received
	}
	r.Conn.Bare = r.Header.Version == 0
	respond(r, response)
}

// authenticate takes one message of a login.
func (d *Door) authenticate(r *listener.Request, v *entrance) {
	request := &wire.SaslAuthenticateRequest{}
	if err := wire.DecodeRequest(request, r.Header.Version, r.Body); err != nil {
		r.Fail(err)
		return
	}
	response := wire.NewSaslAuthenticateResponse()
	challenge, err := d.next(r, v, request.AuthBytes)
	if errors.Is(err, listener.ErrTurnAbandoned) {
		r.Fail(err)
		return
	}
	if err != nil {
		failure := kafka.SaslAuthenticationFailed.Errorf("the login by %s failed: %v", v.mechanism, err)
		response.ErrorCode, response.ErrorMessage = kafka.CodeOf(failure), kafka.MessageOf(failure)
		response.AuthBytes = []byte{}
		d.turnAway(r, response, failure)
		return
	}
	if response.AuthBytes = challenge; challenge == nil {
		response.AuthBytes = []byte{}
	}
	if v.exchange == nil && !v.until.IsZero() {
		response.SessionLifetimeMs = max(1, v.until.Sub(r.Received).Milliseconds())
	}
	respond(r, response)
}

// bare takes a message without a request around it. There is no way to say that it is wrong.
func (d *Door) bare(r *listener.Request, v *entrance) {
	challenge, err := d.next(r, v, slices.Clone(r.Body))
	if errors.Is(err, listener.ErrTurnAbandoned) {
		r.Fail(err)
		return
	}
	if err != nil {
		r.Fail(r.Conn.Reject(fmt.Errorf("the login by %s failed: %w", v.mechanism, err)))
		return
	}
	frame := append(wire.BeginFrame(nil), challenge...)
	wire.EndFrame(frame, 0)
	r.Complete(wire.BytesResponse(frame))
}

// next passes a message on, and lets the client in when that was the last one.
func (d *Door) next(r *listener.Request, v *entrance, message []byte) ([]byte, error) {
	challenge, user, err := v.step(r.Conn, message)
	if err != nil || user == "" {
		return challenge, err
	}
	principal := "User:" + user
	if v.inside && principal != r.Conn.Principal {
		return nil, fmt.Errorf("the principal %s cannot change during reauthentication", r.Conn.Principal)
	}
	if !v.inside {
		r.Conn.Admit(principal)
	}
	session := v.exchange.Session()
	v.exchange, v.inside, v.until, v.byToken = nil, true, time.Time{}, session.ByToken
	v.removed = nil
	if session.ByCredential && !d.sasl.IsOwnUser(v.mechanism, user) {
		v.removed = func() error {
			if d.sasl.IsRemoved(user, session.UserOffset) {
				return errUserRemoved
			}
			return nil
		}
	}
	if lifetime := d.sasl.Lifetime(v.mechanism); lifetime > 0 {
		v.until = r.Received.Add(lifetime)
	}
	if left := time.Until(session.Until); !session.Until.IsZero() && (v.until.IsZero() || r.Received.Add(left).Before(v.until)) {
		v.until = r.Received.Add(left)
	}
	r.Conn.Bare = false
	return challenge, nil
}

// step passes a message to the mechanism. SCRAM only computes, so its steps take turns. The other mechanisms may wait for a file or an
// identity provider, and would hold a turn meanwhile.
func (v *entrance) step(c *listener.Conn, message []byte) (response []byte, user string, err error) {
	if !strings.HasPrefix(v.mechanism, "SCRAM-") {
		return v.exchange.Next(message)
	}
	if ended := c.InLoginTurn(func() { response, user, err = v.exchange.Next(message) }); ended != nil {
		return nil, "", ended
	}
	return response, user, err
}

// turnAway answers after a while, and ends the connection.
func (d *Door) turnAway(r *listener.Request, response wire.Message, reason error) {
	reason = r.Conn.Reject(reason)
	conn := r.Conn
	respond(r, response)
	conn.End(reason)
}
