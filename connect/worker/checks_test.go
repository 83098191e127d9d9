package worker

import (
	"strings"
	"testing"
)

func TestLiteralPasswords(t *testing.T) {
	for setting, want := range map[string]bool{
		"database.password=x":                                   true,
		"database.password=":                                    false,
		"database.password=${file:a:b}":                         false,
		"aws.secret.access.key=x":                               true,
		"connection.url=https://ada:x@host":                     true,
		"connection.url=https://ada:${env:P}@host":              false,
		"connection.url=https://host:9200/a@b":                  false,
		"connection.url=jdbc:mysql://h/d?password=x":            true,
		"connection.url=jdbc:mysql://h/d?password=${env:P}&a=b": false,
		`sasl.jaas.config=M required password="x";`:             true,
		`sasl.jaas.config=M required password="${env:P}";`:      false,
		"transforms.id.key=id":                                  false,
	} {
		key, value, _ := strings.Cut(setting, "=")
		if hasLiteralPassword(key, value) != want {
			t.Errorf("%s: want %t", setting, want)
		}
	}
}

func TestConnectorsMustNotReachTheKeystore(t *testing.T) {
	secrets, exports := t.TempDir(), t.TempDir()
	settings := map[string]string{"listeners.https.ssl.keystore.location": secrets + "/service.pem"}
	for dir, want := range map[string]int{secrets: 1, exports: 0, "none": 0, "/.": 2} {
		if got := reachableSecrets([]string{dir}, settings); len(got) != want {
			t.Errorf("%s exposes %q, want %d files", dir, got, want)
		}
	}
}

func TestAProviderThatMayReadTheRootIsNotConfined(t *testing.T) {
	for allowed, want := range map[string]int{"": 1, "/": 1, "/run/secrets, /": 1, "/run/secrets": 0} {
		names := unconfinedProviders(map[string]string{
			"config.providers":                          "file",
			"config.providers.file.class":               "org.apache.kafka.common.config.provider.FileConfigProvider",
			"config.providers.file.param.allowed.paths": allowed,
		})
		if len(names) != want {
			t.Errorf("with allowed.paths=%s, the unconfined providers are %v", allowed, names)
		}
	}
}
