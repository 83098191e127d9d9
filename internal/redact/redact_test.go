package redact

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"no address: token=x, errors.tolerance=all":                        "no address: token=[hidden] errors.tolerance=all",
		`host=db password='a b' user=ada`:                                  `host=db password=[hidden] user=ada`,
		"Authorization: Bearer a|X-Api-Key:b|Accept:c":                     "Authorization: Bearer [hidden]|X-Api-Key:[hidden]|Accept:c",
		"Authorization: Splunk tea|Authorization: Token tea":               "Authorization: Splunk [hidden]|Authorization: Token [hidden]",
		`parse "https://u:t#e?a@x/in": invalid port`:                       `parse "https://[hidden]@x/in": invalid port`,
		`http://u:t<e>"a@x:1,http://y:2/a@b`:                               `http://[hidden]@x:1,http://y:2/a@b`,
		`{"user":"ada","password": "t\"ea","api_key":"tea"}`:               `{"user":"ada","password": [hidden],"api_key":[hidden]}`,
		`PlainLoginModule required password = "tea";`:                      `PlainLoginModule required password = [hidden];`,
		"POST https://x.example/a?b=c&d":                                   "POST https://x.example/a?b=c&d",
		"https://me@x.example/a@b":                                         "https://[hidden]@x.example/a@b",
		"http://u:p@ss@x:1/?page=2":                                        "http://[hidden]@x:1/?page=2",
		`Post "https://x/in?token=abc&v=1": EOF`:                           `Post "https://x/in?token=[hidden]&v=1": EOF`,
		"https://x/?X-Amz-Signature=1&X-Amz-Security-Token=2&X-Amz-Date=3": "https://x/?X-Amz-Signature=[hidden]&X-Amz-Security-Token=[hidden]&X-Amz-Date=3",
		"https://x/?sv=1&sig=a%2Fb&api_key=2&APIKEY=3&my-key=4&monkey=5":   "https://x/?sv=1&sig=[hidden]&api_key=[hidden]&APIKEY=[hidden]&my-key=[hidden]&monkey=5",
		"https://x/#access_token=1 and https://y/?Password=2":              "https://x/#access_token=[hidden] and https://y/?Password=[hidden]",
		"jdbc:postgresql://db/shop?user=ada&password=tea&ssl=true":         "jdbc:postgresql://db/shop?user=ada&password=[hidden]&ssl=true",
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
		{"url", "http://u:t,e#a@h", "http://[hidden]@h"},
		{"url", "http://tea@h/a?b=tea&c=tea", "http://[hidden]@h/a?b=[hidden]&c=[hidden]"},
		{"url", "http://u:t/e#a@ss@h:1,http://u:tea@i:2", "http://[hidden]@h:1,http://[hidden]@i:2"},
		{"url", "https://hooks.a-rather-long-host.example/services/teateateateateateatea",
			"https://hooks.a-rather-long-host.example/services/[hidden]"},
	} {
		if got := Setting(c[0], c[1], false); got != c[2] {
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
		if shown := Text(url) + " and " + Setting("url", url, false); strings.Contains(shown, "tea") {
			t.Errorf("%s is shown as %s", url, shown)
		}
	}
}

func TestLog(t *testing.T) {
	var out strings.Builder
	log := slog.New(Log{slog.NewTextHandler(&out, nil)}).With("url", "http://u:tea@h").WithGroup("g")
	if log.Warn("failed", "err", errors.New("GET http://h/?key=tea"), "n", 1); strings.Count(out.String(), Hidden) != 2 {
		t.Error(out.String())
	}
}
