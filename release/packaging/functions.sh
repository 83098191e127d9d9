#!/bin/sh
# No step starts or restarts a service, changes existing settings, or deletes data.
set -e

settings=/etc/millrace/server.properties
data=/var/lib/millrace
services="console registry connect rest-proxy backup"

systemd_runs() { [ -d /run/systemd/system ]; }

reload_units() { if systemd_runs; then systemctl daemon-reload || true; fi; }

# Copies the example of a settings file, unless the file exists. The settings may come to hold passwords.
copy_settings() {
	[ -e /etc/millrace/$1 ] || [ -L /etc/millrace/$1 ] || install -g millrace -m 640 /usr/share/millrace/$1 /etc/millrace/$1
}

# A package of an older commit has no services beside the node.
packaged_services() {
	for name in $services; do
		if [ -f /usr/share/millrace/$name.properties ]; then echo $name; fi
	done
}

# Creates what is missing.
prepare() {
	getent group millrace >/dev/null || groupadd --system millrace
	getent passwd millrace >/dev/null ||
		useradd --system --gid millrace --home-dir $data --no-create-home --shell /usr/sbin/nologin --comment Millrace millrace
	[ -e $data ] || [ -L $data ] || install -d -o millrace -g millrace -m 750 $data
	[ -e /etc/millrace ] || install -d -m 755 /etc/millrace
	for name in $(packaged_services); do copy_settings $name.properties; done
	reload_units
}

installed() {
	prepare
	# A disk that was mounted there belongs to root.
	if [ "$(stat -L -c %u $data 2>/dev/null)" = 0 ]; then chown millrace:millrace $data/ || true; fi
	copy_settings server.properties
	cat <<TEXT
Millrace is installed and not started. Check $settings, then, for a new cluster of one node:
  sudo -u millrace millrace storage format --config $settings --cluster-id \$(millrace storage random-uuid)
  sudo systemctl enable --now millrace
TEXT
	for name in $(packaged_services); do
		echo "Optional, with /etc/millrace/$name.properties: sudo systemctl enable --now millrace-$name"
	done
	if [ -f /etc/systemd/system/millrace.service ]; then
		echo "/etc/systemd/system/millrace.service hides the unit of this package, and may run another binary. Delete it to use the package."
	fi
}

upgraded() {
	prepare
	cat <<TEXT
A running node keeps its old version until it restarts. When all nodes have this package, restart them one by one:
  millrace cluster roll -- ssh {host} sudo systemctl restart millrace
For a cluster of one node:
  sudo systemctl restart millrace
For the other services that run:
  sudo systemctl try-restart 'millrace-*'
TEXT
}

removing() {
	# The node is last, so that the worker can commit its offsets.
	for unit in $(packaged_services | sed 's/^/millrace-/') millrace; do
		if systemd_runs; then systemctl stop $unit.service || true; fi
		if command -v systemctl >/dev/null; then systemctl --no-reload --quiet disable $unit.service || true; fi
	done
}

# The user stays, because it owns the data.
removed() {
	reload_units
	echo "Millrace is stopped and disabled. Its data in $data and its user are kept."
}

purged() {
	rm -f $settings /etc/millrace/environment /etc/millrace/backup.environment
	for name in $services; do rm -f /etc/millrace/$name.properties; done
	if [ -d /etc/millrace ]; then rmdir /etc/millrace 2>/dev/null || true; fi
}
