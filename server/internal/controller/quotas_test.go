package controller

import (
	"math"
	"testing"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// apply replays what was decided.
func (v *view) apply(t *testing.T, c decision) {
	t.Helper()
	delta := metadata.NewDelta(v.image)
	for _, r := range c.records {
		if err := delta.Replay(r.message); err != nil {
			t.Fatal(err)
		}
	}
	v.image = delta.Apply(v.image.Offset()+1, 1, 0)
}

func TestAlterQuotas(t *testing.T) {
	v := &view{image: metadata.Empty()}
	alice, empty, address, odd := "alice", "", "10.0.0.1", "no host"
	type entity = []wire.AlterClientQuotasRequestEntity
	type ops = []wire.AlterClientQuotasRequestOps
	set := func(key string, value float64) ops { return ops{{Key: key, Value: value}} }
	for i, c := range []struct {
		of   entity
		ops  ops
		want kafka.ErrorCode
		rows int
	}{
		{entity{{EntityType: "user", EntityName: &alice}}, set("producer_byte_rate", 1000), kafka.None, 1},
		{entity{{EntityType: "user", EntityName: &alice}}, set("producer_byte_rate", 1000), kafka.None, 0}, // as it is
		{entity{{EntityType: "user"}, {EntityType: "client-id"}}, set("request_percentage", 12.5), kafka.None, 1},
		{entity{{EntityType: "ip", EntityName: &address}}, set("connection_creation_rate", 5), kafka.None, 1},
		{entity{{EntityType: "user", EntityName: &alice}}, ops{{Key: "producer_byte_rate", Remove: true}, {Key: "consumer_byte_rate", Remove: true}}, kafka.None, 1},
		{entity{{EntityType: "ip", EntityName: &address}}, set("producer_byte_rate", 5), kafka.InvalidRequest, 0},
		{entity{{EntityType: "ip", EntityName: &odd}}, set("connection_creation_rate", 5), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user", EntityName: &alice}}, set("connection_creation_rate", 5), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user", EntityName: &alice}}, set("producer_byte_rate", 1.5), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user", EntityName: &alice}}, set("request_percentage", math.NaN()), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user", EntityName: &alice}}, append(set("request_percentage", 1), set("request_percentage", 2)...), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user", EntityName: &empty}}, set("request_percentage", 1), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user"}, {EntityType: "ip"}}, set("request_percentage", 1), kafka.InvalidRequest, 0},
		{entity{{EntityType: "group"}}, set("request_percentage", 1), kafka.InvalidRequest, 0},
		{nil, set("request_percentage", 1), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user", EntityName: &alice}}, set("producer_byte_rate", 0), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user", EntityName: &alice}}, set("request_percentage", math.Inf(1)), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user", EntityName: &alice}}, set("producer_byte_rate", 1e19), kafka.InvalidRequest, 0},
		{entity{{EntityType: "user", EntityName: &alice}}, set("consumer_byte_rate", 0.9999999), kafka.InvalidRequest, 0},
		{entity{{EntityType: "ip", EntityName: &address}}, set("connection_creation_rate", 1<<31), kafka.InvalidRequest, 0},
	} {
		request := &wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntries{{Entity: c.of, Ops: c.ops}}, ValidateOnly: true}
		if only, err := v.alterQuotas(request); err != nil || len(only.records) > 0 {
			t.Errorf("%d: validation writes %d records, %v", i, len(only.records), err)
		}
		request.ValidateOnly = false
		decided, err := v.alterQuotas(request)
		if err != nil {
			t.Fatal(err)
		}
		if code := decided.response.(*wire.AlterClientQuotasResponse).Entries[0].ErrorCode; code != c.want || len(decided.records) != c.rows {
			t.Errorf("%d: %v and %d records, want %v and %d", i, code, len(decided.records), c.want, c.rows)
		}
		v.apply(t, decided)
	}
	// One that the request has twice is refused, in one answer, and the others are not.
	twice, err := v.alterQuotas(&wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntries{
		{Entity: entity{{EntityType: "user", EntityName: &alice}, {EntityType: "client-id"}}, Ops: set("producer_byte_rate", 7)},
		{Entity: entity{{EntityType: "client-id"}, {EntityType: "user", EntityName: &alice}}, Ops: set("consumer_byte_rate", 7)},
		{Entity: entity{{EntityType: "client-id"}}, Ops: ops{{Key: "consumer_byte_rate", Remove: true}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if answers := twice.response.(*wire.AlterClientQuotasResponse).Entries; len(answers) != 2 || answers[0].ErrorCode != kafka.InvalidRequest || answers[1].ErrorCode != kafka.None || len(twice.records) > 0 {
		t.Errorf("an entity twice: %+v, %d records", answers, len(twice.records))
	}
	left := 0
	for range v.image.Quotas() {
		left++
	}
	if left != 2 {
		t.Errorf("%d entities have quotas, want 2", left)
	}
}

func TestTokens(t *testing.T) {
	v := &view{image: metadata.Empty(), now: time.UnixMilli(1e12), settings: &settings{brokerKeys: config.NewTable(login.BrokerKeys()...), static: map[string]string{}}}
	alice, bob, carol := Caller{Principal: "User:alice"}, Caller{Principal: "User:bob"}, Caller{Principal: "User:carol"}
	create := func(lifetime int64) *wire.CreateDelegationTokenResponse {
		t.Helper()
		c, err := v.createToken(alice, &wire.CreateDelegationTokenRequest{Renewers: []wire.CreateDelegationTokenRequestRenewers{{PrincipalType: "User", PrincipalName: "bob"}}, MaxLifetimeMs: lifetime})
		if err != nil {
			t.Fatal(err)
		}
		v.apply(t, c)
		return c.response.(*wire.CreateDelegationTokenResponse)
	}
	if r := create(-1); r.ErrorCode != kafka.DelegationTokenAuthDisabled {
		t.Errorf("without a secret: %v", r.ErrorCode)
	}
	v.static[login.TokenSecretKey] = "secret"
	if r := create(-1); r.ErrorCode != kafka.UnsupportedVersion {
		t.Errorf("at an old metadata.version: %v", r.ErrorCode)
	}
	delta := metadata.NewDelta(v.image)
	if err := delta.Replay(&wire.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: 20}); err != nil {
		t.Fatal(err)
	}
	v.image = delta.Apply(100, 1, 0)
	made := create(3 * 86400000)
	if made.ErrorCode != kafka.None || made.MaxTimestampMs-made.IssueTimestampMs != 3*86400000 || made.ExpiryTimestampMs-made.IssueTimestampMs != 86400000 || !login.IsTokenSecret("secret", made.TokenID, made.Hmac) {
		t.Errorf("%+v", made)
	}
	renew := func(by Caller, hmac []byte) (kafka.ErrorCode, int64) {
		c, err := v.renewToken(by, &wire.RenewDelegationTokenRequest{Hmac: hmac, RenewPeriodMs: -1})
		if err != nil {
			t.Fatal(err)
		}
		v.apply(t, c)
		r := c.response.(*wire.RenewDelegationTokenResponse)
		return r.ErrorCode, r.ExpiryTimestampMs
	}
	v.now = v.now.Add(12 * time.Hour)
	if code, until := renew(bob, made.Hmac); code != kafka.None || until != v.now.UnixMilli()+86400000 {
		t.Errorf("renewed: %v until %d", code, until)
	}
	if code, _ := renew(carol, made.Hmac); code != kafka.DelegationTokenOwnerMismatch {
		t.Errorf("by a stranger: %v", code)
	}
	if code, _ := renew(alice, []byte("other")); code != kafka.DelegationTokenNotFound {
		t.Errorf("another secret: %v", code)
	}
	expireAs := func(by Caller, period int64) kafka.ErrorCode {
		c, err := v.expireToken(by, &wire.ExpireDelegationTokenRequest{Hmac: made.Hmac, ExpiryTimePeriodMs: period})
		if err != nil {
			t.Fatal(err)
		}
		v.apply(t, c)
		return c.response.(*wire.ExpireDelegationTokenResponse).ErrorCode
	}
	expire := func(period int64) kafka.ErrorCode { return expireAs(alice, period) }
	if code := expire(1000); code != kafka.None {
		t.Error(code)
	}
	v.now = v.now.Add(2 * time.Second)
	if code, _ := renew(alice, made.Hmac); code != kafka.DelegationTokenExpired {
		t.Errorf("one that has expired: %v", code)
	}
	next := create(-1)
	if v.image.DelegationToken(made.TokenID) != nil || v.image.DelegationToken(next.TokenID) == nil {
		t.Error("a token that has expired is kept when the next one is made")
	}
	made = next
	if code := expire(-1); code != kafka.None || v.image.DelegationToken(next.TokenID) != nil {
		t.Errorf("expired at once: %v", code)
	}

	admin := Caller{Principal: "User:admin"}
	v.static["authorizer.class.name"], v.static["super.users"] = auth.StandardAuthorizer, admin.Principal
	made = create(-1)
	if code := expireAs(carol, -1); code != kafka.DelegationTokenOwnerMismatch {
		t.Errorf("expired by a stranger: %v", code)
	}
	if code, _ := renew(admin, made.Hmac); code != kafka.DelegationTokenOwnerMismatch {
		t.Errorf("renewed by a super user: %v", code)
	}
	if code := expireAs(admin, 2*86400000); code != kafka.None || v.image.DelegationToken(made.TokenID).ExpirationTimestamp != made.ExpiryTimestampMs {
		t.Errorf("a super user has prolonged the token, or gets %v", code)
	}
	if code := expireAs(admin, -1); code != kafka.None || v.image.DelegationToken(made.TokenID) != nil {
		t.Errorf("expired by a super user: %v", code)
	}

	v.static[login.TokenLifetimeKey], v.static[login.TokenExpiryKey] = "9223372036854775807", "9223372036854775807"
	endless := create(-1)
	_, renewed := renew(bob, endless.Hmac)
	if min(endless.MaxTimestampMs, endless.ExpiryTimestampMs, renewed) != math.MaxInt64 {
		t.Errorf("with the longest lifetime: %+v, renewed until %d", endless, renewed)
	}
}

func TestTheRefusalOfAnAddressWithAUserNamesBoth(t *testing.T) {
	err := checkQuota(&wire.AlterClientQuotasRequestEntries{Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: "user"}, {EntityType: "ip"}}})
	if want := "an address has quotas of its own: ip cannot be combined with user"; err == nil || *kafka.MessageOf(err) != want {
		t.Errorf("%v, want %q", err, want)
	}
}
