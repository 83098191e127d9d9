package login

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"

	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Passwords are the users of SCRAM in the cluster of a node that serves. An empty password marks a user that does not exist.
type Passwords interface {
	Users(ctx context.Context, mechanism string) ([]string, error)
	Has(ctx context.Context, mechanism, user, password string) (bool, error)
	Set(ctx context.Context, mechanism, user, password string) error
}

// ScramNumber returns the number that a mechanism has in records, and 0 for a name that is not one of SCRAM.
func ScramNumber(name string) int8 { return map[string]int8{scramSHA256: 1, scramSHA512: 2}[name] }

// SaltPassword returns the SaltedPassword of RFC 5802.
func SaltPassword(mechanism int8, password string, salt []byte, iterations int32) ([]byte, error) {
	h := hashOf(mechanism)
	return pbkdf2.Key(h, password, salt, int(iterations), h().Size())
}

// HasPassword reports whether a credential was made from a password.
func HasPassword(c *metadata.ScramCredential, password string) bool {
	salted, err := SaltPassword(c.Mechanism, password, c.Salt, c.Iterations)
	stored, _ := ScramKeys(c.Mechanism, salted)
	return err == nil && hmac.Equal(stored, c.StoredKey)
}
