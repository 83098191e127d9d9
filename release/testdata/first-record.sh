#!/bin/bash
# first-record.sh ARCHIVE KAFKA-JARS [ROUNDS]: starts the image millrace-kafka and Apache Kafka in turns, each on an empty directory,
# and prints the time to the first acknowledged record. docs/reference/container.md has the method.
set -eu
archive=$1 jars=$2 rounds=${3:-5}
. "$(dirname "$0")/containers.sh"
host kafka
variables=(KAFKA_PROCESS_ROLES=broker,controller KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093
	KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://192.0.2.2:9092
	KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1)

# The image's own program is the client of both, and Kafka gets the properties that the variables stand for.
job "${variables[@]}" "KAFKA_LOG_DIRS=$PWD/data" -- millrace container configure --print >kafka.properties
mkdir -m 777 bin
job bin:/out -- cp /usr/bin/millrace /out/

millrace() { start kafka "${variables[@]}" data:/var/lib/kafka/data; }
kafka() { # as Apache's image: one JVM formats, and a second serves with the heap and the collector of kafka-server-start.sh
	java -cp "$jars/*" kafka.tools.StorageTool format -t 5L6g3nShT-eMCtK--X86sw -c kafka.properties
	exec nsenter --net=/run/netns/kafka java -Xms1g -Xmx1g -XX:+UseG1GC -cp "$jars/*" kafka.Kafka kafka.properties
} >kafka.out 2>&1

for _ in $(seq "$rounds"); do
	for system in millrace kafka; do
		rm -rf data
		volume data
		began=${EPOCHREALTIME//[.,]/}
		$system &
		process=$!
		SECONDS=0
		until : </dev/tcp/192.0.2.2/9092; do
			((SECONDS < 600)) || fail "$system does not listen"
			sleep 0.01
		done 2>/dev/null
		await sh -c 'echo tea | bin/millrace produce first -b 192.0.2.2:9092'
		took=$(((${EPOCHREALTIME//[.,]/} - began) / 1000))
		[ $system = kafka ] || { wait $process && process=$(pid kafka); }
		echo "$system $took ms" \
			"$(awk '/^VmRSS/ {printf "%d MiB", $2 / 1024}' "/proc/$process/status")" \
			"$(awk -v hz="$(getconf CLK_TCK)" '{printf "%d ms of CPU", ($14 + $15 + $16 + $17) * 1000 / hz}' "/proc/$process/stat")"
		if [ $system = kafka ]; then
			kill -KILL $process
			wait $process 2>/dev/null || true
		else
			remove kafka
		fi
	done
done | tee rounds

for system in millrace kafka; do
	median() { awk -v s=$system -v c="$1" '$1 == s {print $c}' rounds | sort -n | sed -n "$(((rounds + 1) / 2))p"; }
	echo "median of $system: $(median 2) ms, $(median 4) MiB, $(median 6) ms of CPU"
done
