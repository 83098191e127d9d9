package client

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/sasl"
	twin "github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/millrace-io/millrace/internal/network/aws"
)

const mskBroker = "b-1.orders.ab12cd.c2.kafka.eu-west-1.amazonaws.com:9098"

func mskMechanism(t *testing.T, p Properties) sasl.Mechanism {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_SESSION_TOKEN", "a+b/c d=")
	m, err := p.sasl()
	if err != nil {
		t.Fatal(err)
	}
	if ignored, err := p.Check(); err != nil || m.Name() != p["sasl.mechanism"] {
		t.Fatalf("the mechanism is %s; the check gives %v, %v", m.Name(), ignored, err)
	}
	return m
}

func TestALoginToMSKEqualsThatOfFranzGo(t *testing.T) {
	ours := mskMechanism(t, Properties{"sasl.mechanism": "AWS_MSK_IAM",
		"sasl.jaas.config":                   "software.amazon.msk.auth.iam.IAMLoginModule required;",
		"sasl.client.callback.handler.class": "software.amazon.msk.auth.iam.IAMClientCallbackHandler"})
	theirs := twin.Auth{AccessKey: "id", SecretKey: "secret", SessionToken: "a+b/c d=", UserAgent: "millrace"}.AsManagedStreamingIAMMechanism()
	synctest.Test(t, func(t *testing.T) { // both sign at the same time
		fieldsOf := func(m sasl.Mechanism) (fields map[string]string) {
			session, message, err := m.Authenticate(t.Context(), mskBroker)
			if err != nil || json.Unmarshal(message, &fields) != nil {
				t.Fatalf("the message is %s: %v", message, err)
			}
			if done, _, err := session.Challenge([]byte(`{"version":"2020_10_22"}`)); !done || err != nil {
				t.Errorf("the broker's answer does not end the login: %v", err)
			}
			return fields
		}
		if got, want := fieldsOf(ours), fieldsOf(theirs); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestALoginToMSKByOAuthBearer(t *testing.T) {
	m := mskMechanism(t, Properties{"sasl.mechanism": "OAUTHBEARER", "sasl.login.callback.handler.class": aws.BearerHandler,
		"sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"})
	const https = "aHR0cHM6" // in base64
	if _, message, err := m.Authenticate(t.Context(), mskBroker); err != nil || !strings.HasPrefix(string(message), "n,,\x01auth=Bearer "+https) {
		t.Errorf("the message is %q: %v", message, err)
	}
}
