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
