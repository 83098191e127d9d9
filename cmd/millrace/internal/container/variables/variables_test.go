package variables

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/java/jaas"
)

type files = map[string]string

// translate takes variables with blanks between them. Directories below /bitnami are writable only with WRITABLE=yes.
func translate(env string, tree files) (*Settings, error) {
	root := make(fstest.MapFS)
	for name, text := range tree {
		root[name[1:]] = &fstest.MapFile{Data: []byte(text)}
	}
	writable := func(dir string) bool {
		if strings.HasPrefix(dir, "/tmp") {
			return !strings.Contains(env, "TMP=closed")
		}
		return !strings.HasPrefix(dir, "/bitnami") || strings.Contains(env, "WRITABLE=yes")
	}
	return Translate(Container{Env: strings.Fields(env), Files: root, Dir: "/home/appuser", Writable: writable})
}

func mounts(points ...string) files {
	table := "20 1 0:5 / / rw - overlay overlay rw\n"
	for _, point := range points {
		table += "21 20 8:1 /volume " + point + " rw - ext4 /dev/sda1 rw\n"
	}
	return files{"/proc/self/mountinfo": table}
}

const (
	zooKeeper = "KAFKA_ZOOKEEPER_CONNECT=zk:2181 "
	kraft     = "KAFKA_PROCESS_ROLES=broker,controller KAFKA_NODE_ID=2 KAFKA_CONTROLLER_LISTENER_NAMES=RAFT "
	three     = kraft + "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:7001,2@b:7002,3@c:7003 KAFKA_LISTENERS=IN://:7000,RAFT://:7002 "
	sasl      = "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:7000 "
	tls       = "KAFKA_CFG_LISTENERS=WEB://:7000 KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=WEB:SSL "
	ada       = "KAFKA_CLIENT_USERS=ada KAFKA_CLIENT_PASSWORDS=pw "
	leftOver  = "ALLOW_PLAINTEXT_LISTENER=yes KAFKA_LISTENERS=SSL://:7000 KAFKA_SSL_KEYSTORE_LOCATION=/k "
	certs     = "/opt/bitnami/kafka/config/certs/"
)

// A translated case wants key=value, or !key for a key that is not set. What the translation says must contain says.
var translated = []struct {
	name, env  string
	files      files
	want, says string
}{
	{name: "no variables", want: `node.id=1 process.roles=broker,controller listeners=PLAINTEXT://0.0.0.0:9092
		advertised.listeners=PLAINTEXT://localhost:9092 log.dirs=/var/lib/kafka/data`, says: "is not on a volume"},
	{name: "underscores", env: "KAFKA_A_B__C___D=1 KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM= KAFKA_X=a=b",
		want: "a.b_c-d=1 ssl.endpoint.identification.algorithm= x=a=b"},
	{name: "no settings", env: "KAFKA_HEAP_OPTS=-Xmx1g KAFKA_JMX_PORT=1 KAFKA_SERVICE_HOST=h CONFLUENT_X=1 SUDO_COMMAND=sh",
		want: "!heap.opts !jmx.port !service.host", says: "ignored: [CONFLUENT_X KAFKA_HEAP_OPTS KAFKA_JMX_PORT]"},
	{name: "a JAAS file", env: "KAFKA_OPTS=-Djava.security.auth.login.config=/j", want: "!opts", says: "ignored: []"},
	{name: "the log level", env: "KAFKA_LOG4J_ROOT_LOGLEVEL=WARN KAFKA_LOG4J_LOGGERS=x", says: "ignored: [KAFKA_LOG4J_LOGGERS] level: warn"},
	{name: "the cluster", env: "CLUSTER_ID=abc", want: "!cluster.id", says: "cluster: abc"},
	{name: "Bitnami's cluster", env: "KAFKA_KRAFT_CLUSTER_ID=abc", want: "!kraft.cluster.id", says: "cluster: abc"},
	{name: "the advertised ports are bound", env: zooKeeper + "KAFKA_ADVERTISED_LISTENERS=IN://k:7000,OUT://[::1]:7001",
		want: "listeners=IN://0.0.0.0:7000,OUT://0.0.0.0:7001"},
	{name: "the voter's port is bound", env: kraft + "KAFKA_CONTROLLER_QUORUM_VOTERS=2@k:7002 KAFKA_ADVERTISED_LISTENERS=IN://k:7000",
		want: "listeners=IN://0.0.0.0:7000,RAFT://0.0.0.0:7002 controller.quorum.voters=2@k:7002"},
	{name: "Apache's file", env: "KAFKA_NUM_PARTITIONS=5", files: files{apacheFile: "num.partitions=2\nlog.dirs=/d\n"},
		want: "num.partitions=5 log.dirs=/d"},
	{name: "secrets", env: "KAFKA_SSL_KEYSTORE_FILENAME=k.jks KAFKA_SSL_KEY_CREDENTIALS=pw",
		files: files{secretsDir + "/k.jks": "", secretsDir + "/pw": "s3\n"},
		want:  "ssl.keystore.location=/etc/kafka/secrets/k.jks ssl.key.password=s3 !ssl.keystore.filename !ssl.key.credentials"},

	{name: "ZooKeeper", env: zooKeeper + "KAFKA_BROKER_ID=0", says: "KAFKA_ZOOKEEPER_CONNECT is not contacted",
		want: "node.id=0 process.roles=broker,controller controller.quorum.voters=0@127.0.0.1:0 !zookeeper.connect !advertised.listeners"},
	{name: "ZooKeeper chooses the id", env: zooKeeper + "KAFKA_BROKER_ID=-1", want: "node.id=1 !broker.id"},
	{name: "ZooKeeper and a controller's listener", env: zooKeeper + "KAFKA_LISTENERS=IN://:7000,CONTROLLER://:7001",
		want: "listeners=IN://:7000,CONTROLLER://:7001 controller.listener.names=CONTROLLER"},
	{name: "ZooKeeper opens no port beside a login", env: zooKeeper + "KAFKA_LISTENERS=SASL_SSL://:7000 KAFKA_CONTROLLER_LISTENER_NAMES=C",
		want: "listeners=SASL_SSL://:7000 !controller.listener.names", says: "ignored: [KAFKA_CONTROLLER_LISTENER_NAMES]"},
	{name: "an id counts more than a host's name", env: zooKeeper + "KAFKA_BROKER_ID=1 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka2:1",
		says: "becomes another cluster"},
	{name: "a single broker says so", env: zooKeeper + "KAFKA_BROKER_ID=7 MILLRACE_SINGLE_NODE=true", want: "node.id=7", says: "ignored: []"},

	{name: "voters begin together", env: three + "KAFKA_ADVERTISED_LISTENERS=IN://b:7000", says: "all 3 of KAFKA_CONTROLLER_QUORUM_VOTERS",
		want: "controller.quorum.voters= controller.quorum.bootstrap.servers=a:7001,b:7002,c:7003 " +
			"advertised.listeners=IN://b:7000,RAFT://b:7002"},
	{name: "a voter on a new disk takes its vote over", env: three, want: "controller.quorum.auto.join.enable=true"},
	{name: "a voter that was restarted before it had its vote", env: three, files: files{dataDirs[0] + "/__cluster_metadata-0/0.log": ""},
		want: "controller.quorum.auto.join.enable=true"},
	{name: "votes by hand", env: three + "KAFKA_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE=false", want: "controller.quorum.auto.join.enable=false"},
	{name: "voters hide no listener", env: three, want: "advertised.listeners=IN://:7000,RAFT://b:7002"},
	{name: "voters after an interrupted start", env: three, files: files{dataDirs[0] + "/meta.properties": ""},
		want: "controller.quorum.voters="},
	{name: "voters with metadata", env: three + "KAFKA_LOG_DIRS=d,e", files: files{"/home/appuser/d/__cluster_metadata-0/0.log": ""},
		want: "controller.quorum.voters=1@a:7001,2@b:7002,3@c:7003 !controller.quorum.bootstrap.servers " +
			"advertised.listeners=IN://:7000,RAFT://b:7002"},
	{name: "a voter advertises no host", env: three + "KAFKA_ADVERTISED_LISTENERS=RAFT://:7002,IN://b:7000",
		want: "advertised.listeners=RAFT://b:7002,IN://b:7000", says: "the other voters need RAFT://b:7002"},
	{name: "a voter advertises localhost", env: three + "KAFKA_ADVERTISED_LISTENERS=IN://b:7000,RAFT://localhost:7002",
		want: "advertised.listeners=IN://b:7000,RAFT://b:7002"},
	{name: "a voter advertises another name", env: three + "KAFKA_ADVERTISED_LISTENERS=IN://b:7000,RAFT://b.example:7002",
		want: "advertised.listeners=IN://b:7000,RAFT://b.example:7002"},
	{name: "a controller without voters", env: kraft, says: "this node is a cluster of its own"},
	{name: "a controller without a lasting name", env: kraft + "KAFKA_LISTENERS=RAFT://:1 KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:1,b:1",
		says: "add RAFT://HOST:PORT to advertised.listeners"},
	{name: "a controller with a lasting name", env: kraft + "KAFKA_LISTENERS=RAFT://b:1 KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:1,b:1",
		says: "[] ignored: []"},
	{name: "a broker beside the voters", env: three + "KAFKA_PROCESS_ROLES=broker KAFKA_NODE_ID=4", want: "!controller.quorum.bootstrap.servers"},

	{name: "data", files: files{"/tmp/kafka-logs/meta.properties": ""}, want: "log.dirs=/tmp/kafka-logs", says: "has data"},
	{name: "log.dir", env: "KAFKA_LOG_DIR=/d", want: "log.dirs=/d"},
	{name: "log.dir beside data", env: "KAFKA_LOG_DIR=d", files: files{dataDirs[0] + "/meta.properties": ""},
		want: "log.dirs=/var/lib/kafka/data", says: "KAFKA_LOG_DIR is ignored"},
	{name: "log.dir beside a volume", env: "KAFKA_LOG_DIR=d", files: mounts(dataDirs[0]), want: "log.dirs=/var/lib/kafka/data"},
	{name: "log.dir with data", env: "KAFKA_LOG_DIR=/tmp/kafka-logs/", files: files{dataDirs[2] + "/meta.properties": ""}, says: "has data"},
	{name: "Bitnami's alias of log.dirs", env: "ALLOW_PLAINTEXT_LISTENER=yes KAFKA_LOGS_DIRS=/d", want: "log.dirs=/d"},
	{name: "a volume above", env: "WRITABLE=yes", files: mounts("/bitnami"), want: "log.dirs=/bitnami/kafka/data"},
	{name: "a volume in /tmp", files: mounts("/tmp", "/tmp/kraft-combined-logs"), want: "log.dirs=/tmp/kraft-combined-logs"},
	{name: "a volume of another user in /tmp", env: "TMP=closed", files: mounts("/tmp"),
		want: "log.dirs=/var/lib/kafka/data", says: "cannot write"},

	{name: "Bitnami's names", env: "KAFKA_CFG_LISTENER_NAME_SASL_SSL_X__Y=1 KAFKA_MAX_MESSAGE_BYTES=9",
		want: "listener.name.sasl_ssl.x..y=1 message.max.bytes=9 offsets.topic.replication.factor=1 !advertised.listeners"},
	{name: "Bitnami's aliases win", env: "KAFKA_CFG_NUM_PARTITIONS=2 KAFKA_NUM_PARTITIONS=3", want: "num.partitions=3", says: "differ"},
	{name: "Bitnami binds 9092", env: "ALLOW_PLAINTEXT_LISTENER=yes KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://h:7000",
		want: "listeners=PLAINTEXT://0.0.0.0:9092", says: "set KAFKA_LISTENERS=PLAINTEXT://:7000"},
	{name: "no plaintext", env: sasl + ada + "ALLOW_PLAINTEXT_LISTENER=no", want: "listeners=SASL_PLAINTEXT://:7000"},
	{name: "plaintext beside SASL", env: ada + "ALLOW_PLAINTEXT_LISTENER=no KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:1,PLAINTEXT://:2",
		says: "neither TLS nor SASL: PLAINTEXT"},
	{name: "Bitnami's voters", env: "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=1@k:7001",
		want: "node.id=1 process.roles=broker,controller listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:7001"},
	{name: "Bitnami's file in /opt", files: files{bitnamiOwnFile: "process.roles=broker\nlisteners=SSL://:1"},
		want: "listeners=SSL://:1", says: bitnamiOwnFile + " replaces the variables"},
	{name: "Bitnami's file wins over /opt", files: files{bitnamiOwnFile: "process.roles=broker\na=1", bitnamiFile: "b=1"},
		want: "b=1 !a", says: bitnamiOwnFile + " is not read"},
	{name: "Bitnami's former file", env: "KAFKA_CFG_A=1", files: files{bitnamiOldFile: "listeners=SSL://:1"},
		want: "listeners=SSL://:1 !a"},
	{name: "Apache's default file", files: files{apacheOwnFile: "listeners=SSL://:1"}, want: "listeners=SSL://:1"},
	{name: "variables replace Apache's default file", env: "KAFKA_A=1", files: files{apacheOwnFile: "b=1"},
		want: "a=1 !b", says: apacheOwnFile + " is not read"},
	{name: "some lines in Bitnami's /opt", env: "KAFKA_CFG_A=1", files: files{bitnamiOwnFile: "a=2\nb=2"}, want: "a=1 b=2"},
	{name: "Bitnami's file", env: "KAFKA_CFG_NUM_PARTITIONS=5", files: files{bitnamiFile: "num.partitions=2"},
		want: "num.partitions=2", says: "ignored: [KAFKA_CFG_NUM_PARTITIONS]"},
	{name: "SASL_SSL", env: tls + ada + "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=WEB:SASL_SSL KAFKA_TLS_CLIENT_AUTH=required",
		files: files{certs + "kafka.keystore.jks": ""}, says: "set KAFKA_TLS_WEB_CLIENT_AUTH"},
	{name: "JKS", env: tls + "KAFKA_CERTIFICATE_PASSWORD_FILE=/pw KAFKA_TLS_WEB_CLIENT_AUTH=none",
		files: files{certs + "kafka.keystore.jks": "", certs + "kafka.truststore.jks": "", "/pw": "s3\n"}, says: "ignored: []",
		want: "ssl.keystore.location=" + certs + "kafka.keystore.jks ssl.truststore.location=" + certs + `kafka.truststore.jks
		ssl.keystore.password=s3 ssl.truststore.password=s3 ssl.client.auth=required listener.name.web.ssl.client.auth=none`},
	{name: "PEM", env: tls + "KAFKA_TLS_TYPE=PEM KAFKA_TLS_TRUSTSTORE_FILE=/ca KAFKA_CFG_SSL_CLIENT_AUTH=requested",
		files: files{certs + "kafka.keystore.pem": "chain", certs + "kafka.keystore.key": "key"},
		want: `ssl.keystore.type=PEM ssl.keystore.key=key ssl.keystore.certificate.chain=chain ssl.truststore.location=/ca
		ssl.client.auth=requested !ssl.keystore.password`},
	{name: "SCRAM", env: sasl + ada, want: "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
		says: "users: [{SCRAM-SHA-256 ada pw} {SCRAM-SHA-512 ada pw}]"},
	{name: "SCRAM with metadata", env: sasl + ada, files: files{dataDirs[0] + "/bootstrap.checkpoint": ""}, says: "users: [{SCRAM"},
	{name: "SCRAM with the metadata of three voters", env: three + ada + "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=IN:SASL_PLAINTEXT",
		files: files{dataDirs[0] + "/bootstrap.checkpoint": ""}, says: "change only the users of PLAIN"},
	{name: "chosen mechanisms", env: sasl + ada, says: "no variable sets sasl.enabled.mechanisms"},
	{name: "a JAAS file replaces the users", env: sasl + ada + `KAFKA_OPTS=-Djava.security.auth.login.config=="/j"`, files: files{"/j": ""},
		want: "!listener.name.sasl_plaintext.plain.sasl.jaas.config"},
	{name: "a left-over variable asks for no certificate", env: leftOver, want: "!ssl.client.auth", says: "need no certificate"},
	{name: "Bitnami's variables ask for one", env: leftOver + "KAFKA_CFG_A=1", want: "ssl.client.auth=required", says: "so it is required"},
	{name: "Bitnami's files ask for one", env: leftOver, files: files{certs + "kafka.truststore.jks": ""}, want: "ssl.client.auth=required"},
	{name: "the file of setup.sh", env: sasl + ada, files: files{bitnamiOwnFile: setupMark + "\nprocess.roles=broker"},
		says: "users: [{SCRAM"},
	{name: "variables of Kubernetes and of the image", env: "SCHEMA_REGISTRY_PORT=tcp://h:1 KAFKA_PORT=tcp://h:2 KAFKA_CONF_FILE=/f",
		want: "!port !conf.file", says: "ignored: [] level: info service: broker"},
	{name: "data beside the volume", says: "outside the volume",
		files: files{dataDirs[3] + "/meta.properties": "", "/proc/self/mountinfo": "21 20 8:1 /volume " + dataDirs[0]}},
	{name: "SCRAM with three voters", env: three + ada + "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=IN:SASL_PLAINTEXT", says: "PLAIN only"},
	{name: "Bitnami's JAAS file", env: sasl, files: files{"/bitnami/kafka/config/kafka_jaas.conf": ""},
		want: "!listener.name.sasl_plaintext.plain.sasl.jaas.config", says: "JAAS: /bitnami/kafka/config/kafka_jaas.conf"},

	{name: "a registry", env: "SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS=k:1 KAFKA_BROKERS=k:1",
		want: "kafkastore.bootstrap.servers=k:1 !node.id", says: "ignored: [KAFKA_BROKERS] level: info service: schema registry"},
	{name: "a proxy's JAAS file", says: "ignored: []",
		env: "KAFKA_REST_BOOTSTRAP_SERVERS=k:1 KAFKAREST_OPTS=-Djava.security.auth.login.config=/j"},
	{name: "a registry's JAAS file", says: "ignored: [KAFKAREST_OPTS]", env: `SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS=k:1
		SCHEMA_REGISTRY_AUTHENTICATION_METHOD=BASIC SCHEMA_REGISTRY_OPTS=-Djava.security.auth.login.config=/j KAFKAREST_OPTS=x`},
	{name: "a proxy", env: "KAFKA_REST_BOOTSTRAP_SERVERS=k:1 KAFKA_REST_LOG4J_ROOT_LOGLEVEL=error",
		want: "bootstrap.servers=k:1", says: "level: error service: REST proxy"},
	{name: "a worker", env: "CONNECT_BOOTSTRAP_SERVERS=k:1 CONNECT_PLUGIN_PATH=/p SCHEMA_REGISTRY_URL=u",
		want: "bootstrap.servers=k:1 listeners=http://:8083 !plugin.path", says: "ignored: [CONNECT_PLUGIN_PATH SCHEMA_REGISTRY_URL] level: info service: Connect"},
	{name: "a broker with a proxy's variables", env: zooKeeper + "KAFKA_REST_BOOTSTRAP_SERVERS=k:1",
		want: "!rest.bootstrap.servers", says: "ignored: [KAFKA_REST_BOOTSTRAP_SERVERS] level: info service: broker"},
}

func TestTranslate(t *testing.T) {
	for _, c := range translated {
		t.Run(c.name, func(t *testing.T) {
			s, err := translate(c.env, c.files)
			if err != nil {
				t.Fatal(err)
			}
			for _, override := range s.Founding {
				key, value, _ := strings.Cut(override, "=")
				s.Values[key] = value
			}
			for want := range strings.FieldsSeq(c.want) {
				key, value, wanted := strings.Cut(strings.TrimPrefix(want, "!"), "=")
				if got, set := s.Values[key]; set != wanted || got != value {
					t.Errorf("want %s; got %q, set: %v", want, got, set)
				}
			}
			said := fmt.Sprintf("%s %s ignored: %s level: %s service: %s cluster: %s JAAS: %s users: %s",
				s.Choices, s.Warnings, s.Ignored, s.LogLevel, s.Service, s.ClusterID, s.JAASFile, s.Credentials)
			if !strings.Contains(said, c.says) {
				t.Errorf("%q is missing in: %s", c.says, said)
			}
		})
	}
}

func TestAValueHasTheEscapesOfAPropertiesFile(t *testing.T) {
	for value, want := range map[string]string{
		"Module required \\\n  a=\"1\" \\\r\n  b=\"2\";\n": "Module required a=\"1\" b=\"2\";\n",
		`Module required \ a="1";`:                         `Module required  a="1";`,
		`BEGIN\nkey\nEND`:                                  "BEGIN\nkey\nEND",
		"RULE:a\\\\.b\\\\\nDEFAULT":                        "RULE:a\\.b\\\nDEFAULT",
		`C:\users`:                                         `C:\users`,
	} {
		s, err := Translate(Container{Env: []string{"KAFKA_X=" + value}, Files: fstest.MapFS{}})
		if err != nil || s.Values["x"] != want {
			t.Errorf("%q: got %+v (%v), want %q", value, s, err, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		env   string
		files files
		want  string
	}{
		{zooKeeper + "KAFKA_BROKER_ID=2", nil, "KAFKA_BROKER_ID is 2, which suggests several brokers"},
		{"KAFKA_CFG_ZOOKEEPER_CONNECT=z KAFKA_CFG_DEFAULT_REPLICATION_FACTOR=3", nil, "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=1@"},
		{zooKeeper + "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka-02:9092", nil, "kafka-02:9092, which suggests several brokers"},
		{zooKeeper + "KAFKA_CFG_NODE_ID=0 KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:1,1@b:1", nil, "1@b:1, which suggests several brokers"},
		{kraft + "KAFKA_INITIAL_CONTROLLERS=1@a:1:x,2@b:1:y", nil, "KAFKA_INITIAL_CONTROLLERS is not read"},
		{zooKeeper + "MILLRACE_SINGLE_NODE=maybe", nil, "it is true or false"},
		{zooKeeper + "KAFKA_AUTHORIZER_CLASS_NAME=x", nil, "KAFKA_AUTHORIZER_CLASS_NAME is set, but the access rules are in ZooKeeper"},
		{"KAFKA_NODE_ID_COMMAND=hostname", nil, "KAFKA_NODE_ID_COMMAND is not run"},
		{"", files{initScripts + "/users.sh": ""}, "/docker-entrypoint-initdb.d/users.sh is not run"},
		{"", files{dataDirs[0] + "/meta.properties": "", dataDirs[2] + "/meta.properties": ""}, "set KAFKA_LOG_DIRS"},
		{"", mounts("/bitnami"), "/bitnami/kafka/data is on a volume that this user cannot write"},
		{"KAFKA_SSL_KEY_CREDENTIALS=pw", nil, "KAFKA_SSL_KEY_CREDENTIALS: open /etc/kafka/secrets/pw"},
		{ada, nil, "KAFKA_CLIENT_USERS is set, but no listener asks for a login"},
		{sasl, nil, "KAFKA_CLIENT_PASSWORDS is not set; there is no default password"},
		{sasl + "KAFKA_CLIENT_USERS=a,b KAFKA_CLIENT_PASSWORDS=x", nil, "has 2 entries"},
		{sasl + ada + "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT", nil, "KAFKA_INTER_BROKER_PASSWORD is not set"},
		{three + ada + "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=IN:SASL_PLAINTEXT KAFKA_CFG_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256",
			nil, "only a single controller"},
		{"KAFKA_TLS_TYPE=JKS", nil, "no listener uses TLS"},
		{tls, nil, "/bitnami/kafka/config/certs/kafka.keystore.jks is missing"},
		{tls + "KAFKA_TLS_CLIENT_AUTH=required KAFKA_CFG_SSL_CLIENT_AUTH=none", nil, "KAFKA_CFG_SSL_CLIENT_AUTH differ"},
		{tls + "KAFKA_TLS_WEB_CLIENT_AUTH=required KAFKA_CFG_LISTENER_NAME_WEB_SSL_CLIENT_AUTH=none", nil, "WEB_SSL_CLIENT_AUTH differ"},
		{tls + "KAFKA_TLS_TYPE=P12", nil, "it is JKS or PEM"},
		{tls + "KAFKA_TLS_WWW_CLIENT_AUTH=required", files{certs + "kafka.keystore.jks": ""}, "KAFKA_TLS_WWW_CLIENT_AUTH is not supported"},
		{"SCHEMA_REGISTRY_KAFKASTORE_CONNECTION_URL=zk:2181", nil, "needs SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS"},
		{"KAFKA_REST_BOOTSTRAP_SERVERS=k:1 KAFKA_REST_KAFKA_REST_RESOURCE_EXTENSION_CLASS=a.security.B", nil, "names a security plug-in"},
		{"KAFKA_REST_BOOTSTRAP_SERVERS=k:1 CONNECT_BOOTSTRAP_SERVERS=k:1", nil, "a container runs one service"},
	} {
		if _, err := translate(c.env, c.files); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.env, err, c.want)
		}
	}
}

func TestEachListenerHasOnlyItsUsers(t *testing.T) {
	s, err := translate(three+`KAFKA_CLIENT_USERS=ada;bob KAFKA_CLIENT_PASSWORDS=a"\,b KAFKA_LISTENERS=OUT://:1,IN://:2,RAFT://:3
		KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=OUT:SASL_PLAINTEXT,IN:SASL_PLAINTEXT,RAFT:SASL_PLAINTEXT
		KAFKA_CFG_INTER_BROKER_LISTENER_NAME=IN KAFKA_INTER_BROKER_USER=broker KAFKA_INTER_BROKER_PASSWORD=i
		KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN KAFKA_CONTROLLER_PASSWORD=c`, nil)
	if err != nil {
		t.Fatal(err)
	}
	for listener, want := range map[string]map[string]string{
		"OUT":  {"user_ada": `a"\`, "user_bob": "b"},
		"IN":   {"user_ada": `a"\`, "user_bob": "b", "user_broker": "i", "username": "broker", "password": "i"},
		"RAFT": {"user_controller_user": "c", "username": "controller_user", "password": "c"},
	} {
		if m, err := jaas.Parse(s.Values[moduleKey(listener, "PLAIN")]); err != nil || !maps.Equal(m.Options, want) {
			t.Errorf("%s has %v (%v), want %v", listener, m.Options, err, want)
		}
	}
	if got := s.Values[ofListener("RAFT", mechanismsKey)]; got != "PLAIN" {
		t.Errorf("the controllers' listener has the mechanisms %q", got)
	}
}

func TestAnErrorNamesTheVariables(t *testing.T) {
	s, _ := translate("KAFKA_NUM_PARTITIONS=x", files{apacheFile: "log.dirs=/d"})
	got := s.Explain(errors.New(`"num.partitions": wrong, and so are log.dirs and node.id.`)).Error()
	if want := "(num.partitions comes from KAFKA_NUM_PARTITIONS, log.dirs comes from " + apacheFile + ")"; !strings.HasSuffix(got, want) {
		t.Errorf("got %s", got)
	}
}

// FuzzTranslate holds that every variable of a broker acts or is named, and that the properties can be read back.
func FuzzTranslate(f *testing.F) {
	for _, c := range translated {
		f.Add(c.env, "num.partitions=2")
	}
	f.Fuzz(func(t *testing.T, env, file string) {
		s, err := translate(env+" KAFKA_CANARY=1", files{apacheFile: file, "/proc/self/mountinfo": file})
		if err != nil {
			return
		}
		if s.Values["canary"] == "" && !slices.Contains(s.Ignored, "KAFKA_CANARY") && s.Origins["canary"] == "" {
			t.Errorf("a variable passes in silence: %+v", s)
		}
		var text strings.Builder
		s.Properties().WriteTo(&text)
		if _, err := config.ParseProperties(strings.NewReader(text.String())); err != nil {
			t.Error(err)
		}
	})
}

func TestPlaintextCanBeForbidden(t *testing.T) {
	for value, tree := range map[string]files{"no": nil, "false": {bitnamiFile: "listeners=PLAINTEXT://:1"}} {
		_, err := translate("ALLOW_PLAINTEXT_LISTENER="+value, tree)
		if err == nil || !strings.Contains(err.Error(), "neither TLS nor SASL: PLAINTEXT") {
			t.Errorf("%s: %v", value, err)
		}
	}
}

func TestAMissingJAASFileLeavesTheUsers(t *testing.T) {
	s, err := translate(sasl+ada+"KAFKA_OPTS=-Djava.security.auth.login.config=/j", nil)
	if err != nil || !strings.Contains(s.Values[moduleKey("SASL_PLAINTEXT", "PLAIN")], "user_ada") {
		t.Errorf("got %+v (%v)", s, err)
	}
}
