package tenancy

import (
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/network/certname"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// maxVerifying bounds the connections that verify credentials at one time.
const maxVerifying = 32

// Gate authenticates the callers of a service, and keeps a copy of the cluster's ACLs.
type Gate struct {
	cfg       Config
	acls      cached[*snapshot]
	clusterID atomic.Pointer[string] // nil before Start
	verifying chan struct{}
	warned    atomic.Int64 // the time of the last warning, in Unix seconds

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	sessions map[[sha256.Size]byte]*session
	own      *kgo.Client // opened at its first use
}

// snapshot is the ACLs at one time.
type snapshot struct {
	*acl.Rules
	entries []access.Rule
}

// New returns a gate. It connects to nothing yet.
func New(cfg Config) *Gate {
	if len(cfg.Mechanisms) == 0 {
		cfg.Mechanisms = allMechanisms
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	g := &Gate{cfg: cfg, sessions: map[[sha256.Size]byte]*session{}, verifying: make(chan struct{}, maxVerifying)}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.acls.gate, g.acls.load = g, g.readACLs
	return g
}

// Start waits until the service can read the ACLs, and fails if the cluster has no authorizer. A nil gate has nothing to wait for.
func (g *Gate) Start(ctx context.Context) error {
	if g == nil {
		return nil
	}
	for backoff := retry.Between(100*time.Millisecond, 5*time.Second); ; {
		err := g.identifyCluster(ctx)
		if err == nil {
			_, _, err = g.acls.get(ctx, aclTTL)
		}
		switch {
		case errors.Is(err, kerr.SecurityDisabled):
			return errors.New("the cluster has no authorizer, so there are no ACLs to apply; set authorizer.class.name on its nodes")
		case !errors.Is(err, kerr.ClusterAuthorizationFailed) && !kafkaerr.Starting(err):
			return kafkaerr.Explain(err)
		}
		// Verdict: harmless.
		g.warn("waiting for the cluster", err)
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
	}
}

func (g *Gate) identifyCluster(ctx context.Context) error {
	own, err := g.client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	id, err := clusterID(ctx, own)
	if err == nil {
		g.clusterID.Store(&id)
	}
	return err
}

// Close ends all requests to the brokers. The gate may be nil.
func (g *Gate) Close() {
	if g == nil {
		return
	}
	g.mu.Lock()
	g.cancel()
	own := g.own
	g.own = nil
	g.mu.Unlock()
	if own != nil {
		own.Close()
	}
	g.running.Wait()
}

// spawn runs a refresh that outlives the request that needs it. It returns false after Close.
func (g *Gate) spawn(refresh func(context.Context)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ctx.Err() != nil {
		return false
	}
	g.running.Go(func() {
		ctx, cancel := context.WithTimeout(g.ctx, refreshTimeout)
		defer cancel()
		refresh(ctx)
	})
	return true
}

func (g *Gate) client() (_ *kgo.Client, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ctx.Err() != nil {
		return nil, kgo.ErrClientClosed
	}
	if g.own == nil {
		g.own, err = transport.NewClient(g.cfg.Own...)
	}
	return g.own, err
}

func (g *Gate) readACLs(ctx context.Context) (*snapshot, error) {
	own, err := g.client()
	if err != nil {
		return nil, err
	}
	rules, err := access.Matching(ctx, own, access.On(nil))
	if err != nil {
		// Verdict: harmless.
		g.warn("cannot read the ACLs, for which the service's principal needs Describe on the cluster", err)
		return nil, err
	}
	entries := make([]acl.Entry, len(rules))
	for i, r := range rules {
		entries[i] = r.Entry()
	}
	return &snapshot{acl.New(acl.Defaults{}, slices.Values(entries)), rules}, nil
}

// warn logs at most one failure a minute.
func (g *Gate) warn(message string, err error) {
	if now, last := time.Now().Unix(), g.warned.Load(); now-last >= 60 && g.ctx.Err() == nil && g.warned.CompareAndSwap(last, now) {
		g.cfg.Log.Warn(message, "err", kafkaerr.Explain(err))
	}
}

// Login returns what puts the gate in front of a handler.
func (g *Gate) Login() *httpserver.Login {
	return &httpserver.Login{Realm: "Millrace", Authenticator: g, Message: "Unauthorized: this service needs the credentials of a Kafka user"}
}

// Authenticate implements httpserver.Authenticator.
func (g *Gate) Authenticate(response http.Header, r *http.Request) (httpserver.Identity, error) {
	c := &Caller{gate: g}
	c.host, _, _ = net.SplitHostPort(r.RemoteAddr)
	if g.cfg.Public != nil && g.cfg.Public(r) || g.cfg.PublicMetrics && r.Method == http.MethodGet && r.URL.Path == "/metrics" {
		return httpserver.Identity{Principal: c}, nil
	}
	if err := c.identify(r); err != nil {
		response.Set(methodHeader, "KAFKA")
		return httpserver.Identity{}, err
	}
	if g.cfg.Store != "" {
		response.Set(storeHeader, g.cfg.Store)
	}
	return c.identity(), nil
}

// certified returns the principal of a request's client certificate, which the listener has verified (keystore.Reader.Server).
func (g *Gate) certified(r *http.Request) (string, error) {
	if g.cfg.Certificates == nil || r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return "", httpserver.ErrNoCredentials
	}
	name, err := certname.Distinguished(r.TLS.PeerCertificates[0].RawSubject)
	if err == nil {
		name, err = g.cfg.Certificates.Map(name)
	}
	if err != nil || name == "" {
		return "", wrong("the certificate names no user: %v", err)
	}
	return "User:" + name, nil
}
