package keystore

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
)

// Protocols sets the versions and suites of ssl.enabled.protocols and ssl.cipher.suites.
func (r Reader) Protocols(c *tls.Config) error {
	names, set := r.Get("ssl.enabled.protocols")
	if !set {
		names = "TLSv1.2,TLSv1.3"
	}
	var versions []uint16
	var ignored []string
	for _, name := range items(names) {
		if version := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[name]; version != 0 {
			versions = append(versions, version)
		} else {
			ignored = append(ignored, name)
		}
	}
	switch {
	case versions == nil && ignored == nil:
		return errors.New("ssl.enabled.protocols is empty; TLSv1.2 and TLSv1.3 are supported")
	case versions == nil:
		return fmt.Errorf("ssl.enabled.protocols has %s alone; TLSv1.2 and TLSv1.3 are supported", strings.Join(ignored, ", "))
	case ignored != nil:
		r.warn("ssl.enabled.protocols: ignoring %s; TLSv1.2 and TLSv1.3 are supported", strings.Join(ignored, ", "))
	}
	c.MinVersion, c.MaxVersion = slices.Min(versions), slices.Max(versions)
	if names := items(r.text("ssl.cipher.suites")); len(names) > 0 {
		return r.suites(c, names)
	}
	return nil
}

func items(list string) []string {
	return slices.DeleteFunc(config.ParseList(list), func(item string) bool { return item == "" })
}

// suites allows the suites of a list alone. crypto/tls can't choose among those of TLS 1.3: one of them enables all.
func (r Reader) suites(c *tls.Config, names []string) error {
	var unnamed13 []string
	named13 := false
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if strings.Contains(suite.Name, "RC4") || strings.Contains(suite.Name, "3DES") { // Java has disabled them too
			continue
		}
		switch named, is13 := slices.Contains(names, suite.Name), suite.SupportedVersions[0] == tls.VersionTLS13; {
		case named && is13:
			named13 = true
		case named:
			c.CipherSuites = append(c.CipherSuites, suite.ID)
		case is13:
			unnamed13 = append(unnamed13, suite.Name)
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name == suite.Name })
	}
	if !named13 && len(c.CipherSuites) == 0 {
		return fmt.Errorf("ssl.cipher.suites has %s alone: unknown, or not safe", strings.Join(names, ", "))
	}
	if !named13 {
		c.MaxVersion = tls.VersionTLS12
	}
	if len(c.CipherSuites) == 0 {
		c.MinVersion = tls.VersionTLS13
	}
	if c.MinVersion > c.MaxVersion {
		return errors.New("ssl.cipher.suites has no suite for the versions in ssl.enabled.protocols")
	}
	if len(names) > 0 {
		r.warn("ssl.cipher.suites: ignoring %s: unknown, or not safe", strings.Join(names, ", "))
	}
	if c.MaxVersion == tls.VersionTLS13 && unnamed13 != nil {
		r.warn("ssl.cipher.suites: also allowing %s, since the suites of TLS 1.3 cannot be chosen one by one; name none of them to turn TLS 1.3 off", strings.Join(unnamed13, " and "))
	}
	return nil
}
