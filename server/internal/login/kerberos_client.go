package login

import (
	"fmt"

	kerberos "github.com/millrace-io/millrace/internal/network/gssapi"
)

// gssClient is the client's side of gssExchange, by which a node logs in to others.
type gssClient struct{ *kerberos.Exchange }

// newGSSClient gets a ticket for another node, with the keys of this one. krb5.conf names the KDC.
func newGSSClient(get Get, host string) (clientExchange, error) {
	text, _ := get(jaasKey)
	_, options, err := loginModule(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", jaasKey, err)
	}
	login, err := kerberos.New(get, options)
	if err != nil || host == "" { // then the settings are looked at, and no node is there yet
		return nil, err
	}
	exchange, err := login.Begin(host)
	if err != nil {
		return nil, err
	}
	return gssClient{exchange}, nil
}

func (c gssClient) next(challenge []byte) ([]byte, bool, error) { return c.Next(challenge) }
