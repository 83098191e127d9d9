package login

import (
	"log/slog"
	"strings"

	"github.com/millrace-io/millrace/internal/java/jaas"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// WithFile adds the login modules of a JAAS file to the settings of a listener. As in Kafka, the section LISTENER.KafkaServer
// goes before KafkaServer, and sasl.jaas.config before both.
func WithFile(get Get, listener string, file jaas.File, log *slog.Logger) Get {
	section, own := file.Sections[strings.ToLower(listener)+".KafkaServer"]
	if !own {
		section = file.Sections["KafkaServer"]
	}
	for _, m := range section {
		if !m.Known() {
			// Verdict: harmless.
			log.Warn("ignoring a login module that is Java code, which this broker cannot load; use one of Kafka's standard login "+
				"modules in the JAAS file", logged.LoginModuleIgnored, "file", file.Path, "listener", listener, "class", m.Class)
		}
	}
	modules := make(map[string]string)
	for _, mechanism := range mechanisms {
		if m, found := jaas.For(section, mechanism); found {
			modules[strings.ToLower(mechanism)+"."+jaasKey] = m.Text()
		}
	}
	return func(key string) (string, bool) {
		value, set := get(key)
		if module, found := modules[key]; found && !set {
			if _, set := get(jaasKey); !set {
				return module, true
			}
		}
		return value, set
	}
}
