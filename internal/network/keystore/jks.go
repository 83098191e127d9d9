package keystore

import (
	"bytes"
	"crypto"
	"crypto/sha1"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// jksMagic begins a file of Java's own format.
var jksMagic = []byte{0xfe, 0xed, 0xfe, 0xed}

func readJKS(data []byte, password string, checked bool) (c contents, err error) {
	if !checked {
		data, password = withoutPassword(data), ""
	}
	var store keystore.KeyStore
	for _, form := range jksPasswords(password) {
		store = keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
		if err = store.Load(bytes.NewReader(data), form); err == nil {
			break
		}
	}
	if err != nil && strings.Contains(err.Error(), "invalid digest") { // the library has no value for this error
		return c, errPassword
	} else if err != nil {
		return c, err
	}
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			c.trusted = append(c.trusted, certificateEntry{alias, entry.Certificate.Content})
			continue
		}
		chain, err := store.GetPrivateKeyEntryCertificateChain(alias)
		if err != nil {
			return c, fmt.Errorf("the entry %q: %w", alias, err)
		}
		key := keyEntry{name: alias, open: func(password string) (crypto.PrivateKey, error) {
			for _, form := range jksPasswords(password) {
				if entry, err := store.GetPrivateKeyEntry(alias, form); err == nil {
					return x509.ParsePKCS8PrivateKey(entry.PrivateKey)
				}
			}
			return nil, errKeyPassword
		}}
		for _, one := range chain {
			key.chain = append(key.chain, one.Content)
		}
		c.keys = append(c.keys, key)
	}
	return c, nil
}

// withoutPassword gives a store the digest of the empty password. Java reads a store without its password, but the library always checks the digest.
func withoutPassword(data []byte) []byte {
	entries := data[:max(len(data)-sha1.Size, 0)]
	digest := sha1.Sum(slices.Concat([]byte("Mighty Aphrodite"), entries))
	return slices.Concat(entries, digest[:])
}

// jksPasswords returns the forms of a password to try. The library makes a UTF-16 unit of each byte, which is Java's form for
// Latin-1; stores that the library itself wrote have UTF-8.
func jksPasswords(password string) [][]byte {
	var latin []byte
	for _, r := range password {
		latin = append(latin, byte(r))
	}
	if len(latin) == len(password) {
		return [][]byte{latin}
	}
	return [][]byte{latin, []byte(password)}
}
