package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace-io/millrace/internal/java/jaas"
	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/keystore"
)

// security translates security.protocol and the ssl.* and sasl.* keys.
func (p Properties) security() ([]kgo.Opt, error) {
	protocol := strings.ToUpper(p.or("security.protocol", "PLAINTEXT"))
	var options []kgo.Opt
	switch protocol {
	case "PLAINTEXT", "SASL_PLAINTEXT":
	case "SSL", "SASL_SSL":
		c, err := p.TLS()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: 10 * time.Second}, Config: c.For(host)}
			return dialer.DialContext(ctx, network, address)
		}))
	default:
		return nil, fmt.Errorf("security.protocol is %q; it is one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL", p["security.protocol"])
	}
	if strings.HasPrefix(protocol, "SASL_") {
		mechanism, err := p.sasl()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.SASL(mechanism))
	}
	return options, nil
}

// TLS reads Kafka's ssl.* keys, for a client of HTTP or another protocol.
func (p Properties) TLS() (*keystore.Client, error) { return keystore.Reader{Get: p.store}.Client() }

// store returns a setting of a key store. A store that is given as text in the properties is PEM, and its type need not be set.
func (p Properties) store(key string) (string, bool) {
	text, set := p[key]
	inline := map[string]string{"ssl.truststore.type": "ssl.truststore.certificates", "ssl.keystore.type": "ssl.keystore.certificate.chain"}[key]
	if !set && inline != "" && p[inline] != "" {
		return "PEM", true
	}
	return text, set
}

// Login returns the name and the password of the login module.
func (p Properties) Login() (name, password string, err error) {
	options, err := p.loginOptions()
	return options["username"], options["password"], err
}

// sasl reads sasl.mechanism and sasl.jaas.config.
func (p Properties) sasl() (sasl.Mechanism, error) {
	options, err := p.loginOptions()
	if err != nil {
		return nil, err
	}
	user, password := options["username"], options["password"]
	mechanism := strings.ToUpper(p.or("sasl.mechanism", "GSSAPI")) // Kafka's default
	switch mechanism {
	case "GSSAPI", "OAUTHBEARER", aws.Mechanism:
		return p.withoutPassword(mechanism, options)
	case "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512":
		if user == "" {
			return nil, fmt.Errorf("sasl.jaas.config names no username; it looks like: org.apache.kafka.common.security.plain.PlainLoginModule required username=\"…\" password=\"…\";")
		}
	}
	switch mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password, IsToken: options["tokenauth"] == "true"}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password, IsToken: options["tokenauth"] == "true"}.AsSha512Mechanism(), nil
	}
	return nil, fmt.Errorf("sasl.mechanism is %s; this client speaks PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI and %s",
		mechanism, aws.Mechanism)
}

// loginOptions returns the options of the login module: that of sasl.jaas.config, or else of the section KafkaClient in the
// JAAS file that KAFKA_OPTS names.
func (p Properties) loginOptions() (map[string]string, error) {
	const shape = `it looks like: LoginModule required username="…" password="…";`
	if text := p["sasl.jaas.config"]; strings.TrimSpace(text) != "" {
		m, err := jaas.Parse(text + "\n;") // the semicolon may be left out here
		if err != nil {
			return nil, fmt.Errorf("sasl.jaas.config: %w; %s", err, shape)
		}
		return m.Options, nil
	}
	file, err := jaas.KafkaProperties().File()
	section := file.Sections["KafkaClient"]
	switch {
	case err != nil:
		return nil, fmt.Errorf("sasl.jaas.config is not set, and KAFKA_OPTS names %w", err)
	case file.Path == "":
		return nil, fmt.Errorf("SASL needs sasl.jaas.config; %s", shape)
	case len(section) == 0:
		return nil, fmt.Errorf("sasl.jaas.config is not set, and the JAAS file %s has no section KafkaClient", file.Path)
	}
	if m, found := jaas.For(section, strings.ToUpper(p.or("sasl.mechanism", "GSSAPI"))); found {
		return m.Options, nil
	}
	return section[0].Options, nil
}
