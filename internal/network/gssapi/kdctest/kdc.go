// Package kdctest is a KDC on loopback for tests. It issues any ticket to the principals that a test has added.
package kdctest

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Realm is the realm of all principals.
const Realm = "TEST"

const (
	kind    = etypeID.AES256_CTS_HMAC_SHA1_96
	version = 1
)

// KDC is a running Kerberos key distribution center.
type KDC struct {
	Config string // the krb5.conf that names it
	dir    string
	keys   *keytab.Keytab
}

// Start starts a KDC that knows principals such as kafka/localhost, and has this process use it by KRB5_CONFIG until the test ends.
func Start(t testing.TB, principals ...string) *KDC {
	t.Helper()
	k := &KDC{dir: t.TempDir(), keys: keytab.New()}
	for _, p := range append(principals, "krbtgt/"+Realm) {
		add(t, k.keys, p)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { k.serve(c) })
		}
	})
	t.Cleanup(func() { l.Close(); running.Wait() })
	k.Config = filepath.Join(k.dir, "krb5.conf")
	text := fmt.Sprintf("[libdefaults]\n default_realm = %s\n dns_lookup_kdc = false\n dns_lookup_realm = false\n udp_preference_limit = 1\n[realms]\n %s = {\n  kdc = %s\n }\n[domain_realm]\n localhost = %s\n", Realm, Realm, l.Addr(), Realm)
	if err := os.WriteFile(k.Config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KRB5_CONFIG", k.Config)
	return k
}

func add(t testing.TB, keys *keytab.Keytab, principal string) {
	t.Helper()
	if err := keys.AddEntry(principal, Realm, "secret of "+principal, time.Now(), version, kind); err != nil {
		t.Fatal(err)
	}
}

// Keytab writes the keys of a principal to a file.
func (k *KDC) Keytab(t testing.TB, principal string) (file string) {
	t.Helper()
	keys := keytab.New()
	add(t, keys, principal)
	b, err := keys.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(k.dir, strings.ReplaceAll(principal, "/", "-")+".keytab")
	if err := os.WriteFile(file, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// Cache writes the file that kinit leaves for a principal.
func (k *KDC) Cache(t testing.TB, principal string) (file string) {
	t.Helper()
	client := types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, principal)
	granting := types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+Realm)
	now := time.Now().UTC().Truncate(time.Second)
	end := now.Add(time.Hour)
	ticket, session, err := messages.NewTicket(client, Realm, granting, Realm, types.NewKrbFlags(), k.keys, kind, version, now, now, end, end)
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := ticket.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	b := []byte{5, 4, 0, 0} // version 4, and no fields in the head
	number := func(n int) { b = binary.BigEndian.AppendUint32(b, uint32(n)) }
	data := func(d []byte) { number(len(d)); b = append(b, d...) }
	name := func(p types.PrincipalName) {
		number(int(p.NameType))
		number(len(p.NameString))
		data([]byte(Realm))
		for _, part := range p.NameString {
			data([]byte(part))
		}
	}
	name(client)
	name(client)
	name(granting)
	b = binary.BigEndian.AppendUint16(b, uint16(session.KeyType))
	data(session.KeyValue)
	for _, at := range []time.Time{now, now, end, end} {
		number(int(at.Unix()))
	}
	b = append(b, 0) // is no session key of another user
	for range 3 {    // flags, addresses, authorization data
		number(0)
	}
	data(sealed)
	data(nil)
	file = filepath.Join(k.dir, strings.ReplaceAll(principal, "/", "-")+".cache")
	if err := os.WriteFile(file, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// serve answers one request, as each connection has one.
func (k *KDC) serve(c net.Conn) {
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Minute))
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil || binary.BigEndian.Uint32(size[:]) > 1<<16 {
		return
	}
	b := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, b); err != nil {
		return
	}
	response, err := k.handle(b)
	if err != nil {
		refusal := messages.NewKRBError(types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+Realm), Realm, errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN, err.Error())
		if response, err = refusal.Marshal(); err != nil {
			return
		}
	}
	c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(response))), response...))
}

func (k *KDC) handle(b []byte) ([]byte, error) {
	var first messages.ASReq
	if first.Unmarshal(b) == nil {
		client := first.ReqBody.CName
		key, _, err := k.keys.GetEncryptionKey(client, Realm, version, kind)
		if err != nil {
			return nil, err
		}
		fields, err := k.ticket(client, first.ReqBody, key, keyusage.AS_REP_ENCPART)
		fields.MsgType = msgtype.KRB_AS_REP
		if err != nil {
			return nil, err
		}
		return (&messages.ASRep{KDCRepFields: fields}).Marshal()
	}
	var next messages.TGSReq
	if err := next.Unmarshal(b); err != nil {
		return nil, err
	}
	var by messages.APReq
	if err := by.Unmarshal(next.PAData[0].PADataValue); err != nil {
		return nil, err
	}
	if err := by.Ticket.DecryptEncPart(k.keys, &by.Ticket.SName); err != nil {
		return nil, err
	}
	of := by.Ticket.DecryptedEncPart
	fields, err := k.ticket(of.CName, next.ReqBody, of.Key, keyusage.TGS_REP_ENCPART_SESSION_KEY)
	fields.MsgType = msgtype.KRB_TGS_REP
	if err != nil {
		return nil, err
	}
	return (&messages.TGSRep{KDCRepFields: fields}).Marshal()
}

// ticket makes a ticket for what a client asks for, whose session key it can read with its own key.
func (k *KDC) ticket(client types.PrincipalName, requested messages.KDCReqBody, own types.EncryptionKey, usage uint32) (f messages.KDCRepFields, err error) {
	now := time.Now().UTC().Truncate(time.Second)
	end := now.Add(time.Hour)
	flags := types.NewKrbFlags()
	ticket, session, err := messages.NewTicket(client, Realm, requested.SName, Realm, flags, k.keys, kind, version, now, now, end, end)
	if err != nil {
		return f, err
	}
	part := messages.EncKDCRepPart{Key: session, LastReqs: []messages.LastReq{{LRValue: now}}, Nonce: requested.Nonce, Flags: flags, AuthTime: now, StartTime: now, EndTime: end, RenewTill: end, SRealm: Realm, SName: requested.SName}
	b, err := part.Marshal()
	if err != nil {
		return f, err
	}
	sealed, err := crypto.GetEncryptedData(b, own, usage, version)
	return messages.KDCRepFields{PVNO: iana.PVNO, CRealm: Realm, CName: client, Ticket: ticket, EncPart: sealed}, err
}
