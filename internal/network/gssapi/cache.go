package gssapi

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/types"
)

// parseCache parses a Kerberos credential cache as kinit writes it. The library's own decoder would allocate any length that a corrupt file
// states.
//
//	5, version 3 or 4 | version 4: length and fields | principal | credentials to the end
//	principal   type, number of parts, realm, parts
//	credential  client, server, type of the key, key, 4 times, 1 byte, flags, addresses, authorization data, ticket, second ticket
//
// Each text follows its length. All numbers are big-endian and have 4 bytes, except the types of keys, addresses and data, and the
// length of the fields, which have 2.
func parseCache(b []byte) (*credentials.CCache, error) {
	r := &cacheReader{rest: b}
	head := r.take(2)
	if r.truncated || head[0] != 5 || head[1] < 3 || head[1] > 4 {
		return nil, errors.New("it is damaged, or of a kind that is not known")
	}
	c := &credentials.CCache{Version: head[1]}
	if c.Version == 4 {
		r.take(uint32(r.short()))
	}
	c.DefaultPrincipal.Realm, c.DefaultPrincipal.PrincipalName = r.principal()
	for len(r.rest) > 0 {
		one := &credentials.Credential{}
		one.Client.Realm, one.Client.PrincipalName = r.principal()
		one.Server.Realm, one.Server.PrincipalName = r.principal()
		one.Key.KeyType = int32(r.short())
		if c.Version == 3 { // which has it twice
			r.short()
		}
		one.Key.KeyValue = r.text()
		for _, at := range []*time.Time{&one.AuthTime, &one.StartTime, &one.EndTime, &one.RenewTill} {
			*at = time.Unix(int64(r.number()), 0)
		}
		r.take(1 + 4)
		for range 2 { // addresses, authorization data
			for n := r.number(); n > 0 && !r.truncated; n-- {
				r.short()
				r.text()
			}
		}
		one.Ticket, one.SecondTicket = r.text(), r.text()
		c.Credentials = append(c.Credentials, one)
	}
	if r.truncated {
		return nil, errors.New("it is damaged")
	}
	return c, nil
}

// cacheReader consumes bytes from the front. Past the end it returns zeros, and sets truncated.
type cacheReader struct {
	rest      []byte
	truncated bool
}

func (r *cacheReader) take(n uint32) []byte {
	if uint64(n) > uint64(len(r.rest)) {
		r.rest, r.truncated = nil, true
		return nil
	}
	taken := r.rest[:n]
	r.rest = r.rest[n:]
	return taken
}

func (r *cacheReader) short() uint16 {
	if b := r.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (r *cacheReader) number() uint32 {
	if b := r.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (r *cacheReader) text() []byte { return r.take(r.number()) }

func (r *cacheReader) principal() (realm string, name types.PrincipalName) {
	name.NameType = int32(r.number())
	parts := r.number()
	realm = string(r.text())
	for ; parts > 0 && !r.truncated; parts-- {
		name.NameString = append(name.NameString, string(r.text()))
	}
	return realm, name
}
