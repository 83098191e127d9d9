package nodetest_test

import (
	"bytes"
	"encoding/base64"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/kafkatest"
)

// mskLogin answers as MSK does in both mechanisms, and knows one key. The tests of packages aws and client check the signatures.
func mskLogin(message []byte) *wire.SaslAuthenticateResponse {
	if token, bearer := bytes.CutPrefix(message, []byte("n,,\x01auth=Bearer ")); bearer {
		at, _ := base64.RawURLEncoding.DecodeString(string(bytes.TrimRight(token, "\x01")))
		if bytes.Contains(at, []byte("X-Amz-Credential=known%2F")) {
			return &wire.SaslAuthenticateResponse{}
		}
	} else if bytes.Contains(message, []byte(`"x-amz-credential":"known/`)) {
		return &wire.SaslAuthenticateResponse{AuthBytes: []byte(`{"version":"2020_10_22","request-id":"1"}`)}
	}
	return &wire.SaslAuthenticateResponse{ErrorCode: kafka.SaslAuthenticationFailed, ErrorMessage: new("Access denied")}
}

func TestALinkToMSK(t *testing.T) {
	t.Setenv("AWS_REGION", "eu-west-1")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	closed := newSite(t, 1)
	for name, login := range map[string][]string{
		aws.Mechanism: {"sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required;"},
		"OAUTHBEARER": {"sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
			"sasl.login.callback.handler.class=" + aws.BearerHandler},
	} {
		t.Run(name, func(t *testing.T) {
			source, settings := oldSource{versions: kversion.V3_9_0(), login: mskLogin}.start(t)
			settings = append(append(settings, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism="+name), login...)
			if err := source.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("a")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			here := newSite(t, 1, kafkatest.Property("link.allowed.aws.credentials", "true"))
			t.Setenv("AWS_ACCESS_KEY_ID", "other")
			here.refuses("Access denied", ofLink, "far", settings...)
			t.Setenv("AWS_ACCESS_KEY_ID", "known")
			closed.refuses("set link.allowed.aws.credentials=true", ofLink, "far", settings...)
			here.must(ofLink, "far", settings...)
			here.reads("orders", 0, "0=a")
		})
	}
}
