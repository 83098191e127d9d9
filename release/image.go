package main

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// imageUser is the id of the user and the group, as in deploy/kubernetes.
const imageUser = 10001

// A taggedImage is an index, with an image for each architecture.
type taggedImage struct {
	suffix string // of its name, after "millrace" or the name that --push gives
	tag    string
	index  v1.ImageIndex
}

// writeImage writes the image that has only the program.
func writeImage(ctx context.Context, r *release) error {
	index, err := r.imageIndex(ctx, r.imageConfig(), func(b *binary) ([]v1.Layer, error) {
		layer, err := r.programLayer(ctx, b, imageFiles(b))
		return []v1.Layer{layer}, err
	})
	if err != nil {
		return err
	}
	return r.writeImages(taggedImage{"", r.version, index})
}

// writeImages writes the tags of one name as an OCI image layout in a tar file.
func (r *release) writeImages(images ...taggedImage) error {
	var all v1.ImageIndex = empty.Index
	for _, image := range images {
		// The archive has the tag but no name, because the name depends on the registry.
		tag := v1.Descriptor{Annotations: map[string]string{"org.opencontainers.image.ref.name": image.tag}}
		all = mutate.AppendManifests(all, mutate.IndexAddendum{Add: image.index, Descriptor: tag})
	}
	name := "millrace" + images[0].suffix + "-" + r.version
	dir := filepath.Join(r.work, name)
	if _, err := layout.Write(dir, all); err != nil {
		return err
	}
	entries, err := readFiles(os.DirFS(dir))
	if err != nil {
		return err
	}
	r.images = append(r.images, images...)
	if r.docker {
		if err := r.writeForDocker(name, images); err != nil {
			return err
		}
	}
	return r.write(name+".oci.tar", func(w io.Writer) error { return writeTar(w, r.time, withDirectories(entries)) })
}

func (r *release) imageIndex(ctx context.Context, c v1.Config, layersOf func(*binary) ([]v1.Layer, error)) (v1.ImageIndex, error) {
	index := mutate.Annotations(empty.Index, c.Labels).(v1.ImageIndex)
	err := r.forEachBinary(ctx, func(b *binary) error {
		layers, err := layersOf(b)
		if err != nil {
			return err
		}
		image, err := r.imageOf(b.platform, c, layers)
		if err == nil {
			descriptor := v1.Descriptor{Platform: &v1.Platform{OS: b.os, Architecture: b.arch}}
			index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: descriptor})
		}
		return err
	})
	return index, err
}

func (r *release) imageOf(p platform, c v1.Config, layers []v1.Layer) (v1.Image, error) {
	created := v1.Time{Time: r.time}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.ConfigFile(image, &v1.ConfigFile{
		OS: p.os, Architecture: p.arch, Created: created, Config: c, RootFS: v1.RootFS{Type: "layers"},
	})
	if err != nil {
		return nil, err
	}
	var added []mutate.Addendum
	for _, layer := range layers {
		added = append(added, mutate.Addendum{Layer: layer, History: v1.History{Created: created, CreatedBy: "millrace " + r.version}})
	}
	return mutate.Append(image, added...)
}

// programLayer adds to the files of the program its licenses and the public authorities.
func (r *release) programLayer(ctx context.Context, b *binary, files []entry) (v1.Layer, error) {
	licenses, err := r.licenses(ctx, b)
	if err != nil {
		return nil, err
	}
	authorities := []entry{{name: "etc/ssl/certs/ca-certificates.crt", data: publicAuthorities()}}
	return r.layer(slices.Concat(files, authorities, under("usr", licenses)))
}

func (r *release) layer(files []entry) (v1.Layer, error) {
	var packed bytes.Buffer
	if err := writeTarGz(&packed, r.time, withDirectories(files)); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(packed.Bytes())), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
}

func imageFiles(b *binary) []entry {
	return []entry{
		{name: "millrace", mode: 0o755, data: b.data},
		{name: "usr/bin/millrace", mode: fs.ModeSymlink | 0o777, data: []byte("../../millrace")},
		{name: "data", mode: fs.ModeDir | 0o755, owner: imageUser},
		{name: "tmp", mode: fs.ModeDir | fs.ModeSticky | 0o777},
		{name: "etc/passwd", data: fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\nmillrace:x:%d:%[1]d::/data:/sbin/nologin\n", imageUser)},
		{name: "etc/group", data: fmt.Appendf(nil, "root:x:0:\nmillrace:x:%d:\n", imageUser)},
	}
}

// publicAuthorities returns Mozilla's list as PEM. It leaves out the authorities that are trusted only up to a date, which PEM
// cannot express.
func publicAuthorities() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}

func (r *release) imageConfig() v1.Config {
	c := v1.Config{
		User:         fmt.Sprintf("%d:%[1]d", imageUser), // Kubernetes checks runAsNonRoot only against a number
		Entrypoint:   []string{"/millrace"},
		Cmd:          []string{"up", "--data-dir", "/data", "--connect-files", "none"},
		Env:          []string{"PATH=/usr/bin"},
		Volumes:      map[string]struct{}{"/data": {}},
		ExposedPorts: make(map[string]struct{}),
		Labels:       r.imageLabels(),
	}
	for _, server := range []struct{ flag, port string }{
		{"--listen", "9092"}, {"--http", "9644"}, {"--console", "8080"}, {"--registry", "8081"}, {"--rest-proxy", "8082"}, {"--connect", "8083"},
	} {
		c.Cmd = append(c.Cmd, server.flag, "0.0.0.0:"+server.port)
		c.ExposedPorts[server.port+"/tcp"] = struct{}{}
	}
	return c
}

func (r *release) imageLabels() map[string]string {
	const oci = "org.opencontainers.image."
	return map[string]string{
		oci + "title": "Millrace", oci + "description": summary, oci + "source": homepage, oci + "licenses": spdxLicense,
		oci + "version": r.version, oci + "revision": r.revision, oci + "created": r.time.Format(time.RFC3339),
	}
}

// readFiles returns the regular files of a tree.
func readFiles(tree fs.FS) (entries []entry, err error) {
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(tree, name)
		entries = append(entries, entry{name: name, data: data})
		return err
	})
	return entries, err
}
