package gssapi

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/jcmturner/gokrb5/v8/client"
	krb5 "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Login is how a client gets tickets for the nodes of a cluster.
type Login struct {
	service          string // the first part of the principals of the nodes
	principal, realm string // of the client; "" if the credential cache names it
	keytab           string // a file; "" for none
	cache            string // the file of the credential cache; "" for none

	keys func() (*keytab.Keytab, error) // of keytab
}

// WatchKeytab returns a function that gives the present keys of a file. It fails until the file has been valid once.
func WatchKeytab(path string) func() (*keytab.Keytab, error) {
	return smallfile.WatchLater(path, func(path string) (*keytab.Keytab, error) {
		content, err := smallfile.Read(path)
		if err != nil {
			return nil, err
		}
		keys := keytab.New()
		if err := keys.Unmarshal(content); err != nil { // its errors quote the keys
			return nil, errors.New("the file is no keytab, or is damaged")
		}
		if len(keys.Entries) == 0 {
			return nil, errors.New("the file has no key")
		}
		return keys, nil
	})
}

// New reads sasl.kerberos.service.name and the options of the client's login module:
//
//	com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab="/etc/alice.keytab" principal="alice@REALM";
//	com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true;
func New(get func(key string) (string, bool), options map[string]string) (*Login, error) {
	service, _ := get("sasl.kerberos.service.name")
	l := &Login{service: cmp.Or(strings.TrimSpace(service), options["serviceName"])}
	if l.service == "" {
		return nil, errors.New("sasl.kerberos.service.name is not set; it is the first part of the principals of the brokers, such as kafka")
	}
	l.principal, l.realm, _ = strings.Cut(options["principal"], "@")
	if options["useTicketCache"] == "true" {
		l.cache = cmp.Or(options["ticketCache"], os.Getenv("KRB5CCNAME"), fmt.Sprintf("/tmp/krb5cc_%d", os.Getuid()))
		kind, file, named := strings.Cut(l.cache, ":")
		switch {
		case named && kind == "FILE":
			l.cache = file
		case named && len(kind) > 1: // one letter is a drive of Windows
			return nil, fmt.Errorf("the cache of tickets is %s; this client reads files: set KRB5CCNAME=FILE:/… for kinit and for this client", l.cache)
		}
	}
	if options["useKeyTab"] == "true" || options["keyTab"] != "" {
		l.keytab = strings.TrimPrefix(strings.TrimPrefix(cmp.Or(options["keyTab"], os.Getenv("KRB5_KTNAME"), "/etc/krb5.keytab"), "FILE:"), "file:")
		l.keys = WatchKeytab(l.keytab)
		if l.principal == "" {
			return nil, errors.New("the login module names no principal; want principal=\"alice@REALM\"")
		}
	}
	if l.cache == "" && l.keytab != "" {
		if _, err := l.keys(); err != nil {
			return nil, fmt.Errorf("the key table %s cannot be read: %w", l.keytab, err)
		}
	}
	if l.cache == "" && l.keytab == "" {
		return nil, errors.New("the login module has neither useTicketCache=true nor useKeyTab=true with keyTab and principal, so there is nothing to log in with")
	}
	return l, nil
}

// Exchange is the client's side of one login.
type Exchange struct {
	first []byte
	key   types.EncryptionKey
	step  int
}

// Begin gets a ticket for the node at a host.
func (l *Login) Begin(host string) (*Exchange, error) {
	cfg, err := loadConfig()
	if err != nil {
		return nil, err
	}
	c, err := l.client(cfg)
	if err != nil {
		return nil, err
	}
	defer c.Destroy()
	name := l.service + "/" + hostName(host)
	ticket, session, err := c.GetServiceTicket(name)
	if err != nil {
		return nil, fmt.Errorf("the KDC gives no ticket for %s: %w", name, err)
	}
	return begin(ticket, session, c.Credentials.Realm(), c.Credentials.CName())
}

// client returns a client of the KDC that is logged in: by the cache of tickets where that is good, otherwise by the key table.
func (l *Login) client(cfg *krb5.Config) (*client.Client, error) {
	var cacheErr error
	if l.cache != "" {
		c, err := l.cached(cfg)
		if err == nil {
			return c, nil
		}
		if cacheErr = fmt.Errorf("the cache of tickets %s cannot be used: %w; does kinit help?", l.cache, err); l.keytab == "" {
			return nil, cacheErr
		}
	}
	keys, err := l.keys()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("the key table %s cannot be read: %w", l.keytab, err), cacheErr)
	}
	realm := cmp.Or(l.realm, cfg.LibDefaults.DefaultRealm)
	c := client.NewWithKeytab(l.principal, realm, keys, cfg, client.DisablePAFXFAST(true))
	if err := c.Login(); err != nil {
		c.Destroy()
		return nil, fmt.Errorf("%s@%s cannot log in to the KDC with %s: %w", l.principal, realm, l.keytab, err)
	}
	return c, nil
}

func (l *Login) cached(cfg *krb5.Config) (*client.Client, error) {
	b, err := smallfile.Read(l.cache)
	if err != nil {
		return nil, err
	}
	cache, err := parseCache(b)
	if err != nil {
		return nil, err
	}
	if l.principal != "" && cache.GetClientPrincipalName().PrincipalNameString() != l.principal {
		return nil, fmt.Errorf("it has tickets of %s, not of %s", cache.GetClientPrincipalName().PrincipalNameString(), l.principal)
	}
	c, err := client.NewFromCCache(cache, cfg, client.DisablePAFXFAST(true))
	if err == nil {
		err = c.Login() // which only looks whether the ticket is still good
	}
	return c, err
}

// begin writes the client's first message for a ticket.
func begin(ticket messages.Ticket, session types.EncryptionKey, realm string, name types.PrincipalName) (*Exchange, error) {
	who, err := types.NewAuthenticator(realm, name)
	if err != nil {
		return nil, err
	}
	const integrity = 32
	sum := make([]byte, 24) // RFC 4121, 4.1.1
	binary.LittleEndian.PutUint32(sum, 16)
	binary.LittleEndian.PutUint32(sum[20:], integrity)
	who.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: sum}
	request, err := messages.NewAPReq(ticket, session, who)
	if err != nil {
		return nil, err
	}
	b, err := request.Marshal()
	if err != nil {
		return nil, err
	}
	e := &Exchange{key: session}
	e.first, err = Frame(Request, b)
	return e, err
}

// Next takes what the node answered, nothing at first, and returns what to say. The login is over when the node has taken that.
func (e *Exchange) Next(challenge []byte) (response []byte, over bool, err error) {
	if e.step++; e.step == 1 {
		return e.first, false, nil
	}
	// The signature shows that the node could read the ticket.
	offer, err := Unwrap(challenge, e.key, true, keyusage.GSSAPI_ACCEPTOR_SEAL)
	if err != nil {
		return nil, true, err
	}
	if len(offer) != 4 || offer[0]&NoProtection == 0 {
		return nil, true, errors.New("the node wants Kerberos to encrypt the connection; TLS does that here")
	}
	response, err = Wrap([]byte{NoProtection, 0, 0, 0}, e.key, 0, keyusage.GSSAPI_INITIATOR_SEAL, 0)
	return response, true, err
}
