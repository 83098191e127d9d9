package keystore

import (
	"crypto"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// pemBlock finds blocks also where a properties file has all of the text on one line.
var pemBlock = regexp.MustCompile(`(?s)-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END [A-Z0-9 ]+-----`)

// readPEM reads certificates and private keys. Every certificate is trusted, and is part of the chain of every key.
func readPEM(text []byte) (c contents) {
	var chain [][]byte
	for i, m := range pemBlock.FindAllSubmatch(text, -1) {
		kind, body := string(m[1]), string(m[2])
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
		switch {
		case strings.HasSuffix(kind, "PRIVATE KEY"):
			c.keys = append(c.keys, keyEntry{open: func(password string) (crypto.PrivateKey, error) {
				if strings.Contains(body, "Proc-Type:") {
					return nil, errors.New("the key is encrypted in OpenSSL's traditional way, which Java does not read either; convert it with `openssl pkcs8 -topk8`")
				} else if err != nil {
					return nil, fmt.Errorf("the block %s: %w", kind, err)
				}
				return privateKey(kind, der, password)
			}})
		case kind != "CERTIFICATE":
		case err != nil:
			c.skipped = append(c.skipped, fmt.Errorf("the block %s: %w", kind, err))
		default:
			chain = append(chain, der)
			c.trusted = append(c.trusted, certificateEntry{"block " + strconv.Itoa(i+1), der})
		}
	}
	for i := range c.keys {
		c.keys[i].chain = chain
	}
	return c
}

// privateKey reads a key of the kinds that PEM has.
func privateKey(kind string, der []byte, password string) (crypto.PrivateKey, error) {
	switch kind {
	case "ENCRYPTED PRIVATE KEY":
		if password == "" {
			return nil, errors.New("the key is encrypted, and ssl.key.password is not set")
		}
		return decryptKey(der, password)
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(der)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(der)
	}
	return x509.ParsePKCS8PrivateKey(der)
}

// PrivateKey reads the first private key of a PEM file, which may be encrypted with a password.
func PrivateKey(path, password string) (crypto.PrivateKey, error) {
	text, err := smallfile.Read(path)
	if err != nil {
		return nil, err
	}
	keys := readPEM(text).keys
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s: there is no private key in it", path)
	}
	key, err := keys[0].open(password)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}
