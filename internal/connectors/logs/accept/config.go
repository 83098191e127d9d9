package accept

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/connect"
)

var (
	host = connect.Optional("host", "127.0.0.1", "The address to listen on. 0.0.0.0 is every address of the machine.", connect.NotEmpty())

	// Certificate turns TLS on.
	Certificate = connect.Optional("ssl.certificate.location", "", "A PEM file with the certificate of this server. If it is set, senders must use TLS.", connect.NullDefault())

	key = connect.Optional("ssl.key.location", "", "A PEM file with its key. By default the file of the certificate has it.", connect.NullDefault(),
		needs("ssl.key.location", "ssl.certificate.location"))
	keyPassword = connect.Optional("ssl.key.password", connect.Password(""), "The password of that key, if it is encrypted.", connect.NullDefault(),
		needs("ssl.key.password", "ssl.certificate.location"))
	authorities = connect.Optional[[]string]("ssl.client.ca.location", nil,
		"PEM files of CA certificates. If it is set, a sender needs a certificate signed by one of them (mTLS).",
		needs("ssl.client.ca.location", "ssl.certificate.location"))
	clientAuth = connect.Optional("ssl.client.auth", "required",
		"Whether a client certificate is required or optional.", connect.AnyCase("required", "optional"),
		needs("ssl.client.auth", "ssl.client.ca.location"))

	// MaxConnections limits the connections.
	MaxConnections = connect.Optional("max.connections", 4096, "The maximum number of connections at a time.", connect.AtLeast(1))
	// Idle ends silent connections.
	Idle = connect.Optional("idle.timeout.ms", time.Hour, "A connection is closed when its sender has sent nothing for this long.", connect.AtLeast(1))

	// Keys are the settings of an [Endpoint], without its port.
	Keys = connect.ConfigDef{host, Certificate, key, keyPassword, authorities, clientAuth, MaxConnections, Idle}
)

// needs returns an option that refuses the setting name if it is set and the setting other is not.
func needs(name, other string) connect.Option {
	return connect.RefuseIf(func(c connect.Config) error {
		own, _ := c.Lookup(name)
		if value, _ := c.Lookup(other); own != "" && value == "" {
			return fmt.Errorf("%s acts only with %s", name, other)
		}
		return nil
	})
}

// EndpointOf reads [Keys], and the files that they name.
func EndpointOf(c connect.Config, port int) (e Endpoint, err error) {
	e = Endpoint{Address: net.JoinHostPort(host.Get(c), strconv.Itoa(port)), MaxConnections: MaxConnections.Get(c), Idle: Idle.Get(c)}
	if Certificate.Get(c) != "" {
		e.TLS, err = Certificates{Chain: Certificate.Get(c), Key: key.Get(c), Password: string(keyPassword.Get(c)), Authorities: authorities.Get(c),
			Optional: clientAuth.Get(c) == "optional"}.Load()
	}
	return e, err
}
