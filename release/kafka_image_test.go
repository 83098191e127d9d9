package main

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/blakesmith/ar"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// standInDebs writes small files in the form of Debian's, and returns their directory and their pins.
func standInDebs(t *testing.T) (dir, pins string) {
	packed := func(entries ...entry) []byte {
		var b bytes.Buffer
		writeTarGz(&b, time.Time{}, entries)
		return b.Bytes()
	}
	var files []entry
	for _, p := range fromDebian {
		source := packed(entry{name: p.name + "-1/" + p.licenseFile, data: []byte("the license of " + p.name)})
		files = append(files, entry{name: p.name + "_1-2.dsc"}, entry{name: p.name + "_1.orig.tar.gz", data: source})
	}
	for _, p := range programs {
		data := packed(entry{name: p.file, data: []byte(p.deb)}, entry{name: "usr/share/doc/" + p.deb + "/copyright"})
		var deb bytes.Buffer
		w := ar.NewWriter(&deb)
		w.WriteGlobalHeader()
		w.WriteHeader(&ar.Header{Name: "data.tar.gz", Size: int64(len(data)), Mode: 0o644})
		w.Write(data)
		files = append(files, entry{name: p.deb + "_1-2_" + runtime.GOARCH + ".deb", data: deb.Bytes()})
	}
	for _, file := range files {
		pins += fmt.Sprintf("%x  %s\n", sha256.Sum256(file.data), file.name)
	}
	dir = t.TempDir()
	if err := writeFiles(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir, pins
}

func TestTheKafkaImage(t *testing.T) {
	repository, source := startRegistry(t), standInClone(t)
	debs, pins := standInDebs(t)
	buildWith := func(args ...string) (string, error) {
		o := must(parse(append(args, "--source", source, "--version=1.4.0", "--only=kafka-image,sbom", "--arch", runtime.GOARCH,
			"--debs", debs, "--out", t.TempDir()), io.Discard))
		o.pins = pins
		return o.out, build(t.Context(), o, io.Discard)
	}
	dist := must(buildWith("--docker", "--push", repository))
	if again := must(buildWith("--docker", "--push", repository)); !bytes.Equal(fileIn(t, dist, sumsFile), fileIn(t, again, sumsFile)) {
		t.Error("two builds differ")
	}
	tags := []string{"1.4.0", "1.4.0-bitnami", "101.4.0"}
	for i, index := range openImages(t, dist, "millrace-kafka-1.4.0.oci.tar", tags...) {
		pushed := must(remote.Head(must(name.NewTag(repository+"-kafka:"+tags[i])), remote.WithAuth(registryLogin)))
		if err := validate.Index(index); err != nil || pushed.Digest != must(index.Digest()) {
			t.Errorf("the registry has %s for %s (%v)", pushed.Digest, tags[i], err)
		}
		image := must(index.Image(must(index.IndexManifest()).Manifests[0].Digest))
		archive := dist + "/millrace-kafka-1.4.0-" + runtime.GOARCH + ".docker.tar"
		loaded := must(tarball.ImageFromPath(archive, new(must(name.NewTag(repository+"-kafka:"+tags[i])))))
		if err := validate.Image(loaded); err != nil || must(loaded.ConfigName()) != must(image.ConfigName()) {
			t.Errorf("Docker's archive has another image for %s (%v)", tags[i], err)
		}
		c := must(image.ConfigFile()).Config
		if c.User != fmt.Sprintf("%d:0", 1000+i%2) || c.Entrypoint != nil || c.Volumes != nil || c.Cmd[0] != "/etc/kafka/docker/run" {
			t.Errorf("the configuration is %+v", c)
		}
		wantText(t, "the licenses", c.Labels["org.opencontainers.image.licenses"], "Apache-2.0 AND GPL-3.0", "GPL-2.0", "LGPL")
		layers := must(image.Layers())
		checkKafkaFiles(t, unpack(must(io.ReadAll(must(layers[0].Compressed())))))
		wantProgram(t, unpack(must(io.ReadAll(must(layers[1].Compressed()))))["usr/bin/millrace"], runtime.GOARCH)
	}
	if sources := unpack(fileIn(t, dist, "millrace-kafka-1.4.0-sources.tar")); len(sources) != 6 {
		t.Errorf("the sources are %v", sources)
	}
	wantText(t, "the SBOM", string(fileIn(t, dist, "millrace-1.4.0.cdx.json")), "pkg:deb/debian/busybox@1-2", "LGPL-2.1-or-later")

	_, err := buildWith("--commit=HEAD~")
	wantText(t, "the error for an old commit", fmt.Sprint(err), "has no command `container`")
	writeFiles(debs, []entry{{name: "bash_1-2.dsc", data: []byte("changed")}})
	_, err = buildWith()
	wantText(t, "the error for another file", fmt.Sprint(err), "bash_1-2.dsc has the SHA-256")
}

func checkKafkaFiles(t *testing.T, files map[string]unpacked) {
	for name, want := range map[string]string{
		"usr/bin/bash": "bash-static", "usr/bin/sh": "bash", "usr/bin/kafka-topics": "millrace", "usr/bin/connect-distributed": "millrace",
		"opt/kafka/bin/kafka-topics.sh": "/usr/bin/millrace", "opt/bitnami/kafka/bin/kafka-topics.sh": "/usr/bin/millrace",
		"usr/share/doc/glibc/COPYING.LIB": "the license of glibc", "usr/share/doc/SOURCES": "busybox 1-2: GPL-2.0-only",
		"etc/confluent/docker/launch": "exec millrace container launch", "usr/bin/cub": "kafka-ready",
		"opt/bitnami/scripts/kafka/entrypoint.sh": `exec "$@"`, "entrypoint.sh": "kafka/entrypoint.sh", "run.sh": "docker/run",
		"__cacert_entrypoint.sh": "kafka/entrypoint.sh", "opt/bitnami/scripts/kafka/setup.sh": "docker/configure", "usr/bin/dub": "cub",
		"opt/kafka/config/server.properties": "process.roles", "opt/kafka/config/producer.properties": "bootstrap.servers",
	} {
		wantText(t, name, files[name].data+files[name].Linkname, want)
	}
	for _, name := range []string{"var/lib/kafka/data/", "var/log/kafka/", "opt/kafka/", "etc/kafka/", "etc/confluent/docker/configure"} {
		if f := files[name]; f.Uid != 1000 || f.Gid != 0 || f.Mode != 0o775 {
			t.Errorf("%s belongs to %d:%d and has the mode %o", name, f.Uid, f.Gid, f.Mode)
		}
	}
}

func TestScriptsOfTheKafkaImage(t *testing.T) {
	t.Parallel()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	open, bin := strings.Replace(l.Addr().String(), ":", " ", 1), t.TempDir()
	writeFiles(bin, []entry{
		{name: "busybox", mode: 0o755, data: []byte("#!/bin/sh\necho busybox \"$@\"")},
		{name: "kafka-broker-api-versions", mode: 0o755, data: []byte("#!/bin/sh\n[ $2 = k:1 ] && printf 'k:1 (id: %d rack: null) -> (\\n' 1 2")},
		{name: "wget", mode: 0o755, data: []byte("#!/bin/sh\n[ $4 = http://r:1/config ]")},
		{name: "client.properties", data: []byte("bootstrap.servers=k:1\n")},
	})
	for line, want := range map[string]string{
		"nc -z " + open: "<nil>", "nc " + open + " -vz -w 5": "succeeded", "nc -zvw1 127.0.0.1 0": "failed\nexit status 1",
		"nc -l -p 1": "busybox nc -l -p 1", "nc -z host": "usage",
		"cub kafka-ready -b k:1 2 30": "<nil>", "cub kafka-ready 2 30 --bootstrap_broker_list=k:1": "<nil>",
		"cub kafka-ready 1 30 -c " + bin + "/client.properties": "<nil>", "cub kafka-ready 3 1 -b k:1": "of 3 brokers after 1 s\nexit status 1",
		"cub kafka-ready 1 1 -z zk:2181": "-z is not supported", "cub zk-ready": "is not supported", "cub kafka-ready 1 1 -b": "needs a value",
		"cub sr-ready r 1 30": "<nil>", "cub sr-ready r 2 0": "r:2/config does not answer", "cub sr-ready r 1 1 --secure": "without options",
		"cub wait " + open + " 30s": "<nil>", "cub wait 127.0.0.1 0 0": "exit status 1", "cub ensure PATH": "<nil>", "cub ensure NO_X": "not set",
		"zookeeper-server-start absent": "busybox nc -ll -p 2181 -e true",
	} {
		cmd := exec.CommandContext(t.Context(), "bash", strings.Fields(kafkaImage+"/"+line)...)
		cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		wantText(t, line, fmt.Sprintf("%s%v", out, err), want)
	}
}
