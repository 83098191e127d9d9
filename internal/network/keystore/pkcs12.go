package keystore

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/hmac"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"unicode/utf16"
)

// A PKCS#12 store (RFC 7292) is a list of safes under a checksum. A safe is plain or encrypted, and is a list of bags:
//
//	store ─┬─ safe (plain)     ─┬─ bag: an encrypted key    name, key id
//	       │                    └─ …
//	       ├─ safe (encrypted) ─┬─ bag: a certificate       name, key id: the certificate of that key
//	       │                    ├─ bag: a certificate       no attribute: a link of some chain
//	       │                    └─ bag: a certificate       name, Java's mark: trusted
//	       └─ checksum
//
// The libraries for Go read a store with exactly one key, or with trusted certificates alone. keytool writes any mixture.

const (
	oidPlainSafe     = "1.2.840.113549.1.7.1"
	oidEncryptedSafe = "1.2.840.113549.1.7.6"
	oidKeyBag        = "1.2.840.113549.1.12.10.1.1"
	oidEncryptedKey  = "1.2.840.113549.1.12.10.1.2"
	oidCertificate   = "1.2.840.113549.1.12.10.1.3"
	oidName          = "1.2.840.113549.1.9.20"
	oidKeyID         = "1.2.840.113549.1.9.21"
	oidJavaTrusts    = "2.16.840.1.113894.746875.1.1"
)

type safe struct {
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"tag:0,explicit"`
}

type bag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []struct {
		Type   asn1.ObjectIdentifier
		Values []asn1.RawValue `asn1:"set"`
	} `asn1:"set,optional"`
}

type checksum struct {
	Digest struct {
		Algorithm pkix.AlgorithmIdentifier
		Sum       []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

func readPKCS12(data []byte, password string, checked bool) (c contents, err error) {
	var store struct {
		Version  int
		Safes    safe
		Checksum checksum `asn1:"optional"`
	}
	var signed []byte
	var safes []safe
	if unmarshalBER(data, &store) != nil || unmarshalBER(store.Safes.Content.Bytes, &signed) != nil || unmarshalBER(signed, &safes) != nil {
		return c, errors.New("the file is neither PKCS#12 nor JKS, or it is damaged")
	}
	if checked && store.Checksum.Digest.Sum != nil {
		if err := store.Checksum.verify(signed, password); err != nil {
			return c, err
		}
	}
	var bags []bag
	for _, s := range safes {
		more, err := s.bags(password)
		if err != nil && password == "" && s.Type.String() == oidEncryptedSafe {
			err = errors.New("its certificates are encrypted, and the password of the store is not set")
		}
		if err != nil {
			c.skipped = append(c.skipped, err)
		}
		bags = append(bags, more...)
	}
	if len(c.skipped) > 0 && !slices.ContainsFunc(bags, func(b bag) bool { return b.Type.String() == oidCertificate }) {
		return c, c.skipped[0]
	}
	c.sort(bags)
	return c, nil
}

func (m checksum) verify(signed []byte, password string) error {
	algorithm := m.Digest.Algorithm
	var keys [][]byte
	if algorithm.Algorithm.String() == oidPBMAC1 {
		var p derivedScheme
		if _, err := asn1.Unmarshal(algorithm.Parameters.FullBytes, &p); err != nil {
			return err
		}
		key, err := derivePBKDF2(p.Derivation, password, 0)
		if err != nil {
			return err
		}
		algorithm, keys = p.Scheme, [][]byte{key}
	}
	function, err := hashOf(algorithm)
	if err != nil {
		return err
	}
	if keys == nil {
		if err := checkIterations(m.Iterations); err != nil {
			return err
		}
		for _, units := range bmpForms(password) {
			keys = append(keys, derivePKCS12(function, units, m.Salt, m.Iterations, forMAC, function().Size()))
		}
	}
	for _, key := range keys {
		h := hmac.New(function, key)
		if h.Write(signed); hmac.Equal(h.Sum(nil), m.Digest.Sum) {
			return nil
		}
	}
	return errPassword
}

func (s safe) bags(password string) (bags []bag, err error) {
	var plain []byte
	switch s.Type.String() {
	case oidPlainSafe:
		err = unmarshalBER(s.Content.Bytes, &plain)
	case oidEncryptedSafe:
		var e struct {
			Version int
			Info    struct {
				Type      asn1.ObjectIdentifier
				Algorithm pkix.AlgorithmIdentifier
				Data      asn1.RawValue `asn1:"tag:0"`
			}
		}
		if err = unmarshalBER(s.Content.Bytes, &e); err != nil {
			return nil, err
		}
		data := e.Info.Data.Bytes
		if e.Info.Data.IsCompound {
			data = joinOctets(data)
		}
		plain, err = decrypt(e.Info.Algorithm, data, password)
	default:
		err = unknownAlgorithm(s.Type.String())
	}
	if err == nil && unmarshalBER(plain, &bags) != nil {
		return nil, errPassword
	}
	return bags, err
}

// attribute returns the first value of an attribute, and whether the bag has it.
func (b bag) attribute(id string) ([]byte, bool) {
	for _, a := range b.Attributes {
		if a.Type.String() == id && len(a.Values) > 0 {
			return a.Values[0].Bytes, true
		}
	}
	return nil, false
}

func (b bag) name() string {
	text, _ := b.attribute(oidName)
	units := make([]uint16, len(text)/2)
	for i := range units {
		units[i] = binary.BigEndian.Uint16(text[2*i:])
	}
	return string(utf16.Decode(units))
}

// baggedCertificate is a certificate with its bag.
type baggedCertificate struct {
	bag
	*x509.Certificate
}

func (c baggedCertificate) in(chain [][]byte) bool {
	return slices.ContainsFunc(chain, func(der []byte) bool { return bytes.Equal(der, c.Raw) })
}

// sort makes entries of bags: keys with their chains, in the order of their names, and trusted certificates.
func (c *contents) sort(bags []bag) {
	var certificates []baggedCertificate
	var keys []bag
	for _, b := range bags {
		switch b.Type.String() {
		case oidKeyBag, oidEncryptedKey:
			keys = append(keys, b)
		case oidCertificate:
			var value struct {
				Type asn1.ObjectIdentifier
				DER  []byte `asn1:"tag:0,explicit"`
			}
			_, err := asn1.Unmarshal(b.Value.Bytes, &value)
			var parsed *x509.Certificate
			if err == nil {
				parsed, err = x509.ParseCertificate(value.DER)
			}
			if err != nil {
				c.skipped = append(c.skipped, fmt.Errorf("the certificate %q: %w", b.name(), err))
				continue
			}
			certificates = append(certificates, baggedCertificate{b, parsed})
			if _, trusted := b.attribute(oidJavaTrusts); trusted {
				c.trusted = append(c.trusted, certificateEntry{b.name(), value.DER})
			}
		}
	}
	if len(keys) == 0 && len(c.trusted) == 0 && len(certificates) > 0 {
		c.skipped = append(c.skipped, errors.New("it has no key, and none of its certificates is marked as trusted; add them with `keytool -importcert`, or use a PEM file"))
	}
	slices.SortStableFunc(keys, func(a, b bag) int { return cmp.Compare(a.name(), b.name()) })
	for _, b := range keys {
		chain := chainOf(b, certificates)
		for _, other := range certificates { // with one key, every further link is for its chain, as a cross-signed one is
			if _, trusted := other.attribute(oidJavaTrusts); len(keys) == 1 && !trusted && !other.in(chain) {
				chain = append(chain, other.Raw)
			}
		}
		c.keys = append(c.keys, keyEntry{name: b.name(), chain: chain, open: func(password string) (crypto.PrivateKey, error) {
			if b.Type.String() == oidKeyBag {
				return x509.ParsePKCS8PrivateKey(b.Value.Bytes)
			}
			return decryptKey(b.Value.Bytes, password)
		}})
	}
}

// chainOf returns the certificate of a key, followed by its issuers as far as the store has them.
func chainOf(key bag, certificates []baggedCertificate) (chain [][]byte) {
	at := -1
	for _, id := range []string{oidKeyID, oidName} {
		if want, has := key.attribute(id); has && at < 0 {
			at = slices.IndexFunc(certificates, func(c baggedCertificate) bool { got, _ := c.attribute(id); return bytes.Equal(got, want) })
		}
	}
	if at < 0 && len(certificates) > 0 {
		at = 0
	}
	for at >= 0 && len(chain) < chainMax {
		last := certificates[at]
		chain = append(chain, last.Raw)
		if bytes.Equal(last.RawIssuer, last.RawSubject) && (last.AuthorityKeyId == nil || bytes.Equal(last.AuthorityKeyId, last.SubjectKeyId)) {
			break
		}
		at = slices.IndexFunc(certificates, func(c baggedCertificate) bool {
			return bytes.Equal(c.RawSubject, last.RawIssuer) && !c.in(chain) &&
				(last.AuthorityKeyId == nil || c.SubjectKeyId == nil || bytes.Equal(last.AuthorityKeyId, c.SubjectKeyId))
		})
	}
	return chain
}
