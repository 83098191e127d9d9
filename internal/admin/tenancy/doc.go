// Package tenancy applies a Kafka cluster's users and ACLs to the HTTP services (authentication.method=KAFKA).
//
//	request ─▶ Gate ─▶ Caller ─┬▶ Require: the registry and Connect evaluate a copy of the ACLs
//	            │              └▶ Pool:    the REST proxy and the console connect as the caller, and the brokers decide
//	            └▶ SASL at a broker verifies a password or a token
//
// Every request that passes a Gate has a Caller; on a public path it is anonymous and has no permission. A nil Caller means that the
// service runs without a Gate, and is allowed everything.
//
// Credentials and ACLs are cached, and refreshed by the requests that use them, so an idle service sends nothing. A revoked ACL takes
// effect within aclTTL.valid, and a removed user within sessionTTL.valid. While the brokers are unavailable, requests get 503 once
// the copies are too old. The exception is reading schemas, which needs no ACL: it goes on for sessionTTL.inOutage.
package tenancy
