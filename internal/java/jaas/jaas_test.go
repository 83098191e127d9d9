package jaas

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		`M required a="s e;cret" b = 'x' c=/etc/k d=YQ==;`:     `map["a":"s e;cret" "b":"x" "c":"/etc/k" "d":"YQ=="]`,
		`M required /* c="x" */ a="//\"\\\t\101\7777"; // end`: `map["a":"//\"\\\tA?77"]`,
		`M required;`:                        "map[]",
		` `:                                  "it is not set",
		`M a="secret";`:                      "then required",
		`M required a="secret"`:              "a semicolon at the end",
		`M required a="secret;`:              "a quote is not closed",
		`M required a "secret";`:             "an option is not",
		`M required a="secret"; N required;`: "more than one login module",
	} {
		m, err := Parse(text)
		got := fmt.Sprintf("%q", m.Options)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || err != nil && strings.Contains(got, "secret") {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("\ufeff// KafkaServer { x.PlainLoginModule required user_old=\"x\"; };\r\nKafkaServer{\r\n" +
		"x.PlainLoginModule required username=\"n\" user_a=\"}\";\r\n x.PlainLoginModule optional user_a=\"later\" user_b=\"${unknown}\";\r\n" +
		"x.Krb5LoginModule required keyTab=\"${dir}/k\";};\r\nEmpty {};")
	for _, environment := range [][2]string{
		{"KAFKA_OPTS", "-Ddir=/d " + Option + "/old '" + Option + "=file:" + path + "'"}, {"KAFKA_JAAS_OPTS", Option + path}, {"KAFKA_JAAS_FILE", path},
	} {
		t.Run(environment[0], func(t *testing.T) {
			t.Setenv("KAFKA_OPTS", "-Xmx1g -Ddir=/d")
			t.Setenv(environment[0], environment[1])
			f, err := KafkaProperties().File()
			if err != nil {
				t.Fatal(err)
			}
			const plain = "map[user_a:} user_b:${unknown} username:n]"
			for mechanism, want := range map[string]string{"PLAIN": plain, "SCRAM-SHA-512": plain, "GSSAPI": "map[keyTab:/d/k]", "OAUTHBEARER": "map[]"} {
				if m, _ := For(f.Sections["KafkaServer"], mechanism); fmt.Sprint(m.Options) != want {
					t.Errorf("%s: %v", mechanism, m.Options)
				}
			}
		})
	}
	write("A {\n M required\n a \"secret\";\n};")
	if _, err := (Properties{fileProperty: path}).File(); err == nil || !strings.Contains(err.Error(), "line 3: an option") {
		t.Error(err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`a.M required b="c\"\18" d=e;`)
	f.Add("A { /* */ M required a=b; }; //")
	f.Fuzz(func(t *testing.T, text string) {
		Properties{}.sections(text)
		if m, err := Parse(text); err == nil {
			if again, err := Parse(m.Text()); err != nil || !reflect.DeepEqual(again, m) {
				t.Fatalf("%v is read back as %v, %v", m, again, err)
			}
		}
	})
}
