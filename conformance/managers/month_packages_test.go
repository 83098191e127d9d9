package managers

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// TestAMonthOfPackages does an operator's routine work on three nodes whose controllers use mutual TLS, while a client writes.
// The short form has only the test's own process manager.
func TestAMonthOfPackages(t *testing.T) {
	t.Run("binary", func(t *testing.T) {
		if os.Getenv(binaryVariable) == "" {
			t.Setenv(binaryVariable, node.Binary(t))
		}
		if apart.Run(t) {
			routineWork(t, unpackaged{newManager(t, "")}).end()
		}
	})
	t.Run("Ansible", func(t *testing.T) {
		if hosts, inside := bootForPackages(t); inside {
			tool := &ansible{hosts}
			m := routineWork(t, tool)
			m.step("a dry run", func() { tool.dryRun(m.site) })
			m.step("an interrupted play", func() { tool.interruptedPlay(m.site) })
			m.step("a wrong setting", func() { tool.wrongSetting(m.site) })
			m.end()
		}
	})
	t.Run("Puppet", func(t *testing.T) {
		if hosts, inside := bootForPackages(t); inside {
			routineWork(t, &puppet{hosts}).end()
		}
	})
}

func routineWork(t *testing.T, d deployment) *month {
	m := &month{t: t, deployment: d}
	first, renewed := newCertificate(t), newCertificate(t)
	m.step("installation", func() {
		m.site.settings = map[string]string{
			"broker.session.timeout.ms":      "10000", // for a busy machine
			"default.replication.factor":     "3",
			"log.reserve.bytes":              "1048576",
			"memory.budget.bytes":            "67108864",
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
			"ssl.client.auth":                "required",
			"ssl.keystore.type":              "PEM",
			"ssl.keystore.location":          d.writeKeyStore(first.keyStore),
			"ssl.truststore.type":            "PEM",
			"ssl.truststore.certificates":    certs.PEM(first.Leaf, nil) + certs.PEM(renewed.Leaf, nil), // several lines
			"ssl.principal.mapping.rules":    `RULE:^CN=(\w+),.*$/$1/,DEFAULT`,                          // a backslash
		}
		d.apply(m.site, installed)
		m.load = node.StartLoad(t, brokers(d.address)...)
		m.awaitCertificate(first)
	})
	m.step("a second run", func() {
		m.withoutRestart(func() { d.apply(m.site, unchanged) })
	})
	m.step("a changed setting", func() {
		m.site = m.site.with("num.partitions", "7")
		d.apply(m.site, rolled)
	})
	m.step("renewed certificates", func() {
		m.withoutRestart(func() {
			d.writeKeyStore(renewed.keyStore)
			m.awaitCertificate(renewed)
		})
	})
	m.step("an upgrade", func() {
		m.site.upgraded = true
		d.apply(m.site, rolled)
	})
	return m
}

// A site is the state that the operator asks for.
type site struct {
	settings map[string]string
	upgraded bool
}

func (s site) with(key, value string) site {
	s.settings = maps.Clone(s.settings)
	s.settings[key] = value
	return s
}

// An outcome is what a run of a tool must do to the nodes.
type outcome int

const (
	installed outcome = iota
	unchanged
	rolled
)

// A deployment is a tool with its three hosts.
type deployment interface {
	apply(site, outcome) // returns when all nodes are in sync
	writeKeyStore(text string) (path string)
	restarts() string // changes whenever a node starts
	address(host int) string
	binary() string
}

// unpackaged runs the binary under the test's own manager. It upgrades from MILLRACE_PREVIOUS; without that, the upgrade is only a roll.
type unpackaged struct{ m *manager }

func (u unpackaged) apply(s site, want outcome) {
	u.m.binary = os.Getenv(binaryVariable)
	if !s.upgraded {
		u.m.binary = cmp.Or(os.Getenv("MILLRACE_PREVIOUS"), u.m.binary)
	}
	var text strings.Builder
	for key, value := range s.settings {
		_, err := config.PropertiesOf(key, value).WriteTo(&text)
		must(u.m.t, err)
	}
	switch want {
	case installed:
		u.m.settings = []string{text.String()}
		u.m.grow(1, 2, 3)
	case unchanged:
		u.m.settle()
	case rolled:
		u.m.roll(text.String())
	}
}

func (u unpackaged) writeKeyStore(text string) string {
	path := filepath.Join(u.m.dir, "node.pem")
	must(u.m.t, os.WriteFile(path+".new", []byte(text), 0o600))
	must(u.m.t, os.Rename(path+".new", path))
	return path
}

func (u unpackaged) restarts() string        { return fmt.Sprint(len(u.m.started)) }
func (u unpackaged) address(host int) string { return loopback(host) }
func (u unpackaged) binary() string          { return u.m.binary }

type month struct {
	deployment
	t    *testing.T
	site site
	load *node.Load
}

// step does some work. Afterwards all partitions take writes, the brokers have the settings of the site, and nothing is reported.
func (m *month) step(name string, work func()) {
	m.t.Log(name)
	work()
	m.load.Flows()
	m.checkSettings()
	m.checkFindings()
}

// end compares the records with those that were acknowledged, and the replicas with each other.
func (m *month) end() {
	m.load.Check()
	node.Verify(m.t, m.binary(), brokers(m.address)[0])
}

func (m *month) withoutRestart(work func()) {
	before := m.restarts()
	work()
	if now := m.restarts(); now != before {
		m.t.Errorf("nodes have restarted: %s, and before %s", now, before)
	}
}

func (m *month) checkSettings() {
	client, err := kadm.NewOptClient(kgo.SeedBrokers(brokers(m.address)...))
	must(m.t, err)
	defer client.Close()
	var described kadm.ResourceConfigs
	node.Await(m.t, "all brokers describe their settings", func() (err error) { // the metadata of one may lack another that has just started
		described, err = client.DescribeBrokerConfigs(m.t.Context(), 1, 2, 3)
		return err
	})
	for _, broker := range described {
		must(m.t, broker.Err)
		for _, c := range broker.Configs {
			if want, set := m.site.settings[c.Key]; set && !c.Sensitive && c.MaybeValue() != want {
				m.t.Errorf("broker %s has %s=%s, want %s", broker.Name, c.Key, c.MaybeValue(), want)
			}
		}
	}
}

// expectedFindings are those of the test's machine, and of the listener without authentication in the shipped files.
var expectedFindings = []string{"disk.nearly_full", "disk.slow", "disk.saturated", "access.no_login"}

func (m *month) checkFindings() {
	doctor := func() (string, string, error) {
		return process.Run(grace, m.binary(), "doctor", "--output", "json", "-b", brokers(m.address)[0])
	}
	node.AwaitHealthy(m.t, doctor, func(c node.Check) bool { return c.Level == "note" || slices.Contains(expectedFindings, c.Code) })
}

// A certificate is self-signed, and valid for all hosts.
type certificate struct {
	tls.Certificate
	keyStore string
}

func newCertificate(t *testing.T) certificate {
	template, key := certs.NewAuthority(t).Sign("node")
	template.NotBefore, template.NotAfter = time.Now(), time.Now().AddDate(0, 3, 0)
	template.DNSNames = []string{"*.example.com", hostName(1), hostName(2), hostName(3)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	leaf, err := x509.ParseCertificate(der)
	must(t, err)
	return certificate{tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, certs.PEM(leaf, key)}
}

// awaitCertificate connects to each controller as a client that trusts this certificate alone.
func (m *month) awaitCertificate(c certificate) {
	settings := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: hostName(1), Certificates: []tls.Certificate{c.Certificate}}
	settings.RootCAs.AddCert(c.Leaf)
	for host := 1; host <= voters; host++ {
		node.Await(m.t, fmt.Sprintf("node %d presents the certificate", host), func() error {
			connection, err := tls.DialWithDialer(&net.Dialer{Timeout: grace}, "tcp", m.address(host)+":9093", settings)
			if err != nil {
				return err
			}
			return connection.Close()
		})
	}
}
