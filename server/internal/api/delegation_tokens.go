package api

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/login"
)

// The four requests about delegation tokens (KIP-48), versions 0 to 3. Clients that authenticated with a password, a certificate or a
// Kerberos ticket may create tokens. Anonymous clients, and those that authenticated with a token, may send none of these requests. The
// controller decides the rest.

// mayUseTokens reports whether a client may ask about tokens.
func (c *call) mayUseTokens() bool {
	v, _ := c.Conn.Login.(*entrance)
	return c.Conn.Principal != "User:ANONYMOUS" && (v == nil || !v.byToken)
}

func createDelegationToken(c *call, request *wire.CreateDelegationTokenRequest) wire.Message {
	refuse := func(request *wire.CreateDelegationTokenRequest, code kafka.ErrorCode, _ *string) wire.Message {
		response := wire.NewCreateDelegationTokenResponse()
		response.ErrorCode = code
		response.PrincipalType, response.PrincipalName, _ = strings.Cut(c.Conn.Principal, ":")
		response.TokenRequesterPrincipalType, response.TokenRequesterPrincipalName = response.PrincipalType, response.PrincipalName
		if request.OwnerPrincipalName != nil && *request.OwnerPrincipalName != "" && request.OwnerPrincipalType != nil {
			response.PrincipalType, response.PrincipalName = *request.OwnerPrincipalType, *request.OwnerPrincipalName
		}
		response.IssueTimestampMs, response.ExpiryTimestampMs, response.MaxTimestampMs = -1, -1, -1
		return response
	}
	owner := c.Conn.Principal
	if request.OwnerPrincipalName != nil && *request.OwnerPrincipalName != "" {
		owner = "User:" + *request.OwnerPrincipalName
		if request.OwnerPrincipalType != nil && *request.OwnerPrincipalType != "" { // the controller stores this owner
			owner = *request.OwnerPrincipalType + ":" + *request.OwnerPrincipalName
		}
	}
	switch {
	case !c.mayUseTokens():
		return refuse(request, kafka.DelegationTokenRequestNotAllowed, nil)
	case owner != c.Conn.Principal && !c.allowed(OpCreateTokens, ResUser, owner):
		return refuse(request, kafka.DelegationTokenAuthorizationFailed, nil)
	}
	return forward(c, request, refuse)
}

func renewDelegationToken(c *call, request *wire.RenewDelegationTokenRequest) wire.Message {
	refuse := func(_ *wire.RenewDelegationTokenRequest, code kafka.ErrorCode, _ *string) wire.Message {
		response := wire.NewRenewDelegationTokenResponse()
		response.ErrorCode, response.ExpiryTimestampMs = code, -1
		return response
	}
	if !c.mayUseTokens() {
		return refuse(request, kafka.DelegationTokenRequestNotAllowed, nil)
	}
	return forward(c, request, refuse)
}

func expireDelegationToken(c *call, request *wire.ExpireDelegationTokenRequest) wire.Message {
	refuse := func(_ *wire.ExpireDelegationTokenRequest, code kafka.ErrorCode, _ *string) wire.Message {
		response := wire.NewExpireDelegationTokenResponse()
		response.ErrorCode, response.ExpiryTimestampMs = code, -1
		return response
	}
	if !c.mayUseTokens() {
		return refuse(request, kafka.DelegationTokenRequestNotAllowed, nil)
	}
	return forward(c, request, refuse)
}

func describeDelegationToken(c *call, request *wire.DescribeDelegationTokenRequest) wire.Message {
	response := wire.NewDescribeDelegationTokenResponse()
	secret := c.t.o.Static[login.TokenSecretKey]
	switch {
	case !c.mayUseTokens():
		response.ErrorCode = kafka.DelegationTokenRequestNotAllowed
		return response
	case secret == "":
		response.ErrorCode = kafka.DelegationTokenAuthDisabled
		return response
	}
	for t := range c.image.DelegationTokens() {
		if request.Owners != nil && !slices.ContainsFunc(request.Owners, func(o wire.DescribeDelegationTokenRequestOwners) bool {
			return t.BelongsTo(o.PrincipalType + ":" + o.PrincipalName)
		}) {
			continue
		}
		if !t.BelongsTo(c.Conn.Principal) && !c.allowed(OpDescribe, ResToken, t.ID) && !c.allowed(OpDescribeTokens, ResUser, t.Owner) {
			continue
		}
		one := wire.DescribeDelegationTokenResponseTokens{IssueTimestamp: t.IssueTimestamp, ExpiryTimestamp: t.ExpirationTimestamp, MaxTimestamp: t.MaxTimestamp, TokenID: t.ID, Hmac: login.TokenSecret(secret, t.ID)}
		one.PrincipalType, one.PrincipalName, _ = strings.Cut(t.Owner, ":")
		one.TokenRequesterPrincipalType, one.TokenRequesterPrincipalName, _ = strings.Cut(t.Requester, ":")
		for _, r := range t.Renewers {
			kind, name, _ := strings.Cut(r, ":")
			one.Renewers = append(one.Renewers, wire.DescribeDelegationTokenResponseRenewers{PrincipalType: kind, PrincipalName: name})
		}
		response.Tokens = append(response.Tokens, one)
	}
	return response
}
