// Package ssl gives a plugin the ssl.* keys of Kafka's clients under a prefix of its own.
package ssl

import (
	"bytes"
	"crypto/tls"
	"fmt"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Keys returns the keys for a prefix such as "https.". The options apply to the keys that name a file.
func Keys(prefix string, ofFiles ...connect.Option) connect.ConfigDef {
	prefix += "ssl."
	none, kinds := connect.NullDefault(), connect.AnyCase("JKS", "PKCS12", "PEM")
	file := func(name, doc string) connect.Setting {
		return connect.Optional(prefix+name, "", doc, append([]connect.Option{none}, ofFiles...)...)
	}
	secret := func(name, doc string) connect.Setting {
		return connect.Optional(prefix+name, connect.Password(""), doc, none)
	}
	supported := func(name string) connect.Option {
		return connect.Check(func(value string) error {
			return setProtocols(&tls.Config{}, map[string]string{"ssl." + name: value})
		})
	}
	return connect.ConfigDef{
		file("truststore.location", "A file of certificates to trust. By default those of the machine are trusted."),
		connect.Optional(prefix+"truststore.type", "JKS", "The format of that file: JKS, PKCS12 or PEM. PEM is recognized without it.", kinds, connect.Lenient()),
		secret("truststore.password", "The password of that file."),
		secret("truststore.certificates", "The certificates to trust as PEM text, instead of a file."),
		file("keystore.location", "A file with the key and the certificate of this client."),
		connect.Optional(prefix+"keystore.type", "JKS", "The format of that file: JKS, PKCS12 or PEM. PEM is recognized without it.", kinds, connect.Lenient()),
		secret("keystore.password", "The password of that file."),
		secret("keystore.key", "The key as PEM text, instead of a file."),
		secret("keystore.certificate.chain", "The certificates of that key as PEM text."),
		secret("key.password", "The password of the key, if it has its own."),
		connect.Optional(prefix+"endpoint.identification.algorithm", "https", "An empty value disables the verification of the server's host name."),
		connect.Optional(prefix+"enabled.protocols", "TLSv1.2,TLSv1.3", "The versions of TLS.", supported("enabled.protocols"), connect.Lenient()),
		connect.Optional(prefix+"cipher.suites", "", "The cipher suites of TLS 1.2. By default all secure ones are offered.", supported("cipher.suites"), connect.Lenient()),
		connect.Refused(prefix+"engine.factory.class", "Name the key store and the trust store instead."),
		connect.Ignored(fmt.Sprintf("%[1]sprotocol, %[1]sprovider, %[1]skeymanager.algorithm, %[1]strustmanager.algorithm, %[1]ssecure.random.implementation", prefix),
			"They select classes of Java's TLS."),
	}
}

// Config returns the TLS settings for one connection.
func Config(c connect.Config, prefix string) (*tls.Config, error) {
	secure, err := Client(c, prefix)
	if err != nil {
		return nil, err
	}
	return secure.Any(), nil
}

// Client returns the TLS settings of a client that reloads its keystore and truststore when they change.
func Client(c connect.Config, prefix string) (*keystore.Client, error) {
	settings := client.Properties(c.Under(prefix))
	for _, finding := range Keys(prefix).Review(c.Map()) {
		if finding.Refused { // only a stored configuration can have such a key; the default applies
			delete(settings, finding.Key[len(prefix):])
		}
	}
	for _, store := range []string{"ssl.truststore.", "ssl.keystore."} {
		text, err := smallfile.Read(settings[store+"location"])
		if err == nil && settings[store+"type"] == "" && bytes.Contains(text, []byte("-----BEGIN ")) {
			settings[store+"type"] = "PEM"
		}
	}
	t, err := settings.TLS()
	if err == nil {
		err = setProtocols(t.Base, settings)
	}
	if err != nil {
		return nil, fmt.Errorf("%s%w", prefix, err)
	}
	return t, nil
}

// setProtocols sets the versions and the cipher suites. An empty value is the default.
func setProtocols(t *tls.Config, settings map[string]string) error {
	return keystore.Reader{Get: func(key string) (string, bool) { return settings[key], settings[key] != "" }}.Protocols(t)
}
