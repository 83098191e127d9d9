package login

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/aws"
	provider "github.com/millrace-io/millrace/internal/network/oauth"
)

// ClientMechanism is the key by which Kafka's clients name how they log in.
const ClientMechanism = "sasl.mechanism"

// ClientKeys returns the keys of Kafka's clients that an Entry reads.
func ClientKeys() []config.Key {
	keys := slices.DeleteFunc(BrokerKeys(), func(k config.Key) bool {
		if strings.HasPrefix(k.Name, "ssl.") {
			return k.Name == "ssl.client.auth" || k.Name == "ssl.principal.mapping.rules"
		}
		return k.Name != jaasKey && k.Name != "sasl.kerberos.service.name"
	})
	keys = append(keys, providerKeys()...)
	for i := range keys {
		keys[i].Doc = "As in Kafka's clients."
	}
	return append(keys, []config.Key{
		{Name: ClientMechanism, Type: config.String, Default: config.Value(gssapi),
			Valid: config.In(append(slices.Clone(mechanisms), aws.Mechanism)...), Doc: "As in Kafka's clients."},
		{Name: provider.HandlerKey, Type: config.Class, Doc: "As in Kafka's clients; only Kafka's own classes and that of MSK are accepted."},
		{Name: "sasl.oauthbearer.jwt.retriever.class", Type: config.Class, Doc: "As in Kafka's clients; only Kafka's own classes are accepted."},
		{Name: "sasl.oauthbearer.header.urlencode", Type: config.Bool, Default: config.Value("false"), Doc: "As in Kafka's clients."},
	}...)
}
