package tenancy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// maxSessions bounds the cached credentials. One that is evicted is verified again.
const maxSessions = 4096

// session is one credential, with the mechanism by which a broker has accepted it.
type session struct {
	credentials
	key       [sha256.Size]byte
	principal string
	accepted  cached[string]
	order     []string // the mechanisms to try; only the refresh of accepted uses it
}

// session returns the session of an Authorization header. Its credentials may not be verified yet. The key is a hash, so that the time of a
// lookup says nothing about other users' secrets.
func (g *Gate) session(header string) (*session, error) {
	key := sha256.Sum256([]byte(header))
	g.mu.Lock()
	defer g.mu.Unlock()
	if s := g.sessions[key]; s != nil {
		return s, nil
	}
	c, err := parseCredentials(header, cmp.Or(g.cfg.SubjectClaim, "sub"))
	if err != nil {
		return nil, err
	}
	s := &session{credentials: c, key: key, principal: "User:" + c.user}
	s.accepted.gate, s.accepted.load = g, s.verify
	s.order = slices.DeleteFunc(slices.Clone(g.cfg.Mechanisms), func(name string) bool { return (name == oauthBearer) != c.isToken() })
	if slices.Contains(g.cfg.PlainUsers, c.user) {
		s.prefer(saslPlain)
	}
	for other := range g.sessions {
		if len(g.sessions) < maxSessions {
			break
		}
		delete(g.sessions, other)
	}
	g.sessions[key] = s
	return s, nil
}

func (s *session) prefer(mechanism string) {
	if i := slices.Index(s.order, mechanism); i > 0 {
		s.order[0], s.order[i] = s.order[i], s.order[0]
	}
}

// check returns the session's mechanism, and the time since a broker last accepted it. A session that fails is forgotten, so that
// wrong passwords do not displace right ones.
func (s *session) check(ctx context.Context) (mechanism string, age time.Duration, err error) {
	if s.isToken() && time.Now().After(s.expires) {
		err = wrong("the token has expired")
	} else if mechanism, age, err = s.accepted.get(ctx, sessionTTL); err == nil {
		return mechanism, age, nil
	}
	if g := s.accepted.gate; ctx.Err() == nil || age > sessionTTL.inOutage {
		g.mu.Lock()
		delete(g.sessions, s.key)
		g.mu.Unlock()
	}
	if !errors.Is(err, httpserver.ErrWrongCredentials) {
		err = errUnverified // the cause is in the log, and is not for strangers
	}
	return "", 0, err
}

var errUnverified = &Error{http.StatusServiceUnavailable, "The credentials cannot be verified, because the brokers are unavailable; try again soon."}

// verify authenticates at a broker, and returns the mechanism that has succeeded.
func (s *session) verify(ctx context.Context) (string, error) {
	g := s.accepted.gate
	select {
	case g.verifying <- struct{}{}:
		defer func() { <-g.verifying }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	var refusal error = kerr.UnsupportedSaslMechanism
	for _, name := range s.order {
		switch err := g.connect(ctx, s.mechanism(name)); {
		case err == nil:
			s.prefer(name)
			return name, nil
		case errors.Is(err, kerr.SaslAuthenticationFailed):
			refusal = kerr.SaslAuthenticationFailed
		case !errors.Is(err, kerr.UnsupportedSaslMechanism):
			// Verdict: harmless.
			g.warn("cannot verify credentials at the brokers", err)
			return "", err
		}
	}
	return "", wrong("%v", kafkaerr.Explain(refusal))
}

// connect opens and closes one authenticated connection.
func (g *Gate) connect(ctx context.Context, by sasl.Mechanism) error {
	options := []kgo.Opt{kgo.SASL(by), kgo.ClientID("millrace-authentication"), kgo.DisableClientMetrics(), kgo.WithContext(ctx)}
	client, err := transport.NewClient(slices.Concat(g.cfg.Listener, options)...)
	if err != nil {
		return err
	}
	defer client.Close()
	id, err := clusterID(ctx, client)
	if own := g.clusterID.Load(); err == nil && own != nil && id != *own {
		return fmt.Errorf("%sbootstrap.servers is the cluster %s, but the service uses the cluster %s", listenerPrefix, id, *own)
	}
	return err
}

func clusterID(ctx context.Context, client *kgo.Client) (string, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	response, err := request.RequestWith(ctx, client)
	if err != nil || response.ClusterID == nil {
		return "", err
	}
	return *response.ClusterID, nil
}
