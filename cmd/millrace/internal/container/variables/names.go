package variables

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
)

const (
	brokerPrefix  = "KAFKA_"
	bitnamiPrefix = "KAFKA_CFG_"
)

var (
	apacheRule  = strings.NewReplacer("___", "-", "__", "_", "_", ".")
	bitnamiRule = strings.NewReplacer("sasl_ssl", "sasl_ssl", "sasl_plaintext", "sasl_plaintext", "_", ".")
)

// keyOf translates the name of a variable into a property key. It removes the prefix.
func keyOf(name, prefix string) string {
	name = strings.ToLower(strings.TrimPrefix(name, prefix))
	if prefix == bitnamiPrefix {
		return bitnamiRule.Replace(name)
	}
	return apacheRule.Replace(name)
}

// ofJava reports whether a variable is for the JVM, its logging or the scripts around it.
func ofJava(name string) bool {
	return strings.HasSuffix(name, "_OPTS") || strings.Contains(name, "_LOG4J_") || strings.Contains(name, "_JMX_") ||
		slices.Contains([]string{"KAFKA_VERSION", "KAFKA_HOME", "KAFKA_LOG"}, name)
}

// ofKubernetes reports whether Kubernetes sets a variable in every pod, because a Service has a name such as kafka.
func ofKubernetes(name string) bool {
	return strings.Contains(name, "_SERVICE_HOST") || strings.Contains(name, "_SERVICE_PORT") ||
		strings.Contains(name, "_PORT_") && strings.Contains(name, "_TCP")
}

// ofAnImage reports whether one of Kafka's images would read a variable.
func ofAnImage(name string) bool {
	prefixes := []string{
		brokerPrefix, "KAFKAREST_", "CONFLUENT_", "SCHEMA_REGISTRY_", "CONNECT_", "JMX_", "BITNAMI_", "CLUSTER_ID", singleNode,
	}
	return !ofKubernetes(name) && slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// readPrefix turns the variables with a prefix into properties. It leaves those that begin with one of except.
func (t *translation) readPrefix(prefix string, except ...string) {
	for _, name := range t.names(prefix) {
		key := keyOf(name, prefix)
		if key == "" || ofJava(name) || ofKubernetes(name) || slices.ContainsFunc(except, func(e string) bool { return strings.HasPrefix(name, e) }) {
			continue
		}
		if renamed := bitnamiAliases[name]; t.bitnami && renamed != "" {
			key = renamed
		}
		value := unescaped(t.take(name))
		if other := t.Origins[key]; strings.HasPrefix(other, bitnamiPrefix) && t.Values[key] != value {
			t.warn("%s and %s differ; %[1]s applies", name, other)
		}
		t.set(key, value, name)
	}
}

// unescaped returns a value as Kafka reads it. The images copy it into a properties file, where a backslash escapes the next character
// or continues the line. A line end without a backslash stays in the value, and so does all of a value with a wrong escape.
func unescaped(value string) string {
	if !strings.Contains(value, `\`) {
		return value
	}
	oneEntry := strings.NewReplacer(`\\`, `\\`, "\\\r\n", "\\\n", "\\\n", "\\\n", "\n", `\n`, "\r", `\r`).Replace(value)
	if properties, err := config.ParseProperties(strings.NewReader("value=" + oneEntry)); err == nil {
		value, _ = properties.Get("value")
	}
	return value
}

// readLogLevel takes the one variable of log4j that has a counterpart.
func (t *translation) readLogLevel() error {
	name := t.Service.prefix() + "LOG4J_ROOT_LOGLEVEL"
	levels := map[string]string{
		"": "info", "TRACE": "debug", "DEBUG": "debug", "INFO": "info", "WARN": "warn", "ERROR": "error", "FATAL": "error", "OFF": "error",
	}
	level, known := levels[strings.ToUpper(strings.TrimSpace(t.left[name]))]
	if t.LogLevel = "info"; known {
		t.LogLevel = level
		t.take(name)
	}
	return nil
}

// computed matches the variables whose value other images run in a shell.
var computed = regexp.MustCompile(`^(KAFKA_.*|HOSTNAME|PORT|BROKER_ID|RACK)_COMMAND$`)

const initScripts = "/docker-entrypoint-initdb.d"

// refuseCommands refuses shell code that other images run before the broker: it may set up users or choose the node's id.
func (t *translation) refuseCommands() error {
	for _, name := range t.names("") {
		if computed.MatchString(name) && t.left[name] != "" {
			return fmt.Errorf("%s is not run: set the value itself, or export it in the container's command before /etc/kafka/docker/run", name)
		}
	}
	if scripts, _ := fs.Glob(t.Files, t.inFiles(initScripts)+"/*.sh"); len(scripts) > 0 {
		return fmt.Errorf("/%s is not run: remove the mount, and run the script in a second container that waits for this one", scripts[0])
	}
	return nil
}
