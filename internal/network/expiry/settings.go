package expiry

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

const keys, trust = keystore.Keys, keystore.Trusted

// storeSettings has the endings of the settings that name a store, or contain one as PEM. Any prefix may precede them, so a new client
// of a service is covered without being listed.
var storeSettings = map[string]keystore.Kind{
	"ssl.keystore.location": keys, "ssl.keystore.certificate.chain": keys,
	"ssl.truststore.location": trust, "ssl.truststore.certificates": trust,
	"ssl.keystore": keys, "ssl.truststore": trust, // MySQL
	"sslcert": keys, "sslrootcert": trust, // PostgreSQL
	"ssl.certificate.location": keys, "ssl.client.ca.location": trust, // connectors that listen
}

// Read returns the stores that some settings name, and pairs them by their prefix. Of a store that this process has loaded, it returns
// the certificates in use, whatever the file has now. It also returns a sentence for each store that it cannot read. These omit the
// cause, which may quote a secret.
func Read(owner string, settings map[string]string) (all []Stores, unreadable []string) {
	byPrefix := make(map[string]Stores)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		for ending, kind := range storeSettings {
			prefix, matches := strings.CutSuffix(name, ending)
			value := strings.TrimSpace(settings[name])
			if !matches || value == "" || value == "system" { // libpq's name for the CAs of the operating system
				continue
			}
			certificates, err := read(kind, value, func(key string) string { return cmp.Or(settings[prefix+key], settings[key]) })
			if err != nil {
				unreadable = append(unreadable, fmt.Sprintf("%s of %s cannot be read", name, owner))
			}
			s := byPrefix[prefix]
			s.Owner = fmt.Sprintf("%s (%sssl*)", owner, prefix)
			if kind == keys {
				s.Chain = certificates
			} else {
				s.Trusted = certificates
			}
			byPrefix[prefix] = s
		}
	}
	for _, prefix := range slices.Sorted(maps.Keys(byPrefix)) {
		all = append(all, byPrefix[prefix])
	}
	return all, unreadable
}

var pemStart = []byte("-----BEGIN ")

// read returns the certificates of a store, which is given as a path or as PEM. It recognizes the format by the content.
func read(k keystore.Kind, value string, setting func(key string) string) ([]*x509.Certificate, error) {
	if loaded := keystore.InUse(k, value); loaded != nil {
		return loaded, nil
	}
	content := []byte(value)
	if !bytes.Contains(content, pemStart) {
		info, err := os.Stat(value)
		if err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
			return nil, errors.New("not a regular file")
		}
		content, err = smallfile.Read(value)
		if err != nil {
			return nil, err
		}
	}
	if bytes.Contains(content, pemStart) {
		return readerOf(map[string]string{"ssl.truststore.type": "PEM", "ssl.truststore.certificates": string(content)}).Trusted()
	}
	location, password, keyPassword := string(k)+".location", string(k)+".password", "ssl.key.password"
	r := readerOf(map[string]string{location: value, password: setting(password), keyPassword: setting(keyPassword)})
	if k == keys {
		return r.Chain()
	}
	return r.Trusted()
}

func readerOf(settings map[string]string) keystore.Reader {
	get := func(key string) (string, bool) { return settings[key], settings[key] != "" }
	return keystore.Reader{Get: get, Log: slog.New(slog.DiscardHandler)}
}
