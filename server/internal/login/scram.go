package login

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/server/internal/metadata"
)

// MinIterations and MaxIterations bound the iterations of a credential.
const (
	MinIterations = 4096
	MaxIterations = 16384
)

// hashOf returns the hash of a SCRAM mechanism by its number in the metadata; nil for none.
func hashOf(mechanism int8) func() hash.Hash {
	switch mechanism {
	case 1:
		return sha256.New
	case 2:
		return sha512.New
	}
	return nil
}

// IsMechanism reports whether a number is the id of a SCRAM mechanism.
func IsMechanism(mechanism int8) bool { return hashOf(mechanism) != nil }

// ScramKeys returns the StoredKey and the ServerKey for a salted password (RFC 5802). The mechanism must satisfy IsMechanism.
func ScramKeys(mechanism int8, salted []byte) (stored, server []byte) {
	h := hashOf(mechanism)
	return sum(h, mac(h, salted, "Client Key")), mac(h, salted, "Server Key")
}

func sum(h func() hash.Hash, b []byte) []byte {
	s := h()
	s.Write(b)
	return s.Sum(nil)
}

func mac(h func() hash.Hash, key []byte, text string) []byte {
	m := hmac.New(h, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

// scram is the server's side of RFC 5802, without channel binding:
//
//	client  n,,n=alice,r=CLIENT
//	server  r=CLIENTSERVER,s=SALT,i=4096
//	client  c=biws,r=CLIENTSERVER,p=PROOF
//	server  v=SIGNATURE
type scram struct {
	s         *SASL
	mechanism int8

	user        string // once the client has named itself
	known       bool
	credential  metadata.ScramCredential
	header      string // how the first message begins, which the second repeats
	nonce       string
	authMessage string                    // the AuthMessage of RFC 5802, without the client's last message
	token       *metadata.DelegationToken // set if the client authenticates with a delegation token
}

func newScram(s *SASL, mechanism string) *scram {
	return &scram{s: s, mechanism: scramNumber(mechanism)}
}

// scramNumber is the number of a SCRAM mechanism in the metadata.
func scramNumber(mechanism string) int8 {
	if mechanism == scramSHA512 {
		return 2
	}
	return 1
}

var errScram = errors.New("the message of SCRAM is not understood")

// Next implements Exchange.
func (e *scram) Next(message []byte) ([]byte, string, error) {
	if e.nonce == "" {
		challenge, err := e.first(string(message))
		return challenge, "", err
	}
	return e.last(string(message))
}

func (e *scram) first(message string) ([]byte, error) {
	parts := strings.SplitN(message, ",", 3)
	if len(parts) != 3 || parts[0] != "n" && parts[0] != "y" {
		return nil, errScram // p=… asks for channel binding
	}
	e.header = parts[0] + "," + parts[1] + ","
	fields := strings.Split(parts[2], ",")
	if len(fields) < 2 || !strings.HasPrefix(fields[0], "n=") || !strings.HasPrefix(fields[1], "r=") || len(fields[1]) == len("r=") {
		return nil, errScram
	}
	user, ok := saslName(fields[0][2:])
	if !ok || user == "" {
		return nil, errScram
	}
	if parts[1] != "" && parts[1] != "a="+fields[0][2:] {
		return nil, errors.New("a client cannot be another user than the one whose password it has")
	}
	e.user = user
	var c *metadata.ScramCredential
	if slices.ContainsFunc(fields[2:], func(extension string) bool { return strings.EqualFold(extension, "tokenauth=true") }) {
		e.token, c = e.s.tokenCredential(user, e.mechanism)
	} else {
		c = e.s.credential(user, e.mechanism)
	}
	if c != nil {
		e.credential, e.known = *c, true
	} else { // continue with a made-up credential, so that a client cannot find out which users exist
		e.credential = metadata.ScramCredential{Salt: mac(hashOf(e.mechanism), decoy, user)[:26], Iterations: MinIterations}
	}
	e.nonce = fields[1][2:] + rand.Text()
	challenge := fmt.Sprintf("r=%s,s=%s,i=%d", e.nonce, base64.StdEncoding.EncodeToString(e.credential.Salt), e.credential.Iterations)
	e.authMessage = parts[2] + "," + challenge
	return []byte(challenge), nil
}

// decoy makes the salts of users that do not exist, the same ones at each try.
var decoy = []byte(rand.Text())

func (e *scram) last(message string) ([]byte, string, error) {
	withoutProof, encodedProof, found := strings.CutLast(message, ",p=")
	if !found {
		return nil, "", errScram
	}
	proof, err := base64.StdEncoding.DecodeString(encodedProof)
	fields := strings.Split(withoutProof, ",")
	// librdkafka has its own part of the nonce in front once more. The proof is about what was said, so that opens nothing.
	if err != nil || len(fields) < 2 || fields[0] != "c="+base64.StdEncoding.EncodeToString([]byte(e.header)) || !strings.HasPrefix(fields[1], "r=") || !strings.HasSuffix(fields[1], e.nonce) {
		return nil, "", errScram
	}
	h, about := hashOf(e.mechanism), e.authMessage+","+withoutProof
	signature := mac(h, e.credential.StoredKey, about)
	if !e.known || len(proof) != len(signature) {
		return nil, "", wrong(e.user)
	}
	key := bytes.Clone(proof)
	subtle.XORBytes(key, proof, signature)
	if subtle.ConstantTimeCompare(sum(h, key), e.credential.StoredKey) != 1 {
		return nil, "", wrong(e.user)
	}
	user := e.user
	if e.token != nil {
		_, user, _ = strings.Cut(e.token.Owner, ":")
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(mac(h, e.credential.ServerKey, about))), user, nil
}

// Session implements Exchange.
func (e *scram) Session() Session {
	if e.token == nil {
		return Session{ByCredential: true, UserOffset: e.credential.UserOffset}
	}
	return Session{Until: time.UnixMilli(e.token.ExpirationTimestamp), ByToken: true}
}

// saslName decodes a name, in which =2C is a comma and =3D an equals sign.
func saslName(text string) (string, bool) {
	name := strings.ReplaceAll(strings.ReplaceAll(text, "=2C", ","), "=3D", "=")
	return name, strings.Count(text, "=") == strings.Count(text, "=2C")+strings.Count(text, "=3D")
}

// IsRemoved reports whether a user has lost all its SCRAM credentials since a login with that Session.UserOffset, even if it has new ones.
func (s *SASL) IsRemoved(user string, userOffset int64) bool {
	c := s.credential(user, scramNumber(scramSHA512))
	if c == nil {
		c = s.credential(user, scramNumber(scramSHA256))
	}
	return c == nil || c.UserOffset > userOffset
}
