package metadata

import (
	"cmp"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// This file replays the metadata records of ACLs, SCRAM credentials and delegation tokens. Delta.next is the image that is being
// built. It shares each tree with the previous image until the first write, for which Successor makes a copy-on-write clone.
// markTouched records which keys the delta has written.

// copyACLsOnWrite gives the delta its own copy-on-write tree of ACLs before the first change, so that the base image stays as it is.
// copyScramOnWrite and copyTokensOnWrite do the same for SCRAM credentials and delegation tokens.
func (d *Delta) copyACLsOnWrite() {
	if !d.copied.acls {
		d.copied.acls = true
		d.next.acls = d.next.acls.Successor()
		d.next.aclsByName = d.next.aclsByName.Successor()
	}
}

func (d *Delta) replayACL(m *wire.AccessControlEntryRecord) error {
	d.copyACLsOnWrite()
	a := &ACL{m.ID, m.ResourceType, m.ResourceName, m.PatternType, m.Principal, m.Host, m.Operation, m.PermissionType, false}
	a.Inactive = a.Entry().NeedsActivation() && a.ID != ActiveACLID(a.ID)
	if old, replaced := d.next.acls.ReplaceOrInsert(a); replaced {
		d.next.aclsByName.Delete(old)
	}
	d.next.aclsByName.ReplaceOrInsert(a)
	markTouched(&d.touched.acls, m.ID)
	return nil
}

func (d *Delta) replayRemoveACL(m *wire.RemoveAccessControlEntryRecord) error {
	if d.next.ACL(m.ID) == nil {
		return replayErrorf(m, "there is no access control entry with the id %s", m.ID)
	}
	d.copyACLsOnWrite()
	old, _ := d.next.acls.Delete(&ACL{ID: m.ID})
	d.next.aclsByName.Delete(old)
	markTouched(&d.touched.acls, m.ID)
	return nil
}

func (d *Delta) copyScramOnWrite() {
	if !d.copied.scram {
		d.copied.scram = true
		d.next.scram = d.next.scram.Successor()
	}
}

func (d *Delta) replayScram(m *wire.UserScramCredentialRecord) error {
	d.copyScramOnWrite()
	userOffset := d.base.Offset() + 1
	if known := cmp.Or(d.next.ScramCredential(m.Name, 1), d.next.ScramCredential(m.Name, 2)); known != nil { // of either mechanism
		userOffset = known.UserOffset
	}
	d.next.scram.ReplaceOrInsert(&ScramCredential{m.Name, m.Mechanism, m.Salt, m.StoredKey, m.ServerKey, m.Iterations, userOffset})
	markTouched(&d.touched.scram, scramKey{m.Name, m.Mechanism})
	return nil
}

func (c *ScramCredential) record() *wire.UserScramCredentialRecord {
	return &wire.UserScramCredentialRecord{
		Name: c.User, Mechanism: c.Mechanism, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations,
	}
}

// replayRemoveScram removes a SCRAM credential. An unknown credential is not an error, because it may have existed only in the
// bootstrap metadata of other nodes (bootstrap.go).
func (d *Delta) replayRemoveScram(m *wire.RemoveUserScramCredentialRecord) error {
	if d.next.ScramCredential(m.Name, m.Mechanism) == nil {
		return nil
	}
	d.copyScramOnWrite()
	d.next.scram.Delete(&ScramCredential{User: m.Name, Mechanism: m.Mechanism})
	markTouched(&d.touched.scram, scramKey{m.Name, m.Mechanism})
	return nil
}

func (d *Delta) copyTokensOnWrite() {
	if !d.copied.tokens {
		d.copied.tokens = true
		d.next.tokens = d.next.tokens.Successor()
	}
}

func (d *Delta) replayToken(m *wire.DelegationTokenRecord) error {
	d.copyTokensOnWrite()
	d.next.tokens.ReplaceOrInsert(&DelegationToken{m.TokenID, m.Owner, m.Requester, m.Renewers, m.IssueTimestamp, m.MaxTimestamp, m.ExpirationTimestamp})
	markTouched(&d.touched.tokens, m.TokenID)
	return nil
}

// replayRemoveToken removes a delegation token. An unknown token is not an error, because a controller of Apache Kafka writes the
// record twice if it receives two requests in quick succession.
func (d *Delta) replayRemoveToken(m *wire.RemoveDelegationTokenRecord) error {
	if d.next.DelegationToken(m.TokenID) == nil {
		return nil
	}
	d.copyTokensOnWrite()
	d.next.tokens.Delete(&DelegationToken{ID: m.TokenID})
	markTouched(&d.touched.tokens, m.TokenID)
	return nil
}

// BelongsTo reports whether a principal is the owner of a token, or may renew it.
func (t *DelegationToken) BelongsTo(principal string) bool {
	return t.Owner == principal || slices.Contains(t.Renewers, principal)
}
