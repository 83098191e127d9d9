// Package service reaches the HTTP API of a schema registry or a Connect worker as the properties of a client say: its addresses, the
// certificates of both sides, and the credentials.
//
// The keys are those of Confluent's clients, after the name of the service, such as schema.registry:
//
//	NAME.url                       the addresses, which are tried in turn; each may have a login, as in http://NAME:PASSWORD@HOST:PORT
//	NAME.ssl.*                     trust store and key store, as Kafka's clients have them after ssl.
//	basic.auth.credentials.source  URL, USER_INFO or SASL_INHERIT, where the login is
//	basic.auth.user.info           NAME:PASSWORD
//	bearer.auth.token              a token to log in with instead
//	proxy.host, proxy.port         an HTTP proxy
//
// The last five may have the name of the service in front as well, and then apply to it alone.
package service

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// Service is an HTTP API.
type Service struct {
	URLs   []string     // without credentials, and without a trailing slash
	Client *http.Client // sends the credentials to these addresses, but not to another that it is redirected to
}

// connectTime is how long an address has to accept a connection before the next one is tried.
const connectTime = 5 * time.Second

// Keys of ssl.* that choose a part of Java's TLS. This TLS has no such parts.
var javaOnly = strings.Fields(`ssl.protocol ssl.provider ssl.keymanager.algorithm ssl.trustmanager.algorithm ssl.secure.random.implementation`)

// known are the keys after the name of a service.
var known = strings.Fields(`url ssl.truststore.location ssl.truststore.type ssl.truststore.password ssl.truststore.certificates ssl.keystore.location
	ssl.keystore.type ssl.keystore.password ssl.keystore.key ssl.keystore.certificate.chain ssl.key.password ssl.endpoint.identification.algorithm
	ssl.enabled.protocols basic.auth.credentials.source basic.auth.user.info bearer.auth.credentials.source bearer.auth.token proxy.host proxy.port`)

// Open reads how a service is reached. It connects to nothing yet.
func Open(properties map[string]string, name string) (*Service, error) {
	own := client.Properties{} // ssl.*
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		short, named := strings.CutPrefix(key, name+".")
		switch {
		case !named && (!strings.HasPrefix(key, "bearer.auth.") || slices.Contains(known, key)), slices.Contains(javaOnly, short):
		case !slices.Contains(known, short):
			hint := ""
			if near := config.Nearest(short, slices.Values(known)); named && near != "" {
				hint = fmt.Sprintf("; did you mean %s.%s?", name, near)
			}
			return nil, fmt.Errorf("%s is not supported%s", key, hint)
		case strings.HasPrefix(short, "ssl."):
			own[short] = properties[key]
		}
	}
	get := func(key string) string { return cmp.Or(properties[name+"."+key], properties[key]) }

	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DialContext = dial
	transport.MaxIdleConnsPerHost = parallel.Requests // a pool of requests keeps its connections
	var secure *keystore.Client
	if len(own) > 0 {
		var err error
		if secure, err = own.TLS(); err == nil {
			err = limitVersions(secure.Base, own["ssl.enabled.protocols"])
		}
		if err != nil {
			return nil, fmt.Errorf("%s.%w", name, err)
		}
	}
	if host := get("proxy.host"); host != "" {
		transport.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: net.JoinHostPort(host, cmp.Or(get("proxy.port"), "80"))})
	}
	as, err := login(get)
	if err != nil {
		return nil, err
	}
	authorized := &authorized{secure.Transport(transport), make(map[string]string)}
	s := &Service{Client: &http.Client{Transport: authorized, Timeout: 30 * time.Second}}
	for _, text := range config.ParseList(properties[name+".url"]) {
		if !strings.Contains(text, "://") {
			text = "http://" + text
		}
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" {
			return nil, fmt.Errorf("%s.url has %q; it is a list of URLs such as http://127.0.0.1:8081", name, text[strings.LastIndexByte(text, '@')+1:]) // without a password
		}
		if own := u.User; own != nil && as.inURL {
			password, _ := own.Password()
			authorized.as[origin(u)] = basic(own.Username(), password)
		} else if as.header != "" {
			authorized.as[origin(u)] = as.header
		} else if as.required {
			return nil, fmt.Errorf("basic.auth.credentials.source is URL, and %s.url has no NAME:PASSWORD@ in it", name)
		}
		u.User = nil
		s.URLs = append(s.URLs, strings.TrimSuffix(u.String(), "/"))
	}
	if len(s.URLs) == 0 {
		return nil, fmt.Errorf("%s.url is not set", name)
	}
	return s, nil
}

// Do sends a request to the first address that accepts a connection. The body is JSON, or nil.
func (s *Service) Do(ctx context.Context, method, path string, body []byte) (response *http.Response, err error) {
	for _, address := range s.URLs {
		var r *http.Request
		if r, err = http.NewRequestWithContext(ctx, method, address+path, bytes.NewReader(body)); err != nil {
			return nil, err
		}
		r.Header.Set("Content-Type", "application/json")
		response, err = s.Client.Do(r)
		if network, ok := errors.AsType[*net.OpError](err); !ok || network.Op != "dial" {
			return response, err
		}
	}
	return response, err
}

// limitVersions applies ssl.enabled.protocols.
func limitVersions(c *tls.Config, list string) error {
	if list == "" {
		return nil
	}
	var all []uint16
	for _, name := range config.ParseList(list) {
		if version := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[name]; version != 0 {
			all = append(all, version)
		}
	}
	if len(all) == 0 {
		return fmt.Errorf("ssl.enabled.protocols is %q; this client speaks TLSv1.2 and TLSv1.3", list)
	}
	c.MinVersion, c.MaxVersion = slices.Min(all), slices.Max(all)
	return nil
}

// credentials say how a client logs in.
type credentials struct {
	header   string // the Authorization header, "" for none
	inURL    bool   // a login in a URL goes before it
	required bool   // by what the properties say, a URL must have one
}

func login(get func(string) string) (credentials, error) {
	info, source := get("basic.auth.user.info"), get("basic.auth.credentials.source")
	if source := get("bearer.auth.credentials.source"); source != "" && source != "STATIC_TOKEN" {
		return credentials{}, fmt.Errorf("bearer.auth.credentials.source is %s; this client has STATIC_TOKEN, which is bearer.auth.token", source)
	} else if token := get("bearer.auth.token"); token != "" {
		return credentials{header: "Bearer " + token}, nil
	} else if source != "" {
		return credentials{}, errors.New("bearer.auth.credentials.source is STATIC_TOKEN, and bearer.auth.token is not set")
	}
	user, password, whole := strings.Cut(info, ":")
	switch source {
	case "":
		if info == "" {
			return credentials{inURL: true}, nil
		}
	case "URL":
		return credentials{inURL: true, required: info != ""}, nil
	case "USER_INFO":
	case "SASL_INHERIT":
		user, password, err := client.Properties{"sasl.jaas.config": get("sasl.jaas.config")}.Login()
		if err == nil && user == "" {
			err = errors.New("sasl.jaas.config has no username")
		}
		return credentials{header: basic(user, password)}, err
	default:
		return credentials{}, fmt.Errorf("basic.auth.credentials.source is %s; it is URL, USER_INFO or SASL_INHERIT", source)
	}
	if !whole {
		return credentials{}, errors.New("basic.auth.user.info is not NAME:PASSWORD")
	}
	return credentials{header: basic(user, password), inURL: source == ""}, nil
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func origin(u *url.URL) string { return u.Scheme + "://" + u.Host }

// authorized is a transport that logs in.
type authorized struct {
	*keystore.Transport
	as map[string]string // the Authorization header for each scheme and host
}

func (a *authorized) RoundTrip(r *http.Request) (*http.Response, error) {
	if header := a.as[origin(r.URL)]; header != "" && r.Header.Get("Authorization") == "" {
		r = r.Clone(r.Context()) // a RoundTripper does not change its request
		r.Header.Set("Authorization", header)
	}
	return a.Transport.RoundTrip(r)
}

type (
	dialer    = func(ctx context.Context, network, address string) (net.Conn, error)
	dialerKey struct{}
)

// Through returns a context whose requests reach services by a function. Tests run commands against services in memory that way.
func Through(ctx context.Context, d dialer) context.Context {
	return context.WithValue(ctx, dialerKey{}, d)
}

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	if d, ok := ctx.Value(dialerKey{}).(dialer); ok {
		return d(ctx, network, address)
	}
	return (&net.Dialer{Timeout: connectTime}).DialContext(ctx, network, address)
}
