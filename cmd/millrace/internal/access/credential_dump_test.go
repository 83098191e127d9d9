package access

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// dumps returns what the tools of Kafka 2.8 and 3.9 have printed. The password of alice is honey, and the other one is tea.
func dumps(t testing.TB) (configs, shell, log string) {
	read := func(tool string) string {
		text, err := os.ReadFile("testdata/" + tool + ".txt")
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	return read("kafka-configs"), read("zookeeper-shell"), read("kafka-dump-log")
}

func TestDumpedCredentialsMatchTheirPasswords(t *testing.T) {
	configs, shell, log := dumps(t)
	const (
		all     = "alice:1:honey alice:2:honey bob o+x@example.com:2:tea "
		removal = `| offset: 9 payload: {"type":"REMOVE_USER_SCRAM_CREDENTIAL_RECORD","version":0,"data":{"name":"alice","mechanism":1}}`
	)
	carol := strings.Replace(log[strings.Index(log, "baseOffset"):], "alice", "carol", 1)
	for name, c := range map[string]struct{ text, want string }{
		"kafka-configs":    {configs, all},
		"saved on Windows": {"\ufeff" + strings.ReplaceAll(configs, "\n", "\r\n"), all},
		"twice":            {configs + shell, all},
		"only quotas":      {configs + "Configs for user-principal 'idle' are \n", all},
		"an encoded name":  {strings.Replace(shell, "alice", "a%20%2B", 1), "a +:1:honey a +:2:honey "},
		"kafka-dump-log":   {log, "alice:1:honey "},
		"a removed user":   {log + "Log starting offset: 4\n" + carol + removal, "carol:1:honey "},
	} {
		found, err := readCredentials(strings.NewReader(c.text))
		got := ""
		for _, one := range found {
			hash := sha256.New
			if one.Mechanism == kadm.ScramSha512 {
				hash = sha512.New
			}
			for _, password := range []string{"honey", "tea"} {
				salted, _ := pbkdf2.Key(hash, password, one.Salt, int(one.Iterations), hash().Size())
				mac := hmac.New(hash, salted)
				mac.Write([]byte("Server Key"))
				if hmac.Equal(mac.Sum(nil), one.ServerKey) {
					got += fmt.Sprintf("%s:%d:%s ", one.User, one.Mechanism, password)
				}
			}
		}
		if err != nil || got != c.want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestADamagedDumpIsRefusedWhole(t *testing.T) {
	configs, shell, log := dumps(t)
	for want, text := range map[string]string{
		"no SCRAM credentials":      "",
		"line 4: the iterations":    strings.TrimSuffix(configs, "6\n"),
		"line 3: the salt or a key": strings.Replace(configs, "salt=", "salt=!", 1),
		"of 64 bytes":               strings.Replace(configs, "stored_key=", "stored_key=AAAA", 1),
		"neither":                   strings.Replace(configs, "SHA-256", "SHA-1", 1),
		"wrapped":                   strings.Replace(configs, "8192,", "8192,\n", 1),
		"joined":                    strings.Replace(configs, "1024\n", "1024", 1),
		"another credential":        strings.Replace(configs, "bob o+x@example.com", "alice", 1),
		"prints no keys":            "SCRAM credential configs for user-principal 'alice' are SCRAM-SHA-256=iterations=4096",
		"not print the user's name": strings.TrimPrefix(shell, "get /config/users/alice"),
		"before this one has no":    "get /config/users/bob\n" + shell,
		"last get has no result":    shell + "get /config/users/bob",
		"line 10: dump the newest":  log + log[strings.Index(log, "Snapshot end"):],
		"line 1: dump the newest":   "Log starting offset: 70\n",
		"the record is incomplete":  log[:strings.Index(log, "iterations")],
		"UTF-16":                    "\xff\xfe" + configs,
	} {
		if found, err := readCredentials(strings.NewReader(text)); found != nil || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %d credentials and %v, want %q", len(found), err, want)
		}
	}
}

func FuzzReadCredentials(f *testing.F) {
	configs, shell, log := dumps(f)
	for _, text := range []string{configs, shell, log} {
		f.Add(text)
		f.Add(text[:len(text)-60])
	}
	likeAKey := regexp.MustCompile(`[A-Za-z0-9+]{16}`)
	f.Fuzz(func(t *testing.T, text string) {
		found, err := readCredentials(strings.NewReader(text))
		if (err == nil) == (len(found) == 0) || likeAKey.MatchString(fmt.Sprint(err)) {
			t.Errorf("%d credentials, and the error %v", len(found), err)
		}
	})
}
