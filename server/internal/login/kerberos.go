package login

import (
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/service"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/millrace-io/millrace/config"
	kerberos "github.com/millrace-io/millrace/internal/network/gssapi"
)

// kerberosKeys returns the settings of GSSAPI.
func kerberosKeys() []config.Key {
	return []config.Key{
		{Name: "sasl.kerberos.service.name", Type: config.String, Importance: config.Medium, Update: config.PerBroker,
			Doc: "The first part of the Kerberos principal of the nodes, such as kafka in kafka/host@REALM, by which they connect to each other."},
		{Name: "sasl.kerberos.principal.to.local.rules", Type: config.List, Default: config.Value("DEFAULT"), Importance: config.Medium, Update: config.PerBroker,
			Valid: config.Func("RULE:[n:string](regexp)s/pattern/replacement/g/[LU], …, DEFAULT", func(value string) error {
				_, err := parseShortNames("", value)
				return err
			}),
			Doc: "How a Kerberos principal becomes the name of a user. DEFAULT takes the first part of those of the node's own realm."},
	}
}

// acceptor is the node's side of Kerberos.
type acceptor struct {
	keys      func() (*keytab.Keytab, error)
	principal string // of the node, without its realm; "" for any in the keytab
	names     shortNames
}

func newAcceptor(get Get) (*acceptor, error) {
	text, _ := get(jaasKey)
	keys, principal, realm, err := keytabOf(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", jaasKey, err)
	}
	rules, _ := get("sasl.kerberos.principal.to.local.rules")
	names, err := parseShortNames(realm, rules)
	if err != nil {
		return nil, fmt.Errorf("sasl.kerberos.principal.to.local.rules: %w", err)
	}
	return &acceptor{keys, principal, names}, nil
}

// keytabOf reads the node's own keys, and its principal.
//
//	com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab="/etc/kafka.keytab" principal="kafka/host@REALM";
func keytabOf(jaas string) (keys func() (*keytab.Keytab, error), principal, realm string, err error) {
	module, options, err := loginModule(jaas)
	switch {
	case err != nil:
		return nil, "", "", err
	case !strings.HasSuffix(module, ".Krb5LoginModule"):
		return nil, "", "", fmt.Errorf("the login module of GSSAPI is com.sun.security.auth.module.Krb5LoginModule, not %q", module)
	case options["keyTab"] == "" || options["principal"] == "":
		return nil, "", "", errors.New("the login module names no keyTab or no principal")
	}
	principal, realm, _ = strings.Cut(options["principal"], "@")
	if realm == "" {
		return nil, "", "", fmt.Errorf("the principal %s has no realm; want kafka/host@REALM", principal)
	}
	keys = kerberos.WatchKeytab(strings.TrimPrefix(options["keyTab"], "file:"))
	if _, err = keys(); err != nil {
		return nil, "", "", fmt.Errorf("the keytab %s cannot be read: %w", options["keyTab"], err)
	}
	return keys, principal, realm, nil
}

// gssExchange is the server's side of RFC 4752. Kerberos authenticates the client; then both sides agree that Kerberos does not
// encrypt the connection.
//
//	client  the ticket                       server  its own proof, where the client wants one
//	client  nothing, where there was a proof server  which protections there are: none
//	client  none, and its authorization id
type gssExchange struct {
	by    *acceptor
	stage int
	key   types.EncryptionKey
	seq   uint64
	user  string
}

// Next implements Exchange.
func (e *gssExchange) Next(message []byte) ([]byte, string, error) {
	e.stage++
	switch e.stage {
	case 1:
		proof, err := e.ticket(message)
		if err != nil || proof != nil {
			return proof, "", err
		}
		e.stage++
		fallthrough
	case 2:
		offer, err := e.offer()
		return offer, "", err
	}
	if err := e.agree(message); err != nil {
		return nil, "", err
	}
	return nil, e.user, nil
}

// Session implements Exchange. The login outlasts the ticket, as in Kafka.
func (e *gssExchange) Session() Session { return Session{} }

// ticket checks what the client has of the KDC, and returns the node's own proof if it asks for one.
func (e *gssExchange) ticket(message []byte) (proof []byte, err error) {
	var whole asn1.RawValue
	var oid asn1.ObjectIdentifier
	if _, err := asn1.Unmarshal(message, &whole); err != nil || whole.Class != asn1.ClassApplication {
		return nil, errors.New("the message of GSSAPI is not understood")
	}
	rest, err := asn1.Unmarshal(whole.Bytes, &oid)
	if err != nil || !oid.Equal(kerberos.Kerberos) || len(rest) < 2 || rest[0] != 1 || rest[1] != 0 {
		return nil, errors.New("the message of GSSAPI is not a Kerberos token")
	}
	var request messages.APReq
	if err := request.Unmarshal(rest[2:]); err != nil {
		return nil, fmt.Errorf("the ticket cannot be read: %w", err)
	}
	settings := []func(*service.Settings){service.DecodePAC(false)}
	if e.by.principal != "" {
		settings = append(settings, service.KeytabPrincipal(e.by.principal))
	}
	keys, err := e.by.keys()
	if err != nil {
		return nil, err
	}
	ok, _, err := service.VerifyAPREQ(&request, service.NewSettings(keys, settings...))
	if err != nil || !ok {
		return nil, fmt.Errorf("the Kerberos ticket is invalid: %w", err)
	}
	client := request.Authenticator
	if e.user, err = e.by.names.of(client.CName.NameString, client.CRealm); err != nil {
		return nil, err
	}
	session := request.Ticket.DecryptedEncPart.Key
	if e.key, e.seq = session, uint64(client.SeqNumber); len(client.SubKey.KeyValue) > 0 {
		e.key = client.SubKey
	}
	const mutual = 2
	if flags := client.Cksum.Checksum; len(flags) < 24 || binary.LittleEndian.Uint32(flags[20:])&mutual == 0 {
		return nil, nil
	}
	return apReply(client, session)
}

// apReply is the node's proof that it could read the ticket: the client's own time, encrypted (RFC 4120, 5.5.2).
func apReply(client types.Authenticator, session types.EncryptionKey) ([]byte, error) {
	inner, err := asn1.MarshalWithParams(struct {
		CTime time.Time `asn1:"generalized,explicit,tag:0"`
		Cusec int       `asn1:"explicit,tag:1"`
		Seq   int64     `asn1:"explicit,tag:3"`
	}{client.CTime.UTC(), client.Cusec, client.SeqNumber}, "application,explicit,tag:27")
	if err != nil {
		return nil, err
	}
	sealed, err := crypto.GetEncryptedData(inner, session, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	type encrypted struct {
		EType  int32  `asn1:"explicit,tag:0"`
		Cipher []byte `asn1:"explicit,tag:2"`
	}
	reply, err := asn1.MarshalWithParams(struct {
		Version int       `asn1:"explicit,tag:0"`
		Type    int       `asn1:"explicit,tag:1"`
		Enc     encrypted `asn1:"explicit,tag:2"`
	}{5, 15, encrypted{sealed.EType, sealed.Cipher}}, "application,explicit,tag:15")
	if err != nil {
		return nil, err
	}
	return kerberos.Frame(kerberos.Reply, reply)
}

func (e *gssExchange) offer() ([]byte, error) {
	return kerberos.Wrap([]byte{kerberos.NoProtection, 0, 0, 0}, e.key, 1, keyusage.GSSAPI_ACCEPTOR_SEAL, e.seq)
}

// agree reads the client's choice of protection and its authorization id.
func (e *gssExchange) agree(message []byte) error {
	choice, err := kerberos.Unwrap(message, e.key, false, keyusage.GSSAPI_INITIATOR_SEAL)
	switch {
	case err != nil:
		return err
	case len(choice) < 4 || choice[0] != kerberos.NoProtection:
		return errors.New("the client wants Kerberos to encrypt the connection; TLS does that here")
	}
	if as, _, _ := strings.Cut(string(choice[4:]), "@"); as != "" {
		if first, _, _ := strings.Cut(as, "/"); first != e.user && as != e.user {
			return errors.New("a client cannot be another user than the one of its ticket")
		}
	}
	return nil
}
