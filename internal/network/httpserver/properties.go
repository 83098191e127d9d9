package httpserver

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/keystore"
)

// Keys are the properties of a server that this package reads, besides the names of its listeners. AuthenticationFile is one of Millrace.
var Keys = []config.Key{
	{Name: "authentication.method", Default: new("NONE"), Doc: "`BASIC` checks passwords against a file; `KAFKA` applies the cluster's users and ACLs"},
	{Name: AuthenticationFile, Doc: "the users, with a line `NAME: PASSWORD,ROLE,…` for each"},
	{Name: "authentication.realm", Doc: "the section of a JAAS file that names that file"},
	{Name: "authentication.roles", Doc: "a user needs one of these roles"},
	{Name: "authentication.skip.paths", Doc: "paths that need no authentication"},
	{Name: "ssl.keystore.location", Doc: "the file with the server's key and certificate"},
	{Name: "ssl.keystore.type", Doc: "`PEM`, `PKCS12` or `JKS`"},
	{Name: "ssl.keystore.password", Doc: "the password of that file"},
	{Name: "ssl.keystore.key", Doc: "the key as PEM, in place of a file"},
	{Name: "ssl.keystore.certificate.chain", Doc: "the certificates as PEM, in place of a file"},
	{Name: "ssl.key.password", Doc: "the password of the key"},
	{Name: "ssl.truststore.location", Doc: "the file with the trusted certificates"},
	{Name: "ssl.truststore.type", Doc: "`PEM`, `PKCS12` or `JKS`"},
	{Name: "ssl.truststore.password", Doc: "the password of that file"},
	{Name: "ssl.truststore.certificates", Doc: "the certificates as PEM, in place of a file"},
	{Name: "ssl.client.authentication", Default: new("NONE"), Doc: "`REQUESTED` or `REQUIRED` asks clients for a certificate (mTLS)"},
	{Name: "ssl.client.auth", Doc: "the old name of `ssl.client.authentication`; `true` is `REQUIRED`"},
}

// AuthenticationFile names the file of users where no JAAS file does.
const AuthenticationFile = "authentication.file"

// Address is an address that a server listens on.
type Address struct {
	*url.URL
	TLS      *tls.Config  // of https
	Listener net.Listener // set by Bind
}

// Addresses reads a list such as http://0.0.0.0:8081,https://:8443. get returns the ssl.* settings of https.
func Addresses(key, text string, get keystore.Get) (all []*Address, err error) {
	var certificate *tls.Config
	for _, address := range config.ParseList(text) {
		u, err := url.Parse(address)
		if err != nil || u.Port() == "" || u.Scheme != "http" && u.Scheme != "https" { // Parse has made it lower-case
			return nil, fmt.Errorf("%s has %q; each is http://HOST:PORT or https://HOST:PORT, and without HOST it is every address of this machine", key, address)
		}
		a := &Address{URL: u}
		if u.Scheme == "https" {
			if certificate == nil {
				if certificate, err = certificateOf(get); err != nil {
					return nil, fmt.Errorf("%s has %s: %w", key, address, err)
				}
			}
			a.TLS = certificate
		}
		all = append(all, a)
	}
	return all, nil
}

// certificateOf returns the TLS settings of https listeners: the server's certificate, and whether clients must present one (mTLS).
func certificateOf(get keystore.Get) (*tls.Config, error) {
	return keystore.Renewed(func(key string) (string, bool) {
		if key != "ssl.client.auth" {
			return get(key)
		}
		older, _ := get(key)
		clientAuth, _ := get("ssl.client.authentication") // Confluent's newer key
		clientAuth = strings.ToLower(cmp.Or(strings.TrimSpace(clientAuth), strings.TrimSpace(older)))
		clientAuth = cmp.Or(map[string]string{"true": "required", "false": "none"}[clientAuth], clientAuth)
		return clientAuth, clientAuth != ""
	})
}

// Settings returns the ssl.* settings of Confluent's servers. Versions and suites are those that are safe, whatever the file says.
func Settings(p map[string]string) keystore.Get {
	return func(key string) (string, bool) {
		text, set := p[key]
		return text, set && key != "ssl.enabled.protocols" && key != "ssl.cipher.suites"
	}
}

// Bind listens on addresses, or on none of them.
func Bind(all []*Address) (err error) {
	for i, a := range all {
		if a.Listener, err = net.Listen("tcp", a.Host); err != nil {
			Unbind(all[:i])
			return fmt.Errorf("listeners: %w", err)
		}
	}
	return nil
}

// Unbind frees addresses that no server has taken over.
func Unbind(all []*Address) {
	for _, a := range all {
		if a.Listener != nil {
			a.Listener.Close()
		}
	}
}

// ReadLogin reads the authentication.* keys of Confluent's servers; nil: they ask for no login. A change of the file of users
// acts without a restart. The JAAS file is that of the first variable that names one: the server's own, then SCHEMA_REGISTRY_OPTS.
func ReadLogin(p map[string]string, variables ...string) (*Login, error) {
	switch method := strings.ToUpper(strings.TrimSpace(p["authentication.method"])); method {
	case "", "NONE":
		return nil, nil
	case "BASIC":
	default:
		return nil, fmt.Errorf("authentication.method is %s; it is KAFKA, NONE or BASIC", method)
	}
	l := &Login{Realm: strings.TrimSpace(p["authentication.realm"]), Roles: config.ParseList(p["authentication.roles"]), Skip: config.ParseList(p["authentication.skip.paths"])}
	if slices.Contains(l.Roles, "*") || slices.Contains(l.Roles, "**") {
		l.Roles = nil
	}
	file := strings.TrimSpace(p[AuthenticationFile])
	variables = append(variables, "SCHEMA_REGISTRY_OPTS")
	var err error
	for n := 0; file == "" && n < len(variables); n++ {
		if file, err = FileOfJAAS(variables[n], l.Realm); err != nil {
			return nil, fmt.Errorf("authentication.realm: %w", err)
		}
	}
	if file == "" {
		return nil, fmt.Errorf("authentication.method=BASIC needs %s, a file with a line USER: PASSWORD,ROLE for each user, or %s with %sFILE",
			AuthenticationFile, variables[0], JAASOption)
	}
	if l.File, err = openUsers(file); err != nil {
		return nil, fmt.Errorf("the users of authentication.method=BASIC: %w", err)
	}
	return l, nil
}
