#!/bin/bash
# kafka-image.sh ARCHIVE PART: uses the image millrace-kafka as people use Kafka's images. The current directory has
# SERVICE.env and SERVICE.health for the services of deploy/compose. The part `logins` needs keytool and openssl.
set -eu
archive=$1 part=$2
. "$(dirname "$0")/containers.sh"

one_node() {
	volume data
	start kafka @kafka.env data:/var/lib/kafka/data
	serving kafka
	[ "$(inside kafka id -u)" = 1000 ] || fail "the user is not 1000"
	for check in "$(cat kafka.health)" 'kafka-broker-api-versions --bootstrap-server kafka:19092' 'nc -z localhost 9092' \
		'! nc -z localhost 9' ': </dev/tcp/kafka/9092' 'cub kafka-ready 1 30 -b localhost:9092' 'ub kafka-ready -b kafka:19092 1 30' \
		'/opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:19092 --list' 'kafka-topics.sh --bootstrap-server kafka:19092 --list'; do
		inside kafka /bin/sh -c "$check" >/dev/null || fail "the health check $check"
	done
	job -- bash -c 'cub kafka-ready -b kafka:19092 1 30 && kafka-topics --bootstrap-server kafka:19092 --create --topic orders' >/dev/null
	round_trip kafka localhost:9092
	stop kafka
	grep -q stopping kafka.out || fail "SIGTERM has not reached the node"

	start kafka @kafka.env data:/var/lib/kafka/data -- /etc/confluent/docker/run
	serving kafka
	[ "$(inside kafka millrace consume orders)" = tea ] || fail "the record is lost"
	stop kafka
}

# A service of a CI job has no variables, or only its address.
ci_service() {
	start kafka
	serving kafka
	round_trip kafka localhost:9092
	remove kafka
	start kafka KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092 KAFKA_BROKERS=kafka:9092
	printed kafka 'no effect here: KAFKA_BROKERS'
	serving kafka
	job -- kafka-topics --bootstrap-server kafka:9092 --create --topic orders >/dev/null
	inside kafka kafka-topics --bootstrap-server localhost:9092 --list >/dev/null
	remove kafka
}

# Each script gives new topics seven partitions in its own way.
start_scripts() {
	local script bitnami=/opt/bitnami/scripts/kafka apache=/etc/kafka/docker config=/opt/kafka/config
	for script in "$bitnami/setup.sh && echo num.partitions=7 >>\$KAFKA_CONF_FILE && $bitnami/run.sh" \
		"KAFKA_NUM_PARTITIONS=7 /__cacert_entrypoint.sh $apache/run" \
		". $apache/configureDefaults; . $apache/configure; export KAFKA_NUM_PARTITIONS=7; . $apache/launch" \
		"kafka-storage.sh format --standalone -t 4L6g3nShT-eMCtK--X86sw -c $config/server.properties &&
			kafka-server-start.sh $config/server.properties --override num.partitions=7"; do
		start kafka -- bash -c "$script"
		inside kafka bash -ec "dub wait localhost 9092 60
			kafka-topics --bootstrap-server localhost:9092 --command-config $config/producer.properties --create --topic orders
			kafka-topics --bootstrap-server localhost:9092 --describe" | grep 'PartitionCount: 7' >/dev/null || fail "the script $script"
		remove kafka
	done
}

# Three controllers begin a cluster, and a broker finds them by the same list of voters.
separate_roles() {
	local id all=(KAFKA_CONTROLLER_QUORUM_VOTERS=1@c1:9093,2@c2:9093,3@c3:9093 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER)
	host c1 c2 c3
	for id in 1 2 3; do start c$id "${all[@]}" KAFKA_PROCESS_ROLES=controller KAFKA_NODE_ID=$id KAFKA_LISTENERS=CONTROLLER://:9093; done
	start kafka "${all[@]}" KAFKA_PROCESS_ROLES=broker KAFKA_NODE_ID=4 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092
	serving kafka
	round_trip kafka kafka:9092
	remove kafka c1 c2 c3
}

three_nodes() {
	local nodes=(kafka-1 kafka-2 kafka-3) node
	host "${nodes[@]}"
	for _ in first again; do
		for node in "${nodes[@]}"; do
			volume "$node"
			start "$node" "@$node.env" "$node:/var/lib/kafka/data"
		done
		serving "${nodes[@]}"
		inside kafka-2 sh -c "cub kafka-ready -b kafka-1:19092 3 30 && $(cat kafka-2.health)" >/dev/null || fail "the health check"
		round_trip kafka-1 kafka-1:19092
		stop kafka-3
		round_trip kafka-1 kafka-1:19092
		remove kafka-1 kafka-2
	done
}

# module NAME SCRIPT-FILE SCRIPT READY VARIABLE...: does what a module of Testcontainers does. The container waits for a script,
# which root copies in when the mapped port is known.
module() {
	local name=$1 file=$2 script=$3 ready=$4 root
	shift 4
	start kafka KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT \
		KAFKA_INTER_BROKER_LISTENER_NAME=BROKER KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807 KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1 \
		KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 "$@" -- sh -c "until [ -f $file ]; do sleep 0.1; done; $file"
	root=/proc/$(pid kafka)/root
	printf '#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093,BROKER://$(hostname -i):9092\n%s\n' "$script" >script
	install -m 755 script "$root$file.part"
	mv "$root$file.part" "$root$file"
	if [[ $ready == port\ * ]]; then
		await inside kafka sh -c "nc -vz -w 1 localhost 9093 && nc -z localhost ${ready#* } && : </dev/tcp/localhost/${ready#* }"
	else
		printed kafka "$ready"
	fi
	round_trip kafka localhost:9093
	remove kafka
	echo "ok: the sequence of $name"
}

testcontainers() {
	local at=/etc/confluent/docker listeners=KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092
	local kraft=("$listeners,CONTROLLER://0.0.0.0:9094" KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
		KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094 CLUSTER_ID=4L6g3nShT-eMCtK--X86sw)
	local old=("$listeners" KAFKA_BROKER_ID=1 KAFKA_ZOOKEEPER_CONNECT=localhost:2181)
	local keeper="echo clientPort=2181 >zookeeper.properties; zookeeper-server-start zookeeper.properties &"
	local running='Transitioning from RECOVERY to RUNNING' started='\[KafkaServer id=1\] started'
	module "Java, for Apache's image" /tmp/start.sh /etc/kafka/docker/run "$running" "${kraft[@]}"
	module "Java, for Confluent's image" /tmp/start.sh "$at/run" "$running" "${kraft[@]}"
	module Go /usr/sbin/start.sh ". $at/bash-config; sed -i /KAFKA_ZOOKEEPER_CONNECT/d $at/configure; echo >$at/ensure
		echo 'kafka-storage format --ignore-formatted -t \$(kafka-storage random-uuid) -c /etc/kafka/kafka.properties' >>$at/configure
		$at/configure; $at/launch" "$running" "${kraft[@]}" KAFKA_BROKER_ID=1 KAFKA_REST_BOOTSTRAP_SERVERS=localhost:9092
	module Python /start.sh "$keeper . $at/bash-config; $at/configure; $at/launch" "$started" "${old[@]}"
	module Node /tmp/start.sh "$keeper echo >$at/ensure; $at/run" "port 2181" "${old[@]}"
	module .NET /start.sh "echo >$at/ensure; $keeper exec $at/run" "$started" "${old[@]}" "${kraft[0]}" KAFKA_NODE_ID=1
}

siblings() {
	host kafka registry proxy connect
	start registry SCHEMA_REGISTRY_HOST_NAME=registry SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS=kafka:19092
	start proxy KAFKA_REST_BOOTSTRAP_SERVERS=kafka:19092
	start connect CONNECT_BOOTSTRAP_SERVERS=kafka:19092 CONNECT_GROUP_ID=connect CONNECT_REST_ADVERTISED_HOST_NAME=connect CONNECT_REST_PORT=8083 \
		CONNECT_{CONFIG,OFFSET,STATUS}_STORAGE_REPLICATION_FACTOR=1 CONNECT_{KEY,VALUE}_CONVERTER=org.apache.kafka.connect.json.JsonConverter \
		CONNECT_CONFIG_STORAGE_TOPIC=configs CONNECT_OFFSET_STORAGE_TOPIC=offsets CONNECT_STATUS_STORAGE_TOPIC=status
	start kafka @kafka.env
	for check in 'sr-ready registry 8081' 'kr-ready proxy 8082' 'connect-ready connect 8083'; do
		inside kafka cub $check 60 || fail "cub $check"
	done
	for name in registry proxy connect kafka; do stop $name; done
}

# login WANTED PORT PROPERTY...: lists the topics as a client with some properties.
login() {
	local wanted=$1 port=$2 got=works
	shift 2
	inside kafka timeout 30 millrace topic list -b "kafka:$port" "${@/#/--property=}" >login.out 2>&1 || got=fails
	[ $got = "$wanted" ] || fail "a client $got with $*"
}

logins() {
	local at=/opt/bitnami/kafka/config/certs mechanism module password
	volume bitnami 1001
	mkdir certs
	keytool -genkeypair -storetype JKS -keystore certs/kafka.keystore.jks -storepass changeit -keypass changeit -keyalg EC \
		-dname CN=kafka -ext san=dns:kafka 2>/dev/null
	cp certs/kafka.{key,trust}store.jks
	openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kafka -addext subjectAltName=DNS:kafka \
		-keyout certs/kafka.keystore.key -out certs/kafka.keystore.pem 2>/dev/null
	cp certs/kafka.{key,trust}store.pem
	chmod 644 certs/*
	local node=(bitnami:/bitnami "certs:$at" KAFKA_CFG_NODE_ID=0 KAFKA_CFG_PROCESS_ROLES=controller,broker
		KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093 KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
		KAFKA_CFG_LISTENERS=CLIENT://:9092,CONTROLLER://:9093,MUTUAL://:9094 KAFKA_CFG_ADVERTISED_LISTENERS=CLIENT://kafka:9092,MUTUAL://kafka:9094
		KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_SSL,CONTROLLER:SASL_PLAINTEXT,MUTUAL:SSL KAFKA_CFG_INTER_BROKER_LISTENER_NAME=CLIENT
		KAFKA_CFG_SASL_MECHANISM_{CONTROLLER,INTER_BROKER}_PROTOCOL=PLAIN KAFKA_{CONTROLLER,INTER_BROKER}_PASSWORD=nodes
		KAFKA_CLIENT_USERS=ada,bob KAFKA_CLIENT_PASSWORDS=one,two)
	local trust=("ssl.truststore.location=$at/kafka.truststore.jks" ssl.truststore.password=changeit)

	tag=-bitnami start kafka "${node[@]}" KAFKA_CERTIFICATE_PASSWORD=changeit -- /opt/bitnami/scripts/kafka/{entrypoint,run}.sh
	serving kafka
	[ "$(stat -c %u bitnami/kafka/data/meta.properties)" = 1001 ] || fail "the data is not on the volume"
	for mechanism in PLAIN SCRAM-SHA-256 SCRAM-SHA-512; do
		[ $mechanism = PLAIN ] && module=PlainLoginModule || module=ScramLoginModule
		for password in works:two fails:bitnami; do
			login ${password%:*} 9092 security.protocol=SASL_SSL "${trust[@]}" sasl.mechanism=$mechanism \
				"sasl.jaas.config=$module required username=bob password=${password#*:};"
		done
	done
	login works 9094 security.protocol=SSL "${trust[@]}" "ssl.keystore.location=$at/kafka.keystore.jks" ssl.keystore.password=changeit
	login fails 9094 security.protocol=SSL "${trust[@]}"
	stop kafka

	tag=-bitnami start kafka "${node[@]}" KAFKA_TLS_TYPE=PEM
	serving kafka
	login works 9092 security.protocol=SASL_SSL ssl.truststore.type=PEM "ssl.truststore.location=$at/kafka.truststore.pem" \
		sasl.mechanism=SCRAM-SHA-512 "sasl.jaas.config=ScramLoginModule required username=ada password=one;"
	stop kafka
}

$part
echo "ok: $part"
