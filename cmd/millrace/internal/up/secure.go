//go:build unix

package up

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/atomicfile"
	"github.com/millrace-io/millrace/server"
)

// What `up --secure` keeps in the data directory, next to ClientFile. What a user has edited is never overwritten, so users can
// replace a file with their own.
const (
	authorityFile = "authority.pem" // the key that signs certificates, and its own certificate
	trustFile     = "ca.pem"        // only that certificate, which clients use to trust the node
	nodeFile      = "node.pem"      // the key of the nodes and their certificate
)

// librdkafkaFile is ClientFile in the keys of librdkafka. It is written at each start.
const librdkafkaFile = "librdkafka.properties"

// nodeUser is the user that the nodes and their services log in as. Its password changes at each start.
const nodeUser = "millrace"

// registryUser is the principal of the schema registry, so that it shares no quota with connectors. It has the password of nodeUser.
const registryUser = "millrace-registry"

// certificateValidity is how long the certificates are valid.
const certificateValidity = 10 * 365 * 24 * time.Hour

// nodeSecurity is the security of a node of `up`: TLS, authentication and ACLs. A nil *nodeSecurity means no security.
type nodeSecurity struct {
	dir            string
	user, password string // the first user, of ClientFile
	own            string // the password of nodeUser
	certificate    tls.Certificate
	trusted        *x509.CertPool
}

// hasCredentials reports whether a node was ever started with --secure in a data directory.
func hasCredentials(dir string) bool {
	for _, name := range []string{trustFile, nodeFile, command.ClientFile} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			return false
		}
	}
	return true
}

// openSafe reads the files, and makes those that are missing. The certificate is for the host of listen; registry and connect are the
// addresses of the schema registry and of the worker for connectors, "" for none.
func openSafe(dir, listen, registry, connect string) (*nodeSecurity, error) {
	s := &nodeSecurity{dir: dir, own: rand.Text(), trusted: x509.NewCertPool()}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.Chmod(dir, 0o700); err != nil { // records and passwords are in it
		return nil, err
	}
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return nil, err
	}
	if err := s.certify(host); err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(s.path(trustFile))
	if err != nil {
		return nil, err
	}
	if !s.trusted.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s has no certificate", s.path(trustFile))
	}
	if s.certificate, err = tls.LoadX509KeyPair(s.path(nodeFile), s.path(nodeFile)); err != nil {
		return nil, fmt.Errorf("%s: %w", s.path(nodeFile), err)
	}
	reached, _ := command.Reachable(listen)
	name, _, _ := net.SplitHostPort(reached)
	if err := s.check(cmp.Or(name, "127.0.0.1")); err != nil {
		return nil, fmt.Errorf("clients would not trust %s: %w; %s", s.path(nodeFile), err, renewal(ca, time.Now()))
	}
	if err := s.make(command.ClientFile, 0o600, func() (string, error) { return clientProperties(string(ca), rand.Text(), registry, connect), nil }); err != nil {
		return nil, err
	}
	p, err := dial.Load(s.path(command.ClientFile), "")
	if err != nil {
		return nil, err
	}
	s.user, s.password, err = client.Properties(p).Login()
	if err == nil && (s.user == "" || s.password == "" || s.user == nodeUser || s.user == registryUser) {
		err = fmt.Errorf("sasl.jaas.config needs a username, other than %s, and a password", nodeUser)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.path(command.ClientFile), err)
	}
	if err := s.addServices(string(ca), registry, connect); err != nil {
		return nil, err
	}
	return s, s.writeLibrdkafka(p["bootstrap.servers"])
}

// renewal says how to replace a certificate that clients would not trust. A new one from an expired CA would fail in the same way.
func renewal(ca []byte, now time.Time) string {
	for block, rest := pem.Decode(ca); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && now.Before(c.NotAfter) {
			return "remove the file, and the next start makes another"
		}
	}
	return fmt.Sprintf("its CA has expired. Remove %s, %s, %s and %s; the next start creates them again, "+
		"and clients then need the new CA and the new password of admin", nodeFile, authorityFile, trustFile, command.ClientFile)
}

// addServices completes a ClientFile that a start without services has written, as for a restore. It leaves an edited file alone.
func (s *nodeSecurity) addServices(ca, registry, connect string) error {
	text, err := os.ReadFile(s.path(command.ClientFile))
	if rest, _ := withoutBootstrap(string(text)); err != nil || registry+connect == "" || rest != clientProperties(ca, s.password, "", "") {
		return err
	}
	return s.write(command.ClientFile, 0o600, clientProperties(ca, s.password, registry, connect))
}

// bootstrapLines end a ClientFile. The comment repeats the addresses, so that a later start can tell whether a user has edited them.
func bootstrapLines(addresses string) string {
	return bootstrapComment + addresses + ", and updates the next line unless you edit it.\nbootstrap.servers=" + addresses + "\n"
}

const bootstrapComment = "\n# `millrace up` last started at "

// withoutBootstrap returns the text of a ClientFile without its bootstrapLines, unless they are missing or edited.
func withoutBootstrap(text string) (rest string, found bool) {
	_, comment, _ := strings.Cut(text, bootstrapComment)
	addresses, _, _ := strings.Cut(comment, ", ")
	before, after, found := strings.Cut(text, bootstrapLines(addresses))
	return before + after, found
}

// nameBrokers writes the addresses of the nodes, which are known once these listen, into the files of clients. It leaves a
// bootstrap.servers alone that a user has written.
func (s *nodeSecurity) nameBrokers(addresses string) error {
	text, err := os.ReadFile(s.path(command.ClientFile))
	if err != nil {
		return err
	}
	p, err := dial.Load(s.path(command.ClientFile), "")
	if err != nil {
		return err
	}
	rest, generated := withoutBootstrap(string(text))
	if own := p["bootstrap.servers"]; own != "" && (!generated || !strings.Contains(string(text), bootstrapLines(own))) {
		return s.writeLibrdkafka(own)
	}
	if next := strings.TrimSuffix(rest, "\n") + "\n" + bootstrapLines(addresses); next != string(text) {
		if !s.replaceable(command.ClientFile) {
			return cmp.Or(s.writeLibrdkafka(addresses), errors.New("it is a symbolic link or has another mode than 0600, so it stays as it is"))
		}
		if err := s.write(command.ClientFile, 0o600, next); err != nil {
			return err
		}
	}
	return s.writeLibrdkafka(addresses)
}

// replaceable reports whether a file still has the mode that write gave it. A replacement would undo a user's link, mode and group.
func (s *nodeSecurity) replaceable(name string) bool {
	info, err := os.Lstat(s.path(name))
	return err == nil && info.Mode().IsRegular() && info.Mode().Perm() == 0o600
}

// announce calls nameBrokers for the nodes that have started.
func (s *nodeSecurity) announce(notes io.Writer, nodes ...*server.Server) {
	if s == nil {
		return
	}
	var addresses []string
	for _, node := range nodes {
		addresses = append(addresses, clientAddress(node, s))
	}
	if err := s.nameBrokers(strings.Join(addresses, ",")); err != nil {
		fmt.Fprintf(notes, "millrace: %s may not name this cluster's address, so pass --bootstrap-server with it: %v\n", command.ClientFile, err)
	}
}

func (s *nodeSecurity) writeLibrdkafka(bootstrap string) error {
	text := "# For kcat and other clients built on librdkafka. Each start writes this file from " + command.ClientFile + ".\n" + s.librdkafka()
	if bootstrap != "" {
		text += "bootstrap.servers=" + bootstrap + "\n"
	}
	return s.write(librdkafkaFile, 0o600, text)
}

// librdkafka returns the properties with which kcat and the clients built on librdkafka connect. They do not read Java's keys.
func (s *nodeSecurity) librdkafka() string {
	lines := []string{"security.protocol=SASL_SSL", "sasl.mechanisms=PLAIN", "sasl.username=" + s.user, "sasl.password=" + s.password,
		"ssl.ca.location=" + s.path(trustFile)}
	return strings.Join(lines, "\n") + "\n"
}

func (s *nodeSecurity) path(name string) string { return filepath.Join(s.dir, name) }

// make writes a file that is missing.
func (s *nodeSecurity) make(name string, mode fs.FileMode, text func() (string, error)) error {
	if _, err := os.Stat(s.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	content, err := text()
	if err != nil {
		return err
	}
	return s.write(name, mode, content)
}

// write replaces a file atomically, so that a crash never leaves a part of it.
func (s *nodeSecurity) write(name string, mode fs.FileMode, content string) error {
	return atomicfile.Write(s.path(name), []byte(content), mode)
}

// certify makes the certificates that are missing.
func (s *nodeSecurity) certify(host string) error {
	if _, err := os.Stat(s.path(nodeFile)); err == nil {
		if _, err := os.Stat(s.path(trustFile)); err == nil {
			return nil // the authority may be kept elsewhere
		}
	}
	_, gone := os.Stat(s.path(authorityFile))
	if _, err := os.Stat(s.path(trustFile)); err == nil && gone != nil {
		return fmt.Errorf("%s is missing, and so is %s, which signs a new one: clients trust no other", s.path(nodeFile), s.path(authorityFile))
	}
	if err := s.make(authorityFile, 0o600, func() (string, error) {
		c := &x509.Certificate{Subject: pkix.Name{CommonName: "Millrace authority"}, IsCA: true, KeyUsage: x509.KeyUsageCertSign}
		return keystore.Issue(c, nil, certificateValidity)
	}); err != nil {
		return err
	}
	authority, err := tls.LoadX509KeyPair(s.path(authorityFile), s.path(authorityFile))
	if err != nil {
		return fmt.Errorf("%s: %w", s.path(authorityFile), err)
	}
	if err := s.make(trustFile, 0o644, func() (string, error) {
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: authority.Certificate[0]})), nil
	}); err != nil {
		return err
	}
	return s.make(nodeFile, 0o600, func() (string, error) {
		c := &x509.Certificate{Subject: pkix.Name{CommonName: nodeUser}, KeyUsage: x509.KeyUsageDigitalSignature,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
		c.DNSNames, c.IPAddresses = names(host)
		return keystore.Issue(c, &authority, certificateValidity)
	})
}

// names are those by which clients may reach a node that listens at a host.
func names(host string) (dns []string, ips []net.IP) {
	dns, ips = []string{"localhost"}, []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}
	if self, err := os.Hostname(); err == nil && self != "localhost" {
		dns = append(dns, self)
	}
	ip := net.ParseIP(host)
	switch {
	case host == "" || ip != nil && ip.IsUnspecified():
		all, _ := net.InterfaceAddrs()
		for _, a := range all {
			if n, ok := a.(*net.IPNet); ok && !n.IP.IsLoopback() && !n.IP.IsLinkLocalUnicast() {
				ips = append(ips, n.IP)
			}
		}
	case ip != nil && !ip.IsLoopback():
		ips = append(ips, ip)
	case ip == nil && host != "localhost":
		dns = append(dns, host)
	}
	return dns, ips
}

// unnamed returns the addresses of this machine that a node listens at and its certificate does not name.
func (s *nodeSecurity) unnamed(listen string) (missing []string) {
	host, _, _ := net.SplitHostPort(listen)
	_, ips := names(host)
	for _, ip := range ips {
		if !ip.IsLoopback() && s.certificate.Leaf.VerifyHostname(ip.String()) != nil {
			missing = append(missing, ip.String())
		}
	}
	return missing
}

// check verifies that clients trust the node's certificate.
func (s *nodeSecurity) check(host string) error {
	between := x509.NewCertPool()
	for _, der := range s.certificate.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			between.AddCert(c)
		}
	}
	_, err := s.certificate.Leaf.Verify(x509.VerifyOptions{Roots: s.trusted, Intermediates: between, DNSName: host})
	return err
}

// clientProperties is the first ClientFile.
func clientProperties(ca, password, registry, connect string) string {
	ca = strings.ReplaceAll(strings.TrimSpace(ca), "\n", "\\n\\\n")
	text := `# How clients connect to the cluster in this directory, for Kafka's own tools and programs as well. The user may do everything.
security.protocol=SASL_SSL
sasl.mechanism=PLAIN
sasl.jaas.config=` + loginModule("username", "admin", "password", password) + `
ssl.truststore.type=PEM
ssl.truststore.certificates=` + ca + "\n"
	if registry != "" || connect != "" {
		text += `
# The login for the HTTP services below.
basic.auth.credentials.source=USER_INFO
basic.auth.user.info=admin:` + password + "\n"
	}
	if registry != "" {
		text += `
# The schema registry, for serializers.
schema.registry.url=https://` + registry + `
schema.registry.ssl.truststore.type=PEM
schema.registry.ssl.truststore.certificates=` + ca + "\n"
	}
	if connect != "" {
		text += `
# The worker for connectors, for the command connect.
connect.url=https://` + connect + "\n"
	}
	return text
}

// loginModule writes a sasl.jaas.config for PLAIN.
func loginModule(keysAndValues ...string) string {
	text := "org.apache.kafka.common.security.plain.PlainLoginModule required"
	for i := 0; i < len(keysAndValues); i += 2 {
		text += fmt.Sprintf(` %s="%s"`, keysAndValues[i], strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(keysAndValues[i+1]))
	}
	return text + ";"
}

// listener is the name of the listener for clients.
func (s *nodeSecurity) listener() string {
	if s == nil {
		return "PLAINTEXT"
	}
	return "SASL_SSL"
}

// apply turns on TLS and logins for all listeners of a node, and access control.
func (s *nodeSecurity) apply(p *config.Properties) {
	if s == nil {
		return
	}
	listeners, _ := p.Get("listeners")
	p.Set("listeners", strings.Replace(listeners, "PLAINTEXT://", s.listener()+"://", 1))
	for _, set := range [][2]string{
		{"listener.security.protocol.map", s.listener() + ":SASL_SSL,CONTROLLER:SASL_SSL"},
		{"ssl.keystore.type", "PEM"}, {"ssl.keystore.location", s.path(nodeFile)},
		{"ssl.truststore.type", "PEM"}, {"ssl.truststore.location", s.path(trustFile)},
		{"sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512,SCRAM-SHA-256"},
		{"sasl.mechanism.inter.broker.protocol", "PLAIN"}, {"sasl.mechanism.controller.protocol", "PLAIN"},
		{"sasl.jaas.config", loginModule("username", nodeUser, "password", s.own, "user_"+nodeUser, s.own, "user_"+registryUser, s.own, "user_"+s.user, s.password)},
		{"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
		{"super.users", "User:" + strings.Join(s.superUsers(), ";User:")},
		{"backup.principals", "User:" + nodeUser + ";User:" + s.user},
		{"confluent.basic.auth.user.info", nodeUser + ":" + s.own},
		{"confluent.ssl.truststore.type", "PEM"}, {"confluent.ssl.truststore.location", s.path(trustFile)},
	} {
		p.Set(set[0], set[1])
	}
}

// login is how the services log in to the nodes.
func (s *nodeSecurity) login(user string) sasl.Mechanism {
	return plain.Auth{User: user, Pass: s.own}.AsMechanism()
}

// superUsers are the users of the PLAIN mechanism.
func (s *nodeSecurity) superUsers() []string { return []string{nodeUser, registryUser, s.user} }

// protect turns on TLS for the API of a service.
func (s *nodeSecurity) protect(d *servicePort) {
	if s == nil || d == nil {
		return
	}
	d.tls = &tls.Config{Certificates: []tls.Certificate{s.certificate}}
}

// flag is what millrace's commands need to connect.
func (s *nodeSecurity) flag() string {
	if s == nil {
		return ""
	}
	return " --command-config " + command.Quoted(s.path(command.ClientFile))
}

// try begins the commands of the banner, and returns the flag with which they log in. A variable keeps the path out of each line.
func (s *nodeSecurity) try(w io.Writer) (flag string) {
	fmt.Fprintf(w, "Try, in another terminal:\n\n")
	if s == nil {
		return ""
	}
	fmt.Fprintf(w, "  C=%s\n", command.Quoted(s.path(command.ClientFile)))
	return ` --command-config "$C"`
}

// greet prints how others connect.
func (s *nodeSecurity) greet(w io.Writer, self string) {
	if s == nil {
		return
	}
	fmt.Fprintf(w, "Clients use TLS and log in, at first as %s. The data directory has their files:\n", s.user)
	fmt.Fprintf(w, "  %-22s for millrace, Kafka's tools and Java; it has the password\n", command.ClientFile)
	fmt.Fprintf(w, "  %-22s for kcat -F, Python and other librdkafka clients\n", librdkafkaFile)
	fmt.Fprintf(w, "  %-22s the certificate that browsers and curl must trust\n", trustFile)
	if dir := command.ProfileDir(); dir != "" {
		fmt.Fprintf(w, "As the default profile, %s needs no --command-config:\n", command.ClientFile)
		fmt.Fprintf(w, "  mkdir -p %s && cp -i \"$C\" \"$_\"/%s.properties\n", command.Quoted(dir), command.DefaultProfile)
	}
	fmt.Fprintf(w, "Later starts stay secure; `%s up --secure=false` turns that off.\n\n", self)
}
