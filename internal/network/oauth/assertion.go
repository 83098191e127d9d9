package oauth

import (
	"cmp"
	"crypto"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

const assertionFileKey = "sasl.oauthbearer.assertion.file"

// assertion returns the source of the token that identifies a client to the identity provider: a file, or the client writes and
// signs it.
func assertion(get Get) (func() (string, error), error) {
	key := func(name string) string { return get.text("sasl.oauthbearer.assertion." + name) }
	if file := get.text(assertionFileKey); file != "" {
		return smallfile.WatchLater(file, func(file string) (string, error) {
			b, err := smallfile.Read(file)
			if err != nil {
				return "", fmt.Errorf("%s: %w", assertionFileKey, err)
			}
			if text := strings.TrimSpace(string(b)); strings.Count(text, ".") == 2 {
				return text, nil
			}
			return "", fmt.Errorf("%s: there is no JSON Web Token in %s", assertionFileKey, file)
		}), nil
	}
	algorithm := jose.SignatureAlgorithm(strings.ToUpper(cmp.Or(key("algorithm"), "RS256")))
	if algorithm != jose.RS256 && algorithm != jose.ES256 {
		return nil, fmt.Errorf("sasl.oauthbearer.assertion.algorithm is %s; it is RS256 or ES256", algorithm)
	}
	seconds := func(name string, otherwise int64) (time.Duration, error) {
		text := key(name)
		if text == "" {
			return time.Duration(otherwise) * time.Second, nil
		}
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil || n < 0 {
			return 0, fmt.Errorf("sasl.oauthbearer.assertion.%s is %q; it is a number of seconds", name, text)
		}
		return time.Duration(n) * time.Second, nil
	}
	after, err := seconds("claim.exp.seconds", 300)
	if err != nil {
		return nil, err
	}
	before, err := seconds("claim.nbf.seconds", 60)
	if err != nil {
		return nil, err
	}
	file := key("private.key.file")
	if file == "" {
		return nil, fmt.Errorf("neither %s nor sasl.oauthbearer.assertion.private.key.file is set; this client needs one of them to identify itself to the identity provider", assertionFileKey)
	}
	privateKey := smallfile.WatchLater(file, func(file string) (crypto.PrivateKey, error) {
		return keystore.PrivateKey(file, key("private.key.passphrase"))
	})
	write := func() (string, error) {
		private, err := privateKey()
		if err != nil {
			return "", fmt.Errorf("sasl.oauthbearer.assertion.private.key.file: %w", err)
		}
		header, claims, err := template(key("template.file"))
		if err != nil {
			return "", err
		}
		for _, name := range []string{"aud", "iss", "sub"} {
			if _, set := claims[name]; !set && key("claim."+name) != "" {
				claims[name] = key("claim." + name)
			}
		}
		now := time.Now()
		claims["iat"], claims["exp"], claims["nbf"] = now.Unix(), now.Add(after).Unix(), now.Add(-before).Unix()
		if key("claim.jti.include") == "true" {
			claims["jti"] = rand.Text()
		}
		options := (&jose.SignerOptions{}).WithType("JWT")
		for name, value := range header {
			if name != "alg" && name != "typ" {
				options.WithHeader(jose.HeaderKey(name), value)
			}
		}
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: private}, options)
		if err != nil {
			return "", fmt.Errorf("%s does not sign with %s: %w", file, algorithm, err)
		}
		return jwt.Signed(signer).Claims(claims).Serialize()
	}
	_, err = write() // what is wrong is said at once
	return write, err
}

// template reads what a file has for assertions: {"header": {"kid": "1"}, "payload": {"tenant": "x"}}.
func template(file string) (header, payload map[string]any, err error) {
	var both struct{ Header, Payload map[string]any }
	if file != "" {
		b, err := smallfile.Read(file)
		if err == nil {
			err = json.Unmarshal(b, &both)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("sasl.oauthbearer.assertion.template.file: %s: %w", file, err)
		}
	}
	if both.Payload == nil {
		both.Payload = make(map[string]any)
	}
	return both.Header, both.Payload, nil
}
