package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client"
)

// access warns of a broker's listeners that accept clients without a login, and of certificates that expire soon.
func access(ctx context.Context, c *command.Cluster, properties dial.Properties, brokers []kmsg.MetadataResponseBroker) (findings []finding) {
	for _, b := range brokers {
		if entries, err := brokerEntries(ctx, c, b.NodeID); err == nil { // else the check of the settings says why not
			_, listeners := entryOf(entries, "listeners")
			_, protocols := entryOf(entries, "listener.security.protocol.map")
			findings = append(findings, judgeListeners(b.NodeID, listeners, protocols)...)
		}
		if strings.HasSuffix(strings.ToUpper(properties["security.protocol"]), "SSL") {
			if chain, err := certificates(ctx, properties, advertisedBy(b).address); err == nil && len(chain) > 0 {
				findings = append(findings, judgeCertificate(b.NodeID, chain, time.Now()))
			}
		}
	}
	return findings
}

// judgeListeners finds the listeners of a broker that others reach without a login.
func judgeListeners(broker int32, listeners, protocols string) []finding {
	of := make(map[string]string)
	for item := range strings.SplitSeq(protocols, ",") {
		name, protocol, _ := strings.Cut(strings.TrimSpace(item), ":")
		of[strings.ToUpper(name)] = strings.ToUpper(protocol)
	}
	var open []string
	for item := range strings.SplitSeq(listeners, ",") {
		name, address, ok := strings.Cut(strings.TrimSpace(item), "://")
		name = strings.ToUpper(name)
		host, _, err := net.SplitHostPort(address)
		if ip := net.ParseIP(host); !ok || err != nil || host == "localhost" || ip != nil && ip.IsLoopback() {
			continue
		}
		if protocol := of[name]; protocol != "PLAINTEXT" && (protocol != "" || name != "PLAINTEXT") {
			continue
		}
		open = append(open, strings.TrimSpace(item))
	}
	if len(open) == 0 {
		return nil
	}
	return []finding{{isRisky, "access", fmt.Sprintf("whoever reaches broker %d at %s gets in without a login", broker, strings.Join(open, " or ")),
		"set SASL_SSL or SSL in listener.security.protocol.map, or let only trusted machines reach the broker"}}
}

// riskyLife is how long before its end a certificate is worth a warning. One that lives for hours or weeks is renewed by a program, commonly
// after two thirds of its life, so it gets the warning only in its last quarter.
const riskyLife = 30 * 24 * time.Hour

// judgeCertificate judges the certificate of a chain that ends first. A later one that has expired does not count: the handshake has
// succeeded without it.
func judgeCertificate(broker int32, chain []*x509.Certificate, now time.Time) finding {
	first := chain[0]
	for _, c := range chain[1:] {
		if c.NotAfter.After(now) && c.NotAfter.Before(first.NotAfter) {
			first = c
		}
	}
	left, state := first.NotAfter.Sub(now), "is good until"
	if left < 0 {
		state = "expired on"
	}
	f := finding{isFine, "access", fmt.Sprintf("the certificate of broker %d %s %s", broker, state, first.NotAfter.Format(time.DateOnly)), ""}
	if left < min(riskyLife, first.NotAfter.Sub(first.NotBefore)/4) {
		f.Level, f.Advice = isRisky, "put a new one in the place of ssl.keystore.location; Millrace takes it up without a restart"
	}
	return f
}

// certificates returns the chain that a broker shows.
func certificates(ctx context.Context, properties dial.Properties, address string) ([]*x509.Certificate, error) {
	c, err := client.Properties(properties).TLS()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.ReachTime)
	defer cancel()
	conn, err := (&tls.Dialer{Config: c}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates, nil
}
