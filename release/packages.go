package main

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

//go:embed packaging
var packaging embed.FS

// A packageFormat is what differs between a .deb and an .rpm.
type packageFormat struct {
	packager nfpm.Packager
	fileName func(version, arch string) string
	depends  []string
	renamed  map[string]string // the files that this distribution expects in another place
	// The scripts call the functions of packaging/functions.sh, by the arguments that the package manager gives them.
	postInstall, preRemove, postRemove string
}

var debFormat = packageFormat{
	packager: deb.Default,
	fileName: func(version, arch string) string { return fmt.Sprintf("millrace_%s_%s.deb", version, arch) },
	depends:  []string{"passwd"},
	renamed: map[string]string{
		zshCompletion:          "share/zsh/vendor-completions/_millrace",
		documents + "/LICENSE": documents + "/copyright",
	},
	postInstall: `if [ "$1" != configure ]; then :; elif [ -z "${2:-}" ]; then installed; else upgraded; fi`,
	preRemove:   `if [ "$1" = remove ]; then removing; fi`,
	postRemove:  `case $1 in remove) removed ;; purge) purged ;; esac`,
}

// rpm gives a script the number of versions that are installed after the step.
var rpmFormat = packageFormat{
	packager: rpm.DefaultRPM,
	fileName: func(version, arch string) string {
		return fmt.Sprintf("millrace-%s.%s.rpm", version, map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[arch])
	},
	depends:     []string{"/bin/sh", "/usr/sbin/useradd"},
	postInstall: `if [ "$1" = 1 ]; then installed; else upgraded; fi`,
	preRemove:   `if [ "$1" = 0 ]; then removing; fi`,
	postRemove:  `if [ "$1" = 0 ]; then removed; fi`,
}

func (f packageFormat) write(ctx context.Context, r *release) error {
	return r.forEachBinary(ctx, func(b *binary) error {
		contents, err := r.contents(ctx, b)
		if err != nil {
			return err
		}
		entries, err := f.files(contents)
		if err != nil {
			return err
		}
		stage, err := os.MkdirTemp(r.work, "package-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(stage)
		if err := writeFiles(stage, append(f.scripts(), entries...)); err != nil {
			return err
		}
		return r.write(f.fileName(r.version, b.arch), func(w io.Writer) error {
			return f.packager.Package(f.describe(r, b.arch, stage, entries), w)
		})
	})
}

// files returns what the package installs, relative to the root.
//
// /etc/millrace and /var/lib/millrace are not among them; the install script creates them. A package manager replaces a
// settings file that is still as it was shipped, asks about one that is not, and deletes what a removed package owns.
func (f packageFormat) files(contents []entry) ([]entry, error) {
	entries := slices.Clone(contents)
	for i, e := range entries {
		if other, ok := f.renamed[e.name]; ok {
			entries[i].name = other
		}
		if ext := path.Ext(e.name); ext != ".service" && ext != ".path" {
			continue
		}
		const local, packaged = "\nExecStart=/usr/local/bin/millrace ", "\nExecStart=/usr/bin/millrace "
		if !bytes.Contains(e.data, []byte(local)) && !strings.HasPrefix(path.Base(e.name), hidingUnit) {
			return nil, fmt.Errorf("%s has no line that begins with %s", e.name, strings.TrimSpace(local))
		}
		unit := bytes.Replace(e.data, []byte(local), []byte(packaged), 1)
		entries[i] = entry{name: "lib/systemd/system/" + path.Base(e.name), data: unit}
	}
	return append(under("usr", entries), entry{name: "etc/needrestart/conf.d/millrace.conf", data: packagingFile("needrestart.conf")}), nil
}

func (f packageFormat) scripts() []entry {
	script := func(name, call string) entry {
		return entry{name: name, data: fmt.Appendf(packagingFile("functions.sh"), "\n%s\n", call)}
	}
	return []entry{script("postinstall", f.postInstall), script("preremove", f.preRemove), script("postremove", f.postRemove)}
}

// describe returns nfpm's description of a package whose files and scripts are in the directory stage.
func (f packageFormat) describe(r *release, arch, stage string, entries []entry) *nfpm.Info {
	info := &nfpm.Info{
		Name: "millrace", Version: r.version, Arch: arch, MTime: r.time,
		Section: "net", Priority: "optional", Maintainer: "Millrace <" + homepage + ">", Homepage: homepage, License: spdxLicense,
		Description: summary + "\nA partitioned, replicated commit log in one static binary, with its tools,\n" +
			"and optional services: a web console, a schema registry, Kafka Connect, a REST proxy and a backup.",
		DisableGlobbing: true,
	}
	info.Depends, info.Recommends = f.depends, []string{"ca-certificates"}
	info.RPM.BuildHost = "localhost" // the default is the name of this machine
	info.Scripts = nfpm.Scripts{
		PostInstall: filepath.Join(stage, "postinstall"),
		PreRemove:   filepath.Join(stage, "preremove"),
		PostRemove:  filepath.Join(stage, "postremove"),
	}
	for _, e := range entries {
		c := &files.Content{Source: filepath.Join(stage, e.name), Destination: "/" + e.name}
		c.FileInfo = &files.ContentFileInfo{Mode: e.permissions(), MTime: r.time}
		if strings.HasPrefix(e.name, "etc/") {
			c.Type = files.TypeConfigNoReplace
		}
		info.Contents = append(info.Contents, c)
	}
	// rpm removes only the directories that a package names.
	for _, dir := range []string{"/usr/" + documents, "/usr/" + examples} {
		info.Contents = append(info.Contents, &files.Content{Destination: dir, Type: files.TypeDir})
	}
	return nfpm.WithDefaults(info)
}

func packagingFile(name string) []byte {
	data, err := packaging.ReadFile("packaging/" + name)
	if err != nil {
		panic(err)
	}
	return data
}

// writeFiles writes regular files below a directory.
func writeFiles(dir string, entries []entry) error {
	for _, e := range entries {
		name := filepath.Join(dir, e.name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(name, e.data, e.permissions()); err != nil {
			return err
		}
	}
	return nil
}
