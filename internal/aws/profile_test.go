package aws

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAProfileActsOrNamesItsFault(t *testing.T) {
	const key = "aws_access_key_id=own\naws_secret_access_key=s\n"
	for text, want := range map[string]string{
		"role_arn=r\nsource_profile=work":                                                "r:profile:millrace:",
		key + "role_arn=r\nsource_profile=p\nrole_session_name=n\nexternal_id=e":         "r:own:n:e",
		"role_arn=r\nsource_profile=q\n[profile q]\nrole_arn=first\nsource_profile=work": "r:first:profile:",
		"role_arn=r\nsource_profile=q\n[profile q]\nrole_arn=r\nsource_profile=p":        "leads back",
		"role_arn=r": "no source_profile",
		"role_arn=r\nsource_profile=work\nmfa_serial=1": "mfa_serial, which is not supported",
		"aws_access_key_id=half":                        "partial static credentials",
		"credential_process=$HOME/program":              "of-a-program",
		"credential_process=$HOME/absent --with-a-flag": "no such file",
	} {
		for _, login := range []Login{{Profile: "p"}, {Optional: true}} {
			environment(t, "AWS_PROFILE", "p", "AWS_CONFIG_FILE", "$HOME/config", "AWS_SHARED_CREDENTIALS_FILE", "$HOME/keys")
			home := os.Getenv("HOME")
			for name, content := range map[string]string{"config": "[profile p]\n" + strings.ReplaceAll(text, "$HOME", home),
				"program": "#!/bin/sh\necho '{\"Version\":1,\"AccessKeyId\":\"of-a-program\",\"SecretAccessKey\":\"s\"}'"} {
				if err := os.WriteFile(filepath.Join(home, name), []byte(content), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			keys, err := login.Keys("")
			got := fmt.Sprint(err)
			if err == nil {
				value, err := keys.GetWithContext(nil)
				got = fmt.Sprint(value.AccessKeyID, err)
			}
			if !strings.Contains(got, want) {
				t.Errorf("%+v with %q: got %s, want %s", login, text, got, want)
			}
		}
	}
}
