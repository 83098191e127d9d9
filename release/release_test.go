package main

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// otherMachine changes all that might reach the files of a release.
const otherMachine = `umask 077; mkdir -p 'tmp [1]' git; echo '* text eol=crlf' >git/attributes; printf '[core]\nautocrlf=true\n' >git/config
export TZ=Pacific/Kiritimati LC_ALL=tr_TR.UTF-8 TMPDIR="$PWD/tmp [1]" SOURCE_DATE_EPOCH=1 GIT_CONFIG_GLOBAL="$PWD/git/config"
export GOENV="$(go env GOENV)" XDG_CONFIG_HOME="$PWD" GOFLAGS=-tags=other GOAMD64=v3 GOARM64=v9.0 CGO_ENABLED=1 GOMAXPROCS=7`

// wantSameElsewhere builds a release again, from a shallow clone with another tag and a stray file.
func wantSameElsewhere(t *testing.T, dist, source string, args ...string) {
	clone := t.TempDir()
	gitIn(t, clone, "clone", "--depth=1", "file://"+source, ".")
	gitIn(t, clone, "tag", "v1.99.0")
	if err := writeFiles(clone, []entry{{name: "cmd/millrace/stray.go", data: []byte("not Go")}}); err != nil {
		t.Fatal(err)
	}
	again := buildElsewhere(t, otherMachine, append(args, "--source", clone)...)
	if first, second := fileIn(t, dist, sumsFile), fileIn(t, again, sumsFile); !bytes.Equal(first, second) {
		t.Errorf("two builds differ:\n%s\n%s", first, second)
	}
}

func TestARelease(t *testing.T) {
	t.Parallel()
	source := standInClone(t)
	dist := buildRelease(t, "--source", source, "--version", "1.4.0", standInProducts)
	if changes := gitIn(t, source, "status", "--porcelain") + gitIn(t, source, "tag"); changes != "" {
		t.Errorf("the clone has changed: %s", changes)
	}
	t.Run("reproducible", func(t *testing.T) { wantSameElsewhere(t, dist, source, "--version", "v1.4.0", standInProducts) })
	for name, check := range map[string]func(*testing.T, string){
		"sums": checkSums, "tarballs": checkTarballs, "deb": checkDeb, "rpm": checkRPM, "image": checkImage, "sbom": checkSBOM,
	} {
		t.Run(name, func(t *testing.T) { check(t, dist) })
	}
}

func checkSums(t *testing.T, dist string) {
	var want string
	for _, name := range strings.Fields(`millrace-1.4.0.aarch64.rpm millrace-1.4.0.cdx.json millrace-1.4.0.oci.tar millrace-1.4.0.x86_64.rpm
		millrace_1.4.0_amd64.deb millrace_1.4.0_arm64.deb millrace_1.4.0_linux_amd64.tar.gz millrace_1.4.0_linux_arm64.tar.gz`) {
		want += fmt.Sprintf("%x  %s\n", sha256.Sum256(fileIn(t, dist, name)), name)
	}
	if got := string(fileIn(t, dist, sumsFile)); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if files := must(os.ReadDir(dist)); len(files) != 9 {
		t.Errorf("the directory has %v", files)
	}
}

// wantProgram checks that a file is the static program of version 1.4.0 for an architecture.
func wantProgram(t *testing.T, file unpacked, arch string) {
	t.Helper()
	info := must(buildinfo.Read(strings.NewReader(file.data)))
	wantText(t, file.Name, info.String(), "millrace\tv1.4.0\t", "GOARCH="+arch, "GOOS=linux", "CGO_ENABLED=0", "vcs.modified=false")
	if file.Mode != 0o755 || file.Uid != 0 || file.ModTime.UTC().Format(time.RFC3339) != commitTime {
		t.Errorf("%s has mode %o, owner %d and time %v", file.Name, file.Mode, file.Uid, file.ModTime)
	}
}

func checkTarballs(t *testing.T, dist string) {
	want := strings.Fields(`bin/millrace share/bash-completion/completions/millrace share/doc/millrace/CHANGELOG.md share/doc/millrace/LICENSE
		share/doc/millrace/NOTICE share/doc/millrace/THIRD-PARTY-LICENSES share/fish/vendor_completions.d/millrace.fish share/man/man1/millrace.1.gz
		share/millrace/backup.properties share/millrace/connect.properties share/millrace/console.properties
		share/millrace/millrace-backup.service share/millrace/millrace-connect.service
		share/millrace/millrace-console.service share/millrace/millrace-hide.path share/millrace/millrace-hide.service
		share/millrace/millrace-registry.service share/millrace/millrace-rest-proxy.service
		share/millrace/millrace.service share/millrace/registry.properties share/millrace/rest-proxy.properties
		share/millrace/server.properties share/zsh/site-functions/_millrace`)
	for i := range want {
		want[i] = "millrace-1.4.0/" + want[i]
	}
	for _, arch := range []string{"amd64", "arm64"} {
		files := unpack(fileIn(t, dist, "millrace_1.4.0_linux_"+arch+".tar.gz"))
		if got := slices.Sorted(maps.Keys(files)); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
		wantProgram(t, files[want[0]], arch)
		wantText(t, "the completions", files[want[1]].data, "for bash")
		wantText(t, "the notice", files[want[4]].data, "Apache Kafka", "uap-core", "trademarks")
		wantText(t, "the licenses", files[want[5]].data, "github.com/AlekSi/pointer v", "MIT License")
	}
}

// unpackDeb returns the control files and the installed files. A .deb is an ar file: 8 bytes, then members with headers of 60 bytes.
func unpackDeb(deb []byte) (control, data map[string]unpacked) {
	members := make(map[string][]byte)
	for rest := deb[8:]; len(rest) > 0; {
		size := must(strconv.Atoi(strings.TrimSpace(string(rest[48:58]))))
		members[strings.TrimSpace(string(rest[:16]))] = rest[60 : 60+size]
		rest = rest[60+size+size%2:]
	}
	return unpack(members["control.tar.gz"]), unpack(members["data.tar.gz"])
}

func checkDeb(t *testing.T, dist string) {
	control, files := unpackDeb(fileIn(t, dist, "millrace_1.4.0_arm64.deb"))
	wantText(t, "control", control["control"].data, "Package: millrace\n", "Version: 1.4.0\n", "Architecture: arm64\n")
	wantProgram(t, files["usr/bin/millrace"], "arm64")
	wantText(t, "the unit", files["usr/lib/systemd/system/millrace.service"].data, "\nExecStart=/usr/bin/millrace server ")
	wantText(t, "the watch", files["usr/lib/systemd/system/millrace-hide.path"].data, "\nPathChanged=/etc/millrace/server.properties\n")
	for _, name := range services {
		unit := files["usr/lib/systemd/system/millrace-"+name+".service"].data
		wantText(t, "the unit of "+name, unit, "\nExecStart=/usr/bin/millrace "+name, " /etc/millrace/"+name+".properties\n")
		wantText(t, "the unit of "+name, unit, " millrace-hide.path\n")
		settings := files["usr/share/millrace/"+name+".properties"].data
		if name == "backup" { // its only port is that of its metrics
			wantText(t, "the unit and settings of backup", unit+settings, " --metrics=127.0.0.1:", "\nbackup.url=/var/lib/")
			continue
		}
		wantText(t, "the settings of "+name, settings, "\nlisteners=http://127.0.0.1:")
	}
	wantText(t, "the install script", control["postinst"].data, `services="`+strings.Join(services, " ")+`"`)
	wantText(t, "the completions", files["usr/share/zsh/vendor-completions/_millrace"].data, "for zsh")
	if got := control["conffiles"].data; got != "/etc/needrestart/conf.d/millrace.conf\n" {
		t.Errorf("the conffiles are %q", got)
	}
	for name := range files {
		if strings.HasPrefix(name, "var/") || strings.HasPrefix(name, "etc/millrace") {
			t.Errorf("the package owns %s, so dpkg may replace or delete it", name)
		}
	}
}

// checkRPM looks at the header, which is not compressed. TestTheRealProgram installs the package.
func checkRPM(t *testing.T, dist string) {
	rpm := string(fileIn(t, dist, "millrace-1.4.0.aarch64.rpm"))
	for _, text := range []string{"aarch64", "localhost", "/usr/lib/systemd/system/", rpmFormat.postInstall + "\n"} {
		if !strings.Contains(rpm, text+"\x00") {
			t.Errorf("the header lacks %q", text)
		}
	}
}

// openImage returns the index in the OCI archive of version 1.4.0.
func openImage(t *testing.T, dist string) v1.ImageIndex {
	return openImages(t, dist, "millrace-1.4.0.oci.tar", "1.4.0")[0]
}

// openImages returns the indexes of an OCI archive, which must have these tags.
func openImages(t *testing.T, dist, archive string, tags ...string) (indexes []v1.ImageIndex) {
	var entries []entry
	for name, file := range unpack(fileIn(t, dist, archive)) {
		if !file.FileInfo().IsDir() {
			entries = append(entries, entry{name: name, data: []byte(file.data)})
		}
	}
	dir := t.TempDir()
	if err := writeFiles(dir, entries); err != nil {
		t.Fatal(err)
	}
	outer := must(layout.ImageIndexFromPath(dir))
	var listed []string
	for _, m := range must(outer.IndexManifest()).Manifests {
		listed = append(listed, m.Annotations["org.opencontainers.image.ref.name"])
		indexes = append(indexes, must(outer.ImageIndex(m.Digest)))
	}
	if !slices.Equal(listed, tags) {
		t.Fatalf("the archive lists %v", listed)
	}
	return indexes
}

func checkImage(t *testing.T, dist string) {
	index := openImage(t, dist)
	if err := validate.Index(index); err != nil {
		t.Error(err)
	}
	var platforms []string
	for _, m := range must(index.IndexManifest()).Manifests {
		platforms = append(platforms, m.Platform.String())
		image := must(index.Image(m.Digest))
		if c := must(image.ConfigFile()); c.Config.User != "10001:10001" || c.Architecture != m.Platform.Architecture {
			t.Errorf("the configuration is %+v", c)
		}
		files := unpack(must(io.ReadAll(must(must(image.Layers())[0].Compressed()))))
		wantProgram(t, files["millrace"], m.Platform.Architecture)
		if data, tmp := files["data/"], files["tmp/"]; data.Uid != imageUser || tmp.Mode != 0o1777 {
			t.Errorf("/data belongs to %d, and /tmp has mode %o", data.Uid, tmp.Mode)
		}
		authorities := files["etc/ssl/certs/ca-certificates.crt"].data
		if n := strings.Count(authorities, "BEGIN"); n < 50 || !x509.NewCertPool().AppendCertsFromPEM([]byte(authorities)) {
			t.Errorf("the %d authorities are too few, or cannot be read", n)
		}
	}
	if !slices.Equal(platforms, []string{"linux/amd64", "linux/arm64"}) {
		t.Errorf("the platforms are %v", platforms)
	}
}

func checkSBOM(t *testing.T, dist string) {
	var doc bom
	if err := json.Unmarshal(fileIn(t, dist, "millrace-1.4.0.cdx.json"), &doc); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, c := range doc.Components {
		names = append(names, c.Name)
	}
	if !slices.Equal(names, []string{"millrace-linux-amd64", "millrace-linux-arm64", "github.com/AlekSi/pointer", "stdlib"}) {
		t.Fatalf("the components are %v", names)
	}
	program := unpack(fileIn(t, dist, "millrace_1.4.0_linux_arm64.tar.gz"))["millrace-1.4.0/bin/millrace"]
	if got, want := doc.Components[1].Hashes[0]["content"], fmt.Sprintf("%x", sha256.Sum256([]byte(program.data))); got != want {
		t.Errorf("the binary's hash is %s, not %s", want, got)
	}
	wantText(t, "the dependencies", fmt.Sprint(doc.Dependencies), "{millrace-linux-arm64 [pkg:golang/stdlib@1.",
		"{pkg:golang/github.com/millrace-io/millrace@v1.4.0 [millrace-linux-amd64 millrace-linux-arm64]}")
}

func TestAnEarlierCommitIsBuiltWithoutWhatItLacks(t *testing.T) {
	t.Parallel()
	dist := buildRelease(t, "--source", standInClone(t), "--commit", "HEAD~", "--version", "1.3.0-rc.1", "--arch", runtime.GOARCH, "--only", "deb")
	control, files := unpackDeb(fileIn(t, dist, "millrace_1.3.0-rc.1_"+runtime.GOARCH+".deb"))
	wantText(t, "control", control["control"].data, "Version: 1.3.0~rc.1\n") // sorts before 1.3.0
	wantText(t, "the completions", files["usr/share/bash-completion/completions/millrace"].data, "for bash")
	if _, has := files["usr/share/man/"]; has {
		t.Error("the package has manual pages")
	}
	if sums := fileIn(t, dist, sumsFile); bytes.Count(sums, []byte("\n")) != 1 {
		t.Errorf("more than one file was built:\n%s", sums)
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	source := standInClone(t)
	gitIn(t, source, "tag", "v1.3.0", "HEAD~")
	if err := writeFiles(source, []entry{{name: "LICENSE", data: []byte("changed")}}); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"":                                       "LICENSE has changes that are not committed",
		"--version=":                             `--version is ""`,
		"--version=1.4":                          `--version is "1.4"`,
		"--version=2.0.0":                        "below 2",
		"--version=1.4.0+local":                  "--version is",
		"--version=1.3.0":                        "--commit v1.3.0 builds that release",
		"--arch=x86_64":                          "it takes amd64, arm64",
		"--only=apk":                             `--only has "apk"`,
		"--docker --only=deb":                    "--docker needs the image",
		"--only=kafka-image":                     "needs --debs",
		"--debs=. --only=deb":                    "--only leaves out",
		"--debs=. --commit=HEAD":                 "--debs lacks a file of release/debian.sha256",
		"--commit=none-such":                     `has no commit "none-such"`,
		"--source=" + source + "/absent":         "is not a clone",
		"--push=millrace":                        "it is REGISTRY/NAME",
		"--push=team/millrace":                   "it is REGISTRY/NAME",
		"--push=127.0.0.1:1/millrace:1":          "without a tag",
		"--push=127.0.0.1:1/millrace --only=deb": "--push needs the image",
		"deb":                                    `"deb" is not a flag`,
	} {
		out := filepath.Join(t.TempDir(), "dist")
		err := run(t.Context(), append([]string{"--source", source, "--version=1.4.0", "--out", out}, strings.Fields(args)...), io.Discard)
		wantText(t, "the error for "+args, fmt.Sprint(err), want)
		if _, err := os.Stat(out); err == nil {
			t.Errorf("%s has created the directory", args)
		}
	}
}

func TestAFailedRunLeavesNeitherSumsNorAPartOfAFile(t *testing.T) {
	t.Parallel()
	o := options{source: standInClone(t), version: "1.4.0", out: t.TempDir()}
	if err := writeFiles(o.out, []entry{{name: sumsFile, data: []byte("of an earlier run")}}); err != nil {
		t.Fatal(err)
	}
	full := errors.New("the disk is full")
	err := must(newRelease(t.Context(), o, t.TempDir(), io.Discard)).write("a.deb", func(w io.Writer) error {
		io.WriteString(w, "a part")
		return full
	})
	if left := must(os.ReadDir(o.out)); !errors.Is(err, full) || len(left) > 0 {
		t.Errorf("the error is %v, and the directory has %v", err, left)
	}
}

func TestAnArchiveRefusesNamesThatUnpackWrongly(t *testing.T) {
	for _, entries := range [][]entry{{{name: "a"}, {name: "a"}}, {{name: "../a"}}, {{name: "/a"}}} {
		if err := writeTar(io.Discard, time.Time{}, withDirectories(entries)); err == nil {
			t.Errorf("%v is accepted", entries)
		}
	}
}
