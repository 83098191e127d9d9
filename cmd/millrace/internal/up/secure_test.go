//go:build unix

package up

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/network/keystore"
)

func TestSecureFilesAreNeverReplaced(t *testing.T) {
	dir := t.TempDir()
	s, err := openSafe(dir, "127.0.0.1:0", "", "")
	if err != nil {
		t.Fatal(err)
	}
	if here, there := s.unnamed("127.0.0.1:0"), s.unnamed("192.0.2.1:0"); len(here) != 0 || len(there) != 1 {
		t.Errorf("a certificate for 127.0.0.1 does not name %v and %v", here, there)
	}
	if _, err := openSafe(dir, "kafka.example.com:9092", "", ""); err == nil || !strings.Contains(err.Error(), "remove the file") {
		t.Errorf("a certificate for another host: %v", err)
	}
	if err := os.Remove(filepath.Join(dir, nodeFile)); err != nil {
		t.Fatal(err)
	}
	if _, err := openSafe(dir, "kafka.example.com:9092", "", ""); err != nil {
		t.Errorf("a certificate that was removed is not made again: %v", err)
	}
	if err := os.Remove(filepath.Join(dir, authorityFile)); err != nil {
		t.Fatal(err)
	}
	if _, err := openSafe(dir, "127.0.0.1:0", "", ""); err != nil {
		t.Errorf("the authority may be kept elsewhere: %v", err)
	}
	if err := os.Remove(filepath.Join(dir, nodeFile)); err != nil {
		t.Fatal(err)
	}
	if _, err := openSafe(dir, "127.0.0.1:0", "", ""); err == nil || !strings.Contains(err.Error(), authorityFile) {
		t.Errorf("a certificate that nobody can sign: %v", err)
	}
}

func TestTheClientFileLogsInToEachService(t *testing.T) {
	for _, at := range [][2]string{{"registry:1", ""}, {"", "worker:2"}, {"registry:1", "worker:2"}} {
		if text := clientProperties("ca", "word", at[0], at[1]); strings.Count(text, "\nbasic.auth.user.info=admin:word\n") != 1 {
			t.Errorf("the file for %q has not one login for HTTP:\n%s", at, text)
		}
	}
}

func TestTheAdviceForAnExpiredCAWorks(t *testing.T) {
	dir := t.TempDir()
	expired, err := keystore.Issue(&x509.Certificate{IsCA: true, KeyUsage: x509.KeyUsageCertSign}, nil, -time.Minute)
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, authorityFile), []byte(expired), 0o600)); err != nil {
		t.Fatal(err)
	}
	_, err = openSafe(dir, "127.0.0.1:0", "", "")
	if err == nil {
		t.Fatal("an expired CA was accepted")
	}
	for _, name := range regexp.MustCompile(`\w+\.(pem|properties)`).FindAllString(err.Error(), -1) {
		os.Remove(filepath.Join(dir, name))
	}
	if _, after := openSafe(dir, "127.0.0.1:0", "", ""); after != nil {
		t.Errorf("after the advice %q: %v", err, after)
	}
}

func TestTheClientFileNamesTheBrokersUnlessAUserHas(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, command.ClientFile)
	// start returns the file after a start at an address.
	start := func(address, registry, want string) string {
		t.Helper()
		s, err := openSafe(dir, "127.0.0.1:0", registry, "")
		if err == nil {
			err = s.nameBrokers(address)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{librdkafkaFile, command.ClientFile} {
			if text, _ := os.ReadFile(s.path(name)); strings.Count(string(text), "\nbootstrap.servers=") != 1 || !strings.Contains(string(text), "servers="+want+"\n") {
				t.Errorf("%s does not name %s alone:\n%s", name, want, text)
			}
		}
		text, _ := os.ReadFile(file)
		return string(text)
	}
	start("127.0.0.1:1,127.0.0.1:2", "", "127.0.0.1:1,127.0.0.1:2")
	text := start("127.0.0.1:3", "127.0.0.1:8", "127.0.0.1:3")
	if !strings.Contains(text, "schema.registry.url=https://127.0.0.1:8") {
		t.Errorf("a start with a registry has not added it:\n%s", text)
	}
	edited := strings.Replace(text, "servers=127.0.0.1:3", "servers=localhost:3", 1)
	if err := os.WriteFile(file, []byte(edited), 0o600); err != nil {
		t.Fatal(err)
	}
	if after := start("127.0.0.1:4", "127.0.0.1:8", "localhost:3"); after != edited {
		t.Errorf("an edited file has become\n%s", after)
	}
}
