package mywire

import (
	"fmt"
	"strings"
	"testing"
)

func TestMySQLAddresses(t *testing.T) {
	a, err := Parse("mysql://a,[::1]:7/my%20shop?user=u&password=p%26@/&socketTimeout=5&serverTimezone=Asia/Seoul&useUnicode=yes")
	if err != nil {
		t.Fatal(err)
	}
	c := a.config
	if got := fmt.Sprint(a.Hosts, []string{a.Database, a.User, a.Password}, c.ReadTimeout); got != "[a:3306 [::1]:7] [my shop u p&@/] 5ms" {
		t.Error(got)
	}
	for text, want := range map[string]string{
		"mysql://h/d": "PREFERRED", "mysql://h?useSSL=false&verifyServerCertificate=false": "DISABLED",
		"mysql://h/d?useSSL=TRUE": "REQUIRED", "mysql://h/d?requireSSL": "REQUIRED",
		"mysql://h/d?useSSL=false&sslMode=required": "REQUIRED",
		"mysql://h/d?verifyServerCertificate=true":  "VERIFY_CA", "mysql://h/d?trustCertificateKeyStoreUrl=file:ca": "VERIFY_CA",
		"mariadb://h/d?useSsl=true": "VERIFY_IDENTITY", "mariadb:sequential://h/d?sslMode=verify-full": "VERIFY_IDENTITY",
		"mariadb://h/d?useSsl&trustServerCertificate": "REQUIRED", "mariadb://h/d?useSsl&disableSslHostnameVerification": "VERIFY_CA",
	} {
		if a, err := Parse(text); err != nil || a.SSLMode != want {
			t.Errorf("%s: %+v, %v; want %s", text, a, err, want)
		}
	}
	for rest, want := range map[string]string{
		"?sslMode=": "must be DISABLED", "?sslmode=REQUIRED": "sslmode is not supported", "?useSSL=1": "true or false",
		"?useSSL=false&requireSSL=true": "asks for TLS", "?sslMode=REQUIRED&verifyServerCertificate=true": "verified server",
		"?useSSL=false&useSSL=true": "twice", "?useSSL=false&useSsl=true": "twice", "?allowPublicKeyRetrieval=false": "only with TLS",
		"?user=u;useSSL=true": "expected an address", "&useSSL=true": "expected an address", "?user=#&useSSL=true": "expected an address",
		"?useUnicode=true?useSSL=true": "useUnicode", "?sessionVariables=TIME_ZONE=1": "db.timezone", "?connectTimeout=1s": "milliseconds",
		"?zeroDateTimeBehavior=x": "CONVERT_TO_NULL", "?createDatabaseIfNotExist=true": "remove it",
	} {
		_, err := Parse("mysql://u:secret@h/d" + rest)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v; want %s", rest, err, want)
		}
	}
}

func FuzzMySQLAddress(f *testing.F) {
	for _, seed := range []string{"u:p@a:1,b/d?user=x", "h/d?sslMode=PREFERRED", "h/d", "h?a=#", "(host=h)/d?"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if a, err := Parse("mysql://" + text + "&requireSSL=true"); err == nil && (a.SSLMode == "DISABLED" || a.SSLMode == "PREFERRED") {
			t.Errorf("%q allows plain text", text)
		}
	})
}
