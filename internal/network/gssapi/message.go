// Package gssapi logs in by Kerberos: the client's side of SASL/GSSAPI, and the messages that both sides write.
package gssapi

import (
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	gss "github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Kerberos is the object identifier of the Kerberos mechanism.
var Kerberos = asn1.ObjectIdentifier{1, 2, 840, 113554, 1, 2, 2}

// The kinds of messages of Kerberos in Frame.
const (
	Request byte = 1 // the client's ticket
	Reply   byte = 2 // the server's proof that it could read the ticket
)

// NoProtection is the first byte of the server's offer of security layers, and of the client's reply. It selects no security layer (RFC 4752,
// 3.3).
const NoProtection = 1

// Frame wraps a Kerberos message in a GSSAPI token (RFC 4121, 4.1).
func Frame(kind byte, message []byte) ([]byte, error) {
	oid, err := asn1.Marshal(Kerberos)
	if err != nil {
		return nil, err
	}
	return asn1tools.AddASNAppTag(slices.Concat(oid, []byte{kind, 0}, message), 0), nil
}

// Wrap returns a Wrap token that signs a payload without encrypting it (RFC 4121, 4.2.6.2).
func Wrap(payload []byte, key types.EncryptionKey, flags byte, usage uint32, seq uint64) ([]byte, error) {
	kind, err := crypto.GetEtype(key.KeyType)
	if err != nil {
		return nil, err
	}
	t := gss.WrapToken{Flags: flags, EC: uint16(kind.GetHMACBitLength() / 8), SndSeqNum: seq, Payload: payload}
	if err := t.SetCheckSum(key, usage); err != nil {
		return nil, err
	}
	return t.Marshal()
}

// Unwrap verifies the signature of a Wrap token, and returns its payload.
func Unwrap(token []byte, key types.EncryptionKey, byAcceptor bool, usage uint32) ([]byte, error) {
	if len(token) > gss.HdrLen { // the bytes after the header may have been rotated (RFC 4121, 4.2.5)
		body := token[gss.HdrLen:]
		turned := int(binary.BigEndian.Uint16(token[6:])) % len(body)
		token = slices.Concat(token[:gss.HdrLen], body[turned:], body[:turned])
	}
	var t gss.WrapToken
	if err := t.Unmarshal(token, byAcceptor); err != nil {
		return nil, err
	}
	if t.Flags&2 != 0 {
		return nil, errors.New("the message of GSSAPI is encrypted, where a signature is due")
	}
	if ok, err := t.Verify(key, usage); err != nil || !ok {
		return nil, errors.New("the message of GSSAPI has a wrong signature")
	}
	return t.Payload, nil
}
