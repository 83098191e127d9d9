package controller

import (
	"math"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file implements delegation tokens (KIP-48, KIP-900). A token's HMAC is derived from its id and delegation.token.secret.key,
// so it is not stored anywhere. Expired tokens are removed when the next token is created.

// versionTokens is the level of metadata.version that introduced the records of delegation tokens: 3.6-IV2.
const versionTokens = 14

func (v *view) createToken(caller Caller, r *wire.CreateDelegationTokenRequest) (decision, error) {
	response := wire.NewCreateDelegationTokenResponse()
	owner := caller.Principal
	if r.OwnerPrincipalName != nil && *r.OwnerPrincipalName != "" {
		owner = "User:" + *r.OwnerPrincipalName
		if r.OwnerPrincipalType != nil && *r.OwnerPrincipalType != "" {
			owner = *r.OwnerPrincipalType + ":" + *r.OwnerPrincipalName
		}
	}
	response.PrincipalType, response.PrincipalName, _ = strings.Cut(owner, ":")
	response.TokenRequesterPrincipalType, response.TokenRequesterPrincipalName, _ = strings.Cut(caller.Principal, ":")
	secret := v.staticValue(login.TokenSecretKey)
	switch {
	case secret == "":
		response.ErrorCode = kafka.DelegationTokenAuthDisabled
		return respond(response)
	case v.image.MetadataVersion() < versionTokens:
		response.ErrorCode = kafka.UnsupportedVersion
		return respond(response)
	}
	token := &wire.DelegationTokenRecord{TokenID: kafka.NewUUID().String(), Owner: owner, Requester: caller.Principal, IssueTimestamp: v.now.UnixMilli()}
	for _, renewer := range r.Renewers {
		if renewer.PrincipalType != "User" {
			response.ErrorCode = kafka.InvalidPrincipalType
			return respond(response)
		}
		token.Renewers = append(token.Renewers, "User:"+renewer.PrincipalName)
	}
	lifetime := v.staticInt(login.TokenLifetimeKey, 604800000)
	if r.MaxLifetimeMs > 0 {
		lifetime = min(lifetime, r.MaxLifetimeMs)
	}
	token.MaxTimestamp = v.timestampAfter(lifetime)
	token.ExpirationTimestamp = min(token.MaxTimestamp, v.timestampAfter(v.staticInt(login.TokenExpiryKey, 86400000)))
	response.IssueTimestampMs, response.MaxTimestampMs, response.ExpiryTimestampMs = token.IssueTimestamp, token.MaxTimestamp, token.ExpirationTimestamp
	response.TokenID, response.Hmac = token.TokenID, login.TokenSecret(secret, token.TokenID)
	records := []record{{token, 0}}
	for old := range v.image.DelegationTokens() {
		if old.ExpirationTimestamp < v.now.UnixMilli() && len(records) < maxRecordsPerRequest {
			records = append(records, record{&wire.RemoveDelegationTokenRecord{TokenID: old.ID}, 0})
		}
	}
	return decision{records: records, response: response}, nil
}

// timestampAfter returns the time after a period in milliseconds, or the largest timestamp if that would overflow.
func (v *view) timestampAfter(period int64) int64 {
	now := v.now.UnixMilli()
	return now + min(period, math.MaxInt64-max(now, 0))
}

// findToken returns the unexpired delegation token with the given HMAC, or the error code for the response.
func (v *view) findToken(hmac []byte) (*metadata.DelegationToken, kafka.ErrorCode) {
	secret := v.staticValue(login.TokenSecretKey)
	if secret == "" {
		return nil, kafka.DelegationTokenAuthDisabled
	}
	for t := range v.image.DelegationTokens() {
		if !login.IsTokenSecret(secret, t.ID, hmac) {
			continue
		}
		if t.MaxTimestamp < v.now.UnixMilli() || t.ExpirationTimestamp < v.now.UnixMilli() {
			return nil, kafka.DelegationTokenExpired
		}
		return t, kafka.None
	}
	return nil, kafka.DelegationTokenNotFound
}

// tokenExpiryRecord returns the record that changes the expiry time of a token to the timestamp ms.
func tokenExpiryRecord(t *metadata.DelegationToken, ms int64) record {
	return record{&wire.DelegationTokenRecord{TokenID: t.ID, Owner: t.Owner, Requester: t.Requester, Renewers: t.Renewers, IssueTimestamp: t.IssueTimestamp, MaxTimestamp: t.MaxTimestamp, ExpirationTimestamp: ms}, 0}
}

func (v *view) renewToken(caller Caller, r *wire.RenewDelegationTokenRequest) (decision, error) {
	response := wire.NewRenewDelegationTokenResponse()
	t, code := v.findToken(r.Hmac)
	if code == kafka.None && !t.BelongsTo(caller.Principal) {
		code = kafka.DelegationTokenOwnerMismatch
	}
	if response.ErrorCode = code; code != kafka.None {
		return respond(response)
	}
	period := v.staticInt(login.TokenExpiryKey, 86400000)
	if r.RenewPeriodMs > 0 {
		period = min(period, r.RenewPeriodMs)
	}
	response.ExpiryTimestampMs = min(t.MaxTimestamp, v.timestampAfter(period))
	return decision{records: []record{tokenExpiryRecord(t, response.ExpiryTimestampMs)}, response: response}, nil
}

// isSuperUser reports whether this node's authorizer has a principal in super.users.
func (v *view) isSuperUser(principal string) bool {
	authorizer, _, _ := auth.ParseSettings(func(key string) string { return v.static[key] }) // the settings were validated at startup
	return authorizer.Super(principal)
}

// expireToken handles ExpireDelegationToken. Unlike in Kafka, a super user may shorten the lifetime of any token, because nobody
// else could revoke the token of a removed user.
func (v *view) expireToken(caller Caller, r *wire.ExpireDelegationTokenRequest) (decision, error) {
	response := wire.NewExpireDelegationTokenResponse()
	t, code := v.findToken(r.Hmac)
	if code == kafka.None && !t.BelongsTo(caller.Principal) && !v.isSuperUser(caller.Principal) {
		code = kafka.DelegationTokenOwnerMismatch
	}
	if response.ErrorCode = code; code != kafka.None {
		return respond(response)
	}
	if response.ExpiryTimestampMs = r.ExpiryTimePeriodMs; r.ExpiryTimePeriodMs < 0 { // a negative period expires the token at once
		return decision{records: []record{{&wire.RemoveDelegationTokenRecord{TokenID: t.ID}, 0}}, response: response}, nil
	}
	response.ExpiryTimestampMs = min(t.MaxTimestamp, v.timestampAfter(r.ExpiryTimePeriodMs))
	if !t.BelongsTo(caller.Principal) {
		response.ExpiryTimestampMs = min(response.ExpiryTimestampMs, t.ExpirationTimestamp)
	}
	return decision{records: []record{tokenExpiryRecord(t, response.ExpiryTimestampMs)}, response: response}, nil
}
