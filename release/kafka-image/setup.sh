#!/bin/bash
# Start scripts for Bitnami's image call this, then read or edit $KAFKA_CONF_FILE, and call run.sh. A file of the user stays as it is.
set -e
file=/opt/bitnami/kafka/config/server.properties mark='# setup.sh has written this file'
/etc/confluent/docker/configure
if [[ ! -e $file && -w ${file%/*} ]] || grep -qsx "$mark" $file; then
	umask 077
	cat - /etc/kafka/kafka.properties <<<"$mark" >$file
fi
