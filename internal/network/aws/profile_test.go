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
		"role_arn=r\nsource_profile=q\n[profile q]\nrole_arn=r\nsource_profile=p":        "failed to load assume role",
		"role_arn=r": "no source_profile",
		"role_arn=r\nsource_profile=work\nmfa_serial=1": "mfa_serial, which is not supported",
		"aws_access_key_id=half":                        "partial credentials",
		"credential_process=$HOME/program":              "of-a-program",
		"credential_process=$HOME/absent --with-a-flag": "exit status 127",

		"credential_process=echo a-secret":                  "printed no credentials",
		"role_arn=r\nweb_identity_token_file=$HOME/token":   "web:of-the-pod:millrace",
		"role_arn=r\ncredential_source=Ec2InstanceMetadata": "r:instance:millrace:",
		"role_arn=r\nsource_profile=absent":                 "absent",

		// The mock of the metadata service would give credentials, but these profiles do not ask for them.
		"region=eu-west-1": "has no credentials",
		"role_arn=r\nsource_profile=q\n[profile q]\nregion=a": "failed to load assume role",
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

func TestCredentialsFilesAsPeopleSaveThem(t *testing.T) {
	const plain = "[default]\naws_access_key_id = own\naws_secret_access_key = s\n"
	for name, text := range map[string]string{
		"Windows line ends":   strings.ReplaceAll(plain, "\n", "\r\n"),
		"a byte order mark":   "\ufeff" + plain,
		"indented keys":       strings.ReplaceAll(plain, "aws_", "  aws_"),
		"quotes and comments": strings.Replace(plain, "own", `"own" # ours`, 1),
	} {
		environment(t)
		file := filepath.Join(t.TempDir(), "credentials")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		keys, err := Login{File: file}.Keys("")
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if key, err := keys.GetWithContext(nil); key.AccessKeyID != "own" || key.SecretAccessKey != "s" {
			t.Errorf("%s: got the key %q, %v", name, key.AccessKeyID, err)
		}
	}
}

func TestEachSourceWorksWithTheFilesOfTheCLI(t *testing.T) {
	sources := map[string]string{
		"aws_access_key_id=own\naws_secret_access_key=s\nca_bundle=~/absent.pem":            "own",
		"role_arn=r\nsource_profile=work":                                                   "r:profile:millrace:",
		"role_arn=r\nweb_identity_token_file=$HOME/token":                                   "web:of-the-pod:millrace",
		`credential_process=echo '{"Version":1,"AccessKeyId":"run","SecretAccessKey":"s"}'`: "run",
	}
	for _, head := range []string{
		"[profile p]\n",
		"\ufeff[profile p]\n",
		"[profile \"p\"]\n",
		"[profile p]\nretry_mode=legacy\n",
		"[profile p]\r\nRETRY_MODE = legacy\r\nmax_attempts = many\r\n",
		"[profile work]\nretry_mode=legacy\n[profile p]\ndefaults_mode=other\nrequest_checksum_calculation=never\n",
	} {
		for source, want := range sources {
			environment(t, "AWS_CONFIG_FILE", "$HOME/config", "AWS_SHARED_CREDENTIALS_FILE", "$HOME/keys", retryModeVariable, "legacy")
			for file, text := range map[string]string{
				"$HOME/config": head + os.ExpandEnv(source),
				"$HOME/keys":   "\ufeff[work]\naws_access_key_id=profile\naws_secret_access_key=s\n",
			} {
				if err := os.WriteFile(os.ExpandEnv(file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			keys, err := Login{Profile: "p"}.Keys("")
			if err != nil {
				t.Errorf("%q: %v", head+source, err)
				continue
			}
			if key, err := keys.GetWithContext(nil); key.AccessKeyID != want {
				t.Errorf("%q: got the key %q, %v; want %q", head+source, key.AccessKeyID, err, want)
			}
		}
	}
}

func TestANormalizedFileLeavesNoCopy(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	text := strings.Repeat("more than a pipe holds\n", 10_000)
	for _, with := range []func([]byte, func(string) error) error{withPipe, withTemporaryFile} {
		var got []byte
		err := with([]byte(text), func(path string) (err error) {
			got, err = os.ReadFile(path)
			return err
		})
		if err != nil || string(got) != text {
			t.Errorf("read %d of %d bytes: %v", len(got), len(text), err)
		}
		if err := with([]byte(text), func(string) error { return os.ErrInvalid }); err != os.ErrInvalid {
			t.Errorf("without reading: %v", err)
		}
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%v remains", left)
	}
}

func TestCredentialProcessWithoutAShell(t *testing.T) {
	environment(t, "AWS_CONFIG_FILE", "$HOME/config", "PATH", "$HOME")
	if err := os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte("[profile p]\ncredential_process=program"), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := Login{Profile: "p"}.Keys("")
	if err == nil {
		_, err = keys.GetWithContext(nil)
	}
	if err == nil || !strings.Contains(err.Error(), "needs a shell") {
		t.Errorf("got %v", err)
	}
}
