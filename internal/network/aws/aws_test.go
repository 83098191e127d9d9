package aws

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// environment removes this machine's AWS settings and sets the given ones. Every service has the address of a mock on loopback,
// whose keys are named after how they were asked for; $MOCK in a value is that address.
func environment(t *testing.T, variables ...string) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("PATH", os.Getenv("PATH")+string(os.PathListSeparator)+"/bin") // the SDK looks for sh there
	write := func(name, content string) {
		if err := os.WriteFile(filepath.Join(home, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("token", "of-the-pod")
	write("keys", "[work]\naws_access_key_id=profile\naws_secret_access_key=s\n")
	mock := httptest.NewServer(http.HandlerFunc(serveKeys))
	t.Cleanup(mock.Close)
	variables = append([]string{stsVariable, "$MOCK", "AWS_EC2_METADATA_SERVICE_ENDPOINT", "$MOCK/"}, variables...)
	for i := 0; i < len(variables); i += 2 {
		t.Setenv(variables[i], strings.NewReplacer("$MOCK", mock.URL, "$HOME", home).Replace(variables[i+1]))
	}
}

func serveKeys(w http.ResponseWriter, r *http.Request) {
	until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	role := func(key string) {
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"s","Token":"t","Expiration":%q}`, key, until)
	}
	sts := func(key string) {
		fmt.Fprintf(w, `<%[1]sResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId>`+
			`<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>`+
			`<Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`,
			r.FormValue("Action"), key, until)
	}
	const roles = "/latest/meta-data/iam/security-credentials/"
	switch session := r.Header.Get("X-Aws-Ec2-Metadata-Token"); {
	case r.URL.Path == "/container":
		role("container:" + r.Header.Get("Authorization"))
	case r.URL.Path == "/empty":
		fmt.Fprint(w, "{}")
	case r.URL.Path == "/latest/api/token" && r.Method == http.MethodPut:
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		fmt.Fprint(w, "session")
	case r.URL.Path == roles && session == "session":
		fmt.Fprint(w, "broker")
	case r.URL.Path == roles+"broker" && session == "session":
		role("instance")
	case r.FormValue("Action") == "AssumeRoleWithWebIdentity":
		sts("web:" + r.FormValue("WebIdentityToken") + ":" + r.FormValue("RoleSessionName"))
	case r.FormValue("Action") == "AssumeRole":
		_, signer, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		signer, _, _ = strings.Cut(signer, "/")
		sts(strings.Join([]string{r.FormValue("RoleArn"), signer, r.FormValue("RoleSessionName"), r.FormValue("ExternalId")}, ":"))
	default:
		http.NotFound(w, r)
	}
}

func TestWhereTheKeyComesFrom(t *testing.T) {
	type options = map[string]string
	var (
		static    = []string{"AWS_ACCESS_KEY_ID", "static", "AWS_SECRET_ACCESS_KEY", "s"}
		pod       = []string{fullVariable, "$MOCK/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "$HOME/token"}
		web       = []string{webTokenVariable, "$HOME/token", "AWS_ROLE_ARN", "r"}
		container = options{providerOption: "software.amazon.awssdk.auth.credentials." + ContainerClass}
		instance  = options{providerOption: InstanceClass}
	)
	for _, c := range []struct {
		name        string
		options     options
		environment []string
		key, err    string
	}{
		{"the environment", options{"awsDebugCreds": "true"}, static, "static", ""},
		{"a profile", options{"awsProfileName": "work"}, append(static, "AWS_SHARED_CREDENTIALS_FILE", "$HOME/keys"), "profile", ""},
		{"IRSA", nil, web, "web:of-the-pod:millrace", ""},
		{"EKS Pod Identity", container, append(pod, static...), "container:of-the-pod", ""},
		{"a container with a token", container, []string{fullVariable, "$MOCK/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN", "x"}, "container:x", ""},
		{"an instance", instance, nil, "instance", ""},
		{"an assumed role", options{roleOption: "r", "awsRoleExternalId": "e"}, static, "r:static:millrace:e", ""},
		{"a role assumed by an instance", options{roleOption: "r", providerOption: InstanceClass}, nil, "r:instance:millrace:", ""},
		{"a role with its own key", options{roleOption: "r", AccessKeyOption: "own", "awsRoleSecretAccessKey": "s", "awsRoleSessionName": "n"},
			static, "r:own:n:", ""},

		{"no role is used unasked", nil, pod, "", providerOption},
		{"no container", container, nil, "", "neither is set"},
		{"a container and IRSA", container, append(pod, web...), "", "two roles"},
		{"an instance and a container", instance, pod, "", "two roles"},
		{"a disabled metadata service", instance, []string{"AWS_EC2_METADATA_DISABLED", "true"}, "", "AWS_EC2_METADATA_DISABLED"},
		{"an agent that fails", container, []string{fullVariable, "$MOCK/other"}, "", "the container's role: 404"},
		{"an agent without a key", container, []string{fullVariable, "$MOCK/empty"}, "", "has no key"},
		{"another class", options{providerOption: "com.example.Vault"}, static, "", "Java code"},
		{"an unknown option", options{"awsRole": "r"}, static, "", "awsRole is not supported"},
		{"an option without its role", options{"awsRoleExternalId": "e"}, static, "", "needs awsRoleArn"},
		{"two keys", options{"awsProfileName": "work", providerOption: InstanceClass}, nil, "", "keep one"},
		{"a region that is a host", options{roleOption: "r", "awsStsRegion": "localhost/"}, static, "", "want a region"},
	} {
		t.Run(c.name, func(t *testing.T) {
			environment(t, c.environment...)
			var fields map[string]string
			msk, err := NewMSK(Mechanism, c.options)
			if err == nil {
				var message []byte
				if message, err = msk.Message(t.Context(), "b-1.orders.ab12cd.c2.kafka.eu-west-1.amazonaws.com"); err == nil {
					err = json.Unmarshal(message, &fields)
				}
			}
			key, _, _ := strings.Cut(fields["x-amz-credential"], "/")
			if key != c.key || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("got the key %q and the error %v; want %q and %q", key, err, c.key, c.err)
			}
		})
	}
}

func TestTheRegionOfABroker(t *testing.T) {
	environment(t, "AWS_ACCESS_KEY_ID", "static", "AWS_SECRET_ACCESS_KEY", "s")
	msk, err := NewMSK(Mechanism, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := msk.Message(t.Context(), "kafka.example"); err == nil || !strings.Contains(err.Error(), "set AWS_REGION") {
		t.Errorf("a broker with a name of its own, without a region: %v", err)
	}
	t.Setenv("AWS_REGION", "sa-east-1")
	for host, region := range map[string]string{
		"b-2-public.us-east-2.ab12cd.c2.kafka.us-gov-west-1.amazonaws.com": "us-gov-west-1",
		"boot-ab12cd.c1.kafka-serverless.ap-southeast-2.amazonaws.com":     "ap-southeast-2",
		"b-1.orders.ab12cd.c2.kafka.cn-north-1.amazonaws.com.cn":           "cn-north-1",
		"kafka.example": "sa-east-1",
	} {
		if message, err := msk.Message(t.Context(), host); err != nil || !strings.Contains(string(message), "/"+region+"/kafka-cluster/") {
			t.Errorf("%s: %s, %v; want the region %s", host, message, err, region)
		}
	}
}

// The signature is the one that botocore's SigV4QueryAuth gives for the same key, URL and time.
func TestTheTokenOfOAuthBearer(t *testing.T) {
	environment(t, "AWS_ACCESS_KEY_ID", "id", "AWS_SECRET_ACCESS_KEY", "secret", "AWS_SESSION_TOKEN", "a+b/c d=")
	synctest.Test(t, func(t *testing.T) {
		msk, err := NewMSK("OAUTHBEARER", nil)
		if err != nil {
			t.Fatal(err)
		}
		message, err := msk.Message(t.Context(), "b-1.orders.ab12cd.c2.kafka.eu-west-1.amazonaws.com")
		if err != nil {
			t.Fatal(err)
		}
		token, err := base64.RawURLEncoding.DecodeString(strings.TrimSuffix(strings.TrimPrefix(string(message), "n,,\x01auth=Bearer "), "\x01\x01"))
		if err != nil {
			t.Fatal(err)
		}
		at, err := url.Parse(string(token))
		const signature = "9e5dffbef36dccb94f088c8106449f755f38adb836a0ae442b0eda2bb3ef7a07"
		if err != nil || at.Host != "kafka.eu-west-1.amazonaws.com" || at.Query().Get("X-Amz-Signature") != signature {
			t.Errorf("the token is %s (%v)", token, err)
		}
	})
}
