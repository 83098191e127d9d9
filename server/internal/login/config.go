package login

import (
	"slices"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/certname"
)

// The settings that name the SASL mechanisms with which nodes authenticate to each other.
const (
	InterBrokerMechanism = "sasl.mechanism.inter.broker.protocol"
	ControllerMechanism  = "sasl.mechanism.controller.protocol"
)

// Get returns the value of a key for one listener, and whether there is one.
type Get func(key string) (string, bool)

// BrokerKeys returns the broker settings that act in this package.
func BrokerKeys() []config.Key {
	secret := func(name, doc string) config.Key {
		return config.Key{Name: name, Type: config.Password, Importance: config.Medium, Update: config.PerListener, Doc: doc}
	}
	text := func(name, value, doc string) config.Key {
		k := config.Key{Name: name, Type: config.String, Importance: config.Medium, Update: config.PerListener, Doc: doc}
		if value != "" {
			k.Default = config.Value(value)
		}
		return k
	}
	return slices.Concat(loginKeys(), oauthKeys(), providerKeys(), kerberosKeys(), []config.Key{
		{Name: enabledKey, Type: config.List, Default: config.Value("GSSAPI"), Valid: config.Distinct(), Importance: config.Medium, Update: config.PerBroker,
			Doc: "The enabled SASL mechanisms: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI."},
		{Name: TokenSecretKey, Type: config.Password, Importance: config.Medium,
			Doc: "The secret key from which the secrets of delegation tokens are derived. It must be the same on all nodes. Without it, " +
				"delegation tokens are disabled."},
		{Name: TokenExpiryKey, Type: config.Long, Default: config.Value("86400000"), Valid: config.AtLeast(1), Importance: config.Medium,
			Doc: "For how long a delegation token is valid unless it is renewed."},
		{Name: TokenLifetimeKey, Type: config.Long, Default: config.Value("604800000"), Valid: config.AtLeast(1), Importance: config.Medium,
			Doc: "For how long a delegation token can be renewed."},
		{Name: "sasl.server.max.receive.size", Type: config.Int, Default: config.Value("524288"), Importance: config.Medium,
			Doc: "The maximum size of a request before authentication."},
		text("ssl.keystore.type", "JKS", "The format of the node's own key and certificates: PEM, PKCS12 or JKS. JKS accepts both of Java's formats."),
		text("ssl.keystore.location", "", "The key store with the node's key and certificates. A changed file is reloaded for the next connection."),
		secret("ssl.keystore.password", "The password of the key store; PEM has none."),
		secret("ssl.key.password", "The password of the key, if it differs from that of the store."),
		secret("ssl.keystore.key", "The key itself as PEM text, with ssl.keystore.certificate.chain, in place of a file."),
		secret("ssl.keystore.certificate.chain", "The certificates of the node as PEM text, its own first."),
		text("ssl.truststore.type", "JKS", "The format of the trust store: PEM, PKCS12 or JKS."),
		text("ssl.truststore.location", "",
			"The trust store that client certificates are verified against. A changed file is reloaded for the next connection."),
		secret("ssl.truststore.password", "The password of the trust store."),
		secret("ssl.truststore.certificates", "The trusted certificates as PEM text, instead of a trust store file."),
		{Name: "ssl.endpoint.identification.algorithm", Type: config.String, Default: config.Value("https"), Importance: config.Low, Update: config.PerBroker,
			Doc: "Whether the host names of other nodes are verified against their certificates. An empty value disables the verification."},
		{Name: InterBrokerMechanism, Type: config.String, Default: config.Value("GSSAPI"), Importance: config.Medium, Update: config.PerBroker,
			Doc: "The SASL mechanism for inter-broker connections, with the username and the password of sasl.jaas.config."},
		{Name: ControllerMechanism, Type: config.String, Default: config.Value("GSSAPI"), Importance: config.High,
			Doc: "The SASL mechanism for connections to controllers, with the username and the password of sasl.jaas.config."},
		{Name: "ssl.client.auth", Type: config.String, Default: config.Value("none"), Valid: config.In("required", "requested", "none"), Importance: config.Medium, Update: config.PerBroker,
			Doc: "Whether clients authenticate with a certificate (mTLS): they must (required), they may (requested), or they are not asked " +
				"(none). For SASL_SSL it applies only as listener.name.NAME.ssl.client.auth."},
		{Name: "ssl.enabled.protocols", Type: config.List, Default: config.Value("TLSv1.2,TLSv1.3"), Valid: config.Distinct(), Importance: config.Medium, Update: config.PerBroker,
			Doc: "The enabled TLS versions: TLSv1.2, TLSv1.3 or both. Older ones are ignored with a warning."},
		{Name: "ssl.cipher.suites", Type: config.List, Default: config.Value(""), Valid: config.Distinct(), Importance: config.Medium, Update: config.PerBroker,
			Doc: "The cipher suites that are allowed; all that are safe if it is empty. One suite of TLS 1.3 allows all three. Suites that are " +
				"unknown or not safe are ignored with a warning."},
		{Name: "ssl.principal.mapping.rules", Type: config.String, Default: config.Value("DEFAULT"), Importance: config.Low,
			Valid: config.Func("RULE:pattern/replacement/[LU], …, DEFAULT", func(value string) error {
				_, err := certname.ParseRules(value)
				return err
			}),
			Doc: "How the name in a client's certificate becomes its principal: the first rule whose pattern matches the whole name decides. A " +
				"client whose name no rule matches is rejected."},
	})
}

// loginKeys returns those that each mechanism of a listener may have for itself.
func loginKeys() []config.Key {
	return []config.Key{
		{Name: HandlerKey, Type: config.Class, Importance: config.Medium,
			Doc: "The class that checks tokens: " + oauthHandlers[0] + " for signed ones. No other class is accepted: it would be Java code."},
		{Name: jaasKey, Type: config.Password, Importance: config.Medium, Update: config.PerBroker,
			Doc: "The users of PLAIN and their passwords: org.apache.kafka.common.security.plain.PlainLoginModule required " +
				"user_NAME=\"password\"; and, as username=\"NAME\" password=\"…\", this node's credentials for the other nodes. Kafka accepts it " +
				"only as listener.name.NAME.plain.sasl.jaas.config. Without it, the JAAS file that KAFKA_OPTS names applies."},
		{Name: lifetimeKey, Type: config.Long, Default: config.Value("0"), Importance: config.Medium,
			Doc: "The maximum lifetime of an authenticated session. A client that does not re-authenticate on its connection by then is " +
				"disconnected. 0 means no limit."},
	}
}

// listenerKeys has the settings that one listener may have for itself, without the listener's prefix.
var listenerKeys = sync.OnceValue(func() []config.Key {
	keys := BrokerKeys()
	for _, m := range mechanisms {
		for _, k := range loginKeys() {
			k.Name = strings.ToLower(m) + "." + k.Name
			keys = append(keys, k)
		}
	}
	for i, k := range keys {
		// A listener reads the last two for each new connection too.
		if k.Update == config.PerListener || k.Name == "ssl.principal.mapping.rules" || strings.HasSuffix(k.Name, lifetimeKey) {
			keys[i].Update = config.PerBroker
		}
	}
	return keys
})

// ListenerKey returns the setting listener.name.NAME.name, which is the same for all listeners.
func ListenerKey(name string) (*config.Key, bool) {
	keys := listenerKeys()
	if i := slices.IndexFunc(keys, func(k config.Key) bool { return k.Name == name }); i >= 0 {
		return &keys[i], true
	}
	return nil, false
}

// KeysOf returns the settings that one listener may have for itself. Where they are not set, those of the broker apply.
func KeysOf(listener string) []config.Key {
	keys := slices.Clone(listenerKeys())
	for i := range keys {
		k := &keys[i]
		k.Synonyms = []config.Synonym{{Name: prefix(listener) + k.Name}, {Name: k.Name}}
		k.Name, k.Default, k.OnlySet = k.Synonyms[0].Name, nil, true
	}
	return keys
}

func prefix(listener string) string { return "listener.name." + strings.ToLower(listener) + "." }

// For returns the settings of one listener out of those of the broker. Keys in alone apply only where they are set for the
// listener itself.
func For(listener string, get Get, alone ...string) Get {
	return func(key string) (string, bool) {
		if value, ok := get(prefix(listener) + key); ok || slices.Contains(alone, key) {
			return value, ok
		}
		return get(key)
	}
}
