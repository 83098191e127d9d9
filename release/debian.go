package main

import (
	"archive/tar"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/blakesmith/ar"
	"github.com/ulikunitz/xz"
)

// debianPins has the files of Debian that the second image is made of, and their sources, in the format of sha256sum.
//
//go:embed debian.sha256
var debianPins string

// A program is one that the second image takes from Debian. Both are static, so they contain glibc.
type program struct {
	name, license string
	deb, file     string // the package, and the program in it
	licenseFile   string // in the original source
}

var (
	programs = []program{
		{name: "bash", license: "GPL-3.0-or-later", deb: "bash-static", file: "bin/bash-static", licenseFile: "COPYING"},
		{name: "busybox", license: "GPL-2.0-only", deb: "busybox-static", file: "bin/busybox", licenseFile: "LICENSE"},
	}
	glibc = program{name: "glibc", license: "LGPL-2.1-or-later", licenseFile: "COPYING.LIB"}

	fromDebian = append(slices.Clone(programs), glibc)
)

// debianFiles are the pinned files of --debs.
type debianFiles []entry

// readDebian reads the sources, and the packages for the architectures of the release.
func readDebian(o options) (files debianFiles, err error) {
	for line := range strings.Lines(o.pins) {
		sum, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		ofArch := func(arch string) bool { return strings.HasSuffix(name, "_"+arch+".deb") }
		if path.Ext(name) == ".deb" && !slices.ContainsFunc(o.architectures, ofArch) {
			continue
		}
		data, err := os.ReadFile(filepath.Join(o.debs, name))
		if err != nil {
			return nil, fmt.Errorf("--debs lacks a file of release/debian.sha256: %w", err)
		}
		if got := fmt.Sprintf("%x", sha256.Sum256(data)); got != sum {
			return nil, fmt.Errorf("%s has the SHA-256 %s, but release/debian.sha256 has %s", name, got, sum)
		}
		files = append(files, entry{name: name, data: data})
	}
	return files, nil
}

// find returns the file whose name matches a pattern, or an empty one.
func (d debianFiles) find(pattern string) entry {
	for _, e := range d {
		if matches, _ := path.Match(pattern, e.name); matches {
			return e
		}
	}
	return entry{name: pattern}
}

// version returns that of a program's source package, without the epoch.
func (d debianFiles) version(p program) string {
	return strings.TrimSuffix(strings.TrimPrefix(d.find(p.name+"_*.dsc").name, p.name+"_"), ".dsc")
}

func (d debianFiles) sources() []entry {
	return slices.DeleteFunc(slices.Clone(d), func(e entry) bool { return path.Ext(e.name) == ".deb" })
}

// installed returns the programs with their copyright notices, and the licenses of the programs and of glibc.
func (d debianFiles) installed(arch string) (entries []entry, err error) {
	take := func(name string, mode os.FileMode, from entry, pattern string) {
		if err == nil {
			var data []byte
			data, err = extract(from, pattern)
			entries = append(entries, entry{name: name, mode: mode, data: data})
		}
	}
	for _, p := range programs {
		deb := d.find(p.deb + "_*_" + arch + ".deb")
		take("usr/bin/"+p.name, 0o755, deb, p.file)
		take("usr/share/doc/"+p.name+"/copyright", 0, deb, "usr/share/doc/"+p.deb+"/copyright")
	}
	for _, p := range fromDebian {
		take("usr/share/doc/"+p.name+"/"+p.licenseFile, 0, d.find(p.name+"_*.orig.tar.*"), "*/"+p.licenseFile)
	}
	return entries, err
}

// extract returns the first file of a package or a compressed tar file whose name matches a pattern.
func extract(archive entry, pattern string) ([]byte, error) {
	r, err := decompress(archive.name, bytes.NewReader(archive.data))
	for files := tar.NewReader(r); err == nil; {
		var h *tar.Header
		if h, err = files.Next(); err == nil {
			if matches, _ := path.Match(pattern, path.Clean(h.Name)); matches {
				return io.ReadAll(files)
			}
		}
	}
	return nil, fmt.Errorf("read %s from %s: %w", pattern, archive.name, err)
}

// decompress returns the tar file inside a file.
func decompress(name string, r io.Reader) (io.Reader, error) {
	switch path.Ext(name) {
	case ".gz":
		return gzip.NewReader(r)
	case ".bz2":
		return bzip2.NewReader(r), nil
	case ".xz":
		return xz.NewReader(r)
	case ".deb":
		for members := ar.NewReader(r); ; {
			h, err := members.Next()
			if err != nil {
				return nil, err
			}
			if strings.HasPrefix(h.Name, "data.tar") {
				return decompress(strings.TrimSuffix(h.Name, "/"), members)
			}
		}
	}
	return nil, fmt.Errorf("the compression of %s is unknown", name)
}
