package tenancy

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/network/certname"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// Config configures a Gate.
type Config struct {
	// Own connects as the service, which needs Describe on the cluster to read the ACLs.
	Own []kgo.Opt
	// Listener connects to a SASL listener of the same cluster. It has no credentials.
	Listener []kgo.Opt
	// Mechanisms are tried in order; nil stands for all. PlainUsers are known to use PLAIN, which spares them the failed attempts.
	Mechanisms, PlainUsers []string
	// SubjectClaim names the user in a token; "" is sub.
	SubjectClaim string
	// Certificates maps client certificates to principals; nil: they do not authenticate.
	Certificates certname.Rules
	SuperUsers   map[string]bool

	// Store is the topic that controls the service. Only a principal that may write to it may forward a request on behalf of another caller.
	Store string
	// Standalone says that no instance forwards requests, so no request may be made on behalf of another caller.
	Standalone bool
	// Public reports whether a request needs no credentials. May be nil.
	Public func(*http.Request) bool
	// PublicMetrics allows GET /metrics without credentials.
	PublicMetrics bool
	Log           *slog.Logger
}

// The settings of authentication.method=KAFKA.
const (
	MethodKey      = "authentication.method"
	listenerPrefix = "authentication.kafka."
	mechanismsKey  = listenerPrefix + "sasl.enabled.mechanisms"
	claimKey       = listenerPrefix + "sasl.oauthbearer.sub.claim.name"
	superUsersKey  = "super.users"
	skipKey        = "authentication.skip.paths"
	// CertificatesKey turns on authentication by client certificates.
	CertificatesKey = "ssl.principal.mapping.rules"
)

// Keys documents the settings.
var Keys = []config.Key{
	{Name: listenerPrefix + "*", Doc: "`bootstrap.servers`, `security.protocol` and `ssl.*` of the SASL listener that verifies callers; " +
		"otherwise those of the service's own client"},
	{Name: mechanismsKey, Default: new(strings.Join(allMechanisms, ",")), Doc: "the mechanisms that are tried, in this order. " +
		"With `SASL_PLAINTEXT` the default has only SCRAM and the service's own mechanism"},
	{Name: claimKey, Default: new("sub"), Doc: "the claim of a bearer token that names the user, as on the brokers"},
	{Name: superUsersKey, Doc: "the principals that need no ACLs, as on the brokers: `User:a;User:b`"},
	{Name: CertificatesKey, Doc: "if set, even to `DEFAULT`, a client certificate authenticates its caller. Not for the REST proxy and the console"},
}

// IsKey reports whether a setting belongs to authentication.method=KAFKA.
func IsKey(key string) bool {
	return key == superUsersKey || key == CertificatesKey || strings.HasPrefix(key, listenerPrefix)
}

// Enabled reports whether a service's settings have authentication.method=KAFKA.
func Enabled(settings map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(settings[MethodKey]), "KAFKA")
}

// IsCredential reports whether a client property holds or locates credentials.
func IsCredential(key string) bool {
	prefixes := []string{"sasl.jaas.config", "ssl.keystore.", "ssl.key.password", "sasl.oauthbearer.client.credentials.", "sasl.oauthbearer.assertion."}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// ReadConfig reads the settings of a service whose Kafka client has the properties own. probe is the path of its health check.
func ReadConfig(settings map[string]string, own client.Properties, probe string) (c Config, err error) {
	if c.Own, err = own.Options(); err != nil {
		return c, err
	}
	if err := c.readListener(settings, own); err != nil {
		return c, err
	}
	if c.SuperUsers, err = acl.ParsePrincipals(settings[superUsersKey]); err != nil {
		return c, fmt.Errorf("%s: %w", superUsersKey, err)
	}
	if rules := strings.TrimSpace(settings[CertificatesKey]); rules != "" {
		clientAuth := strings.ToLower(strings.TrimSpace(cmp.Or(settings["ssl.client.authentication"], settings["ssl.client.auth"], "none")))
		// Without a trust store, the certificate of any public authority would name a principal.
		if clientAuth == "none" || clientAuth == "false" || settings["ssl.truststore.location"]+settings["ssl.truststore.certificates"] == "" {
			return c, fmt.Errorf("%s needs a listener with a trust store and ssl.client.auth=requested or required", CertificatesKey)
		}
		if c.Certificates, err = certname.ParseRules(rules); err != nil {
			return c, fmt.Errorf("%s: %w", CertificatesKey, err)
		}
	}
	for _, path := range config.ParseList(settings[skipKey]) {
		if path != probe && path != "/metrics" {
			return c, fmt.Errorf("%s has %s; with Kafka's users it can only open %s and /metrics", skipKey, path, probe)
		}
		c.PublicMetrics = c.PublicMetrics || path == "/metrics"
	}
	c.SubjectClaim = strings.TrimSpace(settings[claimKey])
	c.Public = func(r *http.Request) bool {
		return r.URL.Path == probe && (r.Method == http.MethodGet || r.Method == http.MethodHead)
	}
	return c, nil
}

func (c *Config) readListener(settings map[string]string, own client.Properties) (err error) {
	p := client.Properties{}
	for key, value := range settings {
		name, found := strings.CutPrefix(key, listenerPrefix)
		switch {
		case !found || key == mechanismsKey || key == claimKey:
		case name == "bootstrap.servers" || name == "security.protocol" || strings.HasPrefix(name, "ssl."):
			p[name] = value
		default:
			return fmt.Errorf("%s is not a setting; the listener has bootstrap.servers, security.protocol, ssl.* and sasl.enabled.mechanisms", key)
		}
	}
	if _, err := p.Check(); err != nil {
		return fmt.Errorf("%s*: %w", listenerPrefix, err)
	}
	for key, value := range own {
		if _, set := p[key]; !set && !IsCredential(key) {
			p[key] = value
		}
	}
	transport, authenticates := strings.CutPrefix(strings.ToUpper(strings.TrimSpace(p["security.protocol"])), "SASL_")
	if !authenticates {
		return fmt.Errorf("callers are verified at a SASL listener of the brokers: set %[1]sbootstrap.servers and %[1]ssecurity.protocol=SASL_SSL", listenerPrefix)
	}
	p["security.protocol"] = transport // each caller's client adds SASL
	if c.Listener, err = p.Options(); err != nil {
		return fmt.Errorf("%s*: %w", listenerPrefix, err)
	}
	c.Mechanisms = config.ParseList(strings.ToUpper(settings[mechanismsKey]))
	for _, name := range c.Mechanisms {
		if !slices.Contains(allMechanisms, name) {
			return fmt.Errorf("%s has %s; HTTP callers can use %s", mechanismsKey, name, strings.Join(allMechanisms, ", "))
		}
	}
	if len(c.Mechanisms) == 0 && transport != "SSL" { // the others would send the secret itself in the clear
		c.Mechanisms = slices.DeleteFunc(slices.Clone(allMechanisms), func(name string) bool {
			return !strings.HasPrefix(name, "SCRAM-") && !strings.EqualFold(name, own["sasl.mechanism"])
		})
	}
	return nil
}

// CheckListeners refuses a listener to which callers would send their Kafka credentials unencrypted over a network.
func CheckListeners(listeners []*httpserver.Address) error {
	for _, a := range listeners {
		if !confidential(a.URL) {
			return fmt.Errorf("listeners has %s; callers send their Kafka credentials, so use https:// or a loopback address", a.URL)
		}
	}
	return nil
}

func confidential(u *url.URL) bool {
	return u.Scheme == "https" || u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
}
