package main

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"io"
	"io/fs"
	"runtime"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// kafkaImage is the product that takes the place of Kafka's images. It needs --debs.
const kafkaImage = "kafka-image"

//go:embed kafka-image
var kafkaScripts embed.FS

const (
	kafkaUser   = 1000 // as in Apache's and Confluent's images
	bitnamiUser = 1001

	scriptsDir = "etc/confluent/docker"
	bitnamiDir = "opt/bitnami/scripts/kafka"
	kafkaHome  = "home/appuser"
)

// applets are the commands of BusyBox that get a link. `busybox NAME` runs the others.
var applets = strings.Fields(`[ awk base64 basename cat chgrp chmod chown cmp cp cut date dd df diff dirname du echo egrep env expr false
	fgrep find free grep gunzip gzip head hexdump hostname id ifconfig ip kill killall less ln ls md5sum mkdir mkfifo mktemp more mv netstat
	nproc nslookup od paste pidof ping printf ps pwd readlink realpath rev rm rmdir sed seq sha1sum sha256sum shuf sleep sort ssl_client
	stat sync tac tail tar tee telnet test time timeout top touch tr true tty uname uniq unzip vi watch wc wget which whoami xargs yes zcat`)

// writableDirs belong to user 1000 and to group 0, so that both tags can write them. A new volume takes its owner from its directory.
var writableDirs = []string{
	kafkaHome, scriptsDir, "etc/kafka", "etc/kafka/secrets", "mnt/shared/config", "var/lib/kafka", "var/lib/kafka/data",
	"bitnami", "bitnami/kafka", "bitnami/kafka/data", "tmp/kafka-logs", "tmp/kraft-combined-logs", "opt/kafka/config", "opt/bitnami/kafka/config",
	"opt/kafka", "opt/bitnami/kafka", "var/log/kafka", // KAFKA_LOG_DIRS may lie in these, which Kafka's images can write
}

// writeKafkaImage writes the image for two users, and the sources that must be offered with it.
func writeKafkaImage(ctx context.Context, r *release) error {
	tools, err := r.kafkaTools(ctx)
	if err != nil {
		return err
	}
	layers := make(map[string][]v1.Layer) // by architecture
	err = r.forEachBinary(ctx, func(b *binary) error {
		installed, errDebian := r.debian.installed(b.arch)
		shell, errShell := r.layer(slices.Concat(installed, kafkaFiles(tools), r.sourcesNotice()))
		program, errProgram := r.programLayer(ctx, b, []entry{{name: "usr/bin/millrace", mode: 0o755, data: b.data}})
		layers[b.arch] = []v1.Layer{shell, program}
		return cmp.Or(errDebian, errShell, errProgram)
	})
	if err != nil {
		return err
	}
	var tags []taggedImage
	for _, tag := range []struct {
		suffix string
		user   int
	}{{"", kafkaUser}, {"-bitnami", bitnamiUser}} {
		index, err := r.imageIndex(ctx, r.kafkaImageConfig(tag.user), func(b *binary) ([]v1.Layer, error) { return layers[b.arch], nil })
		if err != nil {
			return err
		}
		tags = append(tags, taggedImage{"-kafka", r.version + tag.suffix, index})
	}
	// Modules of Testcontainers take the tag for a version of Confluent's, and some read only numbers. So 0.6.0 is also 100.6.0.
	tags = append(tags, taggedImage{"-kafka", "10" + r.version, tags[0].index})
	if err := r.writeImages(tags...); err != nil {
		return err
	}
	return r.write(r.sourcesName(), func(w io.Writer) error { return writeTar(w, r.time, r.debian.sources()) })
}

func (r *release) sourcesName() string { return "millrace-kafka-" + r.version + "-sources.tar" }

func (r *release) sourcesNotice() []entry {
	text := "This image contains the programs below, unchanged from Debian. Their sources are in " + r.sourcesName() +
		",\nwhich the publisher of the image provides.\n\n"
	for _, p := range fromDebian {
		text += fmt.Sprintf("%s %s: %s\n", p.name, r.debian.version(p), p.license)
	}
	return []entry{{name: "usr/share/doc/SOURCES", data: []byte(text)}}
}

// kafkaTools asks the program for the names of Kafka's scripts that it answers to.
func (r *release) kafkaTools(ctx context.Context) (tools []string, err error) {
	b, err := r.binary(ctx, platform{runtime.GOOS, runtime.GOARCH})
	if err != nil {
		return nil, err
	}
	list, err := output(ctx, r.work, []string{}, b.path, "__completeNoDesc", "")
	if err != nil {
		return nil, err
	}
	commands := strings.Fields(list)
	if !slices.Contains(commands, "container") {
		return nil, fmt.Errorf("%.12s has no command `container`; build it without --debs", r.revision)
	}
	return slices.DeleteFunc(commands, func(name string) bool {
		return !strings.HasPrefix(name, "kafka-") && !strings.HasPrefix(name, "connect-")
	}), nil
}

// kafkaFiles returns the paths that users of Apache's, Confluent's and Bitnami's images rely on.
func kafkaFiles(tools []string) []entry {
	files := []entry{
		{name: "tmp", mode: fs.ModeDir | fs.ModeSticky | 0o777},
		{name: "usr/sbin", mode: fs.ModeDir | 0o755}, // Testcontainers copies a script there
		{name: "etc/group", data: []byte("root:x:0:\n")},
		{name: "etc/passwd", data: fmt.Appendf(nil, "root:x:0:0::/:/bin/bash\nappuser:x:%d:0::/%s:/bin/bash\nkafka:x:%d:0::/%[2]s:/bin/bash\n",
			kafkaUser, kafkaHome, bitnamiUser)},
	}
	link := func(name, target string) {
		files = append(files, entry{name: name, mode: fs.ModeSymlink | 0o777, data: []byte(target)})
	}
	script := func(name string) []byte {
		data, _ := kafkaScripts.ReadFile(kafkaImage + "/" + name) // a test runs each of them
		return data
	}
	for _, dir := range writableDirs {
		files = append(files, entry{name: dir, mode: fs.ModeDir | 0o775, owner: kafkaUser, rootGroup: true})
	}
	for _, name := range []string{"run", "configure", "ensure", "launch", "bash-config"} {
		files = append(files, entry{name: scriptsDir + "/" + name, mode: 0o775, data: script(name), owner: kafkaUser, rootGroup: true})
	}
	for _, name := range []string{"cub", "nc", "zookeeper-server-start"} {
		files = append(files, entry{name: "usr/bin/" + name, mode: 0o755, data: script(name)})
	}
	files = append(files, entry{name: bitnamiDir + "/entrypoint.sh", mode: 0o755, data: script("entrypoint.sh")})
	files = append(files, entry{name: bitnamiDir + "/setup.sh", mode: 0o755, data: script("setup.sh")})
	client := []byte("bootstrap.servers=localhost:9092\n")
	for _, e := range []entry{
		{name: "server", data: script("server.properties")}, {name: "producer", data: client}, {name: "consumer", data: client},
	} {
		name := "opt/kafka/config/" + e.name + ".properties"
		files = append(files, entry{name: name, mode: 0o664, data: e.data, owner: kafkaUser, rootGroup: true})
	}
	link("__cacert_entrypoint.sh", "/"+bitnamiDir+"/entrypoint.sh")
	link("entrypoint.sh", "/"+bitnamiDir+"/entrypoint.sh")
	link("run.sh", "/"+scriptsDir+"/run")
	for _, name := range []string{"run", "configure", "bash-config"} {
		link("etc/kafka/docker/"+name, "/"+scriptsDir+"/"+name)
	}
	link("etc/kafka/docker/configureDefaults", "/"+scriptsDir+"/ensure")
	link("etc/kafka/docker/launch", "/"+scriptsDir+"/run") // Apache's launch writes the properties itself
	link(bitnamiDir+"/run.sh", "/"+scriptsDir+"/run")
	link("bin", "usr/bin")
	link("usr/bin/ub", "cub")
	link("usr/bin/dub", "cub")
	link("usr/bin/sh", "bash") // BusyBox's shell would prefer its own nc to the script
	for _, name := range applets {
		link("usr/bin/"+name, "busybox")
	}
	for _, name := range tools {
		link("usr/bin/"+name, "millrace")
		link("opt/kafka/bin/"+name+".sh", "/usr/bin/millrace")
		link("opt/bitnami/kafka/bin/"+name+".sh", "/usr/bin/millrace")
	}
	return files
}

// kafkaImageConfig has no entry point, volume or health check: Kafka's images are used without them.
func (r *release) kafkaImageConfig(user int) v1.Config {
	labels := r.imageLabels()
	for _, p := range fromDebian {
		labels["org.opencontainers.image.licenses"] += " AND " + p.license
	}
	return v1.Config{
		User: fmt.Sprintf("%d:0", user),
		Cmd:  []string{"/etc/kafka/docker/run"},
		Env: []string{
			"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/bitnami/kafka/bin", "KAFKA_CONF_FILE=/opt/bitnami/kafka/config/server.properties",
		},
		WorkingDir:   "/" + kafkaHome,
		ExposedPorts: map[string]struct{}{"9092/tcp": {}},
		Labels:       labels,
	}
}
