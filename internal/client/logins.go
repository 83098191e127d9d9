package client

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/gssapi"
	"github.com/millrace-io/millrace/internal/network/oauth"
)

// NoCredentials is the error of a client that cannot obtain credentials, for example from the identity provider or the Kerberos KDC. No broker
// has refused them.
type NoCredentials struct{ reason string }

func (e *NoCredentials) Error() string { return "the client cannot log in: " + e.reason }

// without converts an error to NoCredentials without wrapping it. If the cause were a network error, kgo would attribute it to the broker and
// retry.
func without(err error) error { return &NoCredentials{err.Error()} }

// signed is a SASL mechanism that authenticates with a single message: a token of an identity provider, or an AWS signature.
type signed struct {
	mechanism string
	message   func(ctx context.Context, host string) ([]byte, error)
}

func (s signed) Name() string { return s.mechanism }

func (s signed) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	first, err := s.message(ctx, host)
	switch {
	case err != nil:
		return nil, nil, without(err)
	case s.mechanism == aws.Mechanism:
		return acceptedSession{}, first, nil
	}
	return &bearerSession{}, first, nil
}

// acceptedSession is a SASL session that is complete after the first response, because the broker reports a failed authentication by an error
// code.
type acceptedSession struct{}

func (acceptedSession) Challenge([]byte) (bool, []byte, error) { return true, nil, nil }

type bearerSession struct{ refused string }

// Challenge handles the broker's response to an OAUTHBEARER token. It is empty if the token is valid. Otherwise it has the reason, and the
// broker fails the authentication after the client's next message.
func (s *bearerSession) Challenge(challenge []byte) (bool, []byte, error) {
	switch {
	case s.refused != "":
		return false, nil, errors.New("the broker does not take the token: " + s.refused)
	case len(challenge) == 0:
		return true, nil, nil
	}
	s.refused = string(challenge)
	return false, oauth.Hear, nil
}

// tickets is the SASL mechanism GSSAPI, which authenticates with Kerberos tickets.
type tickets struct{ login *gssapi.Login }

func (tickets) Name() string { return "GSSAPI" }

func (t tickets) Authenticate(_ context.Context, address string) (sasl.Session, []byte, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	e, err := t.login.Begin(host)
	if err != nil {
		return nil, nil, without(err)
	}
	first, _, err := e.Next(nil)
	return ticketSession{e}, first, err
}

type ticketSession struct{ *gssapi.Exchange }

func (s ticketSession) Challenge(challenge []byte) (bool, []byte, error) {
	response, over, err := s.Next(challenge)
	return over, response, err
}

// withoutPassword returns a mechanism that gets its credentials from a KDC, an identity provider or AWS.
func (p Properties) withoutPassword(mechanism string, options map[string]string) (sasl.Mechanism, error) {
	get := func(key string) (string, bool) { value, set := p[key]; return value, set }
	if mechanism == "GSSAPI" {
		if p["sasl.mechanism"] == "" && options["username"] != "" {
			return nil, errors.New("sasl.mechanism is not set, and Kafka's default is GSSAPI, which has no username; set PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
		}
		login, err := gssapi.New(get, options)
		if err != nil {
			return nil, fmt.Errorf("sasl.mechanism is GSSAPI: %w", err)
		}
		return tickets{login}, nil
	}
	if aws.IsMSK(mechanism, p[oauth.HandlerKey]) {
		msk, err := aws.NewMSK(mechanism, options)
		if err != nil {
			return nil, fmt.Errorf("sasl.mechanism is %s: %w", mechanism, err)
		}
		return signed{mechanism, msk.Message}, nil
	}
	tokens, err := oauth.New(get, options)
	if err != nil {
		return nil, fmt.Errorf("sasl.mechanism is OAUTHBEARER: %w", err)
	}
	return signed{mechanism, func(ctx context.Context, _ string) ([]byte, error) { return tokens.Message(ctx) }}, nil
}
