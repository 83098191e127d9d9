package login

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/millrace-io/millrace/config"
	provider "github.com/millrace-io/millrace/internal/network/oauth"
)

// providerKeys returns the settings with which a node gets its own tokens from an identity provider, to authenticate to other nodes.
func providerKeys() []config.Key {
	key := func(name string, kind config.Type, value, doc string, valid ...config.Validator) config.Key {
		k := config.Key{Name: "sasl." + name, Type: kind, Importance: config.Medium, Doc: doc}
		if value != "" {
			k.Default = config.Value(value)
		}
		if len(valid) > 0 {
			k.Valid = valid[0]
		}
		return k
	}
	low := func(k config.Key) config.Key {
		k.Importance = config.Low
		return k
	}
	return []config.Key{
		key("oauthbearer.token.endpoint.url", config.String, "", "Where nodes get the tokens with which they authenticate to each other: "+
			"https://… of an identity provider, or file:///… of a token. Without it they create unsigned tokens."),
		key("oauthbearer.client.credentials.client.id", config.String, "", "The OAuth client id with which this node requests tokens."),
		key("oauthbearer.client.credentials.client.secret", config.Password, "", "The OAuth client secret."),
		key("oauthbearer.scope", config.String, "", "The scope of the tokens that this node asks for."),
		key("oauthbearer.assertion.file", config.String, "", "A file with a signed token that identifies this node to the identity provider, in place of a secret."),
		key("oauthbearer.assertion.private.key.file", config.String, "",
			"The private key with which this node signs JWT assertions for the identity provider."),
		key("oauthbearer.assertion.private.key.passphrase", config.Password, "", "The passphrase of that key."),
		key("oauthbearer.assertion.algorithm", config.String, "RS256", "The algorithm that signs this node's JWT assertions.", config.InFold("ES256", "RS256")),
		key("oauthbearer.assertion.template.file", config.String, "", "A JSON file with further headers and claims for this node's JWT assertions."),
		key("oauthbearer.assertion.claim.aud", config.String, "", "The audience (aud) of this node's JWT assertions."),
		key("oauthbearer.assertion.claim.iss", config.String, "", "The issuer (iss) of this node's JWT assertions."),
		key("oauthbearer.assertion.claim.sub", config.String, "", "The subject (sub) of this node's JWT assertions."),
		low(key("oauthbearer.assertion.claim.exp.seconds", config.Int, "300", "How long this node's JWT assertions are valid.", config.Between(0, 86400))),
		low(key("oauthbearer.assertion.claim.nbf.seconds", config.Int, "60",
			"How long before their creation this node's JWT assertions are already valid, to allow for clock skew.", config.Between(0, 3600))),
		low(key("oauthbearer.assertion.claim.jti.include", config.Bool, "false", "Whether each assertion has a unique id (jti).")),
		low(key("login.connect.timeout.ms", config.Int, "", "How long a connection to the identity provider may take; 10 seconds if it is not set.")),
		low(key("login.read.timeout.ms", config.Int, "", "How long a response of the identity provider may take; 10 seconds if it is not set.")),
		low(key("login.retry.backoff.ms", config.Long, "100", "The pause before a node asks the identity provider again.")),
		low(key("login.retry.backoff.max.ms", config.Long, "10000", "How long a node keeps asking the identity provider.")),
	}
}

// bearer gets the tokens with which a node authenticates to other nodes. A token serves for all connections until it is due for renewal.
type bearer struct {
	mu     sync.Mutex
	jaas   string // the login module that tokens was made of: it may change while the node runs
	tokens *provider.Source
}

// source returns the source of tokens for the current settings.
func (b *bearer) source(get Get) (*provider.Source, error) {
	text, _ := get(jaasKey)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.tokens != nil && b.jaas == text {
		return b.tokens, nil
	}
	_, options, err := loginModule(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", jaasKey, err)
	}
	tokens, err := provider.New(provider.Get(get), options)
	if err != nil {
		return nil, err
	}
	b.jaas, b.tokens = text, tokens
	return tokens, nil
}

// begin gets a token for another node. Without a host only the settings are looked at: the identity provider may come later than this node.
func (b *bearer) begin(ctx context.Context, get Get, host string) (clientExchange, error) {
	tokens, err := b.source(get)
	if err != nil || host == "" {
		return nil, err
	}
	first, err := tokens.Message(ctx)
	if err != nil {
		return nil, err
	}
	return &bearerClient{first: first}, nil
}

// bearerClient is the client's side of what bearerExchange answers.
type bearerClient struct {
	first []byte
	step  int
}

func (c *bearerClient) next(challenge []byte) ([]byte, bool, error) {
	switch c.step++; {
	case c.step == 1:
		return c.first, false, nil
	case c.step == 2 && len(challenge) == 0: // the token is good
		return nil, true, nil
	case c.step == 2:
		return provider.Hear, false, nil
	}
	return nil, true, errors.New("the other node rejected the token")
}
