package redact

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"
)

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"no address: token=x, errors.tolerance=all":          "no address: token=[hidden] errors.tolerance=all",
		`host=db password='a b' user=ada`:                    `host=db password=[hidden] user=ada`,
		"Authorization: Bearer a|X-Api-Key:b|Accept:c":       "Authorization: Bearer [hidden]|X-Api-Key:[hidden]|Accept:c",
		"Authorization: Splunk tea|Authorization: Token tea": "Authorization: Splunk [hidden]|Authorization: Token [hidden]",
		`{"user":"ada","password": "t\"ea","api_key":"tea"}`: `{"user":"ada","password": [hidden],"api_key":[hidden]}`,
		`PlainLoginModule required password = "tea";`:        `PlainLoginModule required password = [hidden];`,
	} {
		if got := Text(text); got != want {
			t.Errorf("%s\n%s\nwant %s", text, got, want)
		}
	}
}

func TestSetting(t *testing.T) {
	for _, c := range [][3]string{
		{"topics", "a,b", "a,b"},
		{"key.converter", "StringConverter", "StringConverter"},
		{"write.headers", "true", "true"},
		{"connection.password", "${file:/a:b}", "${file:/a:b}"},
		{"connection.password", "tea", Hidden},
		{"headers", "X-Own:tea", Hidden},
		{"transforms.p.pipeline", `filter { fingerprint { key => "tea" } }`, Hidden},
		{"aws.secretKey", "tea", Hidden},
		{"url", "http://u:te<a@h", "http://[hidden]@h"},
		{"url", "http://u:t,e#a@h", "http://[hidden]"},
		{"url", "http://tea@h/a?b=tea&c=tea", "http://[hidden]@h/[hidden]"},
		{"url", "http://u:t/e#a@ss@h:1,http://u:tea@i:2", "http://[hidden],http://[hidden]@i:2"},
		{"url", "https://hooks.a-rather-long-host.example/services/teateateateateateatea",
			"https://hooks.a-rather-long-host.example/[hidden]"},
		{"url", "hooks.example/tea", Hidden},
		{"hosts", "a:1, b:2", "a:1, b:2"},
		{"batch.prefix", `{"routing":"tea"`, Hidden},
		{"options", "Bearer tea", Hidden},
	} {
		if got := Setting(c[0], c[1], "STRING"); got != c[2] {
			t.Errorf("%s=%s is shown as %s, want %s", c[0], c[1], got, c[2])
		}
	}
}

// An @ in the value of a parameter looks like the end of a login.
func TestNoPartOfAParameterWithAnAtSignShows(t *testing.T) {
	for _, url := range []string{
		"jdbc:postgresql://db:5432/shop?user=ada&password=tea@tea&ssl=true", "jdbc:sqlserver://db:1433;user=ada;password=tea@tea@tea",
		"http://h:1?token=tea@tea", "http://u:tea@h?token=tea@tea", "http://u:tea#key=tea@h/in",
	} {
		if shown := Text(url) + " and " + Setting("url", url, "STRING"); strings.Contains(shown, "tea") {
			t.Errorf("%s is shown as %s", url, shown)
		}
	}
}

func TestTheUsualFormsOfASecretAreHidden(t *testing.T) {
	for _, text := range []string{
		`{"type":"service_account","private_key":"a tea"}`, "AccountName=a;AccountKey=tea", "jdbc:oracle:thin:ada/tea@db:1521/shop",
		"aws_secret_access_key=tea", "passphrase=tea passwd=tea", `password => "tea"`, `{"Authorization":"Bearer tea"}`, `{'password': 'tea'}`,
		"Cookie: a=1; session=tea", `Authorization: Digest username="ada", response="tea"`, `{"body":"{\"password\":\"tea\"}"}`,
		"Authorization: AWS4-HMAC-SHA256 Credential=tea/20261224, SignedHeaders=host", "ada:tea@db:3306/shop", "dsn=ada:tea@tcp(db)/shop",
	} {
		if shown := Text(text) + " and " + Setting("other", text, "STRING"); strings.Contains(shown, "tea") {
			t.Errorf("%s is shown as %s", text, shown)
		}
	}
	for _, name := range []string{"gcs.credentials.json", "azure.connection.string"} {
		if shown := Setting(name, "tea", "STRING"); shown != Hidden {
			t.Errorf("%s is shown as %s", name, shown)
		}
	}
}

func TestLog(t *testing.T) {
	var out strings.Builder
	log := slog.New(Log{Handler: slog.NewTextHandler(&out, nil)}).With("url", "http://u:tea@h").WithGroup("g")
	if log.Warn("failed", "err", errors.New("GET http://h/?key=tea"), "n", 1); strings.Count(out.String(), Hidden) != 2 {
		t.Error(out.String())
	}
}

func TestLogHidesMessagesAndValuesOfAnyType(t *testing.T) {
	var out strings.Builder
	log := slog.New(Log{slog.NewJSONHandler(&out, nil), strings.NewReplacer("green tea", Hidden).Replace}).With("a", "green tea")
	log.Warn("http://h/tea", "url", &url.URL{Scheme: "http", Host: "h", Path: "/tea"}, "all", []string{"http://h/tea"},
		slog.Group("g", "b", "green tea"))
	if strings.Contains(out.String(), "tea") {
		t.Error(out.String())
	}
}

func TestAnAddressShowsOnlyItsHost(t *testing.T) {
	for _, c := range [][2]string{
		{"POST https://x.example/T0/B0/tea was answered with 400", "POST https://x.example/[hidden] was answered with 400"},
		{`Post "https://x/in?a=t ea": EOF`, `Post "https://x/[hidden]": EOF`},
		{"no postgres://ada:green tea@db:5432: refused", "no postgres://[hidden]@db:5432: refused"},
		{"http://ada:12 tea@h and http://ada:t@e a@[::1]:2.", "http://[hidden]@h and http://[hidden]@[::1]:2."},
		{`http://u:t<e>"a@x:1,http://y:2/a@b`, "http://[hidden]@x:1,http://[hidden]"},
		{`parse "https://u:tea#a@x/in": invalid port ":tea" after host`, `parse "https://[hidden]": invalid port [hidden] after host`},
		{"jdbc:postgresql://a:1,b:2/shop?own=tea", "jdbc:postgresql://a:1,b:2/shop?[hidden]"},
		{"http://es:9200: no field [@timestamp] in logs-0@7", "http://es:9200: no field [@timestamp] in logs-0@7"},
		{"listeners=http://:8083/ is open", "listeners=http://:8083/ is open"},
	} {
		if got := Text(c[0]); got != c[1] || Text(got) != got {
			t.Errorf("%s\n%s\nthen %s\nwant %s", c[0], got, Text(got), c[1])
		}
	}
}

func TestASettingThatNoPluginDeclaresIsHidden(t *testing.T) {
	for name, want := range map[string]string{
		"database.pin": Hidden, "transforms.a.pepper": Hidden, "transforms.a.type": "a", "topics": "a",
	} {
		if got := Setting(name, "a", ""); got != want {
			t.Errorf("%s is shown as %s", name, got)
		}
	}
}

func TestASecretMayHaveAnyCharacters(t *testing.T) {
	const marks = ` !"#$%&'()*+,-./:;<=>?@[\]^_{}~1`
	random := rand.New(rand.NewPCG(1, 2))
	mark := func() string { return string(marks[random.IntN(len(marks))]) }
	for range 150 {
		secret := mark() + "tea" + mark() + mark() + "tea" + mark()
		for _, c := range [][2]string{
			{"url", "https://u:%s@h/in"}, {"url", "u:%s@h"}, {"url", "https://h/%s"}, {"url", "https://h?a=%s"},
			{"url", "jdbc:x://h/d?a=%s"}, {"url", "jdbc:x://h;a=%s"}, {"headers", "Own:%s"}, {"password", "%s"},
		} {
			value := fmt.Sprintf(c[1], secret)
			message := Text(fmt.Sprintf("%s failed\n%[1]q failed", value), Secrets(map[string]string{c[0]: value})...)
			if shown := Setting(c[0], value, "STRING") + " and " + message; strings.Contains(shown, "tea") {
				t.Fatalf("%s is shown as %s", value, shown)
			}
		}
	}
}

func TestATextWithManyAddressesTakesFewPasses(t *testing.T) {
	text, read := strings.Repeat("<a href='http://h/tea'> ", 200)+strings.Repeat(" http://node", 20), 0
	got := withoutAddresses(text, func(before, rest string) int {
		read += len(rest)
		return lengthInSentence(before, rest)
	})
	if read > 10*len(text) || strings.Contains(got, "tea") || strings.Count(got, "node") != 20 {
		t.Errorf("%d bytes were read for %d: %s", read, len(text), got)
	}
}

func TestAPasswordMayBeASchemeOrHaveEscapes(t *testing.T) {
	known := Secrets(map[string]string{"password": "postgres", "url": "http://u:green%2Ftea@h"})
	if got := Text("postgres://u:tea@db/shop refuses green/tea", known...); strings.Contains(got, "tea") {
		t.Error(got)
	}
}

func TestAMessageRepeatsNoSingleValueOfAQueryOrOfHeaders(t *testing.T) {
	known := Secrets(map[string]string{
		"http.api.url":   "https://example.com/in?v=1&code=first%2Fvalue&k=second-value#top",
		"connection.url": "jdbc:sqlserver://db;databaseName=inventory;user=reporting;password=third-value;encrypt=true",
		"headers":        "X-One:fourth-value, X-Two: Bearer fifth-value ,Accept:text/plain",
	})
	for _, value := range []string{"first/value", "first%2Fvalue", "second-value", "third-value", "fourth-value", "fifth-value"} {
		if got := Text("refused "+value+".", known...); got != "refused [hidden]." {
			t.Error(got)
		}
	}
	if text := "reporting may not open inventory"; Text(text, known...) != text {
		t.Error(Text(text, known...))
	}
}

func TestAMessageRepeatsNoEncodedLogin(t *testing.T) {
	for text, want := range map[string]string{
		"refused Basic dTpncmVlbi10ZWE= at once":    "refused Basic [hidden] at once",
		`{"seen":["Basic dTpncmVlbi10ZWFz"]}`:       `{"seen":["Basic [hidden]"]}`,
		"cut short, Basic dTpncmVlbi1":              "cut short, Basic [hidden]",
		"Basic authentication or Basic realm fails": "Basic authentication or Basic realm fails",
	} {
		if got := Text(text); got != want {
			t.Errorf("%s is shown as %s", text, got)
		}
	}
}

func TestAMessageRepeatsNoEncodedLoginOfItsConfiguration(t *testing.T) {
	for _, config := range []map[string]string{
		{"value.converter.basic.auth.user.info": "u:green-tea"},
		{"connection.username": "u", "connection.password": "green-tea"},
		{"connection.url": "http://a:9200,http://u:green-tea@b:9200"},
	} {
		if got := Text("refused dTpncmVlbi10ZWE=", Secrets(config)...); !strings.HasPrefix(got, "refused [hidden]") {
			t.Errorf("%v: %s", config, got)
		}
	}
}
